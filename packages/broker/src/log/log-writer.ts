/**
 * Owns writing the batches of a log from the tail's memory to the file at the end of each turn, when a round of syncing
 * begins, and the promises that wait for a write or a sync.
 *
 * Order of durability: a round of syncing makes the names in the directory, the leader epochs, sealed segments with
 * their indexes and the active segment durable (unsynced-files.ts). Only then `syncedOffset` moves. At most one round
 * runs at a time. Callers that want a sync meanwhile share the next round. A round with only a few new batches makes
 * them durable in the journal of the log directory (journaled-rounds.ts). Until a later round has synced the log's own
 * files, these are behind: `settledOffset` tells how far they are durable.
 *
 * After a failed write or sync the content of the file is unknown, because the kernel may have dropped the pages. So
 * the writer does not try again. All promises reject, and the log is offline until recovery opens it again.
 */
import { assert } from '@ottla/base/assert.ts'
import { type Deferred, deferred } from '@ottla/base/deferred.ts'
import type { Disk, DiskFile } from '@ottla/base/disk/disk.ts'
import type { SyncQueue } from '@ottla/base/disk/sync-queue.ts'
import type { Timer, Timers } from '@ottla/base/time/timers.ts'
import { noteFailedSync } from './files/failed-sync-file.ts'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { JournaledRounds, RoundEnd } from './journaled-rounds.ts'
import { isDiskFull, LogOfflineError } from './log-errors.ts'
import type { LogState } from './log-state.ts'
import type { Segment } from './segment/segment.ts'
import type { LogSettings } from './settings.ts'
import type { TailChunk } from './tail/tail-budget.ts'
import { UnsyncedFiles } from './unsynced-files.ts'

/** If one turn appends more than this, the writer does not wait for its end. */
export const UNWRITTEN_BYTES_MAX = 8 * 1024 * 1024
/** The longest delay of a timer. A longer `flush.ms` means never. */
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

/**
 * Called before each round of syncing, when all batches are written. The returned function runs after a successful
 * round.
 */
interface Marking {
  begin(): (() => void) | null
}

/** Bytes of one chunk that one write copies to a segment. */
interface PendingRange {
  readonly segment: Segment
  readonly chunk: TailChunk
  readonly from: number
  to: number
}

/** A round of syncing that has begun. */
interface Round {
  /** Null if no caller waits for it. */
  readonly waiting: Deferred<void> | null
  readonly mark: (() => void) | null
  /** How far the round makes the log durable. */
  offset: number
  end: RoundEnd | null
}

const DONE = Promise.resolve()

