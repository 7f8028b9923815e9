/**
 * Writes a log's batches from the in-memory tail to the file at the end of each event loop iteration, decides when a sync round starts, and
 * owns the promises that wait for a write or an fsync.
 *
 * Order of durability: a sync round persists the directory entries, the leader epochs, the sealed segments with their indexes,
 * and the active segment (`UnsyncedFiles`). Only then does `syncedOffset` advance. At most one round runs at a time, and callers that
 * request a sync meanwhile share the next round. A round with only a few new batches makes them durable in the log directory's journal
 * instead (journaled-rounds.ts). `flushedOffset` is the offset up to which the segment files are durable. The journal's checkpoint advances
 * that offset through `flush`, concurrently with the rounds.
 *
 * After a failed write or fsync the content of the file is unknown, because the kernel may have dropped the pages. So the writer does not
 * retry. All promises reject, and the log is offline until recovery reopens it.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Disk, DiskFile, SyncQueue } from '@ottla/base/disk'
import type { Timer, Timers } from '@ottla/base/time'
import { noteFailedSync, syncOrNote } from './files/failed-sync-file.ts'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import { PARTITION_METADATA_NAME } from './files/partition-metadata.ts'
import type { JournaledLog } from './journal/journal.ts'
import type { GroupBuffer } from './journal/journal-format.ts'
import type { JournaledRounds, RoundEnd } from './journaled-rounds.ts'
import { isDiskFull, LogOfflineError } from './log-errors.ts'
import type { LogState } from './log-state.ts'
import type { Segment } from './segment/segment.ts'
import type { LogSettings } from './settings.ts'
import type { TailChunk } from './tail/tail-budget.ts'

/**
 * If more than this many bytes are appended in one event loop iteration, the writer writes them without waiting for the iteration to end.
 * They are then still in the CPU's cache, and a larger write would cost no less for each byte.
 */
export const UNWRITTEN_BYTES_MAX = 512 * 1024
/** The longest delay that a timer supports. A larger `flush.ms` disables time-based flushes. */
const FLUSH_MS_MAX = 0x7fff_ffff

export interface LogWriterOptions {
  readonly disk: Disk
  readonly directory: string
  readonly timers: Timers
  readonly syncs: SyncQueue
  readonly state: LogState
  readonly leaderEpochs: LeaderEpochs
  readonly settings: LogSettings
}

/** Called before each sync round, when all batches are written. The returned function runs after a successful round. */
interface Marking {
  begin(): (() => void) | null
}

/** A byte range of a tail chunk that a single write copies to a segment. */
interface PendingRange {
  readonly segment: Segment
  readonly chunk: TailChunk
  readonly from: number
  to: number
}

/** A sync round in progress. */
interface Round {
  /** Null if no caller is waiting for the round. */
  readonly waiting: Deferred<void> | null
  readonly mark: (() => void) | null
  /** The offset up to which the round makes the log durable. */
  offset: number
  end: RoundEnd | null
  /** Whether the round fsyncs the segment files directly instead of using the journal. */
  isOwn: boolean
}

const DONE = Promise.resolve()
const NO_RANGES: readonly PendingRange[] = []

