/**
 * Records the end offsets at the time a consumer joined. A consumer that starts at the end thus receives all records
 * written after its join, however long the assignment takes. A partition that is added later is read from its
 * beginning.
 */
import { ZERO_UUID } from '@ottla/protocol'
import { abortOf } from '../../abort.ts'
import { describeTopics, listTopics } from '../../admin/topics.ts'
import type { Client } from '../../client.ts'
import { type Isolation, listOffsets } from '../../offsets.ts'
import type { SeekTarget } from '../group-consumer-options.ts'
import { type GroupPartition, partitionKey, type Subscription } from './membership.ts'

/**
 * How long `join` waits for the end offsets, in ms. A leaderless partition must not prevent the consumer from reading
 * the other partitions.
 */
const END_OFFSETS_WAIT_MS_MAX = 5_000

interface Known {
  readonly topicId: string
  readonly count: number
  /** The timestamp that is used instead of the end offset if a partition's leader did not respond. */
  readonly time: { readonly timestampMs: number }
}

interface LookupOptions {
  readonly isolation?: Isolation
  readonly signal?: AbortSignal
}

export class PartitionsAtStart {
  readonly #known = new Map<string, Known>()
  /** The end offsets, by partition key. */
  readonly #offsets = new Map<string, number>()

  static async load(
    client: Client,
    subscription: Subscription,
    options: LookupOptions = {},
  ): Promise<PartitionsAtStart> {
    const atStart = new PartitionsAtStart()
    await atStart.learn(client, subscription, options)
    return atStart
  }

  /** Records the current partitions of the subscribed topics, and their end offsets. */
  async learn(client: Client, subscription: Subscription, options: LookupOptions = {}): Promise<void> {
    const time = { timestampMs: client.ports.clock.wallMs() }
    const abort = abortOf(options)
    const topics = await ('topics' in subscription
      ? describeTopics(client, subscription.topics, abort)
      : listTopics(client, abort))
    const existing = topics.filter(({ error }) => error?.error !== 'UNKNOWN_TOPIC_OR_PARTITION')
    for (const { name, topicId, error, partitions } of existing) {
      // If a topic cannot be described now, none of its partitions is treated as newly created.
      const count = error === null ? partitions.length : Number.POSITIVE_INFINITY
      this.#known.set(name, { topicId, count, time })
    }
    const isSubscribed = matcherOf(subscription)
    const topicPartitions = existing
      .filter(({ name }) => isSubscribed(name))
      .flatMap(({ name: topic, partitions }) =>
        partitions.map(({ partition, leader }) => ({ topic, partition, leader })),
      )
    await this.#learnEnds(client, topicPartitions, options)
  }

  /** Returns the start position for a partition without a committed offset. `topicId` is the topic's current id. */
  startOf(topicPartition: GroupPartition, topicId: string): SeekTarget {
    const known = this.#known.get(topicPartition.topic)
    if (known === undefined || topicPartition.partition >= known.count) return 'beginning'
    if (known.topicId !== topicId && known.topicId !== ZERO_UUID && topicId !== ZERO_UUID) return 'beginning'
    return this.#offsets.get(partitionKey(topicPartition)) ?? known.time
  }

  /**
   * Records the committed offset of a revoked partition. If the group loses that offset, reading resumes at the
   * recorded offset. Processed but uncommitted records must be redelivered: the application may have discarded its work
   * on them, or aborted their transaction.
   */
  advance(topicPartition: GroupPartition, offset: number | null): void {
    // Topics created after the join are not tracked, because they are read from the beginning and their number is
    // unbounded.
    if (offset !== null && this.#known.has(topicPartition.topic))
      this.#offsets.set(partitionKey(topicPartition), offset)
  }

  async #learnEnds(
    client: Client,
    topicPartitions: readonly (GroupPartition & { readonly leader: number })[],
    options: LookupOptions,
  ): Promise<void> {
    for (const topicPartition of topicPartitions) this.#offsets.delete(partitionKey(topicPartition))
    const timeout = new AbortController()
    const timer = client.activeTime.after(END_OFFSETS_WAIT_MS_MAX, () => timeout.abort())
    const signal = options.signal === undefined ? timeout.signal : AbortSignal.any([timeout.signal, options.signal])
    const lookups = Array.from(Map.groupBy(topicPartitions, ({ leader }) => leader).values(), async (some) => {
      const queries = some.map(({ topic, partition }) => ({ topic, partition, at: 'end' as const }))
      const ends = await listOffsets(client, queries, { ...options, signal })
      for (const end of ends) this.#offsets.set(partitionKey(end), end.offset)
    })
    // Errors are ignored here, because a persistent error recurs when the partition is assigned.
    await Promise.allSettled(lookups)
    timer.cancel()
    options.signal?.throwIfAborted()
  }
}

/**
 * Returns a predicate for the subscribed topics. With the consumer protocol, the coordinator evaluates the pattern in a
 * regex dialect that JavaScript may reject. In that case, the predicate matches all topics.
 */
function matcherOf(subscription: Subscription): (topic: string) => boolean {
  if ('topics' in subscription) return () => true
  try {
    const pattern = new RegExp(`^(?:${subscription.pattern})$`, 'u')
    return (topic) => pattern.test(topic)
  } catch {
    return () => true
  }
}
