/**
 * Owns the ordered list of a log's segments, the last of which is active. It updates both the list and the files when
 * segments are rolled, truncated, deleted or replaced. log-changes.ts schedules these operations, and segment-reads.ts
 * reads from the segments. Deletion is the only operation whose cost grows with the number of segments.
 */

import { assert, firstIndex } from '@ottla/base'
import type { CleanedSegment, SourceSegment } from './compaction/compaction-job.ts'
import { hasCleanedFiles, renameCleanedToSwap, renameSwapToFinal } from './compaction/segment-swap.ts'
import type { DelayedRemovals } from './files/delayed-removals.ts'
import { markUnsyncedDuring } from './files/failed-sync-file.ts'
import { DELETED_SUFFIX, fileName, LOG_SUFFIX } from './files/file-names.ts'
import { createMarker, type Gap, removeMarker, segmentMarkerName } from './files/segment-markers.ts'
import { beginStartMarker, moveStartMarker } from './files/start-marker.ts'
import type { LogWriter } from './log-writer.ts'
import type { LogFiles } from './segment/log-files.ts'
import { Segment, type SegmentSummary } from './segment/segment.ts'
import type { AbortedTransaction } from './segment/transaction-index.ts'
import { TransactionIndexes } from './segment/transaction-indexes.ts'
import type { LogSettings } from './settings.ts'

export interface LogSegmentsOptions {
  readonly logFiles: LogFiles
  readonly removals: DelayedRemovals
  readonly writer: LogWriter
  readonly settings: LogSettings
  /** See `Losses`. Default: none. */
  readonly missing?: readonly Gap[] | undefined
}

/** The segments to compact, and the log state needed to detect later whether they have changed. */
export interface CompactionSources {
  readonly sources: readonly SourceSegment[]
  /** The end offset of the last source segment. */
  readonly endOffset: number
  readonly truncations: number
}

const NONE_MISSING: readonly Gap[] = []

export class LogSegments {
  readonly transactions: TransactionIndexes
  readonly #options: LogSegmentsOptions
  #settings: LogSettings
  /** The segments in ascending order. The list is never empty, and the last segment is the active segment. */
  readonly #segments: Segment[]
  readonly #retired: RetiredSegments
  #missing: readonly Gap[]
  #changes = 0
  #truncations = 0
  /** The bytes of all segments except the active one. */
  #sealedBytes: number

  constructor(options: LogSegmentsOptions, segments: Segment[]) {
    assert(segments.length > 0, 'A log must have an active segment')
    this.#options = options
    this.#settings = options.settings
    this.#retired = new RetiredSegments(options.removals)
    this.#segments = segments
    this.#missing = options.missing ?? NONE_MISSING
    this.transactions = new TransactionIndexes(options.logFiles)
    this.#sealedBytes = sealedBytesOf(segments)
    this.active.activate()
  }

  get active(): Segment {
    return this.#segments[this.#segments.length - 1]!
  }
  get count(): number {
    return this.#segments.length
  }
  get bytes(): number {
    return this.#sealedBytes + this.active.bytes
  }
  get all(): readonly Segment[] {
    return this.#segments
  }
  /** See `Losses`. A gap may lie below the log start offset. */
  get missing(): readonly Gap[] {
    return this.#missing
  }
  /** The offset below which segments were deleted. Missing segments do not raise it. */
  get firstOffset(): number {
    return this.#offsetAfter(-1)
  }
  get summaries(): SegmentSummary[] {
    return this.#segments.map((segment) => segment.summary)
  }
  /**
   * The number of truncations and replacements so far. A read that overlaps with a truncation or replacement is
   * retried.
   */
  get changes(): number {
    return this.#changes
  }
  /** The number of truncations so far. */
  get truncations(): number {
    return this.#truncations
  }

  configure(settings: LogSettings): void {
    this.#settings = settings
  }

  /**
   * The last segment that begins at or before the offset, or the first segment if all segments begin after the offset.
   */
  holding(offset: number): Segment {
    return this.#segments[this.#indexOf(offset)]!
  }