export class LogWriter implements JournaledLog {
  /** Records changes that the next round has to make durable. */
  readonly unsynced: Pick<UnsyncedFiles, 'ownerChanged' | 'namesChanged' | 'requireLeaderEpochs'>
  readonly #options: LogWriterOptions
  readonly #state: LogState
  #settings: LogSettings
  #pending = NO_RANGES
  #pendingBytes = 0
  #isTurnScheduled = false
  #isReportDue = false
  #writtenOffset: number
  #syncedOffset: number
  #flushedOffset: number
  /** `flush.messages` requires an fsync up to this offset. */
  #requiredSyncOffset = 0
  /** Whether the next round must fsync the segment files directly instead of using the journal. */
  #isOwnSyncDue = false
  #written: Deferred<void> | null = null
  #isRoundDue = false
  /** Null if no caller is waiting for the next round. A leader does not wait, because it observes the log and is notified of each sync. */
  #nextRound: Deferred<void> | null = null
  readonly #unsynced: UnsyncedFiles
  /** See `afterNextRound`. */
  #afterRound: (() => void)[] | null = null
  #round: Round | null = null
  /** Resolves at the end of the current round. Null if no caller of `idle` is waiting. */
  #roundOver: Deferred<void> | null = null
  #flushTimer: Timer | null = null
  /** The in-flight fsync that `flush` has started, if any. */
  #flushing: Promise<void> | null = null
  /** Whether the owner is removing the log's directory, so that no batch has to become durable. */
  isAbandoned = false
  /** Writes recovery checkpoints. */
  marking: Marking | null = null
  /** Null if there is no journal. */
  journaling: JournaledRounds | null = null

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#state = options.state
    this.#settings = options.settings
    this.#unsynced = new UnsyncedFiles(options)
    this.unsynced = this.#unsynced
    this.#writtenOffset = options.state.logEndOffset
    this.#syncedOffset = options.state.logEndOffset
    this.#flushedOffset = options.state.logEndOffset
  }

  /** Whether the log failed because the disk was full. */
  get isFull(): boolean {
    return isDiskFull(this.#state.failure?.cause)
  }
  get writtenOffset(): number {
    return this.#writtenOffset
  }
  get syncedOffset(): number {
    return this.#syncedOffset
  }
  /** See `Log.flushedOffset`. */
  get flushedOffset(): number {
    return this.#flushedOffset
  }

  /** See `Log.releasedOffset`. */
  get releasedOffset(): number {
    return this.#isSyncRequired ? this.#syncedOffset : this.#writtenOffset
  }
  get #isSyncRequired(): boolean {
    return this.#syncedOffset < this.#requiredSyncOffset
  }

  get isFlushed(): boolean {
    return this.#flushedOffset === this.#syncedOffset || this.isAbandoned
  }
  get isOffline(): boolean {
    return this.#state.failure !== null
  }

  configure(settings: LogSettings): void {
    const cachesNoMore = this.#settings.writeCaching && !settings.writeCaching
    this.#settings = settings
    // Write caching has just been disabled, so the records that were acknowledged without an fsync must now become durable, as must all
    // later records.
    if (cachesNoMore && this.#syncedOffset < this.#state.logEndOffset) this.startSync()
  }

  /** Queues the bytes that were just appended to a tail chunk for the next write. */
  appended(segment: Segment, chunk: TailChunk, from: number): void {
    const last = this.#pending.at(-1)
    if (last !== undefined && last.chunk === chunk && last.segment === segment) {
      assert(last.to === from, 'Consecutive ranges of a chunk must be contiguous')
      last.to = chunk.usedBytes
    } else {
      const range = { segment, chunk, from, to: chunk.usedBytes }
      // Avoid `push`, which would allocate space for 17 elements although most writes have only one range.
      this.#pending = last === undefined ? [range] : [...this.#pending, range]
    }
    this.#pendingBytes += chunk.usedBytes - from
    this.journaling?.appended(segment, chunk.buffer, { from, to: chunk.usedBytes })
    this.#scheduleTurn()
    if (this.#pendingBytes > UNWRITTEN_BYTES_MAX) this.writeNow()
  }

  /** See `Log.whenWritten`. */
  whenWritten(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    if (this.#pending.length === 0) return this.#isSyncRequired ? this.whenSynced() : DONE
    this.#written ??= quietDeferred()
    return this.#written.promise
  }

  /** See `Log.reportWrite`. */
  reportWrite(): void {
    this.#isReportDue = true
    this.#scheduleTurn()
  }

  /** See `Log.whenSynced`. */
  whenSynced(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    this.startSync()
    return this.#isRoundDue ? this.#whenNextRoundEnds() : DONE
  }

  /** See `Log.startSync`. */
  startSync(): void {
    if (this.#state.failure === null && !this.#isRoundDue && !this.#isSynced) this.#requestRound()
  }

  get #isSynced(): boolean {
    if (this.#syncedOffset < this.#state.logEndOffset || this.#round !== null) return false
    // The batches that are not yet fsynced in the segments are durable in the journal.
    return this.#unsynced.isEmpty || this.#unsynced.areOnlySegments
  }

  /** Like `whenSynced`, but all batches are then durable in the segment files, not only in the journal. */
  whenFlushed(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    if (this.#isSynced && this.#unsynced.isEmpty && !this.#isRoundDue) return DONE
    this.#isOwnSyncDue = true
    this.#requestRound()
    return this.#whenNextRoundEnds()
  }

  #requestRound(): void {
    this.#isRoundDue = true
    this.#scheduleTurn()
  }

  #whenNextRoundEnds(): Promise<void> {
    this.#nextRound ??= quietDeferred()
    return this.#nextRound.promise
  }

  /**
   * Called before the log is truncated or compacted, so that no journal replay can restore batches that are about to be removed. Rejects
   * with LogOfflineError.
   */
  async leaveJournal(): Promise<void> {
    if (this.journaling === null) return
    const incarnationFile = this.journaling.endIncarnation()
    const journaledOffsetMax = this.#writtenOffset
    await this.whenFlushed()
    assert(this.#flushedOffset >= journaledOffsetMax, 'An incarnation must not end before its batches are flushed')
    if (incarnationFile === null) return
    try {
      this.#state.throwIfFailed()
      if (this.#options.disk.exists(incarnationFile)) this.#options.disk.remove(incarnationFile)
    } catch (error) {
      this.fail('change', error)
    }
    this.#unsynced.namesChanged()
    await this.whenSynced()
  }

  /** Adds `file` to the next sync round. `synced` is called after that round, even if it fails. */
  syncWithNextRound(file: DiskFile, synced: () => void): void {
    this.#unsynced.add({ file, synced })
  }

  /** Calls `run` once the batches that are written now are durable in the segment files. Does not start a round. */
  afterNextRound(run: () => void): void {
    this.#afterRound = [...(this.#afterRound ?? []), run]
  }

  /** Writes all batches that are waiting for the end of the event loop iteration. Does not throw: an error is stored in `failure`. */
  writeNow(): void {
    if (this.#state.failure !== null || this.#pending.length === 0) return
    try {
      for (const range of this.#pending) this.#write(range)
    } catch (error) {
      this.fail('write', error)
      return
    }
    this.#pending = NO_RANGES
    this.#pendingBytes = 0
    this.#writtenOffset = this.#state.logEndOffset
    this.#flushIfDue()
    this.#written?.resolve(this.#isSyncRequired ? this.whenSynced() : undefined)
    this.#written = null
  }

  /** Takes the log offline. */
  fail(operation: string, cause: unknown): void {
    if (this.#state.failure !== null) return
    const { disk, directory } = this.#options
    const failure = new LogOfflineError(`Cannot ${operation} "${directory}": the log is offline`, { cause })
    this.#state.failure = failure
    noteFailedSync(disk, directory, this.#flushedOffset)
    this.#flushTimer?.cancel()
    this.#written?.reject(failure)
    this.#nextRound?.reject(failure)
    this.#written = null
    this.#nextRound = null
    this.#isRoundDue = false
    this.#state.observer?.failed(failure)
  }

  /** Called after a truncation, when all remaining batches are durable. */
  truncated(): void {
    assert(this.#pending.length === 0 && this.#round === null, 'No write or fsync may be in flight after a truncation')
    this.#writtenOffset = this.#state.logEndOffset
    this.#syncedOffset = this.#state.logEndOffset
    this.#flushedOffset = this.#state.logEndOffset
    this.#requiredSyncOffset = 0
    this.journaling?.truncated()
  }

  /** Resolves when no sync round is running, even after a failure. */
  async idle(): Promise<void> {
    while (this.#round !== null || this.#flushing !== null) await (this.#flushing ?? this.#whenRoundOver())
    this.#cancelFlushTimer()
  }

  #whenRoundOver(): Promise<void> {
    this.#roundOver ??= deferred()
    return this.#roundOver.promise
  }

  /**
   * Fsyncs the segment whose batches are durable only in the journal. Journal rounds continue meanwhile. Other fsyncs of the log are
   * deferred, because the kernel reports a write error to only one of several concurrent fsyncs.
   */
  async flush(): Promise<void> {
    const offset = this.#syncedOffset
    while (this.#round?.isOwn && this.#flushedOffset < offset) await this.#whenRoundOver()
    if (this.#flushedOffset >= offset || this.isFlushed || this.isOffline) return
    this.#flushing ??= this.#flush(this.#syncedOffset).then(() => {
      this.#flushing = null
    })
    await this.#flushing
  }

  async #flush(offset: number): Promise<void> {
    try {
      this.journaling!.checkIncarnation()
      await this.#unsynced.syncSegment(this.journaling!.lastRound!.segment, this.#flushedOffset)
      if (!this.isOffline) this.#flushedOffset = offset
    } catch (error) {
      this.fail('sync', error)
    }
  }

  /** Stops writes and fsyncs, and rejects pending promises. Resolves when the writer no longer uses any file. */
  async close(): Promise<void> {
    this.#state.failure ??= new LogOfflineError(`Cannot use "${this.#options.directory}": the log is closed`)
    this.#written?.reject(this.#state.failure)
    this.#nextRound?.reject(this.#state.failure)
    this.#isRoundDue = false
    this.#pending = NO_RANGES
    this.#pendingBytes = 0
    await this.idle()
    for (const { synced } of this.#unsynced.take()) synced()
  }

  verify(): void {
    assert(this.#flushedOffset <= this.#syncedOffset, 'The flushed offset must not exceed the synced offset')
    assert(this.#syncedOffset <= this.#writtenOffset, 'The synced offset must not exceed the written offset')
    assert(this.#writtenOffset <= this.#state.logEndOffset, 'The written offset must not exceed the log end offset')
    const pendingBytes = this.#pending.reduce((sum, { from, to }) => sum + to - from, 0)
    assert(pendingBytes === this.#pendingBytes, 'The pending byte count must match the pending ranges')
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return
    this.#isTurnScheduled = true
    this.#options.timers.endOfTurn(this.#endTurn)
  }

  readonly #endTurn = (): void => {
    const isReportDue = this.#isReportDue
    this.#isTurnScheduled = false
    this.#isReportDue = false
    this.writeNow()
    this.#startRound()
    if (isReportDue && !this.isOffline && !this.#isSyncRequired) this.#state.observer?.written()
  }

  #write({ segment, chunk, from, to }: PendingRange): void {
    segment.write(chunk.buffer.subarray(from, to))
    chunk.writtenBytes = to
    if (!segment.unsynced) this.#unsynced.addSegment(segment)
  }

  /** Applies `flush.messages` and `flush.ms`. */
  #flushIfDue(): void {
    if (this.#writtenOffset - this.#syncedOffset >= this.#settings.flushMessages) {
      this.#requiredSyncOffset = this.#writtenOffset
      this.startSync()
    } else if (this.#flushTimer === null && this.#settings.flushMs <= FLUSH_MS_MAX) {
      this.#flushTimer = this.#options.timers.after(this.#settings.flushMs, () => {
        this.#flushTimer = null
        this.startSync()
      })
    }
  }

  #startRound(): void {
    if (!this.#mayBeginRound()) return
    if (!this.#fitsJournal()) void this.#syncFiles(this.#beginRound())
    else if (this.#isSynced) this.#endRound(this.#beginRound())
    else this.journaling!.journal.enqueue(this)
  }

  joinGroup(group: GroupBuffer | null): string | null {
    if (!this.#mayBeginRound()) return null
    const round = this.#beginRound()
    try {
      // Recheck that the round fits the journal: the log may have changed during the wait, or a recovery checkpoint may have added files.
      if (group === null) this.journaling!.journal.fallbacks.error.add()
      else if (this.#fitsJournal()) return this.journaling!.addTo(group)
    } catch (error) {
      this.fail('read', error)
    }
    void this.#syncFiles(round)
    return null
  }

  groupEnded(isDurable: boolean): void {
    const round = this.#round!
    if (isDurable) return this.#endRound(round)
    this.journaling!.journal.fallbacks.error.add()
    void this.#syncFiles(round)
  }

  /** Whether a sync round can start. Writes any pending appends first, because the event loop iteration may not have ended yet. */
  #mayBeginRound(): boolean {
    if (this.#round !== null || !this.#isRoundDue) return false
    this.writeNow()
    return !this.isOffline
  }

  #fitsJournal(): boolean {
    if (this.journaling === null || this.#isOwnSyncDue || this.#settings.writeCaching) return false
    return this.journaling.takes(this.#unsynced.onlySegment)
  }

  #beginRound(): Round {
    const waiting = this.#nextRound
    this.#nextRound = null
    this.#isRoundDue = false
    const end = this.journaling?.end() ?? null
    this.#round = { waiting, mark: this.#beginMark(), offset: this.#writtenOffset, end, isOwn: false }
    return this.#round
  }

  #beginMark(): (() => void) | null {
    if (this.#state.failure !== null || this.marking === null) return null
    try {
      return this.marking.begin()
    } catch (error) {
      this.fail('write', error)
      return null
    }
  }

  async #syncFiles(round: Round): Promise<void> {
    round.isOwn = true
    if (this.#flushing !== null) await this.#flushing
    // The round may have waited for a journal group or a flush. Write the batches that were appended meanwhile, so that the round covers
    // them too.
    this.writeNow()
    if (this.isOffline) return this.#endRound(round)
    round.offset = this.#writtenOffset
    round.end = this.journaling?.end() ?? null
    if (!this.#isRoundDue) this.#isOwnSyncDue = false
    if (!this.#settings.writeCaching && this.journaling?.beginIncarnation()) this.#unsynced.namesChanged()
    const files = this.#unsynced.take()
    const after = this.#afterRound ?? []
    this.#afterRound = null
    try {
      await this.#unsynced.sync(files, this.#flushedOffset)
      if (this.#state.failure === null) for (const run of [round.mark, ...after]) run?.()
    } catch (error) {
      this.fail('sync', error)
    }
    for (const { synced } of files) synced()
    if (this.#state.failure === null) this.#flushedOffset = round.offset
    this.#endRound(round)
  }

  #endRound({ waiting, offset, end }: Round): void {
    this.#round = null
    this.#roundOver?.resolve()
    this.#roundOver = null
    if (this.#state.failure !== null) {
      waiting?.reject(this.#state.failure)
      return
    }
    if (this.journaling !== null) this.journaling.lastRound = end
    assert(offset >= this.#syncedOffset, 'The synced offset must not decrease')
    assert(
      this.#flushedOffset <= offset && offset <= this.#writtenOffset,
      'The synced offset must lie between the flushed and the written offset',
    )
    this.#syncedOffset = offset
    if (offset === this.#writtenOffset) this.#cancelFlushTimer()
    waiting?.resolve()
    this.#state.observer?.synced(offset)
    this.#startRound()
  }

  #cancelFlushTimer(): void {
    this.#flushTimer?.cancel()
    this.#flushTimer = null
  }
}

/** Returns a rejected promise that may be left unhandled, because the observer is notified of every failure. */
function quietRejection(error: LogOfflineError): Promise<void> {
  const result = quietDeferred()
  result.reject(error)
  return result.promise
}

function quietDeferred(): Deferred<void> {
  const result = deferred<void>()
  result.promise.catch(() => {})
  return result
}

/** A file to fsync in the next sync round, and a callback that runs after that round, even if it failed. */
interface UnsyncedFile {
  readonly file: DiskFile
  readonly synced: () => void
}

interface UnsyncedFilesOptions {
  readonly disk: Disk
  readonly directory: string
  readonly syncs: SyncQueue
  readonly leaderEpochs: LeaderEpochs
}

/**
 * Tracks what the next sync round makes durable: the segments that were written to, sealed segments with their indexes, snapshots, the
 * leader epochs, and the log's directory entries. `LogWriter` decides when a round starts, and which offsets the round advances.
 */
class UnsyncedFiles {
  readonly #options: UnsyncedFilesOptions
  #files: UnsyncedFile[] = []
  /** The segments written to since the last round started. */
  #segments: Segment[] = []
  #areNamesChanged = false
  #isOwnerChanged = false
  #areEpochsRequired = false

  constructor(options: UnsyncedFilesOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#files.length === 0 && this.#segments.length === 0 && !this.#areNamesChanged
  }

  /** Whether segment data is all that needs an fsync. */
  get areOnlySegments(): boolean {
    return this.#files.length === 0 && !this.#areNamesChanged && this.#areEpochsSynced
  }

  /**
   * Whether the checkpoint file has all epochs that recovery needs. Recovery reads the epochs that begin in the active segment from that
   * segment's batches.
   */
  get #areEpochsSynced(): boolean {
    const { leaderEpochs } = this.#options
    if (!leaderEpochs.isDirty) return true
    const newest = this.#segments.at(-1)
    return newest !== undefined && leaderEpochs.isSavedBelow(newest.baseOffset)
  }

  /** Returns the segment if it is the only thing that needs an fsync, and null otherwise. */
  get onlySegment(): Segment | null {
    return this.#segments.length === 1 && this.areOnlySegments ? this.#segments[0]! : null
  }

  add(file: UnsyncedFile): void {
    this.#files.push(file)
  }

  addSegment(segment: Segment): void {
    assert(!segment.unsynced, 'A segment must be added to a sync round only once')
    segment.unsynced = true
    this.#segments.push(segment)
  }

  /** Records that the directory's entries have changed. */
  namesChanged(): void {
    this.#areNamesChanged = true
  }

  /** Records that the directory or its `partition.metadata` may be newly created, and so not durable yet. */
  ownerChanged(): void {
    this.#isOwnerChanged = true
    this.#areNamesChanged = true
  }

  /** Makes the next round checkpoint the leader epochs, because recovery will no longer scan the batches appended so far. */
  requireLeaderEpochs(): void {
    this.#areEpochsRequired = true
    this.#areNamesChanged = true
  }

  /**
   * Removes and returns the files for the round that is starting. The caller passes them to `sync`, and then calls each file's `synced`
   * callback.
   */
  take(): UnsyncedFile[] {
    const files = this.#files
    this.#files = []
    return files
  }

  /**
   * Fsyncs the files from `take`, the segments and the changed directory entries. Adds the files that it opens to `files`. All batches
   * below `offset` are already durable.
   */
  sync(files: UnsyncedFile[], offset: number): Promise<void> {
    this.#pinSegments(files)
    this.#openOwner(files)
    const areNamesDue = this.#areNamesChanged || this.#options.leaderEpochs.isDirty
    return allEnded([...(areNamesDue ? [this.#syncNames()] : []), this.#syncFiles(files, offset)])
  }

  /**
   * Keeps the segments open until the round has fsynced them. A segment may have been closed since it was written to, so it is reopened: an
   * fsync covers all bytes of the file, and reports an earlier write-back error.
   */
  #pinSegments(files: UnsyncedFile[]): void {
    const segments = this.#segments
    this.#segments = []
    for (const segment of segments) segment.unsynced = false
    for (const segment of segments) if (!segment.isRetired) files.push(pinned(segment))
  }

  /** Makes one segment durable outside a sync round. The next round fsyncs the segment again. See `sync` for `offset`. */
  async syncSegment(segment: Segment, offset: number): Promise<void> {
    const { file, synced } = pinned(segment)
    await syncOrNote(file, { ...this.#options, offset }).finally(synced)
  }

  #openOwner(files: UnsyncedFile[]): void {
    if (!this.#isOwnerChanged) return
    this.#isOwnerChanged = false
    const { disk, directory } = this.#options
    const path = `${directory}/${PARTITION_METADATA_NAME}`
    if (!disk.exists(path)) return
    const file = disk.open(path)
    files.push({ file, synced: () => file.close() })
  }

  async #syncNames(): Promise<void> {
    const { syncs, directory } = this.#options
    const areChanged = this.#areNamesChanged
    this.#areNamesChanged = false
    const isRenamed = await this.#saveEpochs()
    if (areChanged || isRenamed) await syncs.syncNames(directory)
  }

  /**
   * Like `LeaderEpochs.save`. Recovery rebuilds the newest epochs from the batches, so a full disk only postpones their checkpoint to a
   * later round. Otherwise a round started by retention would take a new leader's intact log offline.
   */
  async #saveEpochs(): Promise<boolean> {
    const isRequired = this.#areEpochsRequired
    this.#areEpochsRequired = false
    try {
      return await this.#options.leaderEpochs.save()
    } catch (error) {
      if (isRequired || !isDiskFull(error)) throw error
      return false
    }
  }

  /** Fsyncs the files. A failure is recorded immediately, because the process may be killed while the other fsyncs hang. */
  async #syncFiles(files: readonly UnsyncedFile[], offset: number): Promise<void> {
    await allEnded(files.map(({ file }) => syncOrNote(file, { ...this.#options, offset })))
  }
}

/** Keeps the segment open for the duration of an fsync. */
function pinned(segment: Segment): UnsyncedFile {
  const file = segment.open()
  segment.pin()
  segment.isInJournal = false
  return { file, synced: () => segment.unpin() }
}

/** Waits for all fsyncs to finish, even if one fails, so that no file is closed during its fsync. */
async function allEnded(syncs: readonly Promise<void>[]): Promise<void> {
  if (syncs.length === 1) return syncs[0]
  const outcomes = await Promise.allSettled(syncs)
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}
