/**
 * Truncates the segments of a log, and the state derived from their batches. `Log` first waits for all fsyncs. The caller must not append
 * until the truncation has ended. Reads that overlap with the truncation are retried.
 */
import type { Clock } from '@ottla/base/time'
import type { EpochStart, LeaderEpochs } from './files/leader-epochs.ts'
import type { LogSegments } from './log-segments.ts'
import type { LogRange } from './log-state.ts'
import type { LogProducers } from './producers/log-producers.ts'
import { replayProducers } from './producers/replay-producers.ts'
import { removeRecoveryCheckpoint } from './recovery/recovery-checkpoint.ts'
import type { LogFiles } from './segment/log-files.ts'

export interface TruncatedParts {
  readonly logFiles: LogFiles
  readonly segments: LogSegments
  readonly producers: LogProducers
  readonly leaderEpochs: LeaderEpochs
  readonly clock: Clock
}

/** Durably removes all batches that end at or beyond `offset`. Returns the remaining offset range. */
export async function truncateLog(parts: TruncatedParts, offset: number, logStartOffset: number): Promise<LogRange> {
  const { logFiles, segments, producers, leaderEpochs, clock } = parts
  await dropRecoveryCheckpoint(logFiles)
  const logEndOffset = await segments.truncateTo(offset)
  // The batch that contained the log start offset was removed, so restart the log at that offset, as recovery would.
  if (logEndOffset < logStartOffset) return restartLog(parts, logStartOffset)
  leaderEpochs.truncateFromEnd(logEndOffset)
  await leaderEpochs.save()
  producers.snapshots.removeBeyond(logEndOffset)
  await logFiles.syncNames()
  const snapshotOffset = producers.restoreSnapshotAt(logEndOffset)
  const range = { offset: snapshotOffset, endOffset: logEndOffset, nowMs: clock.wallMs() }
  for (const segment of segments.from(Math.max(snapshotOffset, logStartOffset))) {
    await segments.using(segment, () => replayProducers(segment, range, producers.states))
  }
  return { logStartOffset, logEndOffset }
}

/**
 * Removes the recovery checkpoint before a truncation. A crash may undo any individual unlink, and recovery must not trust a checkpoint in
 * a segment that follows a missing segment.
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
export async function restartLog(
  { logFiles, segments, producers, leaderEpochs, clock }: TruncatedParts,
  offset: number,
  history: LogHistory | null = null,
): Promise<LogRange> {
  await dropRecoveryCheckpoint(logFiles)
  const resetEpochs = (): void => {
    leaderEpochs.clear()
    for (const { epoch, startOffset } of history?.epochs ?? []) leaderEpochs.assign(epoch, startOffset)
  }
  // The history is replaced while the directory has no segments, so that a crash leaves neither log with a missing or foreign history.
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
  // A leader change in the meantime has added or removed epochs at the old log end offset. A new leader assigns its epoch again.
  resetEpochs()
  return { logStartOffset: offset, logEndOffset: offset }
}
