/** Closes a log cleanly: makes all files durable in the form that Kafka expects, and produces a summary for the next startup. */
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { LogSegments } from './log-segments.ts'
import type { LogWriter } from './log-writer.ts'
import type { LogProducers } from './producers/log-producers.ts'
import { UNSTORED_BYTES_MAX } from './producers/producer-snapshots.ts'
import type { LogSummary } from './recovery/log-summary.ts'
import type { RecoveryCheckpointer } from './recovery-checkpointer.ts'

interface ClosingParts {
  readonly writer: LogWriter
  readonly segments: LogSegments
  readonly producers: LogProducers
  readonly marks: RecoveryCheckpointer
}

/** Completes the indexes, writes a producer snapshot and fsyncs all files. An error takes the log offline. */
export async function finishLog(
  { writer, segments, producers, marks }: ClosingParts,
  logEndOffset: number,
): Promise<void> {
  try {
    for (const file of segments.active.seal()) writer.syncWithNextRound(file, () => file.close())
    const isStored = producers.areAny || segments.active.bytes > UNSTORED_BYTES_MAX
    if (isStored) {
      const snapshot = producers.store(logEndOffset)
      writer.syncWithNextRound(snapshot, () => snapshot.close())
    }
    writer.afterNextRound(segments.active.takeChecksums())
    writer.unsynced.namesChanged()
    writer.unsynced.requireLeaderEpochs()
    await writer.whenSynced()
    // This deletion is not fsynced. Deleted snapshots may reappear after a crash, which is harmless because they are still correct.
    if (isStored) await producers.snapshots.pruneLast((base) => segments.beginsAt(base))
    marks.writeAtClose()
  } catch (error) {
    writer.fail('close', error)
  }
}

/** Returns a summary that lets the next startup open the log without reading its files. */
export function summarizeLog(
  { writer, segments, producers }: ClosingParts,
  log: { readonly logStartOffset: number; readonly logEndOffset: number; readonly leaderEpochs: LeaderEpochs },
): LogSummary {
  const { logStartOffset, logEndOffset, leaderEpochs } = log
  return {
    logStartOffset,
    logEndOffset,
    hasProducers: producers.areAny,
    leaderEpochs: { entries: leaderEpochs.entries, isDirty: leaderEpochs.isDirty },
    segments: segments.summaries,
    activeIndexes: segments.active.activeIndexes.end,
    ...writer.journaling?.summary(segments.active),
  }
}
