/**
 * The interface between a partition and tiered storage (`remote.storage.enable`), for the records that exist only in
 * the object store. remote-log.ts implements it. Types only, because most brokers have no object store and load none of
 * that code.
 */

import type { Uuid } from '@ottla/metadata'
import type { Log, OffsetRange, ReadLease, ReadRequest, RetentionRules, TimestampOffset } from '@ottla/storage'
import type { History, LeaderRecovery } from '../partition-storage.ts'
import type { TruncatedRecords } from '../storage/truncated-records.ts'
import type { DisklessRecords } from './diskless-records.ts'

/** The settings of a topic with `remote.storage.enable`. */
export interface RemoteRules {
  /** `local.retention.ms` and `local.retention.bytes`: when uploaded segments are deleted locally. */
  readonly local: RetentionRules
  /** The inverse of `remote.log.copy.disable`. */
  readonly copies: boolean
  /** `remote.copy.lag.ms` and `remote.copy.lag.bytes`; −1 means the local retention limit. */
  readonly copyLagMs: number
  readonly copyLagBytes: number
}

/** The part of a partition that tiered storage needs. */
export interface TieredPartition {
  readonly topicId: Uuid
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly leaderEpoch: number
  readonly isLeader: boolean
  readonly highWatermark: number
  readonly lastStableOffset: number
  isRetentionBehind: boolean
  /** The partition's start offset, in either tier. */
  readonly logStartOffset: number
  readonly rules: {
    readonly remote: RemoteRules | null
    /** `diskless.enable` */
    readonly isDiskless: boolean
    /** `remote.log.delete.on.disable` of a topic without `remote.storage.enable`. */
    readonly deletesRemote: boolean
    /** See `TopicImage`. */
    readonly tierId?: string | undefined
    /** `unclean.leader.election.enable` */
    readonly mayLoseRecords: boolean
    readonly retention: RetentionRules
    readonly retainingGroup: string | null
  }
  readonly tiering: {
    /**
     * The partition's start offset; null if this broker has lost it, in which case it is recovered from the object
     * store.
     */
    readonly knownStartOffset: number | null
    /** Called with the first offset in the object store. Does nothing if the partition's start offset is higher. */
    remoteStartsAt(offset: number): void
    readonly recovery: TieredRecovery
  }
  readonly truncatedRecords: Pick<TruncatedRecords, 'save'>
  readonly reads: { failed(error: Error): void; isLost(gap: OffsetRange): boolean }
  readonly waiters: { wake(): void }
  /** See `LeadingEpochs.needAbove`. */
  readonly epochs: { needAbove(epoch: number): void }
  readonly recovery: Pick<LeaderRecovery, 'isActive'>
  /** Null while another broker leads. */
  readonly leaderRole: {
    readonly producersWaiting: number
    /** The offset below which no electable replica has records. −1 while it is unknown. */
    readonly lowWatermark: number
  } | null
  /** See `DeletionGate.permits`. */
  mayDelete(sinceMs: number): Promise<boolean>
  /** See `Partition.reportExpired`. */
  reportExpired(endOffset: number): void
}

/** The steps that a takeover applies to its partition, in their order. manifest-recovery.ts implements them. */
export interface TieredRecovery {
  /** Called when the manifest shows that this leader lacks committed records. */
  begin(): void
  /**
   * Resets a leader's log to the end of the uploaded records, because the log is older than the object store. No
   * producer may be waiting for an acknowledgement.
   */
  restartAfter(history: History): Promise<void>
  /** Commits the records that the manifest lists, and durably deletes the earlier ones. Rejects with ProtocolError. */
  commitUploaded(range: { readonly startOffset: number; readonly endOffset: number }): Promise<void>
  end(): void
}

/** The metrics of a partition: counters since it was opened on this broker, and current sizes. */
export interface RemoteMetrics {
  readonly fetchedBytes: number
  readonly fetches: number
  readonly failedFetches: number
  readonly copiedBytes: number
  readonly copies: number
  readonly failedCopies: number
  readonly deletions: number
  readonly failedDeletions: number
  /** The size in the object store. */
  readonly bytes: number
  readonly segments: number
  /** The size of the closed segments that are not uploaded yet. */
  readonly waitingBytes: number
  readonly waitingSegments: number
  /** 1 if the leader is recovering. */
  readonly recovering: number
  /** 1 if the leader waits for `ottla bucket rebuild`. */
  readonly stopped: number
  /** 1 if the object store was full at this partition's last upload. */
  readonly waitingForSpace: number
  /** The objects that the manifest does not list: see object-cleaner.ts. */
  readonly quarantinedObjects: number
  readonly quarantinedBytes: number
  /** The number of offsets that are in neither the manifest nor the leader's log. */
  readonly missingOffsets: number
}

/** Reads from the object store. The methods reject in the same cases as those of `RemoteRecords`. */
export interface RemoteReads {
  /**
   * A segment that is in the manifest and needed by a consumer, but whose object is missing. Set only on the leader.
   */
  readonly missing: { readonly offsets: number; readonly error: Error } | null
  /**
   * Like `Log.read`, for an offset below the local log start. Never waits for the object store: see
   * `DownloadSource.read`.
   */
  read(request: ReadRequest): ReadLease | Promise<ReadLease>
  /** Like `Log.offsetForTimestamp`, for the records below the local log start. */
  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null>
  /** Like `Log.maxTimestampOffset`, for the records below the local log start. */
  maxTimestampOffset(): Promise<TimestampOffset | null>
}

/**
 * The records of a partition in the object store. All methods reject with RemoteLogError while the object store is
 * unavailable, or until the leader has taken over the manifest.
 */
export interface RemoteRecords {
  readonly stats: RemoteMetrics
  /** The error of the leader's last upload or deletion; null if it succeeded. */
  readonly lastError: Error | null
  /** Whether this replica has loaded the list of remote segments in this leader epoch. */
  readonly isKnown: boolean
  readonly reader: RemoteReads
  /** Called when tiering is enabled or disabled. Operations that are still in flight have no further effect. */
  close(): void
  /** Starts the takeover of a recovering leader, unless an attempt is running or has just failed. */
  recover(): void
  /** Like `recover`, but queues behind the takeovers of other partitions. */
  recoverSoon(): void
  /** Returns the offset below which all records of the local log are in the object store. */
  copiedEndOffset(): Promise<number>
  /**
   * Returns the leader epochs and producer state that a log starting near this offset needs; null if the object store
   * has nothing below the offset.
   */
  historyBelow(offset: number): Promise<History | null>
}

export interface RemoteStorage {
  open(partition: TieredPartition): {
    readonly remote: RemoteRecords
    /** Null unless the topic is diskless. */
    readonly diskless: DisklessRecords | null
  }
}
