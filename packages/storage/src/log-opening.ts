/**
 * The options of a log, and the three ways to open it: from the summary of a clean close, without reading any file; as
 * a new log in a new directory; and from its files, by recovery.
 */
import { dirname } from 'node:path'
import type { Disk, SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import type { Clock, Timers } from '@ottla/base/time'
import type { DelayedRemovals } from './files/delayed-removals.ts'
import { failedSyncOffset, syncOrNote } from './files/failed-sync-file.ts'
import {
  DELETED_SUFFIX,
  FAILED_SYNC_SUFFIX,
  fileName,
  fileNamesIn,
  LOG_SUFFIX,
  offsetInName,
  segmentOffsetsIn,
} from './files/file-names.ts'
import { incarnationPath, incarnationsIn } from './files/incarnation-file.ts'
import { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME } from './files/partition-metadata.ts'
import type { Gap } from './files/segment-markers.ts'
import type { Journal } from './journal/journal.ts'
import { removeExpiredProducers } from './producers/log-producers.ts'
import type { ProducerBudget } from './producers/producer-budget.ts'
import { ProducerSnapshots } from './producers/producer-snapshots.ts'
import { ProducerStates } from './producers/producer-state.ts'
import type { ExpectedBatches } from './recovery/corrupt-headers.ts'
import { finishInterruptedOperations, removeOrphans } from './recovery/interrupted-operations.ts'
import type { LogSummary } from './recovery/log-summary.ts'
import { findLosses, type Losses, type RecordedLog } from './recovery/missing-segments.ts'
import { recoverLog } from './recovery/recovery.ts'
import { type CheckpointRule, readRecoveryCheckpoint } from './recovery/recovery-checkpoint.ts'
import type { BatchDecoder } from './segment/batch-decoder.ts'
import { LogFiles } from './segment/log-files.ts'
import type { OpenSegments } from './segment/open-segments.ts'
import { Segment } from './segment/segment.ts'
import type { LogSettings } from './settings.ts'
import type { TailBudget } from './tail/tail-budget.ts'
import type { UnsyncedWriteback } from './unsynced-writeback.ts'

export interface LossOutcome {
  /** Like `LogOptions.lostSegment`. */
  readonly refetchFrom?: number
  /** The offset at which a log without its newest segments continues, so that they leave a gap and can return. */
  readonly continueAt?: number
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
  /**
   * The summary of the log's clean close, if its files have not changed since. The log is then opened without reading
   * them.
   */
  readonly remembered?: LogSummary | null
  /** Called with the number of bytes that recovery has checked. */
  readonly onChecked?: (bytes: number) => void
  /** If false, recovery scans all batches after the recovery point. */
  readonly cleanShutdown: boolean
  /** Whether the owner has made the log's entry in the log directory durable. Default: false. */
  readonly isDirectoryDurable?: boolean
  /** Records below this offset are durable. See `LogDirectoryCheckpoints` for the rules that the owner must follow. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  /** The log is compacted below this offset, so offset gaps there do not indicate corruption. Default: 0. */
  readonly compactedOffset?: number
  /**
   * The base offset of a lost segment. Recovery moves the later segments aside, so that the log is replicated again
   * from that offset.
   */
  readonly lostSegment?: number | null
  readonly recorded?: RecordedLog
  /**
   * Called if segments are missing, before recovery changes any. If it rejects, the log is not opened. By default the
   * log keeps the other segments.
   */
  readonly onLosses?: (losses: Losses) => Promise<LossOutcome>
  /**
   * Whether another replica has the committed records, so that recovery may truncate the log at any corrupt batch.
   * Default: false.
   */
  readonly isReplicated?: boolean
  /**
   * Lets recovery detect corrupt headers that no checksum covers yet. Default: null, for a log whose batches may have
   * any epochs.
   */
  readonly expected?: ExpectedBatches | null
  /**
   * The synced offset at the time of a failed write or fsync, if such a failure occurred when this process last had the
   * log open. A file in the directory normally records the same offset, unless that file could not be written; see
   * files/failed-sync-file.ts.
   */
  readonly rewriteFrom?: number | null
  /** The log directory's journal. Without one, the log fsyncs its segment files directly. */
  readonly journal?: Journal | null
  /** Shared by the logs of the log directory. Default: the kernel writes back what no fsync covers. */
  readonly writeback?: UnsyncedWriteback | undefined
  /** Shared by the logs of the broker. Default: no producer expires early. */
  readonly producerBudget?: ProducerBudget | undefined
  /** Default: a decoder without a thread. */
  readonly decoder?: BatchDecoder
  /** Default: `DEFAULT_CHECKPOINT_RULE`. */
  readonly marks?: CheckpointRule
}

/**
 * A producer snapshot up to this size is loaded on first use, and a larger one when its log is opened. One request may
 * be the first to use thousands of logs, and it cannot wait.
 */
const LAZY_SNAPSHOT_BYTES_MAX = 2048
const REWRITE_BYTES_MAX = 1024 * 1024

export interface OpenedLog {
  readonly logFiles: LogFiles
  readonly segments: Segment[]
  /** Null if the log has no producers, or if their state is only in a snapshot. */
  readonly producers: ProducerStates | null
  /** Whether the producer state is in the snapshot at the log end offset. It is loaded on demand. */
  readonly areProducersStored: boolean
  readonly leaderEpochs: LeaderEpochs
  readonly snapshots: ProducerSnapshots
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** See `Losses`. Default: none. */
  readonly missing?: readonly Gap[]
  /** Whether the log was opened by recovery, so the files that a clean close writes may be missing. */
  readonly isRecovered: boolean
  /** Whether the directory entry of the first segment may not be durable yet. */
  readonly isFirstSegmentEntryUnsynced: boolean
  /** Resolves when a background fsync has made that entry durable. Null if none was requested. */
  readonly firstSegmentEntrySynced: Promise<void> | null
  /** Whether `partition.metadata` is known to be durable. */
  readonly isOwnerDurable: boolean
}

/** All records of the log are durable when the promise resolves. Rejects with DiskError or CorruptLogError. */
export async function openLog(options: LogOptions): Promise<OpenedLog> {
  const logFiles = new LogFiles(options)
  if (options.remembered) return resume(options, logFiles, options.remembered)
  const durableSegment = (await options.journal?.restore(options.directory)) ?? null
  return options.disk.exists(options.directory)
    ? recover({ ...options, durableSegment }, logFiles)
    : begin(options, logFiles)
}

/** Restores the log to its state at the clean close, without opening any file except a large producer snapshot. */
async function resume(options: LogOptions, logFiles: LogFiles, summary: LogSummary): Promise<OpenedLog> {
  const { disk, directory, syncs, timers } = options
  const { logStartOffset, logEndOffset } = summary
  const segments = summary.segments.map((one) => Segment.remembered(logFiles, one))
  const active = segments.at(-1)!
  // A log without batches has no index files.
  active.resumeIndexes(summary.activeIndexes, { areFilesSynced: active.bytes > 0 })
  const snapshots = new ProducerSnapshots(disk, directory, { scheduler: timers.scheduler })
  const isLarge = summary.hasProducers && snapshots.bytesAt(logEndOffset) > LAZY_SNAPSHOT_BYTES_MAX
  return {
    logFiles,
    segments,
    logStartOffset,
    logEndOffset,
    isRecovered: false,
    isFirstSegmentEntryUnsynced: false,
    firstSegmentEntrySynced: null,
    isOwnerDurable: true,
    producers: isLarge ? await loadProducers(snapshots, logEndOffset, options) : null,
    areProducersStored: summary.hasProducers,
    leaderEpochs: LeaderEpochs.of(syncs, directory, summary.leaderEpochs),
    snapshots,
  }
}

/** Returns null if the snapshot is invalid, which its first use then reports. */
async function loadProducers(
  snapshots: ProducerSnapshots,
  offset: number,
  { settings, clock }: LogOptions,
): Promise<ProducerStates | null> {
  const producers = new ProducerStates(settings.producerIdExpirationMs)
  if (!(await snapshots.loadAt(producers, offset))) return null
  removeExpiredProducers(producers, clock)
  return producers
}

/**
 * Creates an empty log. The log may be used before its first segment's directory entry is durable, because thousands of
 * these fsyncs take seconds. The log's other files become durable together with its first record.
 */
async function begin(options: LogOptions, logFiles: LogFiles): Promise<OpenedLog> {
  const { disk, directory, logStartOffset, clock, syncs } = options
  disk.makeDirectory(directory)
  const segment = Segment.create(logFiles, { baseOffset: logStartOffset, nowMs: clock.wallMs() })
  segment.unload()
  const firstSegmentEntrySynced = syncs.syncNamesLater(directory, () => !logFiles.isClosed)
  // The log normally handles a rejection of this promise. The empty handler is needed if the other fsync also fails and
  // no log is created.
  firstSegmentEntrySynced.catch(() => {})
  await syncParent(options)
  return {
    logFiles,
    segments: [segment],
    logStartOffset,
    logEndOffset: logStartOffset,
    isRecovered: false,
    isFirstSegmentEntryUnsynced: true,
    firstSegmentEntrySynced,
    isOwnerDurable: false,
    producers: null,
    areProducersStored: false,
    leaderEpochs: LeaderEpochs.of(syncs, directory, { entries: [], isDirty: false }),
    snapshots: new ProducerSnapshots(disk, directory, { names: [], scheduler: options.timers.scheduler }),
  }
}

async function recover(
  options: LogOptions & { durableSegment: number | null },
  logFiles: LogFiles,
): Promise<OpenedLog> {
  const { disk, directory, clock, settings } = options
  using _ = options.syncs.allowSharing(directory)
  const namesLeft = fileNamesIn(disk, directory)
  const { names, missing, lostSegment } = await accountForSegments(options, { logFiles, namesLeft })
  if (!options.cleanShutdown && !options.isDirectoryDurable) await syncParent(options)
  const producers = new ProducerStates(settings.producerIdExpirationMs)
  const leaderEpochs = LeaderEpochs.load(options, directory)
  const snapshots = new ProducerSnapshots(disk, directory, { names, scheduler: options.timers.scheduler })
  const nowMs = clock.wallMs()
  const recovered = await recoverLog(
    {
      ...options,
      names,
      missing,
      lostSegment,
      logFiles,
      nowMs,
      wasInterrupted: names !== namesLeft,
      indexIntervalBytes: settings.indexIntervalBytes,
      retainsEarlierEpochs: settings.retainsEarlierEpochs,
    },
    { producers, leaderEpochs, snapshots },
  )
  const rewriteOffset = Math.min(failedSyncOffset(names) ?? Infinity, options.rewriteFrom ?? Infinity)
  if (rewriteOffset !== Infinity) await rewriteFrom(recovered.segments, { ...options, names, offset: rewriteOffset })
  // Remove the incarnation files, because recovery may have truncated the log. The first sync round makes the removal
  // durable.
  for (const id of incarnationsIn(names)) disk.remove(incarnationPath(directory, id))
  removeExpiredProducers(producers, clock)
  const known = { producers: producers.count === 0 ? null : producers, areProducersStored: false }
  // A nonzero recovery point implies that `partition.metadata` is durable, because it is fsynced before the first
  // record.
  const isOwnerDurable = options.recoveryPoint > 0 && names.includes(PARTITION_METADATA_NAME)
  const rest = { isRecovered: true, firstSegmentEntrySynced: null, isOwnerDurable }
  return { logFiles, ...recovered, ...known, leaderEpochs, snapshots, ...rest }
}

/** Finishes what a crash has interrupted, and lets the owner decide on the segments that are still missing then. */
async function accountForSegments(
  options: LogOptions,
  { logFiles, namesLeft }: { logFiles: LogFiles; namesLeft: readonly string[] },
) {
  const { disk, directory, compactedOffset = 0, expected } = options
  let names = await finishInterruptedOperations(options, namesLeft)
  // Recovery trusts the segments below each of these offsets, so it would not truncate the log at a gap there.
  const checkpointed = (segmentOffsetsIn(names).length > 1 && readRecoveryCheckpoint(logFiles)?.baseOffset) || 0
  const losses = await findLosses({
    ...options,
    names,
    recoveryPoint: Math.max(options.recoveryPoint, compactedOffset, checkpointed),
    hasDeleted: expected?.hasGaps !== true && namesLeft.some((name) => name.endsWith(DELETED_SUFFIX)),
    compactedOffset: expected?.hasGaps === false ? compactedOffset : Infinity,
  })
  const isWhole = losses.missing.length === 0 && losses.lostEnd === null
  const { refetchFrom = Infinity, continueAt } = (isWhole ? null : await options.onLosses?.(losses)) ?? {}
  const lostSegment = Math.min(refetchFrom, options.lostSegment ?? Infinity)
  const missing = losses.missing.filter(({ to }) => to <= lostSegment)
  if (continueAt !== undefined) {
    disk.open(`${directory}/${fileName(continueAt, LOG_SUFFIX)}`, { create: true }).close()
    names = fileNamesIn(disk, directory)
    if (continueAt > losses.lostEnd!.from) missing.push({ from: losses.lostEnd!.from, to: continueAt })
  }
  return { names: removeOrphans(options, { names, missing }), missing, lostSegment }
}

function syncParent({ syncs, directory }: LogOptions): Promise<void> {
  return syncs.syncNames(dirname(directory))
}

interface RewriteOptions {
  readonly disk: Disk
  readonly directory: string
  /** The names of the files in the directory. */
  readonly names: readonly string[]
  readonly syncs: SyncQueue
  /** All batches below this offset were durable before the failure. */
  readonly offset: number
  readonly settings: LogSettings
}

/**
 * Rewrites and fsyncs the batches of the recovered segments, unchanged, from `offset` on. files/failed-sync-file.ts
 * explains why this is needed after a failed fsync. Closes the segments on a DiskError.
 */
async function rewriteFrom(segments: readonly Segment[], options: RewriteOptions): Promise<void> {
  const { offset, disk, directory, names, syncs } = options
  try {
    for (const [index, segment] of segments.entries()) {
      const next = segments[index + 1]
      if (next === undefined || next.baseOffset > offset) await rewriteSegment(segment, options)
    }
    for (const name of names) if (offsetInName(name, FAILED_SYNC_SUFFIX) !== null) disk.remove(`${directory}/${name}`)
    await syncs.syncNames(directory)
  } catch (error) {
    for (const segment of segments) segment.close()
    throw error
  }
}

async function rewriteSegment(segment: Segment, options: RewriteOptions): Promise<void> {
  const { offset, settings } = options
  segment.pin()
  try {
    await segment.load(settings.indexIntervalBytes)
    for (let position = segment.offsetIndex.lookup(offset); position < segment.bytes;)
      position += await rewritePiece(segment, position)
    await syncOrNote(segment.file, options)
  } finally {
    segment.unpin()
  }
}

async function rewritePiece({ file, bytes }: Segment, position: number): Promise<number> {
  const piece = Buffer.allocUnsafe(Math.min(REWRITE_BYTES_MAX, bytes - position))
  const read = await file.read(piece, position)
  file.write(piece.subarray(0, read), position)
  // The file is shorter than expected. Skip the rest, and leave it to the next reader of these bytes to report the
  // corruption.
  return read === 0 ? bytes - position : read
}
