/**
 * Owns all changes to one log except appends: advancing the start offset, deleting the oldest segments, swapping in
 * compacted segments, and truncation. Retention, the log cleaner and followers request them through `Log.changes`.
 *
 * Deletions and replacements are serialized, and truncation and close wait for them. Reads and appends continue
 * meanwhile, except that nothing is appended during a truncation. A read that races with a change is retried
 * (segment-reads.ts).
 *
 * If a change fails halfway, the content of the directory is unknown. The log is then offline until it has been
 * recovered.
 */
import { dirname } from 'node:path'
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { CleanedSegment } from './compaction/compaction-job.ts'
import { removeCleanedFiles } from './compaction/segment-swap.ts'
import type { EpochStart, LeaderEpochs } from './files/leader-epochs.ts'
import type { CompactionSources, LogSegments } from './log-segments.ts'
import type { LogRange, LogState } from './log-state.ts'
import type { LogWriter } from './log-writer.ts'
import type { LogProducers } from './producers/log-producers.ts'
import { replayProducers } from './producers/replay-producers.ts'
import { removeRecoveryCheckpoint } from './recovery/recovery-checkpoint.ts'
import type { RetainedSegment } from './retention.ts'
import type { LogFiles } from './segment/log-files.ts'
import type { Tail } from './tail/tail.ts'

export interface ChangedParts {
  readonly state: LogState
  readonly writer: LogWriter
  readonly tail: Tail
  readonly logFiles: LogFiles
  readonly segments: LogSegments
  readonly producers: LogProducers
  readonly leaderEpochs: LeaderEpochs
  readonly clock: Clock
}

export class LogChanges {
  readonly #parts: ChangedParts
  /** Resolves when the current deletion or replacement has ended, even if it failed. */
  #change: Deferred<void> | null = null
  /** Resolves when the last truncation has ended, even if it failed. */
  #truncation: Deferred<void> | null = null
  /** The target offset of a truncation that has failed. */
  #failedTruncation: number | null = null
  /** Whether deleting or replacing segments has failed, so that some of their files may be gone. */
  #arePartlyRemoved = false
  #restartOffset: number | null = null
  #removal: Promise<void> | null = null

  constructor(parts: ChangedParts) {
    this.#parts = parts
  }

  /** Whether a truncation is in progress, so that the start and end offsets are about to change. */
  get isTruncating(): boolean {
    return this.#parts.state.stage === 'truncating'
  }
  /**
   * Whether a truncation has failed. `logStartOffset` and `syncedOffset` then have their old values, and only the
   * checkpointed offsets are correct.
   */
  get isPartlyTruncated(): boolean {
    return this.#failedTruncation !== null
  }
  get failedTruncation(): number | null {
    return this.#failedTruncation
  }
  /**
   * Whether `removeOldest` may be called. True even after an append failed on a full disk, because deleting segments
   * frees space.
   */
  get canShrink(): boolean {
    const { state, writer, segments } = this.#parts
    if (state.stage !== 'open') return false
    const areSegmentsIntact = !this.isPartlyTruncated && !this.#arePartlyRemoved && segments.count > 0
    return state.failure === null || (writer.isFull && areSegmentsIntact)
  }

  /**
   * Non-null while the oldest segment is already gone, but the log start offset has not advanced past it yet. Resolves
   * when the deletion has ended, even if it failed.
   */
  get removal(): Promise<void> | null {
    return this.#removal
  }

  /** Resolves when no change is in progress. */
  async ended(): Promise<void> {
    await this.#truncation?.promise
    await this.#segmentsSettled()
  }

  /**
   * Advances the log start offset to `offset`. The owner must first make the new offset durable: see
   * LogDirectoryCheckpoints. `removeOldest` deletes the segments below it.
   */
  advanceLogStartOffset(offset: number): void {
    this.#parts.state.assertUsable()
    this.#startAt(offset)
  }