export class LogWriter {
  readonly #options: LogWriterOptions
  readonly #state: LogState
  #settings: LogSettings
  #pending: PendingRange[] = []
  #pendingBytes = 0
  #isTurnAsked = false
  #writtenOffset: number
  #syncedOffset: number
  #settledOffset: number
  /** The next round syncs the log's own files. */
  #isSettlingDue = false
  #written: Deferred<void> | null = null
  #isRoundDue = false
  /** Null if no caller waits for the next round: a leader learns of each sync as the log's observer. */
  #nextRound: Deferred<void> | null = null
  readonly #unsynced: UnsyncedFiles
  #round: Round | null = null
  /** Resolves at the end of the running round; null if no caller of `idle` waits. */
  #roundOver: Deferred<void> | null = null
  #flushTimer: Timer | null = null
  /** Marks in the files how far they are written. */
  marking: Marking | null = null
  /** Null if there is no journal. */
  journaling: JournaledRounds | null = null

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#state = options.state
    this.#settings = options.settings
    this.#unsynced = new UnsyncedFiles(options)
    this.#writtenOffset = options.state.logEndOffset
    this.#syncedOffset = options.state.logEndOffset
    this.#settledOffset = options.state.logEndOffset
  }

  /** The disk had no room. */
  get isFull(): boolean {
    return isDiskFull(this.#state.failure?.cause)
  }
  get writtenOffset(): number {
    return this.#writtenOffset
  }
  get syncedOffset(): number {
    return this.#syncedOffset
  }
  /** As `Log.settledOffset`. */
  get settledOffset(): number {
    return this.#settledOffset
  }

  configure(settings: LogSettings): void {
    const cachesNoMore = this.#settings.writeCaching && !settings.writeCaching
    this.#settings = settings
    // Records that were acknowledged before a sync must become durable too, as the later ones.
    if (cachesNoMore && this.#syncedOffset < this.#state.logEndOffset) this.startSync()
  }

  /** Adds the bytes that were just published at the end of a chunk to the next write. */
  appended(segment: Segment, chunk: TailChunk, from: number): void {
    const last = this.#pending.at(-1)
    if (last !== undefined && last.chunk === chunk && last.segment === segment) {
      assert(last.to === from, 'Ranges of a chunk are continued without a gap')
      last.to = chunk.usedBytes
    } else {
      this.#pending.push({ segment, chunk, from, to: chunk.usedBytes })
    }
    this.#pendingBytes += chunk.usedBytes - from
    this.journaling?.appended(segment, chunk.buffer, { from, to: chunk.usedBytes })
    this.#askForTurn()
    if (this.#pendingBytes > UNWRITTEN_BYTES_MAX) this.writeNow()
  }

  /** As `Log.whenWritten`. */
  whenWritten(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    if (this.#written !== null) return this.#written.promise
    if (this.#pending.length === 0) return this.#writtenAtOnce()
    this.#written = quietDeferred()
    return this.#written.promise
  }

  /** A new promise for each call, because callers remember whether they already wait for a promise. */
  #writtenAtOnce(): Promise<void> {
    return this.#isFlushDue ? this.whenSynced() : Promise.resolve()
  }

  /** As `Log.whenSynced`. */
  whenSynced(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    this.startSync()
    return this.#isRoundDue ? this.#whenNextRoundEnds() : DONE
  }

  /** As `Log.startSync`. */
  startSync(): void {
    if (this.#state.failure === null && !this.#isRoundDue && !this.#isSynced) this.#askForRound()
  }

  get #isSynced(): boolean {
    if (this.#syncedOffset < this.#state.logEndOffset || this.#round !== null) return false
    // The journal has the batches that the segments have not synced.
    return this.#unsynced.isEmpty || (this.#settledOffset < this.#syncedOffset && this.#unsynced.areOnlySegments)
  }

  /** As `whenSynced`, but all is durable in the log's own files. */
  whenSettled(): Promise<void> {
    if (this.#state.failure !== null) return quietRejection(this.#state.failure)
    if (this.#isSynced && this.#unsynced.isEmpty && !this.#isRoundDue) return DONE
    this.#isSettlingDue = true
    this.#askForRound()
    return this.#whenNextRoundEnds()
  }

  #askForRound(): void {
    this.#setRoundDue(true)
    this.#askForTurn()
  }

  #setRoundDue(isDue: boolean): void {
    if (this.#isRoundDue === isDue) return
    this.#isRoundDue = isDue
    this.journaling?.noteDue(isDue)
  }

  #whenNextRoundEnds(): Promise<void> {
    this.#nextRound ??= quietDeferred()
    return this.#nextRound.promise
  }

  /**
   * Called before the log is cut, or segments below an offset are replaced: no crash brings back from the journal what they had.
   * Rejects with LogOfflineError, DiskError.
   */
  async leaveJournal(below?: number): Promise<void> {
    if (this.journaling === null) return
    await this.whenSettled()
    await this.journaling.forget(below)
  }

  /** The next round also syncs `file`, and then calls `synced`, also after a failure. */
  syncWithNextRound(file: DiskFile, synced: () => void): void {
    this.#unsynced.add({ file, synced })
  }

  /** The directory or its `partition.metadata` may be new: the next round makes both durable. */
  ownerChanged(): void {
    this.#unsynced.ownerChanged()
  }

  /** Names in the directory have changed: the next round makes them durable. */
  namesChanged(): void {
    this.#unsynced.namesChanged()
  }

  /** Recovery will no longer scan the batches appended so far: the next round must save their leader epochs. */
  requireLeaderEpochs(): void {
    this.#unsynced.requireLeaderEpochs()
  }

  /** Writes all batches that wait for the end of the turn. Does not throw: an error is in `failure`. */
  writeNow(): void {
    if (this.#state.failure !== null || this.#pending.length === 0) return
    try {
      for (const range of this.#pending) this.#write(range)
    } catch (error) {
      this.fail('write', error)
      return
    }
    this.#pending = []
    this.#pendingBytes = 0
    this.#writtenOffset = this.#state.logEndOffset
    this.#flushIfDue()
    // The leader role waits for it (`whenWritten`): it answers `acks=1`, and wakes the followers.
    this.#written?.resolve()
    this.#written = null
  }

  /** Takes the log offline. */
  fail(operation: string, cause: unknown): void {
    if (this.#state.failure !== null) return
    const { disk, directory } = this.#options
    const failure = new LogOfflineError(`Cannot ${operation} "${directory}": the log is offline`, { cause })
    this.#state.failure = failure
    noteFailedSync(disk, directory, this.#settledOffset)
    this.#flushTimer?.cancel()
    this.#written?.reject(failure)
    this.#nextRound?.reject(failure)
    this.#written = null
    this.#nextRound = null
    this.#setRoundDue(false)
    this.#state.observer?.failed(failure)
  }

  /** The log was truncated, and all its batches are durable. */
  truncated(): void {
    assert(this.#pending.length === 0 && this.#round === null, 'Nothing is on its way to the disk')
    this.#writtenOffset = this.#state.logEndOffset
    this.#syncedOffset = this.#state.logEndOffset
    this.#settledOffset = this.#state.logEndOffset
    this.journaling?.truncated()
  }

  /** Resolves when no round of syncing runs any more, also after a failure. */
  async idle(): Promise<void> {
    while (this.#round !== null) {
      this.#roundOver ??= deferred()
      await this.#roundOver.promise
    }
    this.#flushTimer?.cancel()
    this.#flushTimer = null
  }

  /** Ends writes and syncs, and rejects the promises that wait. Resolves when the writer uses no file any more. */
  async close(): Promise<void> {
    this.#state.failure ??= new LogOfflineError(`Cannot use "${this.#options.directory}": the log is closed`)
    this.#written?.reject(this.#state.failure)
    this.#nextRound?.reject(this.#state.failure)
    this.#setRoundDue(false)
    this.#pending = []
    this.#pendingBytes = 0
    await this.idle()
    for (const { synced } of this.#unsynced.take()) synced()
  }

  verify(): void {
    assert(this.#settledOffset <= this.#syncedOffset, 'What is durable in the files is durable')
    assert(this.#syncedOffset <= this.#writtenOffset, 'Only what is written is synced')
    assert(this.#writtenOffset <= this.#state.logEndOffset, 'Only what is appended is written')
    const pendingBytes = this.#pending.reduce((sum, { from, to }) => sum + to - from, 0)
    assert(pendingBytes === this.#pendingBytes, 'The bytes that wait for a write are counted')
  }

  #askForTurn(): void {
    if (this.#isTurnAsked) return
    this.#isTurnAsked = true
    this.#options.timers.endOfTurn(this.#endTurn)
  }

  readonly #endTurn = (): void => {
    this.#isTurnAsked = false
    this.writeNow()
    this.#startRound()
  }

  #write({ segment, chunk, from, to }: PendingRange): void {
    segment.write(chunk.buffer.subarray(from, to))
    chunk.writtenBytes = to
    if (!segment.unsynced) this.#unsynced.addSegment(segment)
  }

  /** By `flush.messages`. */
  get #isFlushDue(): boolean {
    return this.#writtenOffset - this.#syncedOffset >= this.#settings.flushMessages
  }

  /** `flush.messages` and `flush.ms`. */
  #flushIfDue(): void {
    if (this.#isFlushDue) {
      this.#writtenWaitForSync()
    } else if (this.#flushTimer === null && this.#settings.flushMs <= FLUSH_MS_MAX) {
      this.#flushTimer = this.#options.timers.after(this.#settings.flushMs, () => {
        this.#flushTimer = null
        this.startSync()
      })
    }
  }

  #writtenWaitForSync(): void {
    const waiting = this.#written
    this.#written = null
    const synced = this.whenSynced()
    if (waiting !== null) void synced.then(waiting.resolve, waiting.reject)
  }

  #startRound(): void {
    if (this.#round !== null || !this.#isRoundDue || this.#state.failure !== null) return
    // A round may begin within a turn, when the last one has ended: what was appended since is written first.
    this.writeNow()
    const mark = this.#beginMark()
    if (this.#state.failure !== null) return
    const end = this.journaling?.begin() ?? null
    const round = { waiting: this.#nextRound, mark, offset: this.#writtenOffset, end }
    this.#setRoundDue(false)
    this.#nextRound = null
    this.#round = round
    const journaled = this.#appendToJournal(end)
    void (journaled === null ? this.#syncFiles(round) : journaled.then(this.#journalAnswered))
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

  readonly #journalAnswered = (isDurable: boolean): void => {
    const round = this.#round!
    if (isDurable) return this.#endRound(round)
    // The log's own files are synced with all that was appended meanwhile.
    this.writeNow()
    round.offset = this.#writtenOffset
    round.end = this.journaling?.begin() ?? null
    void this.#syncFiles(round)
  }

  /** Null if this round is not for the journal; false if the journal leaves it to the log's own files. */
  #appendToJournal(end: RoundEnd | null): Promise<boolean> | null {
    const isSettlingDue = this.#isSettlingDue
    this.#isSettlingDue = false
    if (this.journaling === null || end === null || isSettlingDue || this.#settings.writeCaching) return null
    return this.#unsynced.isOnly(end.segment) ? this.journaling.append(end, this.#syncedOffset) : null
  }

  async #syncFiles(round: Round): Promise<void> {
    const { end } = round
    const timed = end !== null && this.#unsynced.isOnly(end.segment) ? this.journaling?.timeOwnSync(end) : null
    const files = this.#unsynced.take()
    try {
      await this.#unsynced.sync(files, this.#settledOffset)
      timed?.()
      if (this.#state.failure === null) round.mark?.()
    } catch (error) {
      this.fail('sync', error)
    }
    for (const { synced } of files) synced()
    if (this.#state.failure === null) {
      this.#settledOffset = round.offset
      this.journaling?.settled(end)
    }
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
    this.journaling?.ended(end)
    assert(offset >= this.#syncedOffset, 'The synced offset never goes back')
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

/** Its rejection may stay unhandled: the observer learns of every failure. */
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
