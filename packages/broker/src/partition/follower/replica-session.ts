/**
 * The follower's side of a fetch session (KIP-227). Tracks the state that the leader has cached for each partition, which determines the
 * partitions that the next request must list. Performs no I/O. A partition that temporarily cannot be fetched is removed from the session,
 * and added again later. The cost of a request depends on the changes since the previous request, not on the number of partitions.
 */

import { assert } from '@ottla/base'
import type { Uuid } from '@ottla/metadata'
import type { RequestInputOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { FetchPosition } from './followed-partition.ts'

type FetchRequest = RequestInputOf<typeof Fetch>
type FetchTopics = NonNullable<FetchRequest['topics']>
type SessionRequest = Pick<FetchRequest, 'sessionId' | 'sessionEpoch' | 'topics' | 'forgottenTopicsData'>

export interface SessionEntry extends FetchPosition {
  readonly topicId: Uuid
  readonly index: number
  readonly currentLeaderEpoch: number
  readonly highWatermark: number
  readonly bytesMax: number
}

const FINAL_EPOCH = 0x7fff_ffff

type NamedPartition = Pick<SessionEntry, 'topicId' | 'index'>

export class ReplicaSession {
  #id = 0
  #epoch = 0
  /** The desired session entry of each partition, by partition key. */
  readonly #desired = new Map<string, SessionEntry>()
  /** The entry that was last sent to the leader, by partition key. */
  #sent = new Map<string, SessionEntry>()
  /** Keys of partitions for which `#desired` and `#sent` may differ. */
  #changed = new Set<string>()
  /** The keys of the partitions to remove from the session in the next request, and to add back later. See `rejoin`. */
  readonly #rejoining = new Set<string>()

  /** The number of partitions that are fetched. */
  get count(): number {
    return this.#desired.size
  }

  /** Whether the leader has created the session. */
  get isOpen(): boolean {
    return this.#id !== 0
  }

  /** Sets the partition's entry for the following requests. */
  set(entry: SessionEntry): void {
    const key = keyOf(entry)
    this.#desired.set(key, entry)
    this.#changed.add(key)
  }

  leaveOut(partition: NamedPartition): void {
    const key = keyOf(partition)
    if (this.#desired.delete(key)) this.#changed.add(key)
  }

  /**
   * Makes the leader send the partition's offsets again. The leader otherwise sends them only when the offsets or the leader epoch change.
   * The next request removes the partition from the session, and a later request adds it back.
   */
  rejoin(partition: NamedPartition): void {
    const key = keyOf(partition)
    this.#rejoining.add(key)
    this.#changed.add(key)
  }

  /** The partition's entry as of the last request; undefined if it was not in the session. */
  lastSent(partition: NamedPartition): SessionEntry | undefined {
    return this.#sent.get(keyOf(partition))
  }

  /** Returns the session fields of the next request. The caller sends it, and then calls `handleResponse` or `reset`. */
  next(): SessionRequest {
    if (this.#epoch === 0) this.#clearSent()
    return this.#buildRequest(this.#changed)
  }

  /**
   * Returns the session fields of a request that extends the fetch in flight, or null if there is nothing to add. The request lists only
   * partitions that are not in the leader's session yet: the other entries must not change, because the response to the fetch in flight is
   * validated against them (`lastSent`).
   */
  extension(): SessionRequest | null {
    assert(this.isOpen, 'Only an open fetch session can be extended')
    const added = [...this.#changed].filter((key) => this.#desired.has(key) && !this.#sent.has(key))
    return added.length === 0 ? null : this.#buildRequest(added)
  }

  #buildRequest(keys: Iterable<string>): SessionRequest {
    const named: SessionEntry[] = []
    const forgotten: SessionEntry[] = []
    for (const key of keys) {
      const [sent, entry] = [this.#sent.get(key), this.#desired.get(key)]
      const isRejoining = this.#rejoining.delete(key)
      if (entry === undefined || isRejoining) {
        this.#sent.delete(key)
        if (sent !== undefined) forgotten.push(sent)
      } else if (!isSame(sent, entry)) {
        this.#sent.set(key, entry)
        named.push(entry)
      }
      if (!isRejoining) this.#changed.delete(key)
    }
    const sessionEpoch = this.#epoch
    if (sessionEpoch > 0) this.#epoch = sessionEpoch === FINAL_EPOCH ? 1 : sessionEpoch + 1
    return {
      sessionId: this.#id,
      sessionEpoch,
      topics: grouped(named, ({ index, bytesMax, topicId: _, highWatermark, ...position }) => ({
        partition: index,
        partitionMaxBytes: bytesMax,
        highWatermark: BigInt(highWatermark),
        ...position,
      })).map(([topicId, partitions]) => ({ topicId, partitions })) as FetchTopics,
      forgottenTopicsData: grouped(forgotten, ({ index }) => index).map(([topicId, partitions]) => ({
        topicId,
        partitions,
      })),
    }
  }

  /**
   * Called with the leader's response, which continues or creates the session. A session id of 0 means that the leader created no session.
   */
  handleResponse(sessionId: number): void {
    this.#id = sessionId
    this.#epoch = sessionId === 0 ? 0 : Math.max(1, this.#epoch)
  }

  /** Called if the response was lost or the leader has evicted the session. The next request is a full fetch. */
  reset(): void {
    this.#id = 0
    this.#epoch = 0
    this.#clearSent()
  }

  #clearSent(): void {
    this.#sent = new Map()
    this.#rejoining.clear()
    this.#changed = new Set(this.#desired.keys())
  }
}

export function keyOf({ topicId, index }: { readonly topicId: Uuid; readonly index: number }): string {
  return `${topicId} ${index}`
}

function isSame(sent: SessionEntry | undefined, entry: SessionEntry): boolean {
  return (
    sent !== undefined &&
    sent.fetchOffset === entry.fetchOffset &&
    sent.currentLeaderEpoch === entry.currentLeaderEpoch &&
    sent.lastFetchedEpoch === entry.lastFetchedEpoch &&
    sent.logStartOffset === entry.logStartOffset &&
    sent.cleanOffset === entry.cleanOffset &&
    sent.firstOpenOffset === entry.firstOpenOffset &&
    sent.highWatermark === entry.highWatermark &&
    sent.bytesMax === entry.bytesMax
  )
}

function grouped<T>(entries: readonly SessionEntry[], of: (entry: SessionEntry) => T): [Uuid, T[]][] {
  const topics = new Map<Uuid, T[]>()
  for (const entry of entries) {
    const partitions = topics.get(entry.topicId)
    if (partitions === undefined) topics.set(entry.topicId, [of(entry)])
    else partitions.push(of(entry))
  }
  return [...topics]
}
