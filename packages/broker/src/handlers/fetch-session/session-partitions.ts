/**
 * The partitions of one fetch session, or of one request without a session: the order in which they are served, and which of
 * them the next fetch has to read. Reads no records.
 *
 * A partition rests while its reader has everything and knows it. Fetches skip it until the partition reports a change. So
 * the cost of a fetch depends on what has changed, not on the number of partitions in the session.
 *
 * A resting partition, and one whose fetch waits, listens for one change. After that the next fetch reads it anyway. So the
 * session of a client that has gone costs each of its partitions one more call, and then nothing.
 */
import { assert } from '@ottla/base'
import type { StandingClaim } from '../../partition/leader/leader-epoch-state.ts'
import type { PartitionListener } from '../../partition/leader/partition-requests.ts'
import type { Partition } from '../../partition/partition.ts'

/** A partition as the client last requested it. */
export interface FetchPartition {
  /** The zero uuid below version 13. */
  readonly topicId: string
  /** Empty from version 13 on. */
  readonly topicName: string
  readonly partition: number
  readonly fetchOffset: number
  readonly maxBytes: number
  readonly currentLeaderEpoch: number
  readonly lastFetchedEpoch: number
  /** For followers: their log start, and the high watermark that they know; −1 if the request does not say. */
  readonly logStartOffset: number
  readonly knownHighWatermark: number
  /** For followers: see `FetchPosition`. */
  readonly cleanOffset: number
  readonly firstOpenOffset?: number
}

/** How the client names a partition. */
export type FetchPartitionName = Pick<FetchPartition, 'topicId' | 'topicName' | 'partition'>

/** The properties of the reader that decide which changes it has to see. */
export interface FetchReader {
  /** Null for a consumer. */
  readonly follower: { readonly replicaId: number; readonly brokerEpoch: number } | null
  /** Whether a consumer may read from followers. */
  readonly mayReadFollowers: boolean
  /** The consumer's rack; empty if it has none. */
  readonly rack: string
}

/** A fetch that waits. It is woken when one of its partitions has changed. */
interface Fetching {
  wake(): void
}

export class SessionPartition implements PartitionListener, StandingClaim {
  asked: FetchPartition
  /** The values in the last reply. An incremental reply names the partition again only if one of them has changed. */
  highWatermark = -1
  logStartOffset = -1
  /** The partition with the lowest number is served first. */
  turn: number
  /** How many bytes a fetch has found here that now waits for more. */
  foundBytes = 0
  readonly #session: SessionPartitions
  /** The partition that the last fetch has read; null after it has reported a change. */
  #partition: Partition | null = null
  #isListening = false
  #isResting = false
  #isForgotten = false
  /** The reader had everything at this time, when the partition last stopped resting. */
  #caughtUpMs = Number.NEGATIVE_INFINITY
  #sentAfterMs = Number.NEGATIVE_INFINITY

  constructor(session: SessionPartitions, asked: FetchPartition, turn: number) {
    this.#session = session
    this.asked = asked
    this.turn = turn
  }

  get isFollower(): boolean {
    return this.#session.isFollower
  }

  /** While the partition rests, each fetch of the session confirms that the reader has everything. */
  get caughtUpMs(): number {
    return this.#isResting ? this.#session.lastFetchMs : this.#caughtUpMs
  }

  get sentAfterMs(): number {
    return this.#isResting ? this.#session.sentAfterMs : this.#sentAfterMs
  }

  /**
   * A follower ignores a reply that comes after it has changed to another leader epoch. So after such a change the reply has
   * to name everything again.
   */
  askAgain(asked: FetchPartition): void {
    if (asked.currentLeaderEpoch !== this.asked.currentLeaderEpoch) {
      this.highWatermark = -1
      this.logStartOffset = -1
    }
    this.asked = asked
  }

  wake(): void {
    this.leave()
    this.#partition = null
    this.#session.moved(this)
  }

  changed(): void {
    this.#session.makeDue(this)
  }

  /** A fetch has read the partition. Null if there is no partition to listen to. */
  found(partition: Partition | null): void {
    this.leave()
    this.#partition = partition
  }

  listen(): void {
    // The client may have removed it from the session during the read.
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
    this.stopResting()
    this.leave()
    this.#isForgotten = true
  }

  /** Returns false if the partition has changed since it was read. */
  rest(): boolean {
    this.listen()
    this.#isResting = this.#isListening
    return this.#isResting
  }

  stopResting(): void {
    this.#caughtUpMs = this.caughtUpMs
    this.#sentAfterMs = this.sentAfterMs
    this.#isResting = false
  }

