/**
 * Owns all changes of one log except appends: it moves the start, removes the oldest segments, replaces segments by compacted ones,
 * and truncates. Retention, the log cleaner and followers ask for them by `Log.changes`.
 *
 * Removals and replacements come one after the other; a truncation and a close wait for them. The log can be read and appended to
 * meanwhile, except that nothing is appended during a truncation. A read that a change has overtaken is repeated
 * (segment-reads.ts).
 *
 * If a change fails half-way, nobody knows which names the directory has. The log is then offline until recovery has looked.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { CleanedSegment } from './compaction/compaction-job.ts'
import { removeCleanedFiles } from './compaction/segment-swap.ts'
import type { CompactionSources } from './log-segments.ts'
import type { LogRange, LogState } from './log-state.ts'
import { cutLog, type LogHistory, restartLog, type TruncatedParts } from './log-truncation.ts'
import type { LogWriter } from './log-writer.ts'
import type { RetainedSegment } from './retention.ts'
import type { Tail } from './tail/tail.ts'

export interface ChangedParts extends TruncatedParts {
  readonly state: LogState
  readonly writer: LogWriter
  readonly tail: Tail
}

export class LogChanges {
  readonly #parts: ChangedParts
  /** Resolves when segments are removed or replaced, also if that failed. */
  #change: Deferred<void> | null = null
  /** Resolves when the last truncation has ended, also if it failed. */
  #truncation: Deferred<void> | null = null
  /** The target offset of a truncation that has failed. */
  #failedTruncation: number | null = null
  /** Removing or replacing segments has failed, so some of their files may be gone. */
  #arePartlyRemoved = false
  #restartOffset: number | null = null

  constructor(parts: ChangedParts) {
    this.#parts = parts
  }

  /** The start and end offsets of the log are about to change. */
  get isTruncating(): boolean {
    return this.#parts.state.stage === 'truncating'
  }
  /** A truncation has failed: `logStartOffset` and `syncedOffset` are those from before it, and only the checkpoints are right. */
  get isPartlyTruncated(): boolean {
    return this.#failedTruncation !== null
  }
  get failedTruncation(): number | null {
    return this.#failedTruncation
  }
  /** `removeOldest` is allowed: also after the disk had no room for new records, because it makes room. */
  get canShrink(): boolean {
    const { state, writer, segments } = this.#parts
    if (state.stage !== 'open') return false
    const areSegmentsSure = !this.isPartlyTruncated && !this.#arePartlyRemoved && segments.count > 0
    return state.failure === null || (writer.isFull && areSegmentsSure)
  }

  /** Resolves when no change is under way. */
  async ended(): Promise<void> {
    await this.#truncation?.promise
    await this.#segmentsSettled()
  }

  /**
   * Moves the start of the log to `offset`. The owner must first make the new start durable: see
   * LogDirectoryCheckpoints. `removeOldest` removes the segments below it.
   */
  advanceLogStartOffset(offset: number): void {
    this.#parts.state.assertUsable()
    this.#startAt(offset)
  }

  #startAt(offset: number): void {
    const { state, leaderEpochs } = this.#parts
    if (offset <= state.logStartOffset) return
    state.startAt(offset)
    if (!state.isTiered) leaderEpochs.truncateFromStart(offset)
  }

  /**
   * Removes the oldest segment if it ends at or below `offset`, and then moves the start of the log behind it. Never
   * removes the active segment. Resolves to null if there is nothing to remove, or if the log is closed meanwhile.
   *
   * This needs no free space. The removal is durable before the start moves, and before the next one begins: so a crash leaves
   * no hole, and the log begins at its first file. Rejects with DiskError if the disk refuses: the log then stays as it is.
   * Rejects with LogOfflineError if the log has failed.
   */
  async removeOldest(offset: number): Promise<RetainedSegment | null> {
    const { state } = this.#parts
    if (!this.canShrink) state.assertUsable()
    try {
      return await this.#changeSegments(async () =>
        (await this.#isOldestNeedless(offset)) ? await this.#removeOldest() : null,
      )
    } catch (error) {
      if (state.stage === 'closed') return null
      throw error
    }
  }

  /**
   * Whether the oldest segment can go. The next one has to be durable, with its name and the snapshot of the producers: nothing
   * else tells of them then.
   */
  async #isOldestNeedless(offset: number): Promise<boolean> {
    const { state, writer, segments } = this.#parts
    if (!this.canShrink || !segments.isOldestBelow(offset)) return false
    if (segments.all[1]!.baseOffset < writer.syncedOffset) return true
    if (!state.isUsable) return false
    await writer.whenSynced()
    return state.isUsable && segments.isOldestBelow(offset)
  }

  async #removeOldest(): Promise<RetainedSegment> {
    const { state, segments, logFiles, producers } = this.#parts
    state.isTouched = true
    const removed = this.#retireOldest()
    try {
      await logFiles.syncNames()
      const { baseOffset } = segments.all[0]!
      this.#startAt(baseOffset)
      producers.snapshots.pruneBelow(baseOffset)
      return removed
    } catch (error) {
      return this.#changeFailed('remove', error)
    }
  }

  #retireOldest(): RetainedSegment {
    const { segments } = this.#parts
    try {
      return segments.removeOldest()
    } catch (error) {
      if (segments.all[0]!.isNamed) throw error
      return this.#changeFailed('remove', error)
    }
  }

  /**
   * Replaces the sources of a cleaned segment, durably. Resolves to false if the sources have changed since `compactableBelow`, or if
   * the log cannot be used any more. Rejects with LogOfflineError.
   */
  replaceCompacted(cleaned: CleanedSegment, sources: CompactionSources): Promise<boolean> {
    const { state, writer, segments, producers, tail } = this.#parts
    return this.#changeSegments(async () => {
      const isOpen = (): boolean => state.isUsable && state.stage !== 'closing'
      if (!isOpen()) return false
      await writer.leaveJournal()
      if (!isOpen()) return false
      state.isTouched = true
      try {
        const onReplaced = (endOffset: number) => {
          tail.compactedBelow(endOffset)
        }
        if (!(await segments.replace(cleaned, sources, onReplaced))) return false
        producers.snapshots.prune((base) => segments.beginsAt(base))
        return true
      } catch (error) {
        return this.#changeFailed('replace', error)
      }
    })
  }

  /** Removes the files of a compaction that did not finish. Throws DiskError. */
  removeCleanedFiles(): void {
    const { state, logFiles } = this.#parts
    if (state.isUsable) removeCleanedFiles(logFiles.disk, logFiles.directory)
  }

  /**
   * Removes all batches that end at or beyond `offset`, durably. Rejects with DiskError if the checkpoints cannot be lowered:
   * then the log is as it was. Rejects with LogOfflineError if it is cut in part.
   */
  async truncateTo(offset: number): Promise<void> {
    const { state } = this.#parts
    assert(offset >= state.logStartOffset, 'A truncated log does not end before its start')
    if (offset >= state.logEndOffset) return
    // A removal of segments may have moved the start meanwhile. The log continues at `offset` all the same: a follower would
    // otherwise never get what its leader has between the two.
    await this.#truncate(offset, () =>
      offset < state.logStartOffset
        ? restartLog(this.#parts, offset)
        : cutLog(this.#parts, offset, state.logStartOffset),
    )
  }

  /** During `truncateFullyAndStartAt`: where the log will start. */
  get restartOffset(): number | null {
    return this.#restartOffset
  }

  /**
   * Removes all batches, durably; the log continues at `offset`. Rejects as `truncateTo`. After a crash the log may lack the history
   * that is given here.
   */
  async truncateFullyAndStartAt(offset: number, history: LogHistory | null = null): Promise<void> {
    assert(Number.isSafeInteger(offset) && offset >= 0, 'A log starts at a whole offset, not negative')
    this.#parts.state.assertUsable()
    this.#restartOffset = offset
    try {
      await this.#truncate(0, () => restartLog(this.#parts, offset, history))
    } finally {
      this.#restartOffset = null
    }
  }

  /** Has the checkpoints lowered to `lowest`, and then runs `cut`. */
  async #truncate(lowest: number, cut: () => Promise<LogRange>): Promise<void> {
    const { state } = this.#parts
    state.assertUsable()
    state.enter('truncating')
    state.isTouched = true
    this.#truncation = deferred()
    try {
      await state.observer?.lowerCheckpoints(lowest)
      await this.#cut(lowest, cut)
    } finally {
      if (this.isTruncating) state.enter('open')
      this.#truncation.resolve()
    }
  }

  /** Waits for all writes and syncs, empties the tail, and then runs `cut`. */
  async #cut(lowest: number, cut: () => Promise<LogRange>): Promise<void> {
    const { state, writer, tail } = this.#parts
    try {
      await writer.whenSynced()
      await writer.leaveJournal()
      await writer.idle()
      await this.#segmentsSettled()
      state.throwIfFailed()
      tail.clear()
      const range = await cut()
      state.truncated(range)
      writer.truncated()
      // The offset lay inside a batch, which was removed as a whole: the next one is appended below it.
      if (range.logEndOffset < lowest && this.isTruncating) await state.observer?.lowerCheckpoints(range.logEndOffset)
    } catch (error) {
      this.#failedTruncation = lowest
      writer.fail('truncate', error)
      state.throwIfFailed()
    }
  }

  async #changeSegments<Result>(change: () => Promise<Result>): Promise<Result> {
    // Several callers may wait, so nothing is awaited between the check and the claim.
    while (this.#change !== null) await this.#change.promise
    const ended = deferred<void>()
    this.#change = ended
    try {
      return await change()
    } finally {
      this.#change = null
      ended.resolve()
    }
  }

  /** Resolves when no segments are being removed or replaced. */
  async #segmentsSettled(): Promise<void> {
    while (this.#change !== null) await this.#change.promise
  }

  #changeFailed(change: string, error: unknown): never {
    const { state, writer } = this.#parts
    this.#arePartlyRemoved = true
    writer.fail(`${change} segments of`, error)
    throw state.failure
  }
}
