/**
 * What a partition needs from tiered storage (`remote.storage.enable`): the records that only an object store has. remote-log.ts
 * implements it. Types only, as most brokers have no object store and load none of that code.
 */

import type { Uuid } from '@ottla/metadata'
import type {
  AbortedTransaction,
  Log,
  LogHistory,
  ReadLease,
  ReadRequest,
  RetentionRules,
  TimestampOffset,
} from '@ottla/storage'
import type { DisklessRecords } from '../storage/diskless-records.ts'

/** The settings of a topic with `remote.storage.enable`. */
export interface RemoteRules {
  /** `local.retention.ms` and `local.retention.bytes`: what is deleted here once it is copied. */
  readonly local: RetentionRules
  /** Not `remote.log.copy.disable`. */
  readonly copies: boolean
  /** `remote.copy.lag.ms` and `remote.copy.lag.bytes`; −1 is the local limit. */
  readonly copyLagMs: number
  readonly copyLagBytes: number
}

/** The partition, as tiered storage needs it. */
export interface TieredPartition {
  readonly topicId: Uuid
  readonly topicName: string
  readonly index: number
  readonly log: Log
  readonly leaderEpoch: number
  readonly isLeader: boolean
  readonly highWatermark: number
  readonly lastStableOffset: number
  /** Where the partition begins, in the object store or here. */
  readonly logStartOffset: number
  /** Null if this broker has lost where the partition begins: then the object store says it. */
  readonly knownStartOffset: number | null
  /** Of the leader: below it, no replica that may lead has records any more. −1 while that is not known. */
  readonly lowWatermark: number
  readonly rules: {
    readonly remote: RemoteRules | null
    /** `diskless.enable` */
    readonly isDiskless: boolean
    /** `remote.log.delete.on.disable` of a topic without `remote.storage.enable`. */
    readonly deletesRemote: boolean
    readonly retention: RetentionRules
  }
  readonly logStart: {
    /** The records in the object store begin there. Does nothing if the partition begins later. */
    remoteStartsAt(offset: number): void
  }
  readonly reads: { failed(error: Error): void }
  /** The object store knows this leader epoch already. If this broker leads, the controller raises the epoch of the partition above it. */
  needsEpochAbove(epoch: number): void
  /** Null while another broker leads. */
  readonly leaderRole: { readonly producersWaiting: number } | null
  /** For a leader whose log is older than the object store: the log restarts after all that the store has. No producer may wait. */
  beginBehind(history: History): Promise<void>
}

export interface History extends LogHistory {
  /** Where a log begins that has this history below it. */
  readonly startOffset: number
}

/** For the metrics: counts since the partition was opened here, and sizes of now. */
export interface RemoteFigures {
  readonly fetchedBytes: number
  readonly fetches: number
  readonly failedFetches: number
  readonly copiedBytes: number
  readonly copies: number
  readonly failedCopies: number
  readonly deletions: number
  readonly failedDeletions: number
  /** In the object store. */
  readonly bytes: number
  readonly segments: number
  /** Closed segments that are not copied yet. */
  readonly waitingBytes: number
  readonly waitingSegments: number
  /** 1 if the object store was full when this partition was last copied. */
  readonly waitingForRoom: number
  /** See quarantine.ts. */
  readonly quarantinedObjects: number
  readonly quarantinedBytes: number
  /** Offsets of the partition that neither the manifest nor the leader's log has. */
  readonly missingOffsets: number
}

/** Whether the log may be older than the object store: see log-comparison.ts. */
export interface LogDoubt {
  /** For the leader. */
  blocksAppends(): boolean
  /** Whether a comparison that is pending has been so for a few seconds at most. */
  readonly isRecent: boolean
  /** Whether the log is known to have all records of the manifest. */
  readonly isVerified: boolean
  /** Whether this replica was elected with a log in doubt, and has since neither found all uploaded records in it nor taken over. */
  readonly isUnproven: boolean
  /** The log may lack committed records. */
  doubt(): void
  /** This replica has become the leader, or its log was truncated after that. */
  elected(): void
  /** This replica leads in a new epoch. If producers would have to wait, it reads the manifest before they come. */
  compareSoon(): void
}

/** Rejects as `RemoteRecords`. */
export interface RemoteReads {
  /** For the leader: a listed segment whose object a consumer needs, and the store does not have. */
  readonly missing: { readonly offsets: number; readonly error: Error } | null
  /** As `Log.read`, from an offset below the start of the log. LATE_LEASE: the object store needs longer. */
  read(request: ReadRequest): Promise<ReadLease>
  /** As `Log.abortedTransactions`, for records that were read here. */
  abortedTransactions(from: number, to: number): Promise<AbortedTransaction[] | null>
  /** As `Log.offsetForTimestamp`, of the records below the start of the log. */
  offsetForTimestamp(timestamp: number): Promise<TimestampOffset | null>
  /** As `Log.maxTimestampOffset`, of the records below the start of the log. */
  maxTimestampOffset(): Promise<TimestampOffset | null>
}

/** All calls reject with RemoteLogError while the object store, or the leader, does not say what is there. */
export interface RemoteRecords {
  readonly figures: RemoteFigures
  /** Why the leader could not copy or delete when it last tried; null if it could. */
  readonly trouble: Error | null
  /** Whether this replica knows what the object store has in this leader epoch. */
  readonly isKnown: boolean
  readonly comparison: LogDoubt
  readonly reader: RemoteReads
  /** Tiering was enabled or disabled: work in flight changes nothing from now on. */
  close(): void
  /** All records of the local log below this offset are in the object store. */
  copiedEndOffset(): Promise<number>
  /** What a log that begins at about this offset has to know; null if the object store has nothing below it. */
  historyBelow(offset: number): Promise<History | null>
}

export interface RemoteStorage {
  open(partition: TieredPartition): {
    readonly remote: RemoteRecords
    /** Null if the log of the partition has the records themselves. */
    readonly diskless: DisklessRecords | null
  }
}
