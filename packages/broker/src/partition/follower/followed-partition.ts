/**
 * The interface that the replica fetcher needs from a followed partition. `Partition` and its `FollowerRole` implement
 * it.
 */
import type { Uuid } from '@ottla/metadata'
import type { SegmentAge } from '@ottla/storage'
import type { PartitionStorage } from '../partition-storage.ts'
import type { ThrottledPartition } from '../throttle/throttled-replicas.ts'

export interface FollowedPartition extends ThrottledPartition {
  readonly topicId: Uuid
  readonly topicName: string
  readonly index: number
  /** Epoch of the current leader. */
  readonly leaderEpoch: number
  /** The high watermark as known to this replica. */
  readonly highWatermark: number
  readonly storage: Pick<PartitionStorage, 'extendsBelowLog'>
  readonly rules: ThrottledPartition['rules'] & { readonly isDiskless?: boolean }
  /** The follower's log. Accessing it throws if this broker is the leader. */
  readonly followerRole: FollowingLog
}

/** The fetched records were dropped to protect the disk reserve, which has logged the reason. */
export class OutOfSpaceError extends Error {}

/** The log of a follower, which replicates the leader's log. */
export interface FollowingLog {
  /**
   * Whether the log is fsynced up to its end (or written, with `write.caching`). The partition may be fetched only
   * while this is true, or during `appendAhead`.
   */
  readonly isSettled: boolean
  /** Resolves when `isSettled` holds for the log's current end. Rejects with LogOfflineError. */
  settled(): Promise<void>
  /** The position of the next fetch. */
  readonly fetchPosition: FetchPosition
  /**
   * Appends the complete batches that the leader has sent. Resolves once they are fsynced, or only written with
   * `write.caching`; the next fetch acknowledges them to the leader. The caller may reuse the records' memory as soon
   * as the call returns. Rejects with LogOfflineError, CorruptMessageError or OutOfSpaceError.
   */
  appendFetched(records: readonly Buffer[], leader: LeaderMarks): Promise<void>
  /**
   * Like `appendFetched`, but the next fetch need not wait for the result. Returns null and does nothing unless the
   * replica is in sync, and the response asks for nothing but an append.
   */
  appendAhead(records: Buffer, leader: LeaderMarks): Promise<void> | null
  /** Updates the high watermark from a fetch response without records. */
  observeLeader(leader: LeaderMarks): void
  /**
   * Truncates records that the leader does not have. `end` is the epoch and offset beyond which the logs are known to
   * diverge (KIP-595).
   */
  truncateToShared(end: SharedEnd): Promise<void>
  /**
   * Called when the fetch offset is out of the leader's range: if the log is longer than the leader's, truncates it to
   * the leader's end offset. Otherwise resets the log to the leader's start offset.
   */
  resetTo(leader: LeaderRange): Promise<void>
}

interface LeaderHistory {
  /**
   * The leader's recovered epoch (see lost-records.ts). −1 by default, and if the leader's version does not report it.
   */
  readonly recoveredEpoch?: number
}

export interface SharedEnd extends LeaderHistory {
  readonly epoch: number
  readonly endOffset: number
  /** The leader's start offset. Default: 0. */
  readonly logStartOffset?: number
}

export interface LeaderRange extends LeaderHistory {
  /** The start offset of the leader's local log, or for a new replica the end of what the leader has uploaded. */
  readonly startOffset: number
  /** The start offset of a partition that may extend below its log. Null for other partitions. */
  readonly partitionStartOffset?: number | null
  readonly endOffset: number
}

export interface FetchPosition {
  /** The log end offset. */
  readonly fetchOffset: number
  /** The end of the fsynced records, or of the written ones with `write.caching`. Only these count as replicated. */
  readonly syncedOffset: number
  /** The leader epoch of the last record, or −1 if it is unknown. */
  readonly lastFetchedEpoch: number
  readonly logStartOffset: number
  /** See `TombstoneBounds`. −1 if the topic is not compacted, or if the follower's version does not report it. */
  readonly cleanOffset: number
  /**
   * The first offset of the oldest open transaction. Absent or −1 if there is none, or if the log cannot be missing any
   * transaction marker.
   */
  readonly firstOpenOffset?: number
}

export interface LeaderMarks extends LeaderHistory {
  readonly highWatermark: number
  readonly logStartOffset: number
  /**
   * The `TombstoneBounds` of the leader's log: its `endOffset` and its `cleanOffset`. The leader sends them only to a
   * follower whose log is empty, or ends below the follower's own `cleanOffset`. Both bounds are −1 otherwise, and if
   * the leader's version does not report them.
   */
  readonly compactedOffset?: number
  readonly cleanOffset?: number
  /**
   * The age of committed records, if retention counts from the append. Its fields are −1 otherwise, and if the leader's
   * version does not report it.
   */
  readonly segmentAge?: SegmentAge
  /** If the leader's segments are missing at the fetch offset, the offset at which its log continues. Otherwise −1. */
  readonly missingEnd?: number
}
