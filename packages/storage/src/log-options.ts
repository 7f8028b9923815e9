/** Defines the options for opening a log: the broker's I/O interfaces and shared memory, and the log's last known state. */
import type { Disk, SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Clock, Timers } from '@ottla/base/time'
import type { DelayedRemovals } from './files/delayed-removals.ts'
import type { Journal } from './journal/journal.ts'
import type { LogSummary } from './recovery/log-summary.ts'
import type { CheckpointRule } from './recovery/recovery-checkpoint.ts'
import type { BatchDecoder } from './segment/batch-decoder.ts'
import type { OpenSegments } from './segment/open-segments.ts'
import type { LogSettings } from './settings.ts'
import type { TailBudget } from './tail/tail-budget.ts'

/** What the owner knows about the batches of a log. */
export interface ExpectedBatches {
  /** The partition's current leader epoch. */
  readonly leaderEpochMax: number
  /** Whether offsets may be missing, as in a compacted topic. */
  readonly hasGaps: boolean
}

export interface LogOptions {
  readonly disk: Disk
  readonly directory: string
  readonly clock: Clock
  readonly timers: Timers
  readonly syncs: SyncQueue
  readonly tail: TailBudget
  readonly openSegments: OpenSegments
  readonly removals: DelayedRemovals
  readonly logger: Logger
  readonly settings: LogSettings
  /** The summary of the log's clean close, if its files have not changed since. The log is then opened without reading them. */
  readonly remembered?: LogSummary | null
  /** Called with the number of bytes that recovery has checked. */
  readonly onChecked?: (bytes: number) => void
  /** If false, recovery scans all batches after the recovery point. */
  readonly cleanShutdown: boolean
  /** Records below this offset are durable. See `LogDirectoryCheckpoints` for the rules that the owner must follow. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  /** The log is compacted below this offset, so offset gaps there do not indicate corruption. Default: 0. */
  readonly compactedOffset?: number
  /** The base offset of a lost segment. Recovery moves the later segments aside, so that the log is replicated again from that offset. */
  readonly lostSegment?: number | null
  /** Whether another replica has the committed records, so that recovery may truncate the log at any corrupt batch. Default: false. */
  readonly isReplicated?: boolean
  /** Lets recovery detect corrupt headers that no checksum covers yet. Default: null, for a log whose batches may have any epochs. */
  readonly expected?: ExpectedBatches | null
  /**
   * The synced offset at the time of a failed write or fsync, if such a failure occurred when this process last had the log open. A file in
   * the directory normally records the same offset, unless that file could not be written; see files/failed-sync-file.ts.
   */
  readonly rewriteFrom?: number | null
  /** The log directory's journal. Without one, the log fsyncs its segment files directly. */
  readonly journal?: Journal | null
  /** Default: a decoder without a thread. */
  readonly decoder?: BatchDecoder
  /** Default: `DEFAULT_CHECKPOINT_RULE`. */
  readonly marks?: CheckpointRule
}
