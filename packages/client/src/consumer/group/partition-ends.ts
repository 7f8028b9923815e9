/**
 * Knows the end offsets of a member's partitions, for `lag()`. A fetch response has the end, but a partition is not
 * fetched while it is paused or the buffer is full, which is when its lag grows. So after `follow`, the member asks the
 * leaders for the ends that no recent fetch has shown, with one ListOffsets request for each leader.
 */
import { pause } from '@ottla/base/time'
import type { Client } from '../../client.ts'
import { type Isolation, listOffsets } from '../../offsets.ts'
import type { OwnedPartition } from './owned-partition.ts'

const CHECK_INTERVAL_MS = 2_000
/** An older end is requested again, in ms. */
const REFRESH_AGE_MS = 2_000
/** An older end is unknown, in ms. */
const AGE_MS_MAX = 10_000
const NO_LEADER = -1

interface End {
  readonly offset: number
  /** The monotonic time at which the partition had this end. */
  readonly atMs: number
}

export interface PartitionEndsOptions {
  readonly partitions: { readonly all: readonly OwnedPartition[] }
  readonly isolation: Isolation
  /** Aborts when the member has left. */
  readonly signal: AbortSignal
}

export class PartitionEnds {
  readonly #client: Client
  readonly #options: PartitionEndsOptions
  readonly #listed = new WeakMap<OwnedPartition, End>()
  /** The leaders with a request in flight. A leader that does not respond delays no other. */
  readonly #asked = new Set<number>()
  #isFollowing = false

  constructor(client: Client, options: PartitionEndsOptions) {
    this.#client = client
    this.#options = options
  }

  get isFollowing(): boolean {
    return this.#isFollowing
  }

  /** Keeps the ends current until the member has left. Idempotent. */
  follow(): void {
    if (!this.#isFollowing) void this.#refreshRegularly()
    this.#isFollowing = true
  }

  /** Returns the number of offsets from the first unprocessed record to the end, or null if either is unknown. */
  lagOf(owned: OwnedPartition): number | null {
    const offset = owned.nextOffset()
    const end = this.#endOf(owned, AGE_MS_MAX)
    if (offset === null || end === null) return null
    // Until the next fetch, the offset may belong to a deleted topic, or lie beyond the end of a truncated log.
    const topicId = this.#client.metadata.topic(owned.topic)?.topicId
    if (topicId !== undefined && owned.position?.isOtherTopic(topicId) === true) return null
    return end.offset < offset && end === this.#listed.get(owned) ? null : Math.max(0, end.offset - offset)
  }

  /** Returns the newer one of the fetched and the listed end, unless it is too old. */
  #endOf(owned: OwnedPartition, ageMsMax: number): End | null {
    const { position } = owned
    let end = this.#listed.get(owned)
    // A response with an error has no end.
    const isFetched = position !== null && position.highWatermark >= 0 && position.failures === 0
    if (isFetched && (end === undefined || position.respondedMs >= end.atMs)) {
      const offset = this.#options.isolation === 'read_committed' ? position.lastStableOffset : position.highWatermark
      end = { offset, atMs: position.respondedMs }
    }
    return end !== undefined && this.#client.ports.clock.monotonicMs() - end.atMs <= ageMsMax ? end : null
  }

  async #refreshRegularly(): Promise<void> {
    const { partitions, signal } = this.#options
    const { metadata, ports } = this.#client
    while (!signal.aborted) {
      const due = partitions.all.filter((owned) => this.#endOf(owned, REFRESH_AGE_MS) === null)
      const byLeader = Map.groupBy(due, (one) => metadata.leader(one.topic, one.partition)?.leaderId ?? NO_LEADER)
      for (const [leaderId, some] of byLeader) if (!this.#asked.has(leaderId)) void this.#refresh(leaderId, some)
      await pause(CHECK_INTERVAL_MS, { timers: ports.timers, signal })
    }
  }

  /** Never rejects. After a failure, the ends grow old, and the next check asks again. */
  async #refresh(leaderId: number, partitions: readonly OwnedPartition[]): Promise<void> {
    const { isolation, signal } = this.#options
    const atMs = this.#client.ports.clock.monotonicMs()
    const queries = partitions.map(({ topic, partition }) => ({ topic, partition, at: 'end' }) as const)
    this.#asked.add(leaderId)
    try {
      const answers = await listOffsets(this.#client, queries, { isolation, signal, timeoutMs: 0 })
      for (const [index, { offset }] of answers.entries()) this.#listed.set(partitions[index]!, { offset, atMs })
    } catch {
      // The leader may have changed, and no fetch would notice that.
      await this.#client.metadata.refresh({ signal }).catch(() => {})
    } finally {
      this.#asked.delete(leaderId)
    }
  }
}
