/**
 * Tracks the partitions that this broker follows from one leader: which of them can be fetched now, and their fetch
 * session entries. Before each fetch, only the partitions that have changed since the previous fetch are updated, so
 * idle partitions cost nothing.
 */
import { renewedIfEmpty } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { PartitionMap } from '../partition-map.ts'
import type { ReplicationQuota } from '../throttle/replication-quota.ts'
import { isFetchingThrottled } from '../throttle/throttled-replicas.ts'
import type { FollowedPartition } from './followed-partition.ts'
import { ReplicaSession, type SessionEntry } from './replica-session.ts'

export interface FollowedSetOptions {
  readonly localBrokerId: number
  readonly settings: () => FetchBytes
  /** The follower replication quota, shared by all throttled replicas on this broker. */
  readonly quota: ReplicationQuota
  readonly clock: Clock
}

/** The per-response and per-partition size limits: `replica.fetch.response.max.bytes` and `replica.fetch.max.bytes`. */
export interface FetchBytes {
  readonly partitionBytesMax: number
  /** Whether an operator has set `replica.fetch.max.bytes`. */
  readonly isPartitionBytesMaxGiven: boolean
  readonly responseBytesMax: number
}

/**
 * - `ready`: can be fetched;
 * - `syncing`: can be fetched, although earlier records are still being fsynced;
 * - `working`: another append or a truncation is in progress;
 * - `resting`: backing off after an error.
 */
export type FollowedState = 'ready' | 'syncing' | 'working' | 'resting'

export interface Followed {
  readonly partition: FollowedPartition
  state: FollowedState
  /** The latest work, whose end changes the state. */
  work: Promise<void> | null
}

export class FollowedSet {
  readonly session = new ReplicaSession()
  readonly #options: FollowedSetOptions
  readonly #all = new PartitionMap<Followed>()
  /** Partitions to update before the next fetch. */
  #changed = new Set<Followed>()
  /** Partitions that are `syncing` or `working`. */
  #working = new Set<Followed>()
  /**
   * Partitions that are ready and throttled. A partition that has received records moves to the end of this set, for
   * fairness.
   */
  readonly #throttled = new Set<Followed>()
  #isHeldBack = false
  /** The maximum fetch size of each partition that is not throttled. */
  #bytesMax = 0

  constructor(options: FollowedSetOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#all.size
  }
  /** Whether the next fetch includes any partition, as of the last `prepareFetch`. */
  get isAnyReady(): boolean {
    return this.session.count > 0
  }
  get isAnyWorking(): boolean {
    return this.#working.size > 0
  }
  /** Whether any partition is ready but blocked by the replication quota. */
  get isHeldBack(): boolean {
    return this.#isHeldBack
  }

  get(partition: { readonly topicId: string; readonly index: number }): Followed | undefined {
    return this.#all.get(partition.topicId, partition.index)
  }

  /** Adds the partition, replacing any earlier entry for it. */
  add(partition: FollowedPartition): void {
    this.remove(partition)
    // The leader sends the log start offset only once per fetch session. A reopened log may have lost that offset, so
    // remove the partition and add it back to the session.
    if (this.session.lastSent(partition)?.currentLeaderEpoch === partition.leaderEpoch) this.session.rejoin(partition)
    const followed: Followed = { partition, state: 'ready', work: null }
    this.#all.set(partition.topicId, partition.index, followed)
    this.#changed.add(followed)
  }

  remove(partition: FollowedPartition): void {
    const followed = this.get(partition)
    if (followed === undefined) return
    this.#all.delete(partition.topicId, partition.index)
    this.#changed.delete(followed)
    this.#working.delete(followed)
    this.#throttled.delete(followed)
    this.session.leaveOut(partition)
  }

  /** Marks the partition's session entry as possibly outdated. */
  changed(followed: Followed): void {
    if (this.get(followed.partition) === followed) this.#changed.add(followed)
  }

