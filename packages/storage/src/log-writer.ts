/**
 * Writes a log's batches from the in-memory tail to the file at the end of each event loop iteration, decides when a
 * sync round starts, and owns the promises that wait for a write or an fsync.
 *
 * Order of durability: a sync round persists the directory entries, the leader epochs, the sealed segments with their
 * indexes, and the active segment (unsynced-files.ts). Only then does `syncedOffset` advance. At most one round runs at
 * a time, and callers that request a sync meanwhile share the next round. A round with only a few new batches makes
 * them durable in the log directory's journal instead (journaled-rounds.ts). `flushedOffset` is the offset up to which
 * the segment files are durable. The journal advances that offset through `flush`, concurrently with the rounds.
 *
 * `LogWriter` owns the offsets and the order of the steps. The classes below it hold the state of one job each:
 * `PendingWrites`, `SyncRounds` and `FlushPolicy`.
 *
 * After a failed write or fsync the content of the file is unknown, because the kernel may have dropped the pages. So
 * the writer does not retry. All promises reject, and the log is offline until recovery reopens it.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Disk, DiskFile, SyncQueue, Writeback } from '@ottla/base/disk'
import type { Timer, Timers } from '@ottla/base/time'
import { noteFailedSync } from './files/failed-sync-file.ts'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { JournaledLog } from './journal/journal.ts'
import type { GroupBuffer } from './journal/journal-format.ts'
import type { JournaledRounds, RoundEnd } from './journaled-rounds.ts'
import { isDiskFull, LogOfflineError } from './log-errors.ts'
import type { LogState } from './log-state.ts'
import type { Segment } from './segment/segment.ts'
import type { LogSettings } from './settings.ts'
import type { TailChunk } from './tail/tail-budget.ts'
import { UnsyncedFiles } from './unsynced-files.ts'
import type { UnsyncedWriteback } from './unsynced-writeback.ts'

/**
 * If more than this many bytes are appended in one event loop iteration, the writer writes them without waiting for the
 * iteration to end. They are then still in the CPU's cache, and a larger write would cost no less for each byte.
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
  readonly writeback?: UnsyncedWriteback | undefined
}

/** Called before each sync round, when all batches are written. The returned function runs after a successful round. */
interface Checkpointer {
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
  readonly writeCheckpoint: (() => void) | null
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
  readonly unsynced: Pick<UnsyncedFiles, 'ownerChanged' | 'namesChanged' | 'requireLeaderEpochs' | 'shareNextRound'>
  readonly #options: LogWriterOptions
  readonly #state: LogState
  readonly #pending = new PendingWrites()
  readonly #rounds = new SyncRounds()
  readonly #flushPolicy: FlushPolicy
  /** The files and directory entries that a power failure could still take back. */
  readonly #unsynced: UnsyncedFiles
  #settings: LogSettings
  // Invariant: flushed ≤ synced ≤ written ≤ log end offset.
  /** Batches below this offset survive a kill of the process, but not necessarily a power failure. */
  #writtenOffset: number
  /** Batches below this offset survive a power failure, in a segment or in the journal. */
  #syncedOffset: number
  /**
   * Batches below this offset are durable in the segments. Deleting the journal entries of later ones could lose them.
   */
  #flushedOffset: number
  /** Whether `#endTurn` is scheduled, and whether it must then notify the observer of the write. */
  #isTurnScheduled = false
  #isReportDue = false
  /** The segment that was last written to in this event loop iteration, and its size before. */
  #appendedSegment: Segment | null = null
  #bytesBeforeAppends = 0
  /** The in-flight fsync that `flush` has started, if any. */
  #flushing: Promise<void> | null = null
  /** Whether the owner is removing the log's directory, so that no batch has to become durable. */
  isAbandoned = false
  /** Writes recovery checkpoints. */
  checkpointer: Checkpointer | null = null
  /** Null if there is no journal. */
  journaling: JournaledRounds | null = null

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#state = options.state
    this.#settings = options.settings
    this.#flushPolicy = new FlushPolicy(this, options.timers)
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
    return this.#syncedOffset < this.#flushPolicy.requiredOffset
  }

  get isFlushed(): boolean {
    return this.#flushedOffset === this.#syncedOffset || this.isAbandoned
  }
  get isOffline(): boolean {
    return this.#state.failure !== null
  }

  get dirtyBytes(): number {
    return this.isOffline ? 0 : (this.journaling?.dirtyBytes ?? 0)
  }
  startWriteback(writeback: Writeback): boolean {
    return this.journaling!.startWriteback(writeback)
  }

  configure(settings: LogSettings): void {
    const cachesNoMore = this.#settings.writeCaching && !settings.writeCaching
    this.#settings = settings
    // Write caching has just been disabled, so the records that were acknowledged without an fsync must now become
    // durable, as must all later records.
    if (cachesNoMore && this.#syncedOffset < this.#state.logEndOffset) this.startSync()
  }

  /** Queues the bytes that were just appended to a tail chunk for the next write. */
  appended(segment: Segment, chunk: TailChunk, from: number): void {
    this.#pending.add(segment, chunk, from)
    this.journaling?.appended(segment, chunk.buffer, { from, to: chunk.usedBytes })
    this.#scheduleTurn()
    if (this.#pending.bytes > UNWRITTEN_BYTES_MAX) this.writeNow()
  }

  /** See `Log.whenWritten`. */
  whenWritten(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    if (!this.#pending.isEmpty) return this.#pending.whenWritten()
    return this.#isSyncRequired ? this.whenSynced() : DONE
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
    return this.#rounds.isDue ? this.#rounds.whenNextEnds() : DONE
  }

  /** See `Log.startSync`. */
  startSync(): void {
    if (this.#state.failure === null && !this.#rounds.isDue && !this.#isSynced) this.#requestRound()
  }

  get #isSynced(): boolean {
    if (this.#syncedOffset < this.#state.logEndOffset || this.#rounds.current !== null) return false
    // The batches that are not yet fsynced in the segments are durable in the journal.
    return this.#unsynced.isEmpty || this.#unsynced.areOnlySegments
  }

  /** Like `whenSynced`, but all batches are then durable in the segment files, not only in the journal. */
  whenFlushed(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    if (this.#isSynced && this.#unsynced.isEmpty && !this.#rounds.isDue) return DONE
    this.#rounds.isOwnDue = true
    this.#requestRound()
    return this.#rounds.whenNextEnds()
  }

  #requestRound(): void {
    this.#rounds.isDue = true
    this.#scheduleTurn()
  }

  /**
   * Called before the log is truncated or compacted, so that no journal replay can restore batches that are about to be
   * removed. Rejects with LogOfflineError.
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

  /** Closes `file`, and adds it to the next sync round. Throws DiskError. */
  syncWithNextRound(file: DiskFile): void {
    this.#unsynced.add(file.path)
    file.close()
  }

  /** Calls `run` once the batches that are written now are durable in the segment files. Does not start a round. */
  afterNextRound(run: () => void): void {
    this.#rounds.addCallback(run)
  }

  /**
   * Writes all batches that are waiting for the end of the event loop iteration. Does not throw: an error is stored in
   * `failure`.
   */
  writeNow(): void {
    if (this.#state.failure !== null || this.#pending.isEmpty) return
    try {
      for (const range of this.#pending.ranges) this.#write(range)
    } catch (error) {
      this.fail('write', error)
      return
    }
    const waiting = this.#pending.clear()
    this.#writtenOffset = this.#state.logEndOffset
    this.#flushPolicy.written(this.#settings)
    waiting?.resolve(this.#isSyncRequired ? this.whenSynced() : undefined)
  }

  /** Takes the log offline. */
  fail(operation: string, cause: unknown): void {
    if (this.#state.failure !== null) return
    const { disk, directory } = this.#options
    const failure = new LogOfflineError(`Cannot ${operation} "${directory}": the log is offline`, { cause })
    this.#state.failure = failure
    noteFailedSync(disk, directory, this.#flushedOffset)
    this.#flushPolicy.cancelTimer()
    this.#pending.reject(failure)
    this.#rounds.takeNext()?.reject(failure)
    this.#state.observer?.failed(failure)
  }

  /** Called after a truncation, when all remaining batches are durable. */
  truncated(): void {
    assert(
      this.#pending.isEmpty && this.#rounds.current === null,
      'No write or fsync may be in flight after a truncation',
    )
    this.#writtenOffset = this.#state.logEndOffset
    this.#syncedOffset = this.#state.logEndOffset
    this.#flushedOffset = this.#state.logEndOffset
    this.#flushPolicy.truncated()
    this.journaling?.truncated()
  }

  /** Resolves when no sync round is running, even after a failure. */
  async idle(): Promise<void> {
    while (this.#rounds.current !== null || this.#flushing !== null)
      await (this.#flushing ?? this.#rounds.whenCurrentEnds())
    this.#flushPolicy.cancelTimer()
  }

  /**
   * Fsyncs the segment whose batches are durable only in the journal. Journal rounds continue meanwhile. Other fsyncs
   * of the log are deferred, because the kernel reports a write error to only one of several concurrent fsyncs.
   */
  async flush(): Promise<void> {
    const offset = this.#syncedOffset
    // An fsync that is already in flight may not cover the offset. Any later one does.
    if (this.#flushing !== null) await this.#flushing
    while (this.#rounds.current?.isOwn && this.#flushedOffset < offset) await this.#rounds.whenCurrentEnds()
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
    this.#pending.reject(this.#state.failure)
    this.#rounds.takeNext()?.reject(this.#state.failure)
    this.#pending.clear()
    await this.idle()
  }

  verify(): void {
    assert(this.#flushedOffset <= this.#syncedOffset, 'The flushed offset must not exceed the synced offset')
    assert(this.#syncedOffset <= this.#writtenOffset, 'The synced offset must not exceed the written offset')
    assert(this.#writtenOffset <= this.#state.logEndOffset, 'The written offset must not exceed the log end offset')
    this.#pending.verify()
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return
    this.#isTurnScheduled = true
    this.#options.timers.scheduler.add('writes', this.#endTurn)
  }

  readonly #endTurn = (): void => {
    const isReportDue = this.#isReportDue
    this.#isTurnScheduled = false
    this.#isReportDue = false
    this.writeNow()
    this.#paceWriteback()
    this.#startRound()
    if (isReportDue && !this.isOffline && !this.#isSyncRequired) this.#state.observer?.written()
  }

  #paceWriteback(): void {
    const segment = this.#appendedSegment
    this.#appendedSegment = null
    if (segment?.isOpen && !this.#rounds.isDue) this.#options.writeback?.written(segment, this.#bytesBeforeAppends)
  }

  #write({ segment, chunk, from, to }: PendingRange): void {
    if (segment !== this.#appendedSegment) this.#bytesBeforeAppends = segment.writtenBytes
    this.#appendedSegment = segment
    segment.write(chunk.buffer.subarray(from, to))
    chunk.writtenBytes = to
    if (!segment.unsynced) this.#unsynced.addSegment(segment)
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
      // Recheck that the round fits the journal: the log may have changed during the wait, or a recovery checkpoint may
      // have added files.
      if (group === null) this.journaling!.journal.fallbacks.error.add()
      else if (this.#fitsJournal()) return this.journaling!.addTo(group)
    } catch (error) {
      this.fail('read', error)
    }
    void this.#syncFiles(round)
    return null
  }

  groupEnded(isDurable: boolean): void {
    const round = this.#rounds.current!
    if (isDurable) return this.#endRound(round)
    this.journaling!.journal.fallbacks.error.add()
    void this.#syncFiles(round)
  }

  /**
   * Whether a sync round can start. Writes any pending appends first, because the event loop iteration may not have
   * ended yet.
   */
  #mayBeginRound(): boolean {
    if (this.#rounds.current !== null || !this.#rounds.isDue) return false
    this.writeNow()
    return !this.isOffline
  }

  #fitsJournal(): boolean {
    if (this.journaling === null || this.#rounds.isOwnDue || this.#settings.writeCaching) return false
    return this.journaling.takes(this.#unsynced.onlySegment)
  }

  #beginRound(): Round {
    this.#appendedSegment = null
    const waiting = this.#rounds.takeNext()
    const end = this.journaling?.end() ?? null
    const round = { waiting, writeCheckpoint: this.#beginCheckpoint(), offset: this.#writtenOffset, end, isOwn: false }
    this.#rounds.begin(round)
    return round
  }

  #beginCheckpoint(): (() => void) | null {
    if (this.#state.failure !== null || this.checkpointer === null) return null
    try {
      return this.checkpointer.begin()
    } catch (error) {
      this.fail('write', error)
      return null
    }
  }

  async #syncFiles(round: Round): Promise<void> {
    round.isOwn = true
    if (this.#flushing !== null) await this.#flushing
    // The round may have waited for a journal group or a flush. Write the batches that were appended meanwhile, so that
    // the round covers them too.
    this.writeNow()
    if (this.isOffline) return this.#endRound(round)
    round.offset = this.#writtenOffset
    round.end = this.journaling?.end() ?? null
    if (!this.#rounds.isDue) this.#rounds.isOwnDue = false
    if (!this.#settings.writeCaching && this.journaling?.beginIncarnation()) this.#unsynced.namesChanged()
    const after = this.#rounds.takeCallbacks()
    try {
      await this.#unsynced.sync(this.#flushedOffset)
      if (this.#state.failure === null) for (const run of [round.writeCheckpoint, ...after]) run?.()
    } catch (error) {
      this.fail('sync', error)
    }
    if (this.#state.failure === null) this.#flushedOffset = round.offset
    this.#endRound(round)
  }

  #endRound({ waiting, offset, end }: Round): void {
    this.#rounds.end()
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
    if (offset === this.#writtenOffset) this.#flushPolicy.cancelTimer()
    if (!this.#settings.writeCaching) this.#options.writeback?.synced()
    waiting?.resolve()
    this.#state.observer?.synced(offset)
    this.#startRound()
  }
}

/** The batches that are in the tail but not in the file yet, and the callers that wait for their write. */
class PendingWrites {
  #ranges = NO_RANGES
  #bytes = 0
  /** Null if no caller is waiting. */
  #waiting: Deferred<void> | null = null

  get ranges(): readonly PendingRange[] {
    return this.#ranges
  }
  get bytes(): number {
    return this.#bytes
  }
  get isEmpty(): boolean {
    return this.#ranges.length === 0
  }

  /** Adds the bytes of the chunk from `from` to its current end. */
  add(segment: Segment, chunk: TailChunk, from: number): void {
    const last = this.#ranges.at(-1)
    if (last !== undefined && last.chunk === chunk && last.segment === segment) {
      assert(last.to === from, 'Consecutive ranges of a chunk must be contiguous')
      last.to = chunk.usedBytes
    } else {
      const range = { segment, chunk, from, to: chunk.usedBytes }
      // Avoid `push`, which would allocate space for 17 elements although most writes have only one range.
      this.#ranges = last === undefined ? [range] : [...this.#ranges, range]
    }
    this.#bytes += chunk.usedBytes - from
  }

  whenWritten(): Promise<void> {
    this.#waiting ??= quietDeferred()
    return this.#waiting.promise
  }

  /** Forgets the ranges. Returns the promise of `whenWritten` for the caller to resolve, or null if nobody waits. */
  clear(): Deferred<void> | null {
    const waiting = this.#waiting
    this.#ranges = NO_RANGES
    this.#bytes = 0
    this.#waiting = null
    return waiting
  }

  reject(error: LogOfflineError): void {
    this.#waiting?.reject(error)
  }

  verify(): void {
    const bytes = this.#ranges.reduce((sum, { from, to }) => sum + to - from, 0)
    assert(bytes === this.#bytes, 'The pending byte count must match the pending ranges')
  }
}

/** The sync round in progress, the demand for the next one, and the callers that wait for either. */
class SyncRounds {
  /** Whether another round was requested. */
  isDue = false
  /** Whether the next round must fsync the segment files directly instead of using the journal. */
  isOwnDue = false
  #current: Round | null = null
  /** Null if no caller is waiting for the end of the current round. */
  #currentEnded: Deferred<void> | null = null
  /**
   * Null if no caller is waiting for the next round. A leader does not wait, because it observes the log and is
   * notified of each sync.
   */
  #nextEnded: Deferred<void> | null = null
  /** See `LogWriter.afterNextRound`. */
  #callbacks: (() => void)[] | null = null

  get current(): Round | null {
    return this.#current
  }

  /** Resolves even if the round fails. */
  whenCurrentEnds(): Promise<void> {
    this.#currentEnded ??= deferred()
    return this.#currentEnded.promise
  }

  whenNextEnds(): Promise<void> {
    this.#nextEnded ??= quietDeferred()
    return this.#nextEnded.promise
  }

  /** Clears the demand. Returns the promise of `whenNextEnds` for the caller to settle, or null if nobody waits. */
  takeNext(): Deferred<void> | null {
    const waiting = this.#nextEnded
    this.#nextEnded = null
    this.isDue = false
    return waiting
  }

  begin(round: Round): void {
    this.#current = round
  }

  end(): void {
    this.#current = null
    this.#currentEnded?.resolve()
    this.#currentEnded = null
  }

  addCallback(run: () => void): void {
    this.#callbacks = [...(this.#callbacks ?? []), run]
  }

  takeCallbacks(): (() => void)[] {
    const callbacks = this.#callbacks ?? []
    this.#callbacks = null
    return callbacks
  }
}

/**
 * Applies `flush.messages` and `flush.ms`: starts a sync once enough records are written, or they have waited long
 * enough.
 */
class FlushPolicy {
  readonly #writer: LogWriter
  readonly #timers: Timers
  #requiredOffset = 0
  #timer: Timer | null = null

  constructor(writer: LogWriter, timers: Timers) {
    this.#writer = writer
    this.#timers = timers
  }

  /** `flush.messages` requires an fsync up to this offset. */
  get requiredOffset(): number {
    return this.#requiredOffset
  }

  /** Called after each write. */
  written({ flushMessages, flushMs }: LogSettings): void {
    const { writtenOffset, syncedOffset } = this.#writer
    if (writtenOffset - syncedOffset >= flushMessages) {
      this.#requiredOffset = writtenOffset
      this.#writer.startSync()
    } else if (this.#timer === null && flushMs <= FLUSH_MS_MAX) {
      this.#timer = this.#timers.after(flushMs, () => {
        this.#timer = null
        this.#writer.startSync()
      })
    }
  }

  truncated(): void {
    this.#requiredOffset = 0
  }

  cancelTimer(): void {
    this.#timer?.cancel()
    this.#timer = null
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
