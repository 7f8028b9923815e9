/**
 * Tracks the partitions of one fetch session, which may be implicit: the order in which they are served, and which of
 * them the next fetch has to read. This file does not read any records.
 *
 * A partition is idle while the fetcher is caught up and has received the partition's current offsets. Fetches skip an
 * idle partition until it reports a change, so the cost of a fetch depends on what has changed, not on the number of
 * partitions in the session.
 *
 * An idle partition, like a partition whose fetch is waiting, listens only for the first change, because the next fetch
 * then reads the partition anyway. The session of a client that has disconnected therefore receives at most one more
 * notification from each of its partitions.
 */

import { assert, renewedIfEmpty } from '@ottla/base'
import type { ResponseInputOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { ImpliedProgress } from '../../partition/leader/leader-epoch-state.ts'
import type { PartitionListener } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'
import { PartitionMap } from '../../partition/partition-map.ts'
import type { Groups } from '../../security/authorizer.ts'

/** The client's most recent fetch parameters for a partition. */
export interface FetchPartition {
  /** The topic id. It is the zero UUID below Fetch version 13. */
  readonly topicId: string
  /** The topic name. It is empty from Fetch version 13 on. */
  readonly topicName: string
  readonly partition: number
  /** The offset at which the read begins. */
  readonly readOffset: number
  /** The request's `fetchOffset`, up to which a follower has fsynced its log. It is at most `readOffset`. */
  readonly syncedOffset: number
  readonly maxBytes: number
  readonly currentLeaderEpoch: number
  readonly lastFetchedEpoch: number
  /** A follower's log start offset, and its last known high watermark. Each is −1 if the request omits it. */
  readonly logStartOffset: number
  readonly knownHighWatermark: number
  /** Set only by followers. See `FetchPosition`. */
  readonly cleanOffset: number
  readonly firstOpenOffset?: number
}

/** The fields that identify a partition in a fetch request. */
export type FetchPartitionName = Pick<FetchPartition, 'topicId' | 'topicName' | 'partition'>

/** The attributes of the fetching client that determine which partition changes are relevant to it. */
export interface FetchReader {
  /** The follower that sends the fetch, or null for a consumer. */
  readonly follower: { readonly replicaId: number; readonly brokerEpoch: number } | null
  /** Whether the follower was fenced when this fetch began, as it is during its recovery. It can then join no ISR. */
  readonly isFenced: boolean
  /** Whether a consumer may fetch from followers. */
  readonly mayReadFollowers: boolean
  /** The consumer's rack; empty if it has none. */
  readonly rack: string
  readonly readCommitted: boolean
  readonly principal: string
  readonly groups: Groups
}

type FetchedPartition = ResponseInputOf<typeof Fetch>['responses'][number]['partitions'][number]

/** A waiting fetch. It is woken when one of its partitions changes. */
interface Fetching {
  /** See `PartitionListener`. */
  readonly ignoresCommits?: boolean
  wake(moved: SessionPartition): void
}

export class SessionPartition implements PartitionListener, ImpliedProgress {
  requested: FetchPartition
  /**
   * The values that were sent in the last response. An incremental response includes the partition again only if one of
   * them has changed.
   */
  highWatermark = -1
  logStartOffset = -1
  /** The position in the serving order. The partition with the lowest number is served first. */
  readOrder: number
  /** The number of bytes that a delayed fetch has accumulated in this partition so far. */
  foundBytes = 0
  /** The position in the latest sessionless request. */
  position = -1
  /** The response with which the partition last became idle. A sessionless response repeats it. */
  idleResponse: FetchedPartition | null = null
  readonly #session: SessionPartitions
  /** The partition read by the last fetch. Reset to null when that partition reports a change. */
  #partition: Partition | null = null
  #isListening = false
  /** Whether the partition has reported a change since it was read, but is still being watched. */
  #hasChanged = false
  #isIdle = false
  #isForgotten = false
  /** The time at which the reader was last caught up, recorded when the partition left the idle state. */
  #caughtUpMs = Number.NEGATIVE_INFINITY
  #sentAfterMs = Number.NEGATIVE_INFINITY

  constructor(session: SessionPartitions, requested: FetchPartition, readOrder: number) {
    this.#session = session
    this.requested = requested
    this.readOrder = readOrder
  }

  get isFollower(): boolean {
    return this.#session.isFollower
  }

  get ignoresCommits(): boolean {
    return this.#session.ignoresCommits
  }

  get isListening(): boolean {
    return this.#isListening
  }

  /**
   * The last time the reader was caught up. While the partition is idle, every fetch in the session advances this time.
   */
  get caughtUpMs(): number {
    return this.#isIdle ? this.#session.lastFetchMs : this.#caughtUpMs
  }

  get sentAfterMs(): number {
    return this.#isIdle ? this.#session.sentAfterMs : this.#sentAfterMs
  }

  /**
   * Updates the requested values. If the leader epoch has changed, the next response must include all values again,
   * because a follower ignores a response that arrives after it has moved to another epoch.
   */
  update(requested: FetchPartition): void {
    if (requested.currentLeaderEpoch !== this.requested.currentLeaderEpoch) {
      this.highWatermark = -1
      this.logStartOffset = -1
    }
    this.requested = requested
  }

  wake(): void {
    this.leave()
    this.#partition = null
    this.#session.moved(this)
  }

  changed(): void {
    this.#hasChanged = true
    this.#session.makeDue(this)
  }

  /** Called when a fetch has read the partition. Pass null if there is no partition to watch for changes. */
  found(partition: Partition | null): void {
    this.leave()
    this.#partition = partition
    this.#hasChanged = false
  }

  listen(): void {
    // The client may have removed the partition from the session during the read.
    if (this.#partition === null || this.#isListening || this.#isForgotten) return
    this.#isListening = true
    this.#partition.waiters.add(this)
  }

  leave(): void {
    if (!this.#isListening) return
    this.#isListening = false
    this.#partition!.waiters.remove(this)
  }

  forget(): void {
    this.endIdle()
    this.leave()
    this.#isForgotten = true
  }

  /** Marks the partition as idle. Returns false if the partition has changed since it was read. */
  markIdle(): boolean {
    this.listen()
    this.#isIdle = this.#isListening && !this.#hasChanged
    return this.#isIdle
  }

  endIdle(): void {
    this.#caughtUpMs = this.caughtUpMs
    this.#sentAfterMs = this.sentAfterMs
    this.#isIdle = false
  }

  verify({ isDue }: { readonly isDue: boolean }): void {
    assert(this.#isIdle !== isDue, 'A partition must be either idle or scheduled for a read')
    assert(!this.#isIdle || this.#isListening, 'An idle partition must listen for changes')
  }
}

export class SessionPartitions {
  readonly #all = new PartitionMap<SessionPartition>()
  /** The partitions of the latest sessionless request, in request order. Empty in a real session. */
  listed: readonly SessionPartition[] = []
  /** The partitions that are not idle, or null if no partition is idle. */
  #due: Set<SessionPartition> | null = null
  /** The fetches in flight. There is almost always at most one, because clients wait for the response. */
  readonly #fetching: Fetching[] = []
  #reader: FetchReader | null = null
  /** Whether no further fetch will arrive. */
  #isOver = false
  #nextReadOrder = 0
  lastFetchMs = Number.NEGATIVE_INFINITY
  /**
   * The time at which the second-to-last fetch ended. A follower continues a session only after it has received the
   * previous response, so the follower must have sent the latest fetch after this time.
   */
  sentAfterMs = Number.NEGATIVE_INFINITY
  #endedMs = Number.NEGATIVE_INFINITY

  /** Returns partitions that last only until the end of one sessionless fetch. */
  static ofOneFetch(request: readonly FetchPartition[]): SessionPartitions {
    const partitions = new SessionPartitions()
    partitions.list(request)
    partitions.#isOver = true
    return partitions
  }

  get count(): number {
    return this.#all.size
  }

  get isFetching(): boolean {
    return this.#fetching.length > 0
  }

  get isFollower(): boolean {
    return this.#reader !== null && this.#reader.follower !== null
  }

  get ignoresCommits(): boolean {
    return this.#fetching.length === 1 && this.#fetching[0]!.ignoresCommits === true
  }

  /** Adds a partition that the client's request lists, or updates its values. */
  addOrUpdate(requested: FetchPartition): void {
    const known = this.get(requested)
    if (known === undefined) this.#add(requested)
    else this.#update(known, requested)
  }

  /**
   * Replaces the partitions with those of a sessionless request. A partition stays idle if the request for it is
   * unchanged. As in Kafka, a partition that is listed twice has its first position and its last values.
   */
  list(request: readonly FetchPartition[]): void {
    assert(!this.isFetching, 'The partitions of a waiting sessionless fetch must not be replaced')
    const listed: SessionPartition[] = []
    for (const requested of request) {
      const partition = this.get(requested) ?? this.#add(requested)
      if (!isSameRequest(partition.requested, requested)) this.#update(partition, requested)
      if (partition.position >= 0 && listed[partition.position] === partition) continue
      partition.position = listed.push(partition) - 1
      partition.readOrder = this.#nextReadOrder++
    }
    if (listed.length < this.#all.size) {
      for (const partition of this.listed)
        if (listed[partition.position] !== partition) this.forget(partition.requested)
    }
    this.listed = listed
  }

  #add(requested: FetchPartition): SessionPartition {
    const partition = new SessionPartition(this, requested, this.#nextReadOrder++)
    this.#all.set(topicOf(requested), requested.partition, partition)
    this.#due?.add(partition)
    return partition
  }

  #update(partition: SessionPartition, requested: FetchPartition): void {
    partition.update(requested)
    this.makeDue(partition)
  }

  forget(name: FetchPartitionName): void {
    const known = this.get(name)
    if (known === undefined) return
    known.forget()
    this.#all.delete(topicOf(name), name.partition)
    this.#due?.delete(known)
  }

  /** Returns undefined if the partition is not in the session. */
  get(name: FetchPartitionName): SessionPartition | undefined {
    return this.#all.get(topicOf(name), name.partition)
  }

  /** Visits each topic by its name, or by its id if the requests have ids. */
  forEachTopic(visit: (partitions: unknown, nameOrId: string) => void): void {
    this.#all.forEachTopic(visit)
  }

  /** Called when a fetch begins. Every call must be followed by `end`. */
  begin(fetch: Fetching, { reader, nowMs }: { reader: FetchReader; nowMs: number }): void {
    this.#fetching.push(fetch)
    if (this.#reader === null || !isSameReader(this.#reader, reader)) {
      // The reader's attributes have changed, so changes that were already reported may have to be sent again.
      this.#makeAllDue()
      const { follower, isFenced, mayReadFollowers, rack, readCommitted, principal, groups } = reader
      this.#reader = { follower, isFenced, mayReadFollowers, rack, readCommitted, principal, groups }
    }
    this.lastFetchMs = nowMs
    this.sentAfterMs = this.#endedMs
  }

  /** Called before the response is sent. */
  end(fetch: Fetching, nowMs: number): void {
    this.#endedMs = nowMs
    const index = this.#fetching.indexOf(fetch)
    assert(index >= 0, 'A fetch must end only once')
    this.#fetching.splice(index, 1)
    this.#releaseIfEnded()
  }

  /** Called when the session has ended. */
  drop(): void {
    this.#isOver = true
    this.#releaseIfEnded()
  }

  #releaseIfEnded(): void {
    if (!this.#isOver || this.#fetching.length > 0) return
    for (const partition of this.#all.values()) partition.leave()
  }

  /** The partitions that a fetch has to read, in the order in which they are served. */
  due(): readonly SessionPartition[] {
    const due = [...(this.#due ?? this.#all.values())]
    return due.length > 1 ? due.sort((a, b) => a.readOrder - b.readOrder) : due
  }

  /** Called when the partition has returned records, to move it to the end of the serving order. */
  served(partition: SessionPartition): void {
    partition.readOrder = this.#nextReadOrder++
  }

  /** Marks the partition as idle, because the reader is caught up. Fetches skip it until it reports a change. */
  markIdle(partition: SessionPartition, response: FetchedPartition): void {
    if (!partition.markIdle()) return
    partition.foundBytes = 0
    partition.idleResponse = response
    this.#due ??= new Set(this.#all.values())
    this.#due.delete(partition)
    this.#due = renewedIfEmpty(this.#due)
  }

  /** Called when the partition has changed, so there may be more to read. */
  moved(partition: SessionPartition): void {
    this.makeDue(partition)
    for (const fetch of this.#fetching) fetch.wake(partition)
  }

  /** Asserts that no change can be missed. Used only in tests, because it takes O(partitions) time. */
  verify(): void {
    for (const partition of this.#all.values()) partition.verify({ isDue: this.#due?.has(partition) ?? true })
  }

  makeDue(partition: SessionPartition): void {
    partition.endIdle()
    this.#due?.add(partition)
  }

  #makeAllDue(): void {
    for (const partition of this.#all.values()) partition.endIdle()
    this.#due = null
  }
}

function isSameReader(a: FetchReader, b: FetchReader): boolean {
  const isSameFollower =
    a.follower?.replicaId === b.follower?.replicaId &&
    a.follower?.brokerEpoch === b.follower?.brokerEpoch &&
    a.isFenced === b.isFenced
  const isSameClient = a.rack === b.rack && a.principal === b.principal && a.groups === b.groups
  return (
    isSameFollower && isSameClient && a.mayReadFollowers === b.mayReadFollowers && a.readCommitted === b.readCommitted
  )
}

function isSameRequest(a: FetchPartition, b: FetchPartition): boolean {
  return (
    a.readOffset === b.readOffset &&
    a.currentLeaderEpoch === b.currentLeaderEpoch &&
    a.lastFetchedEpoch === b.lastFetchedEpoch &&
    a.maxBytes === b.maxBytes &&
    a.topicId === b.topicId &&
    a.topicName === b.topicName
  )
}

/** A request identifies a topic either by name or by id. */
function topicOf({ topicId, topicName }: FetchPartitionName): string {
  return topicName === '' ? topicId : topicName
}
