/**
 * One segment of a log: the file `<base offset>.log`, which contains only contiguous record batches, and its two
 * indexes. The base offset is the log end offset at the time the segment was created, in 20 digits.
 *
 * Validity: each batch starts where the previous one ends, with a larger offset. Crash rule: the fsynced part is
 * complete. Anything may follow it, and recovery.ts truncates the file at the first batch that is incomplete or has a
 * wrong checksum.
 *
 * A segment can be unloaded: its file is closed, and its index entries are not in memory. OpenSegments decides when to
 * unload it. A read reloads the segment, whereas a write only opens the file, because the active segment keeps a
 * summary of its last index entries in memory.
 */
import { assert } from '@ottla/base'
import { DiskError, type DiskFile } from '@ottla/base/disk'
import { BATCH_OVERHEAD, batchBaseOffset, batchLastOffset, batchMaxTimestamp } from '@ottla/protocol/records'
import {
  CHECKSUMS_SUFFIX,
  fileName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  SWAP_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { storedTimestamp } from '../legacy/clamped-timestamps.ts'
import { CorruptLogError } from '../log-errors.ts'
import { type BatchVisitor, type ScanRange, scanBatches } from './batch-scan.ts'
import type { Span } from './batch-search.ts'
import { deletedAmong, renameToDeleted, SEGMENT_SUFFIXES } from './deleted-names.ts'
import {
  appendChecksums,
  ChecksumBuilder,
  ChecksumCheck,
  type ChecksumRange,
  describeCorruptRange,
  parseChecksums,
  truncateChecksums,
} from './header-checksums.ts'
import { RELATIVE_OFFSET_MAX } from './index-entries.ts'
import type { LogFiles } from './log-files.ts'
import type { OffsetIndex } from './offset-index.ts'
import {
  type IndexedBatch,
  type IndexesEnd,
  indexedBatch,
  SegmentIndexes,
  type SegmentTimestamps,
} from './segment-indexes.ts'
import type { ReadEnds } from './segment-read.ts'
import { readLastTimestamp, type TimeIndex } from './time-index.ts'
import { truncateTransactionIndex } from './transaction-index.ts'

/** Once the unwritten entries of an index exceed this size, the next batch write also writes the index. */
const UNFLUSHED_INDEX_BYTES_MAX = 64 * 1024

/** The segment metadata that a clean shutdown records, so that the next startup need not read its files. */
export interface SegmentSummary {
  readonly baseOffset: number
  readonly bytes: number
  readonly createdMs: number
  /** The largest timestamp of the first batch, or null if it has to be read from the file. */
  readonly firstTimestamp: number | null
  readonly largestTimestamp: number | null
}

export class Segment {
  readonly baseOffset: number
  readonly #logFiles: LogFiles
  /** The size of all appended batches, including those not yet written to the file. */
  bytes = 0
  /** The size of the batches that are in the file. */
  writtenBytes = 0
  /** Whether the segment was written to since its last fsync began. Only the log's writer uses this. */
  unsynced = false
  /** Whether the segment has batches that are durable only in the journal, and no fsync of its file has begun since. */
  isInJournal = false
  /** The segment's size at the last recovery checkpoint, and the monotonic time of that checkpoint. */
  checkpointedBytes = 0
  checkpointedMs = 0
  /** When the segment was created. If it ages by append, when it received its first batch, from which `segment.ms` counts. */
  createdMs = 0
  /** When the leader appended the last batch, if a follower has copied that batch later. Otherwise null. */
  copiedAppendMs: number | null = null
  /** The monotonic time of the last write, or else that at which this process first saw the segment. */
  unchangedSinceMs: number
  /** Whether the segment was used since OpenSegments last checked it. */
  recent = false
  /** The index memory that OpenSegments has accounted to this segment. */
  countedIndexBytes = 0
  /**
   * The positions at which recent reads ended. Null until the segment is read, and again after it is truncated or
   * unloaded. Only segment-read.ts and segment-ranges.ts use it.
   */
  readEnds: ReadEnds | null = null
  /** Whether a lent range could not be sent: see segment-ranges.ts. */
  hasFailedRange = false
  /** The number of reads, syncs and scans that need the file open. */
  #pins = 0
  #file: DiskFile | null = null
  /** The segment's indexes. They are never null in the active segment. */
  #indexes: SegmentIndexes | null = null
  #isActive = false
  #loading: Promise<void> | null = null
  /** The largest timestamp in the segment. Null until the segment is loaded or appended to. */
  #largestTimestamp: number | null = null
  /**
   * The modification time of the segment file, which is the time of its last append. Compaction preserves it. Null if
   * it must be read first.
   */
  #lastChangeMs: number | null = null
  /** The largest timestamp of the first batch; null if it must be read first, −1 if it has none. */
  #firstTimestamp: number | null = null
  /** The header checksums that are not in their file yet. */
  #unstoredChecksums: ChecksumBuilder | null = null
  /** The bytes whose header checksums were last verified. */
  #verified: Span | null = null
  #closesWhenUnpinned = false
  /**
   * The lifecycle stage. In `swap`, this is a compacted segment whose files do not have their final names yet. In
   * `retired`, its files are renamed, and are removed when no reader needs them. In `removed`, their removal has begun.
   */
  #stage: 'swap' | 'named' | 'retired' | 'removed' = 'named'

  constructor(logFiles: LogFiles, baseOffset: number) {
    assert(Number.isSafeInteger(baseOffset) && baseOffset >= 0, 'A base offset must be a non-negative integer')
    this.#logFiles = logFiles
    this.baseOffset = baseOffset
    this.unchangedSinceMs = logFiles.monotonicMs()
  }

  /**
   * Creates the active segment with an empty file, replacing any file of this name. The directory entry is durable once
   * the directory is fsynced.
   */
  static create(logFiles: LogFiles, options: { baseOffset: number; nowMs: number }): Segment {
    const segment = new Segment(logFiles, options.baseOffset)
    segment.createdMs = options.nowMs
    segment.#open({ create: true }).truncate(0)
    segment.beginIndexes()
    segment.activate()
    return segment
  }

  /** Creates a segment for an existing file, without opening or reading it. */
  static existing(logFiles: LogFiles, baseOffset: number): Segment {
    return Segment.#stored(logFiles, baseOffset, 'named')
  }

  static #stored(logFiles: LogFiles, baseOffset: number, stage: 'swap' | 'named'): Segment {
    const segment = new Segment(logFiles, baseOffset)
    segment.#stage = stage
    const stat = logFiles.disk.stat(segment.path(LOG_SUFFIX))
    assert(stat !== null, 'The segment file must exist')
    segment.bytes = stat.size
    segment.writtenBytes = stat.size
    segment.createdMs = stat.modifiedMs
    return segment
  }

  /** Like `existing`, for a compacted segment whose files are still named `.swap`: see segment-swap.ts. */
  static swapped(logFiles: LogFiles, baseOffset: number): Segment {
    return Segment.#stored(logFiles, baseOffset, 'swap')
  }

  /** Restores a segment from the summary that was written when its log was closed. The segment is not loaded. */
  static remembered(logFiles: LogFiles, summary: SegmentSummary): Segment {
    const segment = new Segment(logFiles, summary.baseOffset)
    segment.bytes = summary.bytes
    segment.writtenBytes = summary.bytes
    segment.checkpointedBytes = summary.bytes
    segment.createdMs = summary.createdMs
    segment.#firstTimestamp = summary.firstTimestamp
    segment.#largestTimestamp = summary.largestTimestamp === null ? null : storedTimestamp(summary.largestTimestamp)
    return segment
  }

  get summary(): SegmentSummary {
    const { baseOffset, bytes, createdMs, largestTimestamp } = this
    return { baseOffset, bytes, createdMs, firstTimestamp: this.#firstTimestamp, largestTimestamp }
  }
  /**
   * The indexes of the active segment, which are available even while their entries are unloaded. Must not be accessed
   * on a sealed segment.
   */
  get activeIndexes(): SegmentIndexes {
    assert(this.#indexes !== null, 'An active segment must have indexes')
    return this.#indexes
  }

  get file(): DiskFile {
    assert(this.#file !== null, 'The segment must be open')
    return this.#file
  }
  get isOpen(): boolean {
    return this.#file !== null
  }
  get offsetIndex(): OffsetIndex {
    return this.#loadedIndexes().offset
  }
  get timeIndex(): TimeIndex {
    return this.#loadedIndexes().time
  }
  get hasIndexes(): boolean {
    return this.#indexes?.areWhole === true
  }
  get indexMemoryBytes(): number {
    return this.#indexes?.memoryBytes ?? 0
  }
  /**
   * Whether the segment cannot be unloaded now, because its file is in use. Unwritten batches do not count: their write
   * reopens it.
   */
  get isPinned(): boolean {
    return this.#pins > 0
  }

  /** Whether the segment has left its log, or its log is closed, and only readers keep its file open. */
  get isClosing(): boolean {
    return this.#closesWhenUnpinned
  }

  path(suffix: string): string {
    const path = `${this.#logFiles.directory}/${fileName(this.baseOffset, suffix)}`
    return this.#stage === 'swap' ? path + SWAP_SUFFIX : path
  }

  open(): DiskFile {
    return this.#open()
  }

  /** Called when the files of the compacted segment have received their final names. */
  named(): void {
    assert(this.#stage === 'swap', 'Only a segment in the swap stage may have its files renamed')
    this.#stage = 'named'
  }

  beginIndexes(): void {
    this.#indexes = SegmentIndexes.empty(this.baseOffset)
    this.#largestTimestamp = -1
  }

  /**
   * Adopts the indexes in the files without loading them. `areFilesSynced` means that the files durably contain exactly
   * the entries up to `end`.
   */
  resumeIndexes(end: IndexesEnd, { areFilesSynced }: { areFilesSynced: boolean }): void {
    this.#indexes = SegmentIndexes.unloaded(this.baseOffset, end, areFilesSynced)
  }

  /** Makes this the active segment, to which batches are appended. The segment must already have indexes. */
  activate(): void {
    assert(this.#indexes !== null, 'An active segment must have indexes')
    this.#isActive = true
  }

  /** Adds a batch to the indexes and the size. The caller writes its bytes later. */
  add(batch: IndexedBatch, indexIntervalBytes: number): void {
    if (this.bytes === 0) this.#firstTimestamp = batch.maxTimestamp
    this.activeIndexes.add(batch, this.bytes, indexIntervalBytes)
    this.bytes += batch.bytes
  }

  /** Adds the batch at this position of the segment to the header checksums. */
  addChecksum(buffer: Buffer, at: number, position: number): void {
    this.#unstoredChecksums ??= new ChecksumBuilder()
    this.#unstoredChecksums.add(buffer, at, position)
  }

  /** Returns a function that stores the header checksums so far. The caller calls it once their batches are durable. */
  takeChecksums(): () => void {
    const ranges = this.#unstoredChecksums?.ranges ?? []
    this.#unstoredChecksums = null
    return () => {
      if (ranges.length > 0 && !this.isRetired) appendChecksums(this.#logFiles, this.path(CHECKSUMS_SUFFIX), ranges)
    }
  }

  async storedChecksums(): Promise<readonly ChecksumRange[]> {
    return parseChecksums(await this.#logFiles.readWhole(this.path(CHECKSUMS_SUFFIX)))
  }

  /**
   * Verifies the stored header checksums whose ranges overlap these bytes. Rejects with CorruptLogError or DiskError.
   */
  async verifyChecksums({ from, to }: Span): Promise<void> {
    const isVerified = this.#verified !== null && this.#verified.from <= from && to <= this.#verified.to
    if (isVerified || this.#logFiles.isClosed) return
    const stored = await this.storedChecksums()
    const ranges = stored.filter((range) => range.to > from && range.from < to && range.to <= this.writtenBytes)
    // The file of a retired segment's name may belong to its replacement.
    if (ranges.length === 0 || this.isRetired) return
    const span = { from: ranges[0]!.from, to: ranges.at(-1)!.to }
    const check = new ChecksumCheck(ranges)
    await this.scan({ ...span, depth: 'headers' }, (buffer, at, position) => {
      const corrupt = check.add(buffer, at, position)
      if (corrupt === null) return true
      throw new CorruptLogError(`Cannot read "${this.path(LOG_SUFFIX)}": ${describeCorruptRange(corrupt)}`)
    })
    this.#verified = span
  }

  /**
   * Durably removes the header checksums of the batches after `position`, before those are truncated. Rejects with
   * DiskError.
   */
  async truncateChecksums(position: number): Promise<void> {
    this.#unstoredChecksums?.truncateTo(position)
    this.#verified = null
    await truncateChecksums(this.#logFiles, this.path(CHECKSUMS_SUFFIX), position)
  }

  /** Appends bytes to the file. */
  write(bytes: Buffer): void {
    this.recent = true
    const file = this.#file ?? this.#open()
    file.write(bytes, this.writtenBytes)
    this.#logFiles.changed(this, this.copiedAppendMs)
    this.unchangedSinceMs = this.#logFiles.monotonicMs()
    this.writtenBytes += bytes.length
    this.#lastChangeMs = this.copiedAppendMs ?? this.#logFiles.wallMs()
    assert(this.writtenBytes <= this.bytes, 'The written size must not exceed the appended size')
    if (this.activeIndexes.unflushedBytes > UNFLUSHED_INDEX_BYTES_MAX) this.flushIndexes().forEach(closeFile)
  }

  /**
   * Seals the segment: adds the last entry of the time index and writes both indexes. The caller fsyncs and closes the
   * returned files.
   */
  seal(): DiskFile[] {
    this.activeIndexes.seal()
    return this.flushIndexes()
  }

  /** Called when the segment stops being the active segment. */
  deactivate(): void {
    if (!this.#isActive) return
    this.#largestTimestamp = this.activeIndexes.maxTimestamp
    this.#isActive = false
  }

  /** Writes the new entries of the indexes. The caller closes the returned files. */
  flushIndexes(): DiskFile[] {
    return this.activeIndexes.flush(this.#logFiles, this.#indexPaths)
  }

  get logPath(): string {
    return this.path(LOG_SUFFIX)
  }

  get #indexPaths() {
    return { offset: this.path(OFFSET_INDEX_SUFFIX), time: this.path(TIME_INDEX_SUFFIX) }
  }

  /** Opens the file and loads the indexes. Rebuilds them if they are missing or wrong. */
  load(indexIntervalBytes: number): Promise<void> {
    this.recent = true
    if (this.#file !== null && this.hasIndexes) return Promise.resolve()
    this.#loading ??= this.#load(indexIntervalBytes).finally(() => {
      this.#loading = null
    })
    return this.#loading
  }

  /**
   * Closes the file, and frees the memory of the index entries that are already in the index files. The next use
   * reloads them.
   */
  unload(): void {
    assert(!this.isPinned, 'A segment must not be unloaded while it is in use')
    this.readEnds = null
    this.#closeFile()
    if (this.#isActive && !this.isRetired && !this.#logFiles.isClosed) this.#unloadIndexes()
    else this.#dropIndexes()
  }

  /** Called when the log is closed. Closes the file immediately, or when the last reader is done. */
  close(): void {
    if (this.#pins === 0) this.#closeAndForget()
    else this.#closesWhenUnpinned = true
  }

  pin(): void {
    this.#pins++
  }

  unpin(): void {
    this.#pins--
    assert(this.#pins >= 0, 'The pin count must not become negative')
    if (this.#pins === 0 && this.#closesWhenUnpinned) this.#closeAndForget()
  }

  /** Visits the batches of the file, which stays open meanwhile: see batch-scan.ts. */
  async scan(range: ScanRange, visit: BatchVisitor): Promise<number> {
    this.pin()
    try {
      return await scanBatches(this.open(), range, visit)
    } finally {
      this.unpin()
    }
  }

  /**
   * The largest timestamp of the first batch, or −1 if it has none. The batch must be in the file. Throws DiskError or
   * CorruptLogError.
   */
  get firstTimestamp(): number {
    if (this.#firstTimestamp !== null) return this.#firstTimestamp
    assert(this.writtenBytes > 0, 'The first batch must have been written to the file')
    const header = Buffer.allocUnsafe(BATCH_OVERHEAD)
    const file = this.open()
    if (file.readSync(header, 0) < BATCH_OVERHEAD || batchBaseOffset(header, 0) < this.baseOffset) {
      throw new CorruptLogError(
        `Cannot read the first batch of "${file.path}": it is missing or has an unexpected offset`,
      )
    }
    this.#firstTimestamp = batchMaxTimestamp(header, 0)
    return this.#firstTimestamp
  }

  /** Returns the first and the largest timestamp. The segment must be loaded, and its first batch must be written. */
  async timestamps(): Promise<SegmentTimestamps> {
    await this.learnRetentionTime()
    return { firstMs: this.firstTimestamp, largestMs: this.#newestRecordMs ?? this.createdMs }
  }

  /** The largest timestamp in the segment; −1 if there is none, null if the segment must be loaded first. */
  get largestTimestamp(): number | null {
    return this.#isActive ? this.activeIndexes.maxTimestamp : this.#largestTimestamp
  }

  /** The timestamp that retention (retention.ts) uses, or null if `learnRetentionTime` must read it first. */
  get retentionTimeMs(): number | null {
    if (!this.#logFiles.agesByAppend) return this.#newestRecordMs
    const { largestTimestamp } = this
    if (largestTimestamp === null || this.#lastChangeMs === null) return null
    // A later timestamp that has passed shows that the file's time may be too early, for example from a wrong clock.
    const hasPassed = largestTimestamp <= this.#logFiles.wallMs()
    return hasPassed ? Math.max(this.#lastChangeMs, largestTimestamp) : this.#lastChangeMs
  }

  /** The time of the last write. Throws DiskError. */
  get lastChangeMs(): number {
    this.#lastChangeMs ??= this.#logFiles.disk.stat(this.logPath)?.modifiedMs ?? this.#logFiles.wallMs()
    return this.#lastChangeMs
  }

  /**
   * Estimates `createdMs` from the first batch, because only a clean close stores it. For a backfill the estimate is
   * too early, which costs one early roll. Throws like `firstTimestamp`.
   */
  estimateCreation(): void {
    if (this.bytes > 0 && this.firstTimestamp >= 0) this.createdMs = Math.min(this.createdMs, this.firstTimestamp)
  }

  get #newestRecordMs(): number | null {
    const largest = this.largestTimestamp
    return largest === null || largest >= 0 ? largest : this.#lastChangeMs
  }

  /**
   * Reads `retentionTimeMs`. Returns false if the time index is insufficient, in which case the segment must be loaded
   * first.
   */
  async learnRetentionTime(): Promise<boolean> {
    if (this.largestTimestamp === null) {
      const timestamp = await readLastTimestamp(this.#logFiles, this.path(TIME_INDEX_SUFFIX))
      // Discard the value read from the file if the segment was loaded or replaced in the meantime.
      if (!this.isRetired) this.#largestTimestamp ??= timestamp
    }
    const largest = this.largestTimestamp
    if (largest === null) return false
    if (largest < 0 || this.#logFiles.agesByAppend) {
      this.#lastChangeMs = this.#logFiles.disk.stat(this.path(LOG_SUFFIX))?.modifiedMs ?? this.createdMs
    }
    return true
  }

  /** Truncates the file at `position`, where the last complete batch ends. */
  endAt(position: number): void {
    const file = this.open()
    assert(position <= this.bytes || position <= file.size(), 'Truncation must not extend a segment')
    this.#logFiles.openSegments.ranges.truncating(this.path(LOG_SUFFIX), position)
    if (position < file.size()) {
      // The remaining batches keep their age.
      const { lastChangeMs } = this
      file.truncate(position)
      this.#logFiles.changed(this, lastChangeMs)
    }
    this.readEnds = null
    this.bytes = position
    this.writtenBytes = position
    if (position === 0) this.#firstTimestamp = null
  }

  /**
   * Reads the batches from the last indexed batch to the end. Restores the largest timestamp and the bytes since the
   * last index entry, which are not persisted. Returns the end offset, and the position after the last complete batch.
   */
  async readEnd(): Promise<{ endOffset: number; position: number }> {
    const indexes = this.#loadedIndexes()
    indexes.beginEnd()
    const from = indexes.offset.lastPosition
    let endOffset = this.baseOffset
    const position = await this.scan({ from, to: this.bytes, depth: 'headers' }, (buffer, at) => {
      endOffset = batchLastOffset(buffer, at) + 1
      indexes.noteTimestamp(batchMaxTimestamp(buffer, at), endOffset - 1)
      return true
    })
    indexes.endAt(position)
    return { endOffset, position }
  }

  /** Removes all batches that end at or after `offset`. The segment must be loaded. The caller fsyncs the file. */
  async truncateTo(offset: number): Promise<void> {
    let from = this.offsetIndex.lookup(offset)
    from = await this.scan({ from, to: this.bytes, depth: 'headers' }, (buffer, at) => {
      return batchLastOffset(buffer, at) < offset
    })
    await this.truncateChecksums(from)
    this.#loadedIndexes().truncateTo(offset)
    this.endAt(from)
    this.checkpointedBytes = 0
    await truncateTransactionIndex(this.#logFiles, this.path(TRANSACTION_INDEX_SUFFIX), { endOffset: offset })
    const end = await this.readEnd()
    assert(end.position === from && end.endOffset <= offset, 'A truncated segment must end at the truncation point')
  }

  /**
   * Removes the segment from the log. Its files are renamed now, so that recovery ignores them, and closed when the
   * last reader is done. Throws DiskError, in which case the segment is unchanged if `isNamed` is true.
   */
  retire(): void {
    assert(this.#stage === 'named', 'A segment must be retired only once')
    renameToDeleted(this.#logFiles.disk, this.#paths)
    this.#stage = 'retired'
    this.close()
  }

  /** Whether the segment's files have the names that recovery expects. Throws DiskError. */
  get isNamed(): boolean {
    return this.#logFiles.disk.exists(this.path(LOG_SUFFIX))
  }

  /** Returns the paths of the retired files that can be deleted. Empty while a reader has the segment pinned. */
  takeRemovable(): string[] {
    if (this.#stage !== 'retired' || this.#pins > 0) return []
    this.#stage = 'removed'
    return deletedAmong(this.#logFiles.disk, this.#paths)
  }

  get #paths(): string[] {
    return SEGMENT_SUFFIXES.map((suffix) => this.path(suffix))
  }

  get isRetired(): boolean {
    return this.#stage === 'retired' || this.#stage === 'removed'
  }

  verify(): void {
    assert(this.writtenBytes <= this.bytes, 'The written size must not exceed the appended size')
    assert(!this.#isActive || this.#indexes !== null, 'An active segment must have indexes')
    this.#indexes?.verify(this.bytes)
  }

  #open(options: { create?: boolean } = {}): DiskFile {
    if (this.#file !== null) return this.#file
    this.recent = true
    const file = this.#logFiles.open(this.path(LOG_SUFFIX), options)
    this.#file = file
    // Pin the segment, because OpenSegments may now unload other segments, and unloading can open files and run out of
    // file descriptors.
    this.#pins++
    try {
      this.#logFiles.openSegments.opened(this, file)
    } finally {
      this.#pins--
    }
    return file
  }

  #closeFile(): void {
    const file = this.#file
    this.#file = null
    file?.close()
    this.#logFiles.openSegments.closed(this)
  }

  #closeAndForget(): void {
    this.#closeFile()
    this.#dropIndexes()
  }

  #dropIndexes(): void {
    if (this.#indexes?.areWhole) this.#largestTimestamp = this.#indexes.maxTimestamp
    this.#indexes = null
  }

  /**
   * Writes the index entries and frees their memory. If they cannot be written, they stay in memory, so nothing is
   * lost.
   */
  #unloadIndexes(): void {
    try {
      if (this.activeIndexes.unflushedBytes > 0) this.flushIndexes().forEach(closeFile)
    } catch (error) {
      if (error instanceof DiskError) return
      throw error
    }
    this.activeIndexes.unload()
  }

  async #load(indexIntervalBytes: number): Promise<void> {
    this.open()
    if (this.hasIndexes) return
    const offset = await this.#logFiles.readWhole(this.path(OFFSET_INDEX_SUFFIX))
    const time = await this.#logFiles.readWhole(this.path(TIME_INDEX_SUFFIX))
    // Ignore the index files if the segment was replaced meanwhile, because they then belong to the new segment.
    const areTaken = !this.isRetired && (await this.#takeIndexes(offset, time))
    if (!areTaken) await this.#rebuildIndexes(indexIntervalBytes)
    if (!this.#isActive) this.#largestTimestamp = this.#loadedIndexes().maxTimestamp
  }

  /** Loads the indexes from the contents of their files. Returns false if a file is missing or invalid. */
  async #takeIndexes(offset: Buffer | null, time: Buffer | null): Promise<boolean> {
    if (offset === null || time === null) return false
    if (this.#indexes !== null) return this.#indexes.restore({ offset, time }, this.bytes)
    this.#indexes = await SegmentIndexes.stored({ offset, time }, this)
    return this.#indexes !== null
  }

  /**
   * Rebuilds the indexes from the file. Batches that are appended meanwhile are added to the old indexes, so their
   * entries are copied from there.
   */
  async #rebuildIndexes(indexIntervalBytes: number): Promise<void> {
    const to = this.writtenBytes
    const { indexes, end } = await indexesFromBatches(this, to, indexIntervalBytes)
    if (end < to && this.#isActive) {
      throw new CorruptLogError(`Cannot index "${this.file.path}": no valid batch at ${end} of ${to} bytes`)
    }
    if (this.#indexes !== null) indexes.continueWith(this.#indexes)
    if (!this.#isActive) indexes.seal()
    this.#indexes = indexes
    // The rebuilt indexes have no entries after the corruption, so they are not written to disk. A read that reaches
    // the corruption reports an error.
    if (this.isRetired || end < to) return
    if (this.#isActive) this.flushIndexes().forEach(closeFile)
    else await indexes.storeWhole(this.#logFiles, this.#indexPaths, () => !this.isRetired && !this.#logFiles.isClosed)
  }

  #loadedIndexes(): SegmentIndexes {
    assert(this.#indexes?.areWhole === true, 'The indexes must be loaded')
    return this.#indexes
  }
}

function closeFile(file: DiskFile): void {
  file.close()
}

/**
 * Rebuilds a segment's indexes from its batches below position `to`, if their files are missing or invalid. `end` is
 * the position after the last batch that can be indexed.
 */
async function indexesFromBatches(
  segment: Segment,
  to: number,
  indexIntervalBytes: number,
): Promise<{ readonly indexes: SegmentIndexes; readonly end: number }> {
  const { baseOffset } = segment
  const indexes = SegmentIndexes.empty(baseOffset)
  let endOffset = baseOffset
  const end = await segment.scan({ from: 0, to, depth: 'headers' }, (buffer, at, position) => {
    const batch = indexedBatch(buffer, at)
    if (batchBaseOffset(buffer, at) < endOffset || batch.lastOffset < endOffset) return false
    if (batch.lastOffset - baseOffset > RELATIVE_OFFSET_MAX) return false
    endOffset = batch.lastOffset + 1
    indexes.add(batch, position, indexIntervalBytes)
    return true
  })
  return { indexes, end }
}
