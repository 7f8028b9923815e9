/**
 * The log of one partition replica. Handles appends, and ties these components together: tail/ (the newest batches in
 * memory), log-writer.ts (writes and fsyncs), log-segments.ts (the files), producers/ and leader epochs (the state
 * derived from the batches), log-changes.ts (truncation, deletion and replacement of segments) and log-opening.ts. It
 * is independent of topics, clients and other replicas.
 *
 * Invariants: flushedOffset ≤ syncedOffset ≤ writtenOffset ≤ logEndOffset, and logStartOffset ≤ logEndOffset.
 *
 * An append is synchronous and copies the batch into memory. All batches of one event loop iteration are written to the
 * file together, at the end of the iteration. The observer is notified of the write and of the fsync; other callers
 * wait with `whenWritten` and `whenSynced`. The caller must not append during a truncation.
 */

import { assert } from '@ottla/base'
import { type Disk, DiskError } from '@ottla/base/disk'
import { type Clock, deletionMsOf, deletionTime } from '@ottla/base/time'
import {
  assignOffset,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchLastOffsetDelta,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerId,
  batchSize,
  endOffsetOf,
  isControl,
} from '@ottla/protocol/records'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { Gap } from './files/segment-markers.ts'
import { JournaledRounds } from './journaled-rounds.ts'
import { LogChanges } from './log-changes.ts'
import { CorruptLogError } from './log-errors.ts'
import { type LogOptions, type OpenedLog, openLog } from './log-opening.ts'
import { type CompactionSources, LogSegments } from './log-segments.ts'
import { type LogObserver, LogState } from './log-state.ts'
import { LogWriter } from './log-writer.ts'
import { LogProducers } from './producers/log-producers.ts'
import { UNSTORED_BYTES_MAX } from './producers/producer-snapshots.ts'
import { APPEND, type ProducerStates, type SequenceCheck } from './producers/producer-state.ts'
import { noRecords, type RangeLease, type ReadLease, type ReadRequest } from './read-lease.ts'
import type { LogSummary } from './recovery/log-summary.ts'
import { withUndecided } from './recovery/lost-indexes.ts'
import { rangesFrom } from './recovery/missing-segments.ts'
import { DEFAULT_CHECKPOINT_RULE } from './recovery/recovery-checkpoint.ts'
import { RecoveryCheckpointer } from './recovery-checkpointer.ts'
import type { OwnSegment } from './retention.ts'
import { BatchDecoder } from './segment/batch-decoder.ts'
import { RELATIVE_OFFSET_MAX } from './segment/index-entries.ts'
import type { LogFiles } from './segment/log-files.ts'
import { OFFSET_ENTRY_BYTES } from './segment/offset-index.ts'
import { LARGE_BLOCK_BYTES } from './segment/open-segments.ts'
import type { Segment } from './segment/segment.ts'
import type { IndexedBatch, SegmentTimestamps } from './segment/segment-indexes.ts'
import { TIME_ENTRY_BYTES } from './segment/time-index.ts'
import type { LoadRecords, TimestampOffset } from './segment/timestamp-lookup.ts'
import type { AbortedTransaction } from './segment/transaction-index.ts'
import type { LendRequest } from './segment-ranges.ts'
import { SegmentReads } from './segment-reads.ts'
import type { LogSettings } from './settings.ts'
import { Tail } from './tail/tail.ts'
import type { TailChunk } from './tail/tail-budget.ts'

/** A segment is rolled early only while the disk has more free space than this. */
const ROLL_BYTES_MIN = 4 * 1024 * 1024

/** The age of the leader's segment from which a follower copies. Unlike times, ages need no agreement of the clocks. */
export interface SegmentAge {
  /** The time since the segment's last append. */
  readonly appendAgeMs: number
  /** The time since the segment's creation. */
  readonly creationAgeMs: number
  /** Whether the copied batches are the first of the segment. */
  readonly isFromStart: boolean
}

/** The offset of a batch, the current time, and the time of the leader's append if the batch is copied later. */
interface Stamp {
  readonly baseOffset: number
  readonly nowMs: number
  readonly copiedAppendMs: number | null
}