  #startAt(offset: number): void {
    const { state, leaderEpochs } = this.#parts
    if (offset <= state.logStartOffset) return
    state.startAt(offset)
    if (!state.retainsEarlierEpochs) leaderEpochs.truncateFromStart(offset)
  }

  /**
   * Deletes the oldest segment if it ends at or below `offset`, and then advances the log start offset past it. Never
   * deletes the active segment. Resolves to null if there is nothing to delete, or if the log is closed meanwhile.
   *
   * The deletion needs no free disk space. The deletion is durable before the start offset advances, and before the
   * next deletion begins. So a crash leaves no hole, and the log starts at its first remaining segment. Rejects with
   * DiskError if the disk operation fails, which leaves the log unchanged. Rejects with LogOfflineError if the log has
   * failed.
   */
  async removeOldest(offset: number): Promise<RetainedSegment | null> {
    const { state } = this.#parts
    if (!this.canShrink) state.assertUsable()
    try {
      return await this.#changeSegments(async () =>
        (await this.#canDeleteOldest(offset)) ? await this.#removeOldest() : null,
      )
    } catch (error) {
      if (state.stage === 'closed') return null
      throw error
    }
  }

  /**
   * Whether the oldest segment can be deleted. The next segment must be durable, including its directory entry and its
   * producer snapshot, because that snapshot will then be the only copy of the producer state.
   */
  async #canDeleteOldest(offset: number): Promise<boolean> {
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
    segments.markOldestRemoved()
    await logFiles.syncNames().catch((error) => this.#changeFailed('remove', error))
    const removed = this.#retireOldest()
    this.#removal = this.#change!.promise
    try {
      await logFiles.syncNames()
      this.#startAt(segments.firstOffset)
      producers.snapshots.pruneBelow(segments.firstOffset)
      return removed
    } catch (error) {
      return this.#changeFailed('remove', error)
    } finally {
      this.#removal = null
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
   * Durably replaces the source segments with the cleaned segment. Resolves to false if the sources have changed since
   * `compactableBelow`, or if the log cannot be used any more. Rejects with LogOfflineError.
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

  /**
   * Removes the files of earlier compactions that await their deletion under the names that the sources are about to
   * get. Otherwise the rename would free them, at once and on the event loop.
   */
  async removeNamesakes({ sources }: CleanedSegment): Promise<void> {
    const { state, segments } = this.#parts
    for (const { baseOffset } of sources) if (state.isUsable) await segments.removeDeleted(baseOffset)
  }

  /** Removes the files of a compaction that did not finish. Throws DiskError. */
  removeCleanedFiles(): void {
    const { state, logFiles } = this.#parts
    if (state.isUsable) removeCleanedFiles(logFiles.disk, logFiles.directory)
  }

  /**
   * Durably removes all batches that end at or after `offset`. Rejects with DiskError if the checkpoints cannot be
   * lowered, which leaves the log unchanged. Rejects with LogOfflineError if the log was partially truncated.
   */
  async truncateTo(offset: number): Promise<void> {
    const { state, segments } = this.#parts
    assert(offset >= state.logStartOffset, 'A log must not be truncated below its start offset')
    if (offset >= state.logEndOffset) return
    // A segment deletion may have advanced the start offset meanwhile. The log still continues at `offset`, because a
    // follower would otherwise never fetch the leader's records between the two offsets.
    await this.#truncate(offset, () =>
      offset < Math.max(state.logStartOffset, segments.all[0]!.baseOffset)
        ? restartLog(this.#parts, Math.min(offset, state.logStartOffset))
        : truncateLog(this.#parts, offset, state.logStartOffset),
    )
  }

  /** The new start offset while `truncateFullyAndStartAt` is in progress. */
  get restartOffset(): number | null {
    return this.#restartOffset
  }

  /** Durably removes all batches; the log continues at `offset`. Rejects like `truncateTo`. */
  async truncateFullyAndStartAt(offset: number, history: LogHistory | null = null): Promise<void> {
    assert(Number.isSafeInteger(offset) && offset >= 0, 'A log start offset must be a non-negative integer')
    this.#parts.state.assertUsable()
    this.#restartOffset = offset
    try {
      await this.#truncate(0, () => restartLog(this.#parts, offset, history))
    } finally {
      this.#restartOffset = null
    }
  }

  /** Lowers the checkpoints to `lowest`, and then runs `truncate`. */
  async #truncate(lowest: number, truncate: () => Promise<LogRange>): Promise<void> {
    const { state } = this.#parts
    state.assertUsable()
    state.enter('truncating')
    state.isTouched = true
    this.#truncation = deferred()
    try {
      await state.observer?.lowerCheckpoints(lowest)
      await this.#runTruncation(lowest, truncate)
    } finally {
      if (this.isTruncating) state.enter('open')
      this.#truncation.resolve()
    }
  }

  /** Waits for all writes and syncs, empties the tail, and then runs `truncate`. */
  async #runTruncation(lowest: number, truncate: () => Promise<LogRange>): Promise<void> {
    const { state, writer, tail, logFiles } = this.#parts
    try {
      await writer.whenSynced()
      await writer.leaveJournal()
      await writer.idle()
      await this.#segmentsSettled()
      const range = await logFiles.openSegments.admitTruncation(dirname(logFiles.directory), () => {
        state.throwIfFailed()
        tail.clear()
        return truncate()
      })
      state.truncated(range)
      writer.truncated()
      // Lower the checkpoints again if the target offset was inside a batch, because the whole batch was removed.
      if (range.logEndOffset < lowest && this.isTruncating) await state.observer?.lowerCheckpoints(range.logEndOffset)
    } catch (error) {
      this.#failedTruncation = lowest
      writer.fail('truncate', error)
      state.throwIfFailed()
    }
  }

  async #changeSegments<Result>(change: () => Promise<Result>): Promise<Result> {
    // Several callers may be waiting, so there must be no `await` between this check and taking the lock.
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

/** Durably removes all batches that end at or beyond `offset`. Returns the remaining offset range. */
async function truncateLog(parts: ChangedParts, offset: number, logStartOffset: number): Promise<LogRange> {
  const { logFiles, segments, producers, leaderEpochs, clock } = parts
  await dropRecoveryCheckpoint(logFiles)
  const logEndOffset = await segments.truncateTo(offset)
  // The batch that contained the log start offset was removed, so restart the log at that offset, as recovery would.
  if (logEndOffset < logStartOffset) return restartLog(parts, logStartOffset)
  leaderEpochs.truncateFromEnd(logEndOffset)
  await leaderEpochs.save()
  producers.snapshots.removeBeyond(logEndOffset)
  await logFiles.syncNames()
  const snapshotOffset = await producers.restoreSnapshotAt(logEndOffset)
  const range = { offset: snapshotOffset, endOffset: logEndOffset, nowMs: clock.wallMs() }
  for (const segment of segments.from(Math.max(snapshotOffset, logStartOffset))) {
    await segments.using(segment, () => replayProducers(segment, range, producers.states))
  }
  return { logStartOffset, logEndOffset }
}

/**
 * Removes the recovery checkpoint before a truncation. A crash may undo any individual unlink, and recovery must not
 * trust a checkpoint in a segment that follows a missing segment.
 */
async function dropRecoveryCheckpoint(logFiles: LogFiles): Promise<void> {
  if (removeRecoveryCheckpoint(logFiles)) await logFiles.syncNames()
}

/** The state derived from the records below the log start offset, which are in the object store. */
export interface LogHistory {
  readonly epochs: readonly EpochStart[]
  /** The producer snapshot as of the log start offset, or null if unknown. */
  readonly producers: Buffer | null
}

/** Durably deletes all records. The log is then empty and continues at `offset`. */
async function restartLog(
  { logFiles, segments, producers, leaderEpochs, clock }: ChangedParts,
  offset: number,
  history: LogHistory | null = null,
): Promise<LogRange> {
  await dropRecoveryCheckpoint(logFiles)
  const resetEpochs = (): void => {
    leaderEpochs.clear()
    for (const { epoch, startOffset } of history?.epochs ?? []) leaderEpochs.assign(epoch, startOffset)
  }
  // The history is replaced while the directory has no segments, so that a crash leaves neither log with a missing or
  // foreign history.
  const replaceHistory = async (): Promise<void> => {
    producers.clear()
    const file = history?.producers ? producers.begin(history.producers, offset) : null
    if (file !== null) await logFiles.syncs.sync(file).finally(() => file.close())
    resetEpochs()
    await leaderEpochs.save()
    await logFiles.syncNames()
  }
  await segments.replaceAll(offset, clock.wallMs(), { beforeCreate: replaceHistory })
  await logFiles.syncNames()
  // A leader change in the meantime has added or removed epochs at the old log end offset. A new leader assigns its
  // epoch again.
  resetEpochs()
  return { logStartOffset: offset, logEndOffset: offset }
}
