/** What the replica fetcher needs from a partition that another broker leads: `Partition` and its `FollowerRole` have it. */
import type { Uuid } from '@ottla/metadata'
import type { ThrottledPartition } from '../throttle/throttled-replicas.ts'

export interface FollowedPartition extends ThrottledPartition {
  readonly topicId: Uuid
  readonly topicName: string
  readonly index: number
  /** Epoch of the current leader. */
  readonly leaderEpoch: number
  /** The high watermark that this replica knows. */
  readonly highWatermark: number
  /** `remote.storage.enable`, in the metadata of this broker. */
  readonly isTiered: boolean
  /** Fails where this broker leads the partition. */
  readonly followerRole: FollowingLog
}

/** The log of a follower, which takes over what the leader has. */
export interface FollowingLog {
  /**
   * Whether everything up to the log's end is synced (or written, with `write.caching`). A fetch offset claims that, so the
   * partition may be fetched only then.
   */
  readonly isSettled: boolean
  /** Resolves when the log is settled up to its current end. Rejects with LogOfflineError. */
  settled(): Promise<void>
  /** Where the next fetch continues. */
  readonly fetchPosition: FetchPosition
  /**
   * Appends the whole batches that the leader has sent. Resolves once they are synced, or only written with `write.caching`: the
   * next fetch confirms them to the leader. The caller may reuse the memory of the records as soon as the call has returned.
   * Rejects with LogOfflineError, CorruptMessageError.
   */
  appendFetched(records: readonly Buffer[], leader: LeaderMarks): Promise<void>
  /** Updates the high watermark from a fetch response without records. */
  observeLeader(leader: LeaderMarks): void
  /** Removes records that the leader does not have. Both logs agree at most up to this offset of this epoch (KIP-595). */
  truncateToShared(end: SharedEnd): Promise<void>
  /**
   * Called when the leader cannot continue this log: cuts it to the leader's end if it is longer, or begins it anew at the
   * leader's start.
   */
  resetTo(leader: LeaderRange): Promise<void>
}

interface LeaderHistory {
  /** See lost-records.ts. Default, and from versions that do not report it: −1. */
  readonly recoveredEpoch?: number
}

export interface SharedEnd extends LeaderHistory {
  readonly epoch: number
  readonly endOffset: number
}

export interface LeaderRange extends LeaderHistory {
  readonly startOffset: number
  readonly endOffset: number
}

export interface FetchPosition {
  readonly fetchOffset: number
  /** −1 if the epoch of the last record is not known. */
  readonly lastFetchedEpoch: number
  readonly logStartOffset: number
  /** See `DeletionBounds`. −1 if the topic is not compacted, and from versions that do not report it. */
  readonly cleanOffset: number
  /** Where the oldest open transaction begins. Missing or −1 if there is none, or if the log cannot lack markers. */
  readonly firstOpenOffset?: number
}

export interface LeaderMarks extends LeaderHistory {
  readonly highWatermark: number
  readonly logStartOffset: number
  /**
   * The `DeletionBounds` of the leader's log: its `endOffset`, and its `cleanOffset`. Only for a follower whose log is empty, or ends
   * below its own `cleanOffset`. Otherwise, and from versions that do not report them, −1.
   */
  readonly compactedOffset?: number
  readonly cleanOffset?: number
}