  /** Returns the next segment, or undefined for the active segment. */
  after(segment: Segment): Segment | undefined {
    return this.#segments[this.#indexOf(segment.baseOffset) + 1]
  }

  /** Returns the segment that contains `offset`, and all later segments. */
  from(offset: number): Segment[] {
    return this.#segments.slice(this.#indexOf(offset))
  }

  /** Whether a segment begins exactly at `offset`. */
  beginsAt(offset: number): boolean {
    return this.holding(offset).baseOffset === offset
  }

  /** Calls `run` with the segment loaded and pinned. */
  async using<T>(segment: Segment, run: () => Promise<T>): Promise<T> {
    const { openSegments } = this.#options.logFiles
    await openSegments.acquire(segment, this.#settings.indexIntervalBytes)
    try {
      return await run()
    } finally {
      openSegments.release(segment)
      this.#retired.sweep()
    }
  }

  /**
   * Seals the active segment and creates a new one. The next sync round makes both segments durable. With `gap`, the
   * offsets from its start up to the new segment are missing.
   */
  roll(baseOffset: number, nowMs: number, gap?: Omit<Gap, 'to'>): void {
    const { logFiles, writer } = this.#options
    const sealed = this.active
    assert(sealed.writtenBytes === sealed.bytes, 'A segment must be fully written before it is sealed')
    assert(baseOffset > sealed.baseOffset, 'Segment base offsets must increase')
    if (sealed.bytes === 0) {
      this.#unmark(this.#segments.length - 1)
      this.#retire(this.#segments.length - 1)
    } else this.#seal(sealed)
    this.#begin(Segment.create(logFiles, { baseOffset, nowMs }))
    if (gap !== undefined) {
      const joined = this.#missing.find(({ to }) => to === gap.from)
      this.#missing = [...this.#missing.filter((one) => one !== joined), { ...(joined ?? gap), to: baseOffset }]
    }
    beginStartMarker(logFiles, this.firstOffset)
    writer.afterNextRound(() => this.#mark(this.#indexOf(baseOffset)))
    this.#removeLater()
    writer.unsynced.namesChanged()
    writer.unsynced.requireLeaderEpochs()
  }

  /** The name of the marker between the segment at this index and the previous one, if there is one. */
  #markerBefore(index: number): string | null {
    const [from, to] = [this.#segments[index - 1]?.baseOffset, this.#segments[index]!.baseOffset]
    return from === undefined ? null : segmentMarkerName({ from, to }, this.#missing)
  }

  #mark(index: number): void {
    const { logFiles } = this.#options
    const name = this.#markerBefore(index)
    if (name !== null && !logFiles.isClosed) createMarker(logFiles, name)
  }

  /** Replaces the markers of a compaction's sources. The segment at the index follows them, and may not be durable yet. */
  #markMerged(index: number, markers: readonly string[]): void {
    const { logFiles, writer } = this.#options
    const wasMarked = logFiles.disk.exists(`${logFiles.directory}/${markers.at(-1)}`)
    if (wasMarked || this.#segments[index]!.baseOffset < writer.syncedOffset) this.#mark(index)
    for (const name of markers) if (name !== this.#markerBefore(index)) removeMarker(logFiles, name)
  }

  /** Returns whether a marker was removed. */
  #unmark(index: number): boolean {
    const name = this.#markerBefore(index)
    return name !== null && removeMarker(this.#options.logFiles, name)
  }

  /** Durably removes the markers of the segments that begin at or after the offset, so that no recovery expects them. */
  async #unmarkFrom(offset: number): Promise<void> {
    const removed = this.#segments.filter(({ baseOffset }, index) => baseOffset >= offset && this.#unmark(index))
    if (removed.length > 0) await this.#options.logFiles.syncNames()
  }

  /** The end offset of the sealed segment at this index: where the next segment begins, or a gap before that. */
  #offsetAfter(index: number): number {
    const { baseOffset } = this.#segments[index + 1]!
    return this.#missing.find(({ to }) => to === baseOffset)?.from ?? baseOffset
  }

  #seal(segment: Segment): void {
    const { writer } = this.#options
    for (const file of segment.seal()) writer.syncWithNextRound(file)
    writer.afterNextRound(segment.takeChecksums())
  }