export class Log {
  readonly directory: string
  /**
   * Where each leader epoch begins. Without it, a follower could keep records after a failover that the new leader
   * lacks (KIP-101).
   */
  readonly leaderEpochs: LeaderEpochs
  /** Truncates the log, and removes or replaces its segments. */
  readonly changes: LogChanges
  readonly decoder: BatchDecoder
  readonly #clock: Clock
  readonly #logFiles: LogFiles
  readonly #state: LogState
  readonly #segments: LogSegments
  readonly #reads: SegmentReads
  readonly #writer: LogWriter
  /**
   * Records how far the log is known to be valid, so that recovery after a crash need not scan the whole active
   * segment.
   */
  readonly #checkpointer: RecoveryCheckpointer
  /**
   * The producers' sequence numbers and open transactions. Without them, a retry after a lost response would be stored
   * twice.
   */
  readonly #producers: LogProducers
  readonly #tail: Tail
  #settings: LogSettings
  /**
   * Whether the directory entry of the first segment may not be durable yet. The log must not roll meanwhile: a power
   * failure could keep only the second segment, and the missing records would look as if retention had deleted them.
   */
  #isFirstSegmentEntryUnsynced: boolean
  /**
   * The offset of the newest transaction marker. `write.caching` is suspended until it is durable, because a marker
   * that is lost in a power failure would block `read_committed` consumers indefinitely.
   */
  #lastMarkerOffset = -1
  /** Set only by a successful close, so that the next startup does not trust the files of a log that has failed. */
  #summary: LogSummary | null = null
  /** The promise for the clean close, or null if it has not started. */
  #closing: Promise<void> | null = null

  private constructor(options: LogOptions, parts: OpenedLog) {
    const { logFiles, leaderEpochs } = parts
    const { disk, directory, clock, timers, syncs, removals, settings, writeback } = options
    this.directory = directory
    this.decoder = options.decoder ?? new BatchDecoder()
    this.#clock = clock
    const state = new LogState(parts)
    state.retainsEarlierEpochs = settings.retainsEarlierEpochs
    const producers = new LogProducers(parts, { clock, settings, budget: options.producerBudget })
    const writer = new LogWriter({ disk, directory, timers, syncs, state, settings, leaderEpochs, writeback })
    const segments = new LogSegments({ logFiles, removals, settings, writer, missing: parts.missing }, parts.segments)
    const tail = new Tail(options.tail)
    if (options.journal?.isOn) {
      const { journal, remembered } = options
      const segment = segments.active
      writer.journaling = new JournaledRounds({ ...remembered, journal, disk, directory, tail, segment })
    }
    logFiles.agesByAppend = settings.agesByAppend
    this.#logFiles = logFiles
    this.#state = state
    this.#producers = producers
    this.leaderEpochs = leaderEpochs
    this.#writer = writer
    this.#segments = segments
    this.#reads = new SegmentReads(segments, { openSegments: logFiles.openSegments, leaderEpochs, state })
    const rule = options.marks ?? DEFAULT_CHECKPOINT_RULE
    // Both components share one options object, to save memory in each log.
    const shared = { state, writer, segments, tail, producers, leaderEpochs, logFiles, clock, rule }
    this.changes = new LogChanges(shared)
    this.#checkpointer = new RecoveryCheckpointer(shared)
    writer.checkpointer = this.#checkpointer
    this.#tail = tail
    this.#settings = settings
    this.#isFirstSegmentEntryUnsynced = parts.isFirstSegmentEntryUnsynced
    parts.firstSegmentEntrySynced?.then(
      () => {
        this.#isFirstSegmentEntryUnsynced = false
      },
      (error) => writer.fail('create', error),
    )
    if (parts.isRecovered) writer.unsynced.shareNextRound()
    // Fsync the directory after recovery, because renames made by the killed process may not be durable yet.
    if (parts.isRecovered) writer.unsynced.namesChanged()
    if (!parts.isOwnerDurable || this.bytes === 0) writer.unsynced.ownerChanged()
  }

  /** Creates or recovers the log. All its records are then durable. Rejects with DiskError or CorruptLogError. */
  static async open(options: LogOptions): Promise<Log> {
    return new Log(options, await openLog(options))
  }

