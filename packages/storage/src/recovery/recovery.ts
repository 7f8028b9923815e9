/**
 * Recovers a log from its files. Afterwards the segments contain complete batches without gaps, the producer state and
 * the leader epochs match these batches, and everything is durable.
 *
 * After a clean close, recovery reads only the batches after the last index entry of the active segment. Otherwise it
 * scans all segments from the last one that begins below the recovery point. The scan includes a segment that ends
 * exactly at the recovery point: its batches are durable, but its indexes may not be durable if the segment was sealed
 * after the recovery point was recorded.
 *
 * Recovery applies these rules:
 *
 * 1. The log ends at the first bytes that are not a complete batch with a valid checksum and an increasing offset.
 *    Recovery truncates the file there and deletes the later segments. Usually the removed bytes were never fsynced,
 *    and so were never acknowledged. If the truncation is below the recovery point, or if valid batches follow the
 *    invalid bytes, acknowledged records may be affected, so recovery first saves a copy of the data
 *    (damaged-files.ts).
 * 2. If a segment does not begin where its predecessor ends, it is deleted together with all later segments: the
 *    predecessor has lost batches that were never fsynced. A gap in the durable records stays. Either Kafka's
 *    compaction has left it, or its segments are missing (missing-segments.ts) and may return.
 * 3. Checksums below the recovery point are verified only if another replica has the records. Without such a replica,
 *    truncating the log at one corrupt batch would permanently lose all later batches.
 * 4. If the log ends below its recovery point, either the log is corrupt or the checkpoint belongs to another log.
 *    Recovery then verifies all checksums. It still allows the gaps that rule 2 allows, so that corruption at the end
 *    of a compacted log does not cause the deletion of earlier segments.
 * 5. Segments that lie entirely below the log start offset are deleted first, because a crash may have undone some of
 *    their deletions. An empty first segment is also deleted if the log was closed cleanly. In that case the other
 *    segments were copied into the directory from another log, and the log must start at the first copied segment.
 * 6. An intact log that ends at its recovery point is already durable, and is not fsynced. If the recovery point lies
 *    inside the active segment, only that segment's file is fsynced. An intact active segment that the journal has just
 *    restored is not fsynced either. Nor is an empty log at its checkpointed start offset, which has nothing to lose.
 * 7. A corrupt base offset or leader epoch (corrupt-headers.ts) ends the log like a wrong checksum, if another replica
 *    has the records. Otherwise it is only reported, for the reason in rule 3.
 */

