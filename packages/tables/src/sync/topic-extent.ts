/** Asks the brokers for the id of a topic, its settings of compaction, and the offsets of its partitions. */
import { type Client, type Isolation, listOffsets } from '@ottla/client'
import { describeConfigs } from '@ottla/client/admin'
import type { TopicExtent } from './read-plan.ts'

export interface TopicSource {
  readonly client: Client
  readonly topic: string
  readonly signal: AbortSignal
}

/**
 * How long a run that ends waits for open transactions. The markers of a transaction are written after its commit has
 * returned.
 */
const TRANSACTION_WAIT_MS_MAX = 3_000
const POLL_MS = 100

export async function extentOf({ client, topic, signal }: TopicSource): Promise<TopicExtent> {
  await client.metadata.lookUp([topic], { autoCreate: false, signal })
  const { topicId, partitions } = await client.metadata.find(topic, { timeoutMs: 0, autoCreate: false, signal })
  const offsets = (at: 'beginning' | 'end', isolation: Isolation) =>
    listOffsets(
      client,
      partitions.map(({ partition }) => ({ topic, partition, at })),
      { isolation, signal },
    )
  // In this order, none of the three exceeds the next, although all advance.
  const starts = await offsets('beginning', 'read_uncommitted')
  const stable = await offsets('end', 'read_committed')
  const ends = await offsets('end', 'read_uncommitted')
  return {
    topicId,
    partitions: partitions.map(({ partition }, i) => ({
      partition,
      start: starts[i]!.offset,
      lastStableOffset: stable[i]!.offset,
      highWatermark: ends[i]!.offset,
    })),
  }
}

/**
 * Returns the end of each partition for a run that ends, and the number of offsets before now that open transactions
 * hold back.
 */
export async function finalOffsetsOf(source: TopicSource): Promise<{ ends: Map<number, number>; heldBack: number }> {
  const { clock, timers } = source.client.ports
  const deadlineMs = clock.monotonicMs() + TRANSACTION_WAIT_MS_MAX
  const first = await extentOf(source)
  for (let now = first; ; now = await extentOf(source)) {
    const stableOf = (partition: number): number => now.partitions[partition]?.lastStableOffset ?? 0
    const heldBack = first.partitions.reduce(
      (sum, one) => sum + Math.max(0, one.highWatermark - stableOf(one.partition)),
      0,
    )
    if (heldBack === 0 || clock.monotonicMs() >= deadlineMs)
      return { ends: new Map(first.partitions.map(({ partition }) => [partition, stableOf(partition)])), heldBack }
    await timers.sleep(POLL_MS, { signal: source.signal })
  }
}

interface CompactionSettings {
  readonly isCompacted: boolean
  readonly deleteRetentionMs: number
}

/**
 * Returns null without the permission DescribeConfigs. It takes no signal, because a stopping process still commits.
 */
export async function compactionOf({ client, topic }: Omit<TopicSource, 'signal'>): Promise<CompactionSettings | null> {
  const names = ['cleanup.policy', 'delete.retention.ms']
  const { error, entries } = (await describeConfigs(client, [{ type: 'topic', name: topic }], { names }))[0]!
  if (error?.error === 'TOPIC_AUTHORIZATION_FAILED') return null
  if (error !== null) throw error
  const [policy, retention] = names.map((name) => entries.find((entry) => entry.name === name)?.value ?? '')
  return { isCompacted: policy!.includes('compact'), deleteRetentionMs: Number(retention) }
}