  /**
   * Registers the owner's callbacks. If the log has failed since it was opened, the failure is reported immediately.
   */
  observe(observer: LogObserver): void {
    this.#state.observer = observer
    if (this.#state.failure !== null) observer.failed(this.#state.failure)
  }

  /**
   * The producer state. Throws LogOfflineError if the snapshot is needed and cannot be read. Reopening the log then
   * restores the state.
   */
  get producers(): ProducerStates {
    try {
      return this.#producers.states
    } catch (error) {
      this.#writer.fail('read the producers of', error)
      throw this.#state.failure
    }
  }
  /**
   * See `ProducerStates.check`. Loads the producer state only if the batch has a producer id. Throws like `producers`.
   */
  checkSequence(buffer: Buffer, at: number): SequenceCheck {
    return batchProducerId(buffer, at) < 0 || batchBaseSequence(buffer, at) < 0
      ? APPEND
      : this.producers.check(buffer, at)
  }

  /** The summary for the next startup. Null before the log is closed, and after a failed close. */
  get summary(): LogSummary | null {
    return this.#summary
  }
  get logStartOffset(): number {
    return this.#state.logStartOffset
  }
  /** The offset of the next batch. Batches below it may not be written yet. */
  get logEndOffset(): number {
    return this.#state.logEndOffset
  }
  /** All batches below this offset are in the files. */
  get writtenOffset(): number {
    return this.#writer.writtenOffset
  }
  /**
   * All batches below this offset satisfy `acks=1`: they are written, and also fsynced if `flush.messages` requires
   * that.
   */
  get releasedOffset(): number {
    return this.#writer.releasedOffset
  }
  /**
   * Whether written batches can be acknowledged without an fsync: with `write.caching`, unless a transaction marker is
   * waiting for an fsync. A lost marker would block `read_committed` consumers indefinitely.
   */
  get isCaching(): boolean {
    return this.#settings.writeCaching && this.#lastMarkerOffset < this.syncedOffset
  }
  /** All batches below this offset are durable. */
  get syncedOffset(): number {
    return this.#writer.syncedOffset
  }
  /**
   * All batches below this offset are durable in the segment files. Later batches may be durable only in the journal.
   */
  get flushedOffset(): number {
    return this.#writer.flushedOffset
  }
  /** The leader epoch of the last record; −1 if it is not known, or there are no records. */
  get lastRecordEpoch(): number {
    return this.leaderEpochs.epochAt(this.logEndOffset - 1)
  }
  /** Whether a write or fsync has failed. The log cannot be used until it is reopened. */
  get isOffline(): boolean {
    return this.#state.failure !== null
  }
  get bytes(): number {
    return this.#segments.bytes
  }
  get activeBaseOffset(): number {
    return this.#segments.active.baseOffset
  }
  get segmentCount(): number {
    return this.#segments.count
  }
  /** Whether the log is open, has not failed, and is not being truncated. */
  get isUsable(): boolean {
    return this.#state.isUsable
  }
  /** The number of truncations so far. After a truncation, the same offsets may hold different records. */
  get truncations(): number {
    return this.#segments.truncations
  }
  /** The segment metadata that retention uses. Valid until the log is next modified. */
  get retainedSegments(): readonly OwnSegment[] {
    return this.#segments.all
  }
  /** The offsets whose segments are missing, in ascending order. Reads skip them. */
  get missing(): readonly Gap[] {
    const { missing } = this.#segments
    return missing.length === 0 ? missing : rangesFrom(missing, this.logStartOffset)
  }
  /**
   * Yields, for each segment, the path of its file or its transaction index if that was removed while the log was open,
   * and otherwise null. The log may change between two steps. Throws DiskError.
   */
  *removedFiles(): Generator<string | null> {
    for (const segment of this.hasOlderFiles ? [...this.#segments.all] : []) {
      if (!this.isUsable || segment.isRetired) yield null
      else yield segment.isNamed ? this.#segments.transactions.lostPathOf(segment) : segment.logPath
    }
  }
  /** Whether the log depends on other files than that of its active segment. */
  get hasOlderFiles(): boolean {
    return this.segmentCount > 1 || this.#segments.transactions.areAnyKnown
  }
  get settings(): LogSettings {
    return this.#settings
  }
  /**
   * Makes a new `partition.metadata` durable: immediately if the log has records, or else with the first record. After
   * a power failure, the records could otherwise be attributed to another topic of the same name. Rejects with
   * LogOfflineError.
   */
  async syncOwner(): Promise<void> {
    this.#writer.unsynced.ownerChanged()
    if (this.bytes > 0) await this.#writer.whenSynced()
  }
  /**
   * Takes the log offline. The owner calls this when it detects that writes are being lost, for example because the
   * directory was deleted.
   */
  takeOffline(cause: Error): void {
    this.#writer.fail('use', cause)
  }

  configure(settings: LogSettings): void {
    this.#settings = settings
    this.#state.retainsEarlierEpochs = settings.retainsEarlierEpochs
    this.#logFiles.agesByAppend = settings.agesByAppend
    this.#writer.configure(settings)
    this.#segments.configure(settings)
    this.#producers.configure(settings)
  }

  /**
   * Appends the batch at `at` of `source` and returns its base offset. The caller has validated the batch and checked
   * its sequence. The batch is written to the file at the end of the event loop iteration. Throws LogOfflineError.
   */
  append(source: Buffer, at: number, options: { leaderEpoch: number; appendTimeMs: number }): number {
    const baseOffset = this.logEndOffset
    const stamp = { baseOffset, nowMs: options.appendTimeMs, copiedAppendMs: null }
    const chunk = this.#put(source, at, stamp)
    assignOffset(chunk.buffer, chunk.usedBytes, baseOffset, options.leaderEpoch)
    this.#publish(chunk, stamp)
    return baseOffset
  }

  /**
   * Like `append`, but the batch keeps the offset and epoch that the leader assigned. With `age`, it also keeps its
   * age. The first batch of the leader's segment then begins a segment here too, so that both expire together.
   */
  appendAsFollower(source: Buffer, at: number, age: SegmentAge | null = null): void {
    const baseOffset = batchBaseOffset(source, at)
    assert(baseOffset >= this.logEndOffset, 'A replicated batch must begin at or after the log end offset')
    const nowMs = this.#clock.wallMs()
    if (age?.isFromStart) this.roll()
    const stamp = { baseOffset, nowMs, copiedAppendMs: age && nowMs - age.appendAgeMs }
    this.#publish(this.#put(source, at, stamp), stamp)
    const { active } = this.#segments
    if (age !== null) active.createdMs = Math.min(active.createdMs, nowMs - age.creationAgeMs)
  }

  /**
   * Leaves the offsets from the log's end up to `offset` missing, because the leader lacks them. The caller must append
   * a later batch at once. Throws LogOfflineError.
   */
  skipMissing(offset: number): void {
    this.#state.assertUsable()
    const from = this.logEndOffset
    const undecided = this.producers.endAtGap(from)
    this.#indexAborts(() => this.#segments.noteUndecided(undecided))
    this.#rollAt(offset, this.#clock.wallMs(), withUndecided({ from }, undecided))
  }

  /**
   * Returns the age of the segment that has the records from `offset` up to `endOffset`, for a follower that has just
   * read them. Throws DiskError.
   */
  ageOf({ offset, endOffset }: { readonly offset: number; readonly endOffset: number }): SegmentAge {
    const segment = this.#segments.holding(endOffset - 1)
    const { nowMs, evidence } = deletionTime(this.#clock)
    // The follower subtracts the time that was not witnessed, so it gets the age by the clock, unless that may be wrong.
    const time = evidence?.isConfirmed ? { nowMs } : { nowMs, evidence }
    const ageOf = (timeMs: number): number => Math.max(0, Math.floor(deletionMsOf(timeMs, time) - timeMs))
    const appendAgeMs = segment.writtenBytes < segment.bytes ? 0 : ageOf(segment.lastChangeMs)
    return { appendAgeMs, creationAgeMs: ageOf(segment.createdMs), isFromStart: offset <= segment.baseOffset }
  }

  /** Copies the batch into the free space of a tail chunk. Rolls the active segment first if it is full. */
  #put(source: Buffer, at: number, stamp: Stamp): TailChunk {
    this.#state.assertUsable()
    const bytes = batchSize(source, at)
    assert(at + bytes <= source.length, 'The source buffer must contain the complete batch')
    const batch: IndexedBatch = {
      bytes,
      lastOffset: stamp.baseOffset + batchLastOffsetDelta(source, at),
      maxTimestamp: batchMaxTimestamp(source, at),
    }
    const { active } = this.#segments
    // If the indexes cannot hold the batch, the roll cannot be deferred.
    if (this.#isFullFor(batch, stamp) && (this.#prepareRoll() || !canHold(active, batch))) {
      this.#rollAt(Math.max(this.logEndOffset, batch.lastOffset - RELATIVE_OFFSET_MAX), stamp.nowMs)
    }
    const chunk = this.#tail.chunkFor(bytes)
    source.copy(chunk.buffer, chunk.usedBytes, at, at + bytes)
    this.#state.extendTo(batch.lastOffset + 1)
    const segment = this.#segments.active
    if (segment.bytes === 0 && this.#settings.agesByAppend) segment.createdMs = stamp.nowMs
    segment.copiedAppendMs = stamp.copiedAppendMs
    segment.add(batch, this.#settings.indexIntervalBytes)
    return chunk
  }

  #isFullFor(batch: IndexedBatch, stamp: Stamp): boolean {
    try {
      return mustRoll(this.#segments.active, batch, this.#settings, stamp)
    } catch (error) {
      if (!(error instanceof CorruptLogError)) throw error
      this.#writer.fail('append to', error)
      throw this.#state.failure
    }
  }

  /** Makes the batch that `#put` has copied into the chunk visible to readers. */
  #publish(chunk: TailChunk, { baseOffset, nowMs }: Stamp): void {
    const from = chunk.usedBytes
    this.leaderEpochs.assign(batchLeaderEpoch(chunk.buffer, from), baseOffset)
    const isMarker = isControl(batchAttributes(chunk.buffer, from))
    if (isMarker) this.#lastMarkerOffset = baseOffset
    if (isMarker || batchProducerId(chunk.buffer, from) >= 0) {
      const aborted = this.producers.applied(chunk.buffer, from, nowMs)
      if (aborted !== null) this.#noteAborted(aborted)
    }
    const { active } = this.#segments
    const bytes = batchSize(chunk.buffer, from)
    active.addChecksum(chunk.buffer, from, active.bytes - bytes)
    chunk.publish(baseOffset, bytes)
    this.#writer.appended(active, chunk, from)
  }

  /** Separate from `#publish`, where the closure would cost each batch an allocation. */
  #noteAborted(aborted: AbortedTransaction): void {
    this.#indexAborts(() => this.#segments.noteAborted(aborted))
  }

  #indexAborts(write: () => void): void {
    try {
      write()
    } catch (error) {
      this.#writer.fail('write the transaction index of', error)
    }
  }

  /** Whether the disk has space for the indexes and the producer snapshot that a roll writes. */
  get canRoll(): boolean {
    return this.isUsable && hasFreeSpace(this.#logFiles.disk, this.directory)
  }

  /**
   * Rolls the active segment before it is full. Does nothing if the segment is empty, or if the disk is full, because a
   * failed roll would take an idle log offline. Throws LogOfflineError.
   */
  roll(): void {
    this.#state.assertUsable()
    if (this.#segments.active.bytes > 0 && this.#prepareRoll() && this.canRoll)
      this.#rollAt(this.logEndOffset, this.#clock.wallMs())
  }

  /**
   * Returns whether the log may roll. The first segment's directory entry must be durable first, or after a crash the
   * log could appear to start at the second segment. Until then the first segment grows beyond its configured size.
   * This method requests the fsync.
   */
  #prepareRoll(): boolean {
    if (this.#isFirstSegmentEntryUnsynced && this.syncedOffset === this.#segments.all[0]!.baseOffset)
      this.#writer.startSync()
    else this.#isFirstSegmentEntryUnsynced = false
    return !this.#isFirstSegmentEntryUnsynced
  }

  /**
   * Rolls the active segment. The sealed segment, its indexes and the producer snapshot become durable in the
   * background.
   */
  #rollAt(baseOffset: number, nowMs: number, gap?: Omit<Gap, 'to'>): void {
    this.#state.isTouched = true
    this.#writer.writeNow()
    this.#state.throwIfFailed()
    try {
      this.#writer.syncWithNextRound(this.#producers.store(baseOffset))
      this.#segments.roll(baseOffset, nowMs, gap)
      this.#producers.snapshots.pruneAfterTake((base) => this.#segments.beginsAt(base))
    } catch (error) {
      this.#writer.fail('roll a segment of', error)
      this.#state.throwIfFailed()
    }
    this.#writer.startSync()
  }

  /**
   * Resolves when all batches that were appended before the call are written to the files. All callers in one event
   * loop iteration share a promise.
   */
  whenWritten(): Promise<void> {
    return this.#writer.whenWritten()
  }

  /**
   * Like `whenWritten`, for a caller that is notified through `observe`: by `written` at the end of the event loop
   * iteration, or by `synced` if `flush.messages` requires an fsync. The caller then checks `releasedOffset`.
   */
  reportWrite(): void {
    this.#writer.reportWrite()
  }

  /**
   * Starts a sync, and resolves when all batches that were appended before the call are durable. Callers share syncs.
   */
  whenSynced(): Promise<void> {
    return this.#writer.whenSynced()
  }

  /** Like `whenSynced`, for a caller that is notified of the sync through `observe`. */
  startSync(): void {
    this.#writer.startSync()
  }

  /**
   * Reads complete batches, starting with the batch that contains `offset`, from memory if possible and otherwise from
   * a file. Returns batches from one segment only, and at most 1 MB from a file, so it may return less than `maxBytes`
   * before the end of the log. Returns an empty lease if there is nothing to read.
   */
  read(request: ReadRequest): ReadLease | Promise<ReadLease> {
    this.#state.throwIfFailed()
    const { offset } = request
    assert(
      offset >= this.logStartOffset && offset <= this.logEndOffset,
      'A read must begin between the log start offset and the log end offset',
    )
    this.#tail.noteReader()
    if (offset >= request.maxOffset || offset === this.logEndOffset) return noRecords('end')
    if (offset >= this.#tail.startOffset) {
      const next = request.isWithinSegment ? this.#segments.after(this.#segments.holding(offset)) : undefined
      const lease = this.#tail.read(
        next ? { ...request, maxOffset: Math.min(request.maxOffset, next.baseOffset) } : request,
      )
      if (lease !== null) return lease
      this.#writer.writeNow()
      this.#state.throwIfFailed()
    }
    return this.#reads.read(request)
  }

  /**
   * Reads as many batches as one read of a fetch can, from their files even if they are in memory, and checks them.
   * Resolves to the offset after them. Rejects like `read`.
   */
  async checkBatches(from: number): Promise<number> {
    this.#state.throwIfFailed()
    let offset = Math.max(from, this.logStartOffset)
    for (let maxBytes = LARGE_BLOCK_BYTES; maxBytes > 0 && this.isUsable && offset < this.writtenOffset;) {
      const { writtenOffset: maxOffset } = this
      const lease = await this.#reads.read({ offset, maxOffset, maxBytes, minOneBatch: true })
      if (lease.kind !== 'records') return lease.kind === 'end' ? maxOffset : offset
      offset = endOffsetOf(lease.parts[0]!)
      maxBytes -= lease.bytes
      lease.release()
    }
    return offset
  }

  /** Whether `lend` is worth calling. Records in the tail are cheaper to send from there, because they need no check. */
  mayLend(offset: number): boolean {
    return offset < this.#tail.startOffset && this.#logFiles.openSegments.ranges.canLend && this.isUsable
  }

  /**
   * Like `read`, but lends the batches as a range of a file, without the limit of 1 MB. Returns null if they must be
   * read instead.
   */
  lend(request: LendRequest): RangeLease | null {
    return this.#reads.lend(request)
  }

  /**
   * Like `read`, but also works below `writtenOffset` in a failed log if retention is still allowed to delete its
   * segments (`LogChanges.canShrink`).
   */
  readRetained(request: ReadRequest): ReadLease | Promise<ReadLease> {
    return this.isUsable || !this.changes.canShrink ? this.read(request) : this.#reads.read(request)
  }

  /**
   * Returns the first record at or after this timestamp, or null. Decompresses the batch that contains the record.
   * `load` fetches the records of a diskless reference.
   */
  async offsetForTimestamp(timestamp: number, load?: LoadRecords): Promise<TimestampOffset | null> {
    this.#writer.writeNow()
    this.#state.assertUsable()
    return this.#reads.offsetForTimestamp({ timestamp, startOffset: this.logStartOffset, load, decoder: this.decoder })
  }

  /** The first record with the largest timestamp; null if no record has a timestamp. */
  async maxTimestampOffset(load?: LoadRecords): Promise<TimestampOffset | null> {
    this.#writer.writeNow()
    this.#state.assertUsable()
    return this.#reads.maxTimestampOffset({ startOffset: this.logStartOffset, load, decoder: this.decoder })
  }

  /**
   * Returns the first and the largest timestamp in the segment that begins at `baseOffset`, or −1 if the segment has no
   * timestamps.
   */
  segmentTimestamps(baseOffset: number): Promise<SegmentTimestamps> {
    this.#state.assertUsable()
    return this.#reads.timestampsOf(baseOffset)
  }

  /**
   * Reads the retention time of the segment at this index in `retainedSegments`. Rejects with DiskError or
   * CorruptLogError.
   */
  async learnRetentionTime(index: number): Promise<void> {
    if (!this.changes.canShrink) this.#state.assertUsable()
    await this.#reads.learnRetentionTime(index)
  }

  /**
   * Returns the aborted transactions that have records in the range [`from`, `to`). The caller must have read those
   * records in the current event loop iteration. Returns a promise if a file has to be read. The promise resolves to
   * null if the records were truncated, compacted or deleted meanwhile, and must be read again. Throws, or rejects
   * with, LogOfflineError, DiskError and CorruptLogError.
   */
  abortedTransactions(from: number, to: number): AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    this.#state.throwIfFailed()
    // The transaction index is deleted with its segment, whose records may still have been read from memory or from an
    // open file.
    const { removal } = this.changes
    if (removal !== null && from < this.#segments.all[0]!.baseOffset) return removal.then(() => null)
    return this.#reads.abortedTransactions({ from, to })
  }

  /** Calls `run` with the segment that begins at `baseOffset`, loaded and pinned; null if there is none. */
  async usingSegment<T>(
    baseOffset: number,
    run: (segment: Segment, logFiles: LogFiles) => Promise<T>,
  ): Promise<T | null> {
    this.#state.assertUsable()
    const segment = this.#segments.holding(baseOffset)
    if (segment.baseOffset !== baseOffset || segment.isRetired) return null
    return this.#segments.using(segment, () => run(segment, this.#logFiles))
  }

  /** The segments below `offset` that can be compacted: sealed, durable, and below all open transactions. */
  compactableBelow(offset: number): CompactionSources {
    this.#state.assertUsable()
    return this.#segments.sealedBelow(Math.min(offset, this.syncedOffset, this.producers.firstUnstableOffset))
  }

  /** Whether the log was truncated since the sources were selected, or is being truncated. */
  isTruncatedSince(sources: CompactionSources): boolean {
    return this.changes.isTruncating || this.#segments.isTruncatedSince(sources)
  }

  /** Notifies the log that all records below `highWatermark` have been replicated to all in-sync replicas. */
  committed(highWatermark: number): void {
    this.#producers.committed(highWatermark)
  }

  /**
   * Returns the last stable offset: all records below it are non-transactional, or in a transaction that ended below
   * `highWatermark`. Producer state that is not in memory is considered only if `isExact` is set. In that case the
   * state is loaded, which may throw the same errors as `producers`.
   */
  lastStableOffset(highWatermark: number, { isExact }: { isExact: boolean }): number {
    if (!(isExact ? this.#producers.areAny : this.#producers.areInMemory)) return highWatermark
    return Math.max(this.producers.lastStableOffset(highWatermark), Math.min(this.logStartOffset, highWatermark))
  }

  /**
   * The first offset of the oldest open transaction, or Infinity. Producer state that is not in memory is not
   * considered.
   */
  get firstOpenOffset(): number {
    return this.#producers.areInMemory ? this.producers.firstUnstableOffset : Number.POSITIVE_INFINITY
  }

  /** Expires old producer ids, which accumulate with each client restart. See `producer.id.expiration.ms`. */
  forgetExpiredProducers(): void {
    this.#producers.forgetExpired()
  }

  /**
   * Checks the invariants of the log, for tests. Reads no file. O(batches and producers in memory, and index entries).
   */
  verify(): void {
    this.#state.verify()
    this.#writer.verify()
    this.#segments.verify(this.logEndOffset)
    this.#tail.verify(this.logEndOffset)
    this.leaderEpochs.verify()
    this.#producers.verify(this.logEndOffset)
  }

  /** Closes a log whose directory is being removed by its owner. Nothing more is written. */
  async abandon(): Promise<void> {
    this.#writer.isAbandoned = true
    await this.#close()
    this.#segments.abandon()
  }

  /**
   * Makes everything durable, writes the indexes and a producer snapshot as Kafka expects them, and closes the log.
   * Writes nothing if the log has not changed since it was opened.
   */
  [Symbol.asyncDispose](): Promise<void> {
    this.#closing ??= this.#finish()
    return this.#closing
  }

  async #finish(): Promise<void> {
    while (this.changes.isTruncating) await this.changes.ended()
    if (this.#state.stage === 'closed') return
    this.#state.enter('closing')
    await this.changes.ended()
    if (this.#state.stage !== 'closing') return
    if (!this.isOffline && this.#state.isTouched) await this.#completeFiles()
    const needsRecovery = this.isOffline || !this.#segments.removeOverdue() || !this.#hasAllSegments()
    if (!needsRecovery) this.#summary = this.#summarize()
    await this.#close()
  }

  /** A summary would hide a loss from the next startup. */
  #hasAllSegments(): boolean {
    try {
      return this.missing.length === 0 && this.removedFiles().every((path) => path === null)
    } catch (error) {
      if (error instanceof DiskError) return false
      throw error
    }
  }

  /** Completes the indexes, writes a producer snapshot and fsyncs all files. An error takes the log offline. */
  async #completeFiles(): Promise<void> {
    const [writer, segments, producers] = [this.#writer, this.#segments, this.#producers]
    try {
      for (const file of segments.active.seal()) writer.syncWithNextRound(file)
      const isStored = producers.areAny || segments.active.bytes > UNSTORED_BYTES_MAX
      if (isStored) writer.syncWithNextRound(producers.store(this.logEndOffset))
      writer.afterNextRound(segments.active.takeChecksums())
      writer.unsynced.namesChanged()
      writer.unsynced.requireLeaderEpochs()
      writer.unsynced.shareNextRound()
      await writer.whenSynced()
      // This deletion is not fsynced. Deleted snapshots may reappear after a crash, which is harmless because they are
      // still correct.
      if (isStored) await producers.snapshots.pruneLast((base) => segments.beginsAt(base))
      this.#checkpointer.writeAtClose()
    } catch (error) {
      writer.fail('close', error)
    }
  }

  /** Returns a summary that lets the next startup open the log without reading its files. */
  #summarize(): LogSummary {
    const { logStartOffset, logEndOffset, leaderEpochs } = this
    const { active, summaries } = this.#segments
    return {
      logStartOffset,
      logEndOffset,
      hasProducers: this.#producers.areAny,
      leaderEpochs: { entries: leaderEpochs.entries, isDirty: leaderEpochs.isDirty },
      segments: summaries,
      activeIndexes: active.activeIndexes.end,
      ...this.#writer.journaling?.summary(active),
    }
  }

  async #close(): Promise<void> {
    if (this.#state.stage === 'closed') return
    this.#state.enter('closed')
    this.#logFiles.isClosed = true
    await this.#writer.close()
    // Wait for changes in progress, because another log may take over this log's paths as soon as it is closed.
    await this.changes.ended()
    this.#tail.clear()
    this.#producers.close()
    this.#segments.close()
  }
}

function hasFreeSpace(disk: Disk, directory: string): boolean {
  try {
    return disk.space(directory).usableBytes >= ROLL_BYTES_MIN
  } catch (error) {
    // Assume that there is enough space if the file system does not report its free space.
    if (error instanceof DiskError) return true
    throw error
  }
}

/** The largest file position that an index entry can store. */
const POSITION_MAX = 0x7fff_ffff

/** Whether the log must roll before it appends the batch. Applies Kafka's rules, in Kafka's order. */
function mustRoll(active: Segment, batch: IndexedBatch, settings: LogSettings, stamp: Stamp): boolean {
  if (batch.lastOffset - active.baseOffset > RELATIVE_OFFSET_MAX) return true
  if (active.bytes === 0) return false
  if (active.bytes > settings.segmentBytes - batch.bytes) return true
  const { firstTimestamp } = active
  // Timestamps above the safe integer range are in nanoseconds. Treating them as milliseconds would make segments roll
  // within a second.
  const areInMs = firstTimestamp >= 0 && batch.maxTimestamp <= Number.MAX_SAFE_INTEGER
  const coveredMs =
    areInMs && !settings.agesByAppend ? batch.maxTimestamp - firstTimestamp : stamp.nowMs - active.createdMs
  // A copy rolls where its leader did.
  if (stamp.copiedAppendMs === null && coveredMs > settings.segmentMs - settings.segmentJitterMs) return true
  const offsetEntriesMax = Math.floor(settings.segmentIndexBytes / OFFSET_ENTRY_BYTES)
  const timeEntriesMax = Math.floor(settings.segmentIndexBytes / TIME_ENTRY_BYTES)
  // The last slot of the time index is reserved for the entry that seals the segment.
  const { offset, time } = active.activeIndexes
  return offset.count >= offsetEntriesMax || time.count >= timeEntriesMax - 1
}

/** Whether the indexes can represent the batch's offset and position, regardless of the settings. */
function canHold(active: Segment, batch: IndexedBatch): boolean {
  return batch.lastOffset - active.baseOffset <= RELATIVE_OFFSET_MAX && active.bytes + batch.bytes <= POSITION_MAX
}