import { assert } from '@ottla/base'
import type { Disk, DiskFile, SyncQueue } from '@ottla/base/disk'
import type { Logger } from '@ottla/base/logging'
import { BATCH_OVERHEAD, batchBaseOffset, batchLastOffset, batchLeaderEpoch, batchSize } from '@ottla/protocol/records'
import { syncOrNote } from '../files/failed-sync-file.ts'
import {
  CHECKSUMS_SUFFIX,
  fileName,
  LOG_SUFFIX,
  segmentOffsetsIn,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import type { LeaderEpochs } from '../files/leader-epochs.ts'
import {
  createMarker,
  type Gap,
  type OffsetRange,
  removeMarker,
  segmentMarkerName,
  segmentMarkersIn,
} from '../files/segment-markers.ts'
import { markedStartIn, moveStartMarker } from '../files/start-marker.ts'
import { CorruptLogError } from '../log-errors.ts'
import { type ProducerSnapshots, UNSTORED_BYTES_MAX } from '../producers/producer-snapshots.ts'
import { isSnapshot, type ProducerStates } from '../producers/producer-state.ts'
import { replayProducers } from '../producers/replay-producers.ts'
import { isFlaggedAsIndexed } from '../segment/header-checksums.ts'
import type { LogFiles } from '../segment/log-files.ts'
import { Segment } from '../segment/segment.ts'
import { indexedBatch } from '../segment/segment-indexes.ts'
import { type AbortedTransaction, truncateTransactionIndex } from '../segment/transaction-index.ts'
import { restoreTransactionIndex, type ScannedAborts } from '../segment/transaction-indexes.ts'
import { CorruptHeaders, type ExpectedBatches } from './corrupt-headers.ts'
import { DamagedFiles } from './damaged-files.ts'
import { isMisplaced, isNextBatch, isNextSegment, spansSectors } from './log-end.ts'
import { crossGap, TransactionReplay, unindexedOf, withUndecided } from './lost-indexes.ts'
import {
  isCheckpointOf,
  type RecoveryCheckpoint,
  readRecoveryCheckpoint,
  removeRecoveryCheckpoint,
} from './recovery-checkpoint.ts'
import { RescanMarkers } from './rescan-markers.ts'

export interface RecoveryOptions {
  readonly disk: Disk
  readonly directory: string
  /** The names of the files in the directory, after finishInterruptedOperations. */
  readonly names: readonly string[]
  /** Whether finishInterruptedOperations has made directory changes that are not durable yet. */
  readonly wasInterrupted: boolean
  /** See `Losses`. */
  readonly missing: readonly OffsetRange[]
  readonly logFiles: LogFiles
  readonly syncs: SyncQueue
  readonly logger: Logger
  readonly indexIntervalBytes: number
  readonly cleanShutdown: boolean
  readonly recoveryPoint: number
  /** The base offset of a segment whose file and directory entry are already durable; null if none is known. */
  readonly durableSegment: number | null
  readonly logStartOffset: number
  readonly compactedOffset?: number
  /** See `LogOptions`. */
  readonly lostSegment?: number | null
  /** See `LogOptions`. */
  readonly isReplicated?: boolean
  /** See `LogOptions`. */
  readonly expected?: ExpectedBatches | null
  readonly nowMs: number
  /** See `LogSettings`. */
  readonly retainsEarlierEpochs: boolean
  /** A progress callback that receives the number of verified bytes. */
  readonly onChecked?: (bytes: number) => void
}

/**
 * The first segment to scan, and the recovery checkpoint at which its scan begins. Without a checkpoint the whole
 * segment is scanned.
 */
interface ScanStart {
  readonly first: number
  readonly checkpoint: RecoveryCheckpoint | null
}

/**
 * The result of scanning one segment. If the scan has found a corrupt header, it has changed no file, and must be
 * repeated.
 */
type Scanned = { readonly endOffset: number; readonly isWhole: boolean } | 'corrupt header'

/** The state derived from the batches. Recovery updates it. */
export interface DerivedState {
  readonly producers: ProducerStates
  readonly leaderEpochs: LeaderEpochs
  readonly snapshots: ProducerSnapshots
}

export interface RecoveredLog {
  /** The segments of the log, at least one. The last segment has its indexes in memory. */
  readonly segments: Segment[]
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** See `Losses`. */
  readonly missing: readonly Gap[]
  /** Whether the log is empty, and its segment's directory entry may not be durable before the first sync round. */
  readonly isFirstSegmentEntryUnsynced: boolean
}

export async function recoverLog(options: RecoveryOptions, derived: DerivedState): Promise<RecoveredLog> {
  const recovery = new Recovery(options, derived)
  const recovered = await recovery.run().catch((error: unknown) => {
    recovery.abandon()
    throw error
  })
  assert(recovered.segments.length > 0, 'A log must have an active segment')
  assert(recovered.logStartOffset <= recovered.logEndOffset, 'The log start offset must not exceed the log end offset')
  return recovered
}

class Recovery {
  readonly #options: RecoveryOptions
  readonly #derived: DerivedState
  readonly #segments: Segment[]
  readonly #damagedFiles: DamagedFiles
  /** The position at which each segment with a corrupt header ends. */
  readonly #corruptFrom = new Map<Segment, number>()
  /**
   * The batches that recovery may assume. The leader epoch checkpoint is read before a scan adds the epochs of the
   * batches.
   */
  readonly #expected: ExpectedBatches | null
  /** The names of the segment markers on the disk, with the base offset of the later segment. */
  readonly #markers: Map<string, number>
  readonly #rescans: RescanMarkers
  #recoveryPoint: number
  /** Whether files were changed, renamed or removed, and are not fsynced yet. */
  #hasUnsyncedChanges = false

  constructor(options: RecoveryOptions, derived: DerivedState) {
    const { names, logFiles } = options
    this.#recoveryPoint = options.recoveryPoint
    this.#options = options
    this.#derived = derived
    const { expected = null, isReplicated = false } = options
    const leaderEpochMax = Math.max(expected?.leaderEpochMax ?? -1, derived.leaderEpochs.latestEpoch)
    this.#expected = expected !== null && isReplicated ? { ...expected, leaderEpochMax } : null
    this.#markers = new Map(segmentMarkersIn(names).map((marker) => [segmentMarkerName(marker), marker.to]))
    this.#rescans = new RescanMarkers(logFiles, names)
    this.#damagedFiles = new DamagedFiles(options)
    this.#segments = segmentOffsetsIn(names).map((base) => Segment.existing(logFiles, base))
  }

  async run(): Promise<RecoveredLog> {
    const { logFiles, logStartOffset, lostSegment = null } = this.#options
    while (lostSegment !== null && (this.#segments.at(-1)?.baseOffset ?? -1) > lostSegment)
      await this.#removeLast(lostSegment)
    while (this.#segments.length > 1 && this.#isFirstSegmentObsolete()) await this.#drop(0)
    await this.#rescans.mark(this.#missing, this.#derived.snapshots)
    let logEndOffset = -1
    if (this.#segments.length > 0) logEndOffset = await this.#readOrScan()
    if (logEndOffset < logStartOffset) {
      await this.#restartEmpty(logEndOffset)
      logEndOffset = logStartOffset
    }
    const missing = await this.#hideUndecided()
    this.#segments.at(-1)!.estimateCreation()
    await this.#unmarkFrom(this.#segments.at(-1)!.baseOffset + 1)
    this.#markStart()
    const areSomeRemoved = this.#derived.snapshots.removeBeyond(logEndOffset)
    if (!this.#options.retainsEarlierEpochs) this.#derived.leaderEpochs.truncateFromStart(this.#startOffset())
    const isRenamed = await this.#saveEpochs()
    const areSame = !areSomeRemoved && !isRenamed && !this.#hasUnsyncedChanges
    const areDurable = areSame && this.#isDirectorySynced(logEndOffset)
    const isFirstSegmentEntryUnsynced = areSame && !areDurable && this.#isRecreatable(logEndOffset)
    if (!areDurable && !isFirstSegmentEntryUnsynced) await logFiles.syncNames()
    this.#markSegments()
    this.#rescans.removeObsolete()
    const range = { logStartOffset: this.#startOffset(), logEndOffset }
    return { segments: this.#segments, ...range, missing, isFirstSegmentEntryUnsynced }
  }

  /** The gaps that recovery has not truncated. */
  get #missing(): OffsetRange[] {
    return this.#options.missing.filter(({ to }) => this.#segments.some(({ baseOffset }) => baseOffset === to))
  }

  /** The offset from which the log should have segments. */
  get #firstOffset(): number {
    return Math.min(this.#segments[0]!.baseOffset, this.#missing[0]?.from ?? Infinity)
  }

  /** Called when all segments are durable. */
  #markSegments(): void {
    const { logFiles } = this.#options
    const missing = this.#missing
    for (const [index, { baseOffset: to }] of this.#segments.slice(1).entries()) {
      const name = segmentMarkerName({ from: this.#segments[index]!.baseOffset, to }, missing)
      if (!this.#markers.delete(name)) createMarker(logFiles, name)
    }
    for (const name of this.#markers.keys()) removeMarker(logFiles, name)
  }

  /** Durably removes the markers that name a segment at or after the offset, so that no recovery expects it. */
  async #unmarkFrom(offset: number): Promise<void> {
    const { logFiles } = this.#options
    const names = [...this.#markers].flatMap(([name, to]) => (to >= offset ? [name] : []))
    for (const name of names) {
      removeMarker(logFiles, name)
      this.#markers.delete(name)
    }
    if (names.length > 0) await logFiles.syncNames()
  }

  #markStart(): void {
    const { names, logFiles, logStartOffset } = this.#options
    const marked = markedStartIn(names)
    const baseOffset = this.#firstOffset
    const isKnown = marked === null ? baseOffset <= logStartOffset : marked === baseOffset
    // No checkpoint may have the start of a log from an earlier release yet. Its first marker needs no fsync.
    if (isKnown && (marked !== null || this.#segments.length === 1)) return
    moveStartMarker(logFiles, { to: baseOffset })
    if (!isKnown) this.#hasUnsyncedChanges = true
  }

  /** Whether the log has several segments and the first one contains no live records. */
  #isFirstSegmentObsolete(): boolean {
    const { logStartOffset, cleanShutdown } = this.#options
    return this.#segments[1]!.baseOffset <= logStartOffset || (cleanShutdown && this.#segments[0]!.bytes === 0)
  }

  /**
   * Leader epochs that begin in the active segment can be checkpointed later, because until then recovery would rescan
   * that segment.
   */
  async #saveEpochs(): Promise<boolean> {
    const { leaderEpochs } = this.#derived
    return leaderEpochs.isSavedBelow(this.#segments.at(-1)!.baseOffset) ? false : leaderEpochs.save()
  }

  /**
   * Whether the directory needs no fsync. A segment's directory entry is durable before the recovery point passes its
   * base offset.
   */
  #isDirectorySynced(logEndOffset: number): boolean {
    // A power failure could restore a segment that the previous process deleted, and with it an earlier log start
    // offset.
    if (this.#options.wasInterrupted) return false
    // A process may exit before it has fsynced the directory entry of a new log's only segment.
    if (logEndOffset === this.#startOffset() && !this.#options.cleanShutdown) return false
    if (logEndOffset <= this.#recoveryPoint) return true
    const { baseOffset } = this.#segments.at(-1)!
    return this.#recoveryPoint > baseOffset || this.#options.durableSegment === baseOffset
  }

  /** Whether the next recovery would create the same log if a power failure lost the segment's directory entry. */
  #isRecreatable(logEndOffset: number): boolean {
    const { wasInterrupted, logStartOffset } = this.#options
    return !wasInterrupted && logEndOffset === logStartOffset && this.#segments[0]!.bytes === 0
  }

  /** Closes all files after an error, leaving the log on the disk unchanged. */
  abandon(): void {
    for (const segment of this.#segments) segment.close()
  }

  async #readOrScan(): Promise<number> {
    const { cleanShutdown, logger } = this.#options
    const returned = this.#segments.findIndex(({ baseOffset }) => this.#rescans.hasReturned(baseOffset))
    if (returned >= 0) {
      const first = Math.min(returned, (await this.#findStart()).first)
      await this.#restoreLostAborts(this.#segments[first]!.baseOffset)
      return this.#scanWithoutCheckpoint(first)
    }
    if (cleanShutdown) {
      await this.#restoreLostAborts(Infinity)
      const logEndOffset = await this.#readEnd()
      if (logEndOffset !== null) return logEndOffset
      logger.warn(
        'A log was closed cleanly, but its last segment is corrupt; scanning it to find the last valid batch',
        {
          event: 'log.last-segment-corrupt',
          ...this.#fields(),
        },
      )
    }
    const start = await this.#findStart()
    if (!cleanShutdown)
      await this.#restoreLostAborts(start.checkpoint?.offset ?? this.#segments[start.first]!.baseOffset)
    return this.#scanFrom(start)
  }

  /**
   * Rebuilds the transaction indexes that may be lost. An empty one spares the next recovery that work, so it needs no
   * fsync, and a full disk may refuse it.
   */
  async #restoreLostAborts(scannedOffset: number): Promise<void> {
    const replay = new TransactionReplay(this.#segments, { ...this.#options, ...this.#derived })
    for (const segment of unindexedOf(this.#segments, { ...this.#options, scannedOffset })) {
      const aborted = await replay.abortedIn(segment)
      if (aborted.length > 0) await this.#restoreAborted(segment, { from: segment.baseOffset, aborted })
      else if (isFlaggedAsIndexed(this.#options.disk, segment.path(CHECKSUMS_SUFFIX)) !== false)
        createMarker(this.#options.logFiles, fileName(segment.baseOffset, TRANSACTION_INDEX_SUFFIX))
    }
  }

  /**
   * Indexes the transactions whose markers are missing, and removes the entries of a gap that has closed. Those of a gap
   * that an operator has given up stay. Returns the gaps.
   */
  async #hideUndecided(): Promise<Gap[]> {
    const replay = new TransactionReplay(this.#segments, { ...this.#options, ...this.#derived })
    const gaps = new Map(this.#missing.map((gap) => [gap.to, gap]))
    for (const [index, segment] of this.#segments.entries()) {
      const next = this.#segments[index + 1]?.baseOffset
      const gap = gaps.get(next ?? -1)
      const limits = { endOffset: Infinity, nextSegmentOffset: gap === undefined ? next : 0 }
      await truncateTransactionIndex(this.#options.logFiles, segment.path(TRANSACTION_INDEX_SUFFIX), limits)
      const aborted = gap === undefined ? [] : await replay.undecidedAt(gap, segment)
      if (aborted.length === 0) continue
      await this.#restoreAborted(segment, { from: gap!.from, aborted })
      gaps.set(gap!.to, withUndecided(gap!, aborted))
    }
    return [...gaps.values()]
  }

  async #findStart(): Promise<ScanStart> {
    const { cleanShutdown, logFiles, logger } = this.#options
    const holding = this.#segments.findLastIndex((segment) => segment.baseOffset < this.#recoveryPoint)
    const first = cleanShutdown ? this.#segments.length - 1 : Math.max(0, holding)
    const checkpoint = readRecoveryCheckpoint(logFiles)
    if (checkpoint === null || checkpoint.baseOffset < this.#segments[first]!.baseOffset)
      return { first, checkpoint: null }
    if (!cleanShutdown && (await this.#loadIfValid(checkpoint))) {
      this.#recoveryPoint = Math.max(this.#recoveryPoint, checkpoint.offset)
      logger.debug('Recovering a log from its recovery checkpoint', {
        event: 'log.recovering-from-checkpoint',
        ...this.#fields(),
        offset: checkpoint.offset,
      })
      return { first: this.#segments.findIndex(({ baseOffset }) => baseOffset === checkpoint.baseOffset), checkpoint }
    }
    // Remove the checkpoint, because the indexes that it describes are about to be rebuilt.
    removeRecoveryCheckpoint(logFiles)
    await logFiles.syncNames()
    return { first, checkpoint: null }
  }

  /**
   * Whether the checkpoint is valid. If so, loads the producer state as of the checkpoint's offset. A log without a
   * recovery point is scanned completely.
   */
  async #loadIfValid(checkpoint: RecoveryCheckpoint): Promise<boolean> {
    const { producers, snapshots, leaderEpochs } = this.#derived
    const segment = this.#segments.find(({ baseOffset }) => baseOffset === checkpoint.baseOffset)
    if (segment === undefined || this.#recoveryPoint === 0 || leaderEpochs.isLost) return false
    if (!(await isCheckpointOf(segment, this.#options.logFiles, checkpoint))) return false
    producers.clear()
    return !checkpoint.hasProducers || (await snapshots.load(producers, checkpoint.offset)) === checkpoint.offset
  }

  /**
   * Returns the log end offset after a clean close, or null if the active segment shows that the close was not clean.
   */
  async #readEnd(): Promise<number | null> {
    const active = this.#segments.at(-1)!
    const endOffset = await this.#endOffsetOf(active)
    if (endOffset === null || endOffset < this.#recoveryPoint) return null
    const { producers, snapshots, leaderEpochs } = this.#derived
    const snapshot = await snapshots.load(producers, endOffset)
    if (snapshot === null && (this.#segments.length > 1 || active.bytes > UNSTORED_BYTES_MAX)) {
      this.#options.logger.warn(
        'A log has no producer snapshot; rebuilding the producer state from all batches, which takes longer. No action is needed',
        { event: 'log.producer-snapshot-missing', ...this.#fields() },
      )
    }
    await this.#replay(snapshot ?? 0, this.#segments.length)
    await this.#rebuildEpochs(this.#segments.length)
    leaderEpochs.truncateFromEnd(endOffset + 1)
    return endOffset
  }

  /**
   * Returns null if the segment's last batches are corrupt. The segment stays pinned, because other logs that open
   * meanwhile may evict it.
   */
  async #endOffsetOf(active: Segment): Promise<number | null> {
    const { logFiles, indexIntervalBytes } = this.#options
    try {
      await logFiles.openSegments.acquire(active, indexIntervalBytes)
      using _ = { [Symbol.dispose]: () => active.unpin() }
      active.activate()
      await active.verifyChecksums({ from: active.offsetIndex.lastPosition, to: active.bytes })
      const { endOffset, position } = await active.readEnd()
      return position === active.bytes ? endOffset : null
    } catch (error) {
      if (error instanceof CorruptLogError) return null
      throw error
    }
  }

  /**
   * All batches below this offset were fsynced before this recovery. A gap below it is caused by compaction or
   * corruption.
   */
  get #durableOffset(): number {
    const { recoveryPoint, compactedOffset = 0 } = this.#options
    return Math.max(this.#recoveryPoint, recoveryPoint, compactedOffset)
  }

  async #scanFrom({ first, checkpoint }: ScanStart): Promise<number> {
    const { producers, snapshots, leaderEpochs } = this.#derived
    let logEndOffset = checkpoint?.offset ?? this.#segments[first]!.baseOffset
    if (checkpoint === null) {
      const storedAt = await snapshots.load(producers, logEndOffset)
      await this.#replay(storedAt ?? 0, first)
      const isStored = storedAt === logEndOffset && (logEndOffset < this.#recoveryPoint || this.#wasEmptied())
      if (!isStored && logEndOffset > 0) await this.#storeProducers(logEndOffset)
    }
    await this.#rebuildEpochs(first)
    leaderEpochs.truncateFromEnd(logEndOffset)
    let isWhole = true
    for (let index = first; index < this.#segments.length && isWhole; index++) {
      const segment = this.#segments[index]!
      if (index > first && !this.#continues(segment, logEndOffset)) {
        await this.#truncateBefore(index, logEndOffset)
        break
      }
      if (index > first && segment.baseOffset > logEndOffset) await this.#crossGapBefore(index, logEndOffset)
      if (index > first) await this.#storeProducers(segment.baseOffset)
      const scanned = await this.#scan(segment, index === first ? checkpoint : null)
      if (scanned === 'corrupt header') return this.#scanWithoutCheckpoint(first)
      logEndOffset = scanned.endOffset
      isWhole = scanned.isWhole
      if (!isWhole) while (this.#segments.length > index + 1) await this.#removeLast(logEndOffset)
    }
    if (logEndOffset < this.#recoveryPoint) return this.#scanAgain(logEndOffset)
    await this.#makeDurable(first, logEndOffset)
    return logEndOffset
  }

  /** A gap that is not missing was left by a compaction, or an operator has given up its records and markers. */
  async #crossGapBefore(index: number, from: number): Promise<void> {
    const segment = this.#segments[index]!
    const to = segment.baseOffset
    if (!this.#followsGap(segment, from) && !isSnapshot(this.#derived.snapshots.read(to))) return
    const aborted = await crossGap({ from, to }, this.#derived)
    if (aborted.length > 0) await this.#restoreAborted(this.#segments[index - 1]!, { from, aborted })
  }

  #continues(segment: Segment, logEndOffset: number): boolean {
    const isNext = isNextSegment(segment.baseOffset, { logEndOffset, durableOffset: this.#durableOffset })
    return isNext || this.#followsGap(segment, logEndOffset)
  }

  #followsGap({ baseOffset }: Segment, logEndOffset: number): boolean {
    return baseOffset > logEndOffset && this.#options.missing.some(({ to }) => to === baseOffset)
  }

  /**
   * Whether retention has left only an empty segment. It deletes a segment only when the next one's snapshot is
   * durable.
   */
  #wasEmptied(): boolean {
    const [{ bytes, baseOffset }, ...others] = this.#segments as [Segment, ...Segment[]]
    const isUnchanged = !this.#hasUnsyncedChanges && !this.#options.wasInterrupted
    return isUnchanged && others.length === 0 && bytes === 0 && baseOffset === this.#recoveryPoint
  }

  /**
   * Rewrites the snapshot at a segment's base offset. The crash may have torn the snapshot, or left it only in the page
   * cache. Once the earlier segments are deleted, it is the only copy of their producer state and open transactions.
   */
  async #storeProducers(offset: number): Promise<void> {
    const { producers, snapshots } = this.#derived
    this.#hasUnsyncedChanges = true
    const file = snapshots.take(producers, offset)
    await this.#options.syncs.sync(file).finally(() => file.close())
  }

  /** Scans all segments and verifies all checksums. Used when the log ends below its recovery point. */
  #scanAgain(logEndOffset: number): Promise<number> {
    const fields = { ...this.#fields(), recoveryPoint: this.#recoveryPoint, logEndOffset }
    this.#options.logger.warn(
      'A log has lost fsynced records at its end; verifying the whole log. Other replicas have the records. Check the disk',
      { event: 'log.flushed-records-lost', ...fields },
    )
    this.#recoveryPoint = 0
    return this.#scanWithoutCheckpoint(0)
  }

  #scanWithoutCheckpoint(first: number): Promise<number> {
    removeRecoveryCheckpoint(this.#options.logFiles)
    this.#hasUnsyncedChanges = true
    return this.#scanFrom({ first, checkpoint: null })
  }

  /**
   * Rebuilds the segment's indexes from its batches, starting at the checkpoint, and truncates the file after the last
   * valid batch.
   */
  async #scan(segment: Segment, checkpoint: RecoveryCheckpoint | null): Promise<Scanned> {
    const { indexIntervalBytes, nowMs } = this.#options
    const fileBytes = segment.bytes
    const headers = await this.#headerCheckOf(segment, checkpoint)
    const corruptFrom = this.#corruptFrom.get(segment) ?? Infinity
    let foundCorrupt: number | null = null
    if (checkpoint === null) segment.beginIndexes()
    else segment.resumeIndexes(checkpoint.indexes, { areFilesSynced: false })
    // Activate the segment, because OpenSegments may have to unload it before it is sealed.
    segment.activate()
    const from = checkpoint?.position ?? 0
    segment.bytes = from
    segment.checkpointedBytes = from
    let endOffset = checkpoint?.offset ?? segment.baseOffset
    const aborted: AbortedTransaction[] = []
    const range = { from, to: fileBytes, depth: 'whole' } as const
    const checkedOffset = this.#options.isReplicated === true ? 0 : this.#recoveryPoint
    const nextSegmentOffset = this.#segments[this.#segments.indexOf(segment) + 1]?.baseOffset ?? -1
    const position = await segment.scan(range, (buffer, at, batchPosition) => {
      if (batchPosition >= corruptFrom || !isNextBatch(buffer, at, { endOffset, checkedOffset })) return false
      if (batchBaseOffset(buffer, at) > endOffset) {
        const next = batchPosition + batchSize(buffer, at)
        const nextOffset =
          next === fileBytes ? nextSegmentOffset : (offsetAfter(buffer, at) ?? readBaseOffset(segment.open(), next))
        const mayBeTorn = next < fileBytes && spansSectors(next)
        if (isMisplaced(buffer, at, { endOffset, nextOffset, mayBeTorn })) return false
      }
      foundCorrupt ??= headers.add(buffer, at, batchPosition)
      if (batchPosition >= headers.checkedEnd) segment.addChecksum(buffer, at, batchPosition)
      segment.add(indexedBatch(buffer, at), indexIntervalBytes)
      this.#derived.leaderEpochs.assign(batchLeaderEpoch(buffer, at), batchBaseOffset(buffer, at))
      const ended = this.#derived.producers.applied(buffer, at, nowMs)
      if (ended !== null) aborted.push(ended)
      endOffset = batchLastOffset(buffer, at) + 1
      return true
    })
    if (nextSegmentOffset < 0 && corruptFrom === Infinity) foundCorrupt ??= headers.finish()
    if (this.#endsAtCorruptHeader(segment, foundCorrupt)) {
      segment.bytes = fileBytes
      return 'corrupt header'
    }
    await segment.truncateChecksums(position)
    if (position < fileBytes) await this.#damagedFiles.keepEnd(segment, { from: position, to: fileBytes }, endOffset)
    if (position < fileBytes) this.#hasUnsyncedChanges = true
    this.#options.onChecked?.(fileBytes - from)
    segment.endAt(position)
    await this.#restoreAborted(segment, { from: checkpoint?.offset ?? segment.baseOffset, aborted })
    return { endOffset, isWhole: position === fileBytes }
  }

  async #headerCheckOf(segment: Segment, checkpoint: RecoveryCheckpoint | null): Promise<CorruptHeaders> {
    // Discard the checksums of an earlier scan.
    segment.takeChecksums()
    return new CorruptHeaders({
      stored: await segment.storedChecksums(),
      expected: this.#expected,
      endOffset: checkpoint?.offset ?? segment.baseOffset,
      durableOffset: this.#durableOffset,
    })
  }

  /** Applies rule 7 to the corrupt header at this position, if there is one. Returns whether the log must end there. */
  #endsAtCorruptHeader(segment: Segment, position: number | null): boolean {
    if (position === null) return false
    const { isReplicated = false, logger } = this.#options
    logger.error(
      isReplicated
        ? 'The base offset or leader epoch of a batch is corrupt; truncating the log there and fetching the records from another replica. Check the disk'
        : 'The base offset or leader epoch of a batch is corrupt, and no other replica has the records, so the batch is retained. Check the disk, and inspect the file with ottla log dump',
      { event: 'log.header-corrupt', file: segment.path(LOG_SUFFIX), position },
    )
    if (isReplicated) this.#corruptFrom.set(segment, position)
    return isReplicated
  }

  async #restoreAborted(segment: Segment, read: ScannedAborts): Promise<void> {
    const { logFiles, syncs } = this.#options
    const path = segment.path(TRANSACTION_INDEX_SUFFIX)
    const file = await restoreTransactionIndex(logFiles, path, { ...read, baseOffset: segment.baseOffset })
    // The file may be new, or a killed process may have created it without an fsync of the directory.
    if (read.aborted.length > 0) this.#hasUnsyncedChanges = true
    if (file !== null) await syncs.sync(file).finally(() => file.close())
  }

  /**
   * Applies the batches from `offset` on to the producer state, for the segments before index `end`. Reads only
   * headers.
   */
  async #replay(offset: number, end: number): Promise<void> {
    for (let index = 0; index < end; index++) {
      const segment = this.#segments[index]!
      const next = this.#segments[index + 1]
      if (next !== undefined && next.baseOffset <= offset) continue
      const range = { offset, endOffset: Number.POSITIVE_INFINITY, nowMs: this.#options.nowMs }
      await replayProducers(segment, range, this.#derived.producers)
      const gap = this.#options.missing.find(({ to }) => to === next?.baseOffset)
      if (gap !== undefined) this.#derived.producers.endAtGap(gap.from)
    }
  }

  /**
   * If the leader epoch checkpoint is lost, rebuilds the epochs from the batches of the segments before index `end`.
   */
  async #rebuildEpochs(end: number): Promise<void> {
    const { leaderEpochs } = this.#derived
    if (!leaderEpochs.isLost) return
    const segments = this.#segments.slice(0, end)
    // A log that never had a batch may have no checkpoint.
    if (segments.every(({ writtenBytes }) => writtenBytes === 0)) return
    this.#options.logger.warn(
      "A log's leader epoch checkpoint is missing or corrupt; rebuilding it from the batches. No action is needed",
      { event: 'log.leader-epochs-lost', ...this.#fields() },
    )
    for (const segment of segments) {
      await segment.scan({ from: 0, to: segment.writtenBytes, depth: 'headers' }, (buffer, at) => {
        leaderEpochs.assign(batchLeaderEpoch(buffer, at), batchBaseOffset(buffer, at))
        return true
      })
    }
  }

  async #truncateBefore(index: number, logEndOffset: number): Promise<void> {
    const segment = this.#segments[index]!
    const fields = { ...this.#fields(), segment: segment.baseOffset, logEndOffset }
    this.#options.logger.warn(
      'Removed the segments after a gap in the log. Segments that may still be needed are preserved as .damaged files; see the following messages',
      { event: 'log.truncated-at-gap', ...fields },
    )
    while (this.#segments.length > index) await this.#removeLast(logEndOffset)
  }

  /** Deletes the last segment. Preserves the segment file if its records may have been acknowledged. */
  async #removeLast(logEndOffset: number): Promise<void> {
    await this.#unmarkFrom(Math.min(logEndOffset, this.#segments.at(-1)!.baseOffset))
    await this.#damagedFiles.keepSegment(this.#segments.at(-1)!, logEndOffset)
    await this.#drop(this.#segments.length - 1)
  }

  /** Fsyncs the scanned segments. Seals and closes all of them except the active segment. */
  async #makeDurable(first: number, logEndOffset: number): Promise<void> {
    const { syncs } = this.#options
    for (const segment of this.#segments.slice(first)) {
      const isActive = segment === this.#segments.at(-1)
      const isDurable = logEndOffset === this.#recoveryPoint || segment.baseOffset === this.#options.durableSegment
      if (isActive && !this.#hasUnsyncedChanges && isDurable) continue
      segment.pin()
      // The earlier segments are already durable.
      const offset = Math.max(this.#recoveryPoint, segment.baseOffset)
      await syncOrNote(segment.open(), { ...this.#options, offset }).finally(() => segment.unpin())
      if (isActive) continue
      const files = segment.seal()
      try {
        for (const file of files) await syncs.sync(file)
      } finally {
        for (const file of files) file.close()
      }
      const storeChecksums = segment.takeChecksums()
      storeChecksums()
      segment.deactivate()
      segment.unload()
    }
  }

  /**
   * Resets the log to an empty log at its start offset. Used when the log ends below that offset, so that none of its
   * records is needed.
   */
  async #restartEmpty(logEndOffset: number): Promise<void> {
    const { logFiles, logStartOffset, nowMs, logger } = this.#options
    this.#hasUnsyncedChanges = true
    if (this.#segments.length > 0) {
      logger.warn(
        'A log contains only deleted records; resetting it to an empty log at its log start offset. No action is needed',
        {
          event: 'log.only-deleted-records',
          ...this.#fields(),
          logEndOffset,
        },
      )
    } else if (this.#recoveryPoint > logStartOffset && segmentOffsetsIn(this.#options.names).length === 0) {
      const lost = { from: logStartOffset, to: this.#recoveryPoint }
      logger.error(
        'All files of a log are missing; recreating it as an empty log. Its records are lost unless another replica has them. Investigate what removed the files',
        { event: 'log.files-missing', ...this.#fields(), ...lost },
      )
    }
    while (this.#segments.length > 0) await this.#drop(this.#segments.length - 1)
    this.#derived.producers.clear()
    this.#derived.snapshots.removeAll()
    this.#derived.leaderEpochs.clear()
    this.#segments.push(Segment.create(logFiles, { baseOffset: logStartOffset, nowMs }))
  }

  async #drop(index: number): Promise<void> {
    this.#hasUnsyncedChanges = true
    const [segment] = this.#segments.splice(index, 1)
    segment!.retire()
    for (const path of segment!.takeRemovable()) await this.#options.disk.removeTree(path)
  }

  #startOffset(): number {
    return Math.max(this.#options.logStartOffset, this.#firstOffset)
  }

  #fields(): { directory: string } {
    return { directory: this.#options.directory }
  }
}

/** The base offset of the next batch; null if its header is not in the buffer. */
function offsetAfter(buffer: Buffer, at: number): number | null {
  const next = at + batchSize(buffer, at)
  return next + BATCH_OVERHEAD <= buffer.length ? batchBaseOffset(buffer, next) : null
}

/**
 * Returns the base offset of the batch at this position, or −1 if the file has no complete header there. Throws
 * DiskError.
 */
function readBaseOffset(file: DiskFile, position: number): number {
  const header = Buffer.allocUnsafe(BATCH_OVERHEAD)
  return file.readSync(header, position) === BATCH_OVERHEAD ? batchBaseOffset(header, 0) : -1
}