  verify({ isDue }: { readonly isDue: boolean }): void {
    assert(this.#isResting !== isDue, 'A fetch reads each partition that does not rest')
    assert(!this.#isResting || this.#isListening, 'A partition that rests is told of changes')
  }
}

export class SessionPartitions {
  /** The partitions of a session, by name. */
  readonly #byName = new Map<string, SessionPartition>()
  /**
   * The partitions of a request without a session, in its order. A request may name one twice. Null if there is a session.
   */
  readonly #ofRequest: readonly SessionPartition[] | null
  /** The partitions that do not rest; null if none rests. */
  #due: Set<SessionPartition> | null = null
  /** For a single request: the partitions that have changed since `takeMoved`. */
  readonly #moved = new Set<SessionPartition>()
  /** Fetches under way. Nearly always one at most, as clients wait for the reply. */
  readonly #fetching: Fetching[] = []
  #reader: FetchReader | null = null
  /** True if no further fetch will come. */
  #isOver: boolean
  #lastTurn = 0
  lastFetchMs = Number.NEGATIVE_INFINITY
  /**
   * When the fetch before the latest one ended. A follower continues a session only after it has received the previous response, so it
   * sent the latest fetch after this time.
   */
  sentAfterMs = Number.NEGATIVE_INFINITY
  #endedMs = Number.NEGATIVE_INFINITY

  /** Without an argument for a session, otherwise for a single request. */
  constructor(request: readonly FetchPartition[] | null = null) {
    this.#ofRequest = request?.map((asked) => new SessionPartition(this, asked, 0)) ?? null
    this.#isOver = request !== null
  }

  get count(): number {
    return this.#ofRequest?.length ?? this.#byName.size
  }

  get isFollower(): boolean {
    return this.#reader !== null && this.#reader.follower !== null
  }

  /** The client's request names the partition, for the first time or with new values. */
  ask(asked: FetchPartition): void {
    const key = keyOf(asked)
    const known = this.#byName.get(key)
    if (known !== undefined) {
      known.askAgain(asked)
      this.makeDue(known)
      return
    }
    const partition = new SessionPartition(this, asked, this.#lastTurn++)
    this.#byName.set(key, partition)
    this.#due?.add(partition)
  }

  forget(name: FetchPartitionName): void {
    const key = keyOf(name)
    const known = this.#byName.get(key)
    if (known === undefined) return
    known.forget()
    this.#byName.delete(key)
    this.#due?.delete(known)
  }

  /** Undefined if the partition is not in the session. */
  get(name: FetchPartitionName): SessionPartition | undefined {
    return this.#byName.get(keyOf(name))
  }

  /** A fetch begins. `end` has to follow in any case. */
  begin(fetch: Fetching, { reader, nowMs }: { reader: FetchReader; nowMs: number }): void {
    this.#fetching.push(fetch)
    if (this.#reader === null || !isSameReader(this.#reader, reader)) {
      // Another reader may have to see something that the last one knew.
      this.#makeAllDue()
      const { follower, mayReadFollowers, rack } = reader
      this.#reader = { follower, mayReadFollowers, rack }
    }
    this.lastFetchMs = nowMs
    this.sentAfterMs = this.#endedMs
  }

  /** Called before the response is sent. */
  end(fetch: Fetching, nowMs: number): void {
    this.#endedMs = nowMs
    const index = this.#fetching.indexOf(fetch)
    assert(index >= 0, 'A fetch ends once')
    this.#fetching.splice(index, 1)
    this.#leaveOnceOver()
  }

  /** The session has ended. */
  drop(): void {
    this.#isOver = true
    this.#leaveOnceOver()
  }

  #leaveOnceOver(): void {
    if (!this.#isOver || this.#fetching.length > 0) return
    for (const partition of this.#all()) partition.leave()
  }

  #all(): Iterable<SessionPartition> {
    return this.#ofRequest ?? this.#byName.values()
  }

  /** The partitions that a fetch has to read, in the order in which they are served. */
  due(): readonly SessionPartition[] {
    if (this.#ofRequest !== null) return this.#ofRequest
    const due = [...(this.#due ?? this.#byName.values())]
    return due.length > 1 ? due.sort((a, b) => a.turn - b.turn) : due
  }

  /** The partition got records, so the others are served before it next time. */
  served(partition: SessionPartition): void {
    partition.turn = this.#lastTurn++
  }

  /** The reader has everything and knows it: fetches skip the partition until it reports a change. */
  rest(partition: SessionPartition): void {
    if (!partition.rest()) return
    this.#due ??= new Set(this.#all())
    this.#due.delete(partition)
  }

  /** The partition has changed: there may be more to read. */
  moved(partition: SessionPartition): void {
    this.makeDue(partition)
    if (this.#ofRequest !== null) this.#moved.add(partition)
    for (const fetch of this.#fetching) fetch.wake()
  }

  /** The partitions that have changed since the last call. Null for a session, whose `due` leaves out those that rest. */
  takeMoved(): readonly SessionPartition[] | null {
    if (this.#ofRequest === null) return null
    const moved = [...this.#moved]
    this.#moved.clear()
    return moved
  }

  /** Checks that no change can be missed, for tests. O(partitions). */
  verify(): void {
    for (const partition of this.#all()) partition.verify({ isDue: this.#due?.has(partition) ?? true })
  }

  makeDue(partition: SessionPartition): void {
    partition.stopResting()
    this.#due?.add(partition)
  }

  #makeAllDue(): void {
    for (const partition of this.#all()) partition.stopResting()
    this.#due = null
  }
}

function isSameReader(a: FetchReader, b: FetchReader): boolean {
  const isSameFollower =
    a.follower?.replicaId === b.follower?.replicaId && a.follower?.brokerEpoch === b.follower?.brokerEpoch
  return isSameFollower && a.mayReadFollowers === b.mayReadFollowers && a.rack === b.rack
}

function keyOf({ topicId, topicName, partition }: FetchPartitionName): string {
  return `${topicId} ${topicName} ${partition}`
}