  setState(followed: Followed, state: FollowedState): void {
    followed.state = state
    if (this.get(followed.partition) !== followed) return
    this.#changed.add(followed)
    if (state === 'syncing' || state === 'working') this.#working.add(followed)
    else if (this.#working.delete(followed)) this.#working = renewedIfEmpty(this.#working)
  }

  /** Leaves the partitions that are `syncing` out of the session until their fsyncs end. */
  stopFetchingAhead(): void {
    for (const followed of this.#working) this.setState(followed, 'working')
  }

  countThrottled(followed: Followed, bytes: number): void {
    const { quota, clock, localBrokerId } = this.#options
    if (!isFetchingThrottled(followed.partition, localBrokerId)) return
    quota.record(bytes, clock.monotonicMs())
    this.#throttled.delete(followed)
    this.changed(followed)
  }

  /**
   * Applies all changes to the session. A log may end with unsynced records, which this replica wrote as the leader or
   * fetched from an earlier leader. Such a partition becomes `working` and is returned. The caller waits for its fsync.
   */
  prepareFetch(): Followed[] {
    this.#shareBytes()
    const changed = this.#changed
    this.#changed = new Set()
    const unsettled: Followed[] = []
    for (const followed of changed) {
      if (followed.state === 'ready' && !followed.partition.followerRole.isSettled) {
        this.setState(followed, 'working')
        unsettled.push(followed)
      }
      this.#update(followed)
    }
    this.#admitThrottled()
    return unsettled
  }

  /**
   * Divides the response size limit among the partitions, unless `replica.fetch.max.bytes` is set. Each response costs
   * a follower that is catching up an fsync, so larger responses are more efficient.
   */
  #shareBytes(): void {
    const { partitionBytesMax, isPartitionBytesMaxGiven, responseBytesMax } = this.#options.settings()
    const share = isPartitionBytesMaxGiven ? 0 : Math.floor(responseBytesMax / Math.max(1, this.#all.size))
    const bytesMax = Math.max(partitionBytesMax, share)
    if (bytesMax === this.#bytesMax) return
    this.#bytesMax = bytesMax
    this.#changed = new Set(this.#all.values())
  }

  #update(followed: Followed): void {
    const { partition, state } = followed
    const mayFetch = state === 'ready' || state === 'syncing'
    if (mayFetch && isFetchingThrottled(partition, this.#options.localBrokerId)) {
      this.#throttled.add(followed)
      return
    }
    this.#throttled.delete(followed)
    if (mayFetch) this.session.set(entryOf(partition, this.#bytesMax))
    else this.session.leaveOut(partition)
  }

  /**
   * Adds as many throttled partitions to the fetch as the quota allows, assuming that each returns its maximum fetch
   * size.
   */
  #admitThrottled(): void {
    this.#isHeldBack = false
    if (this.#throttled.size === 0) return
    const { quota, clock, settings } = this.#options
    const { partitionBytesMax } = settings()
    let bytesLeft = quota.availableBytes(clock.monotonicMs())
    for (const { partition } of this.#throttled) {
      if (bytesLeft > 0) this.session.set(entryOf(partition, partitionBytesMax))
      else {
        this.session.leaveOut(partition)
        this.#isHeldBack = true
      }
      bytesLeft -= partitionBytesMax
    }
  }
}

function entryOf(partition: FollowedPartition, bytesMax: number): SessionEntry {
  const { topicId, index, leaderEpoch, highWatermark, followerRole } = partition
  const {
    fetchOffset,
    syncedOffset,
    lastFetchedEpoch,
    logStartOffset,
    cleanOffset,
    firstOpenOffset = -1,
  } = followerRole.fetchPosition
  return {
    topicId,
    index,
    currentLeaderEpoch: leaderEpoch,
    highWatermark,
    bytesMax,
    fetchOffset,
    syncedOffset,
    lastFetchedEpoch,
    logStartOffset,
    cleanOffset,
    firstOpenOffset,
  }
}
