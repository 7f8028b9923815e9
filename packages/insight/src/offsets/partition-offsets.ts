/** Looks up partition offsets for tools that show partial results while a broker is unavailable. */
import { inParallel } from '@ottla/base'
import type { Client } from '@ottla/client'
import { type Isolation, listOffsets, type OffsetAnswer, type OffsetQuery } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'

/**
 * How long to wait for a partition that has no leader or an unresponsive leader, in ms. A leader election takes less
 * time than this.
 */
const WAIT_MS_MAX = 10_000

/** Each query is in exactly one of the lists. */
export interface PartitionOffsets {
  readonly offsets: readonly OffsetAnswer[]
  readonly failed: readonly { readonly part: OffsetQuery; readonly error: Error }[]
}

/** Looks up offsets, and tolerates failures of individual leaders. */
export async function offsetsWherePossible(
  client: Client,
  queries: readonly OffsetQuery[],
  options: { readonly signal?: AbortSignal; readonly isolation?: Isolation },
): Promise<PartitionOffsets> {
  const lookUp = (some: readonly OffsetQuery[]) => listOffsets(client, some, { timeoutMs: WAIT_MS_MAX, ...options })
  const leaderOf = ({ topic, partition }: OffsetQuery) => client.metadata.leader(topic, partition)?.leaderId
  const isLeaderless = (query: OffsetQuery): boolean => leaderOf(query) === undefined
  // This request only waits for pending leader elections. The partitions that have a leader afterwards are queried
  // below.
  await lookUp(queries.filter(isLeaderless)).catch(() => {})
  const failed = queries.filter(isLeaderless).map((part): PartitionOffsets['failed'][number] => {
    const message = `Partition "${part.topic}-${part.partition}" has no leader`
    return { part, error: new ProtocolError('LEADER_NOT_AVAILABLE', message) }
  })
  const led = queries.filter((query) => !isLeaderless(query))
  const byLeader = Map.groupBy(led, (query) => `${query.topic} at ${leaderOf(query)}`)
  const found = await inParallel([...byLeader.values()], (some) =>
    lookUp(some).catch((error: Error) => {
      for (const part of some) failed.push({ part, error })
      return []
    }),
  )
  options.signal?.throwIfAborted()
  return { offsets: found.flat(), failed }
}