  /**
   * Indexes a transaction whose abort marker was just appended. The entry becomes durable with the marker. Throws
   * DiskError.
   */
  noteAborted(aborted: AbortedTransaction, segment = this.active): void {
    const file = this.transactions.add(segment, aborted)
    this.#options.writer.syncWithNextRound(file)
    this.#options.writer.unsynced.namesChanged()
  }

  /** Indexes the transactions that are open where a gap is about to begin. Throws DiskError. */
  noteUndecided(undecided: readonly AbortedTransaction[]): void {
    const segment = this.#segments.findLast(({ bytes }) => bytes > 0)
    if (segment !== undefined) for (const transaction of undecided) this.noteAborted(transaction, segment)
  }

  /** Removes all batches that end at or beyond `offset`, and returns the new end of the log. */
  async truncateTo(offset: number): Promise<number> {
    const { logFiles } = this.#options
    await this.#unmarkFrom(offset)
    this.#invalidateReads()
    this.#truncations++
    while (this.#segments.length > 1 && this.active.baseOffset >= offset) this.#retire(this.#segments.length - 1)
    this.#missing = this.#missing.filter(({ to }) => to <= this.active.baseOffset)
    this.#removeLater()
    await logFiles.syncNames()
    const active = this.active
    return this.using(active, async () => {
      active.activate()
      const truncate = (): Promise<void> => active.truncateTo(offset).then(() => logFiles.syncs.sync(active.file))
      await markUnsyncedDuring(truncate, { disk: logFiles.disk, directory: logFiles.directory, offset })
      this.#invalidateReads()
      return (await active.readEnd()).endOffset
    })
  }

  /** Durably deletes all segments, and creates a new one at `offset`. Reads in the meantime return nothing. */
  async replaceAll(
    offset: number,
    nowMs: number,
    { beforeCreate }: { beforeCreate: () => Promise<void> },
  ): Promise<void> {
    const { logFiles } = this.#options
    await this.#unmarkFrom(0)
    this.#invalidateReads()
    this.#truncations++
    for (const segment of this.#segments.toReversed()) {
      // A crash may undo any individual rename. Recovery truncates at a gap, but would take a missing first segment
      // for a loss.
      if (segment === this.#segments[0] && segment !== this.active) await logFiles.syncNames()
      segment.retire()
      this.#retired.add(segment)
    }
    this.#removeLater()
    await logFiles.syncNames()
    // `beforeCreate` fsyncs the directory.
    moveStartMarker(logFiles, { from: this.firstOffset, to: offset })
    await beforeCreate()
    this.#invalidateReads()
    this.#segments.splice(0, this.#segments.length, Segment.create(logFiles, { baseOffset: offset, nowMs }))
    this.#sealedBytes = 0
    this.#missing = NONE_MISSING
  }

  /** Invalidates reads that started before the segment files changed. */
  #invalidateReads(): void {
    this.#changes++
    this.transactions.forget()
  }

  /** Whether the oldest segment ends at or below `offset`. Never true for the active segment. */
  isOldestBelow(offset: number): boolean {
    return this.#segments.length > 1 && this.#segments[1]!.baseOffset <= offset
  }

  /** Records the removal of the oldest segment, which must be durable before `removeOldest`. Throws DiskError. */
  markOldestRemoved(): void {
    moveStartMarker(this.#options.logFiles, { from: this.firstOffset, to: this.#offsetAfter(0) })
    this.#unmark(1)
  }

  /**
   * Removes the oldest segment. The removal is durable after the next directory fsync. Throws DiskError: see
   * `Segment.retire`.
   */
  removeOldest(): Segment {
    const oldest = this.#segments[0]!
    assert(oldest !== this.active, 'A log must have an active segment')
    this.#retire(0)
    this.#missing = this.#missing.filter(({ to }) => to > oldest.baseOffset)
    this.#removeLater()
    return oldest
  }

  /**
   * The sealed segments that end at or below `belowOffset`, for a compaction. They end before a transaction whose marker
   * may still return.
   */
  sealedBelow(belowOffset: number): CompactionSources {
    const offset = Math.min(belowOffset, ...this.#missing.map(({ undecidedFrom }) => undecidedFrom ?? Infinity))
    const ends = this.#segments.slice(1).map((segment) => segment.baseOffset)
    const count = ends.filter((end) => end <= offset).length
    const sources = this.#segments.slice(0, count).map(({ baseOffset, bytes }, index) => {
      const endOffset = this.#offsetAfter(index)
      return endOffset < ends[index]! ? { baseOffset, bytes, missingFrom: endOffset } : { baseOffset, bytes }
    })
    return { sources, endOffset: ends[count - 1] ?? this.#segments[0]!.baseOffset, truncations: this.#truncations }
  }

  /**
   * Whether the log has been truncated since the sources were selected, so that they may be gone or contain different
   * batches.
   */
  isTruncatedSince({ truncations }: CompactionSources): boolean {
    return truncations !== this.#truncations
  }

  /**
   * Durably replaces the source segments with the cleaned segment: see segment-swap.ts. New reads get the cleaned
   * segment as soon as `onReplaced` is called, with its end offset. Resolves to false, and changes nothing, if the
   * sources no longer belong to the log. The caller must not truncate the log or remove segments meanwhile. Rejects
   * with DiskError.
   */
  async replace(
    cleaned: CleanedSegment,
    sources: CompactionSources,
    onReplaced: (endOffset: number) => void,
  ): Promise<boolean> {
    const { logFiles } = this.#options
    const first = this.#segments.findIndex(({ baseOffset }) => baseOffset === cleaned.baseOffset)
    const old = this.#segments.slice(first, first + cleaned.sources.length)
    const isThere = !this.isTruncatedSince(sources) && first >= 0 && this.#areUnchanged(old, cleaned.sources)
    if (!isThere || !hasCleanedFiles(logFiles.disk, logFiles.directory, cleaned.baseOffset)) return false
    // The compaction may have taken aborted records for committed ones.
    if (this.#segments.some((one) => this.transactions.lostPathOf(one) !== null)) return false
    await renameCleanedToSwap(logFiles, cleaned.baseOffset)
    assert(this.#segments[first] === old[0], 'Only the end of the log may change during a segment swap')
    const markers = old.map((_, index) => this.#markerBefore(first + index + 1)!)
    for (const _ of old) this.#retire(first)
    const segment = Segment.swapped(logFiles, cleaned.baseOffset)
    assert(segment.bytes === cleaned.bytes, 'The swapped segment must have the size that the compaction reported')
    segment.createdMs = old.at(-1)!.createdMs
    this.#segments.splice(first, 0, segment)
    this.#sealedBytes += segment.bytes
    this.transactions.replaced(old, segment)
    this.#changes++
    onReplaced(this.#segments[first + 1]!.baseOffset)
    await renameSwapToFinal(logFiles, segment)
    this.#markMerged(first + 1, markers)
    this.#removeLater()
    return true
  }

  /**
   * Removes the retired `.log` file with this base offset, if there is one, without its delay. A reader keeps its open
   * file.
   */
  removeDeleted(baseOffset: number): Promise<void> {
    const { removals, logFiles } = this.#options
    return removals.removeNow(`${logFiles.directory}/${fileName(baseOffset, LOG_SUFFIX)}${DELETED_SUFFIX}`)
  }

  #areUnchanged(segments: readonly Segment[], sources: readonly SourceSegment[]): boolean {
    if (segments.length !== sources.length || segments.includes(this.active)) return false
    return segments.every(({ baseOffset, bytes }, index) => {
      const source = sources[index]!
      return baseOffset === source.baseOffset && bytes === source.bytes
    })
  }

  /**
   * Removes the retired segments that are no longer in use, for example by an fsync. Returns false if some are still in
   * use.
   */
  removeOverdue(): boolean {
    this.#retired.sweep()
    return !this.#retired.areSomeOverdue
  }

  /** Closes each segment file once its last reader has finished. The writer must already be closed. */
  close(): void {
    for (const segment of this.#segments) segment.close()
  }

  /** Closes the segments of a log whose owner removes the whole directory. No file is removed individually. */
  abandon(): void {
    this.#retired.abandon()
    this.close()
  }

  verify(logEndOffset: number): void {
    for (const [index, segment] of this.#segments.entries()) {
      segment.verify()
      assert(segment.baseOffset <= logEndOffset, 'A segment must not begin after the log end offset')
      assert(
        index === 0 || segment.baseOffset > this.#segments[index - 1]!.baseOffset,
        'Segments must be sorted by base offset',
      )
    }
    assert(
      this.#sealedBytes === sealedBytesOf(this.#segments),
      'The cached size of the sealed segments must match their actual size',
    )
  }

  #indexOf(offset: number): number {
    const next = firstIndex((index) => this.#segments[index]!.baseOffset > offset, { to: this.#segments.length })
    return Math.max(0, next - 1)
  }

  /** Makes the given segment the active segment. */
  #begin(segment: Segment): void {
    const last = this.#segments.at(-1)
    if (last !== undefined) {
      last.deactivate()
      this.#sealedBytes += last.bytes
    }
    this.#segments.push(segment)
  }

  #retire(index: number): void {
    const segment = this.#segments[index]!
    segment.retire()
    this.#segments.splice(index, 1)
    // If the last segment is removed, the segment before it becomes the active one.
    if (index < this.#segments.length) this.#sealedBytes -= segment.bytes
    else this.#sealedBytes -= this.#segments.at(-1)?.bytes ?? 0
    assert(this.#sealedBytes >= 0, 'The size of the sealed segments must not become negative')
    this.#retired.add(segment)
    this.#options.writer.unsynced.namesChanged()
  }

  #removeLater(): void {
    this.#retired.removeAfter(this.#settings.fileDeleteDelayMs)
  }
}

function sealedBytesOf(segments: readonly Segment[]): number {
  return segments.slice(0, -1).reduce((sum, { bytes }) => sum + bytes, 0)
}

/**
 * Owns the segments retired from a log until their files can be removed: after `file.delete.delay.ms`, or when the last
 * reader is done, whichever is later. The files already have their `.deleted` names, so recovery removes them after a
 * crash.
 */
class RetiredSegments {
  readonly #removals: DelayedRemovals
  /** Segments whose deletion delay has not started yet. */
  #retired: Segment[] = []
  /** Segments whose deletion delay has elapsed, but that are still pinned by a reader. */
  #overdue: Segment[] = []
  #isAbandoned = false

  constructor(removals: DelayedRemovals) {
    this.#removals = removals
  }

  add(segment: Segment): void {
    assert(segment.isRetired, 'Only retired segments may be removed')
    this.#retired.push(segment)
  }

  /** Starts the deletion delay for all segments that were retired since the last call. */
  removeAfter(delayMs: number): void {
    if (this.#retired.length === 0) return
    const retired = this.#retired
    this.#retired = []
    this.#removals.after(delayMs, () => {
      if (this.#isAbandoned) return []
      this.#overdue.push(...retired)
      return this.#takeRemovable()
    })
  }

  /** Removes overdue segments that no reader uses any more. */
  sweep(): void {
    if (this.#overdue.length > 0) this.#removals.remove(this.#takeRemovable())
  }

  /** Whether any segment is still pinned by a reader after its deletion delay has elapsed. */
  get areSomeOverdue(): boolean {
    return this.#overdue.length > 0
  }

  /**
   * Called when the log's owner removes the whole directory. The directory's name may then be reused by another log, so
   * no file is removed by name.
   */
  abandon(): void {
    this.#isAbandoned = true
    this.#overdue = []
  }

  #takeRemovable(): string[] {
    const paths = this.#overdue.flatMap((segment) => segment.takeRemovable())
    this.#overdue = this.#overdue.filter((segment) => segment.isPinned)
    return paths
  }
}
