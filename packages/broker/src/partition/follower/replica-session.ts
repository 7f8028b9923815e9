/**
 * The follower's side of a fetch session (KIP-227). Tracks the state that the leader has cached for each partition,
 * which determines the partitions that the next request must list. Performs no I/O. A partition that temporarily cannot
 * be fetched is removed from the session, and added again later. The cost of a request depends on the changes since the
 * previous request, not on the number of partitions.
 */

import { assert, renewedIfEmpty } from '@ottla/base'
import type { Uuid } from '@ottla/metadata'
import type { RequestInputOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { PartitionMap } from '../partition-map.ts'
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

/** A partition that is in the leader's session, or should be. */
interface Slot extends NamedPartition {
  /** The entry for the following requests; null if the partition is left out. */
  desired: SessionEntry | null
  /** The entry that was last sent to the leader; null if the partition is not in its session. */
  sent: SessionEntry | null
  /**
   * Whether the next request removes the partition from the session, so that a later one adds it back. See `rejoin`.
   */
  isRejoining: boolean
}

export class ReplicaSession {
  #id = 0
  #epoch = 0
  readonly #slots = new PartitionMap<Slot>()
  #desiredCount = 0
  /** The slots whose desired and sent entries may differ. */
  #changed = new Set<Slot>()

  /** The number of partitions that are fetched. */
  get count(): number {
    return this.#desiredCount
  }

  /** Whether the leader has created the session. */
  get isOpen(): boolean {
    return this.#id !== 0
  }

  /** Directly after `next`: whether that request removes a partition which the following one adds back. */
  get hasUnsent(): boolean {
    return this.#changed.size > 0
  }

  /** Sets the partition's entry for the following requests. */
  set(entry: SessionEntry): void {
    const slot = this.#slotOf(entry)
    if (slot.desired === null) this.#desiredCount++
    slot.desired = entry
    this.#changed.add(slot)
  }

  leaveOut({ topicId, index }: NamedPartition): void {
    const slot = this.#slots.get(topicId, index)
    if (slot === undefined || slot.desired === null) return
    this.#desiredCount--
    slot.desired = null
    this.#changed.add(slot)
  }

  /**
   * Makes the leader send the partition's offsets again. The leader otherwise sends them only when the offsets or the
   * leader epoch change. The next request removes the partition from the session, and a later request adds it back.
   */
  rejoin(partition: NamedPartition): void {
    const slot = this.#slotOf(partition)
    slot.isRejoining = true
    this.#changed.add(slot)
  }

  #slotOf({ topicId, index }: NamedPartition): Slot {
    const known = this.#slots.get(topicId, index)
    if (known !== undefined) return known
    const slot: Slot = { topicId, index, desired: null, sent: null, isRejoining: false }
    this.#slots.set(topicId, index, slot)
    return slot
  }

  /** The partition's entry as of the last request; undefined if it was not in the session. */
  lastSent({ topicId, index }: NamedPartition): SessionEntry | undefined {
    return this.#slots.get(topicId, index)?.sent ?? undefined
  }

  /**
   * Returns the session fields of the next request. The caller sends it, and then calls `handleResponse` or `reset`.
   */
  next(): SessionRequest {
    if (this.#epoch === 0) this.#clearSent()
    return this.#buildRequest(this.#changed)
  }

  /**
   * Returns the session fields of a request that extends the fetch in flight, or null if there is nothing to add. The
   * request lists only partitions that are not in the leader's session yet, and those with a new fsynced offset. No
   * entry may change its position, because the response to the fetch in flight is validated against it (`lastSent`).
   */
  extension(): SessionRequest | null {
    assert(this.isOpen, 'Only an open fetch session can be extended')
    const added = [...this.#changed].filter(mayExtend)
    if (added.length === 0) return null
    // Only a new fetch may remove a partition, so one that must rejoin just reports its fsync for now.
    const rejoining = added.filter(({ isRejoining, sent }) => isRejoining && sent !== null)
    for (const slot of rejoining) slot.isRejoining = false
    const request = this.#buildRequest(added)
    for (const slot of rejoining) this.rejoin(slot)
    return request
  }

  #buildRequest(slots: Iterable<Slot>): SessionRequest {
    const named: SessionEntry[] = []
    const forgotten: SessionEntry[] = []
    for (const slot of slots) {
      const { sent, desired, isRejoining } = slot
      slot.isRejoining = false
      if (desired === null || isRejoining) {
        slot.sent = null
        if (sent !== null) forgotten.push(sent)
      } else if (!isSame(sent, desired)) {
        slot.sent = desired
        named.push(desired)
      }
      if (desired === null) this.#slots.delete(slot.topicId, slot.index)
      if (desired === null || !isRejoining) this.#changed.delete(slot)
    }
    this.#changed = renewedIfEmpty(this.#changed)
    const sessionEpoch = this.#epoch
    if (sessionEpoch > 0) this.#epoch = sessionEpoch === FINAL_EPOCH ? 1 : sessionEpoch + 1
    return {
      sessionId: this.#id,
      sessionEpoch,
      topics: grouped(named, requestedPartition),
      forgottenTopicsData: grouped(forgotten, ({ index }) => index),
    }
  }

  /**
   * Called with the leader's response, which continues or creates the session. A session id of 0 means that the leader
   * created no session.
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
    for (const slot of this.#slots.values()) {
      slot.sent = null
      slot.isRejoining = false
      this.#changed.add(slot)
    }
  }
}

function mayExtend({ desired, sent }: Slot): boolean {
  if (desired === null || sent === null) return desired !== null
  const isSamePosition =
    sent.fetchOffset === desired.fetchOffset && sent.currentLeaderEpoch === desired.currentLeaderEpoch
  return isSamePosition && sent.syncedOffset < desired.syncedOffset
}

function requestedPartition(entry: SessionEntry): FetchTopics[number]['partitions'][number] {
  return {
    partition: entry.index,
    partitionMaxBytes: entry.bytesMax,
    highWatermark: BigInt(entry.highWatermark),
    currentLeaderEpoch: entry.currentLeaderEpoch,
    // Every release takes `fetchOffset` for fsynced, so a leader that ignored `readOffset` would only send some records
    // twice.
    fetchOffset: entry.syncedOffset,
    readOffset: entry.fetchOffset > entry.syncedOffset ? entry.fetchOffset : -1,
    lastFetchedEpoch: entry.lastFetchedEpoch,
    logStartOffset: entry.logStartOffset,
    cleanOffset: entry.cleanOffset,
    firstOpenOffset: entry.firstOpenOffset ?? -1,
  }
}

/** A new high watermark alone is not sent, because it came from the leader, whose session remembers it. */
function isSame(sent: SessionEntry | null, entry: SessionEntry): boolean {
  return (
    sent !== null &&
    sent.fetchOffset === entry.fetchOffset &&
    sent.syncedOffset === entry.syncedOffset &&
    sent.currentLeaderEpoch === entry.currentLeaderEpoch &&
    sent.lastFetchedEpoch === entry.lastFetchedEpoch &&
    sent.logStartOffset === entry.logStartOffset &&
    sent.cleanOffset === entry.cleanOffset &&
    sent.firstOpenOffset === entry.firstOpenOffset &&
    sent.bytesMax === entry.bytesMax
  )
}

function grouped<T>(
  entries: readonly SessionEntry[],
  of: (entry: SessionEntry) => T,
): { topicId: Uuid; partitions: T[] }[] {
  if (entries.length === 0) return []
  const topics = new Map<Uuid, { topicId: Uuid; partitions: T[] }>()
  for (const entry of entries) {
    const { topicId } = entry
    const topic = topics.get(topicId)
    if (topic === undefined) topics.set(topicId, { topicId, partitions: [of(entry)] })
    else topic.partitions.push(of(entry))
  }
  return [...topics.values()]
}
