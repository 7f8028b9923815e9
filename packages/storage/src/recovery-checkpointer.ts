/**
 * Owns when a log writes its next recovery mark (recovery/recovery-checkpoint.ts). What the mark relies on is synced first,
 * in the same round of syncing as the batches.
 */
import { assert } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { LogSegments } from './log-segments.ts'
import type { LogWriter } from './log-writer.ts'
import type { LogProducers } from './producers/log-producers.ts'
import { isMarkDue, type MarkRule, openMark, type RecoveryMark, writeMark } from './recovery/recovery-checkpoint.ts'
import type { LogFiles } from './segment/log-files.ts'

export interface MarkWriterOptions {
  readonly logFiles: LogFiles
  readonly writer: LogWriter
  readonly segments: LogSegments
  readonly producers: LogProducers
  readonly leaderEpochs: LeaderEpochs
  readonly clock: Clock
  readonly rule: MarkRule
}

export class MarkWriter {
  readonly #options: MarkWriterOptions

  constructor(options: MarkWriterOptions) {
    this.#options = options
  }

  /**
   * Called when a round of syncing begins. If a mark is due, the round also syncs what the mark relies on, and the
   * caller writes the mark with the returned function after the round.
   */
  begin(): (() => void) | null {
    const { logFiles, writer, segments, clock, rule, producers } = this.#options
    const { active } = segments
    if (active.writtenBytes - active.markedBytes < rule.bytesMin) return null
    const now = { nowMs: clock.monotonicMs(), producerCount: producers.countInMemory }
    if (!isMarkDue(active, rule, now)) return null
    const mark = this.#markNow()
    for (const file of active.flushIndexes()) writer.syncWithNextRound(file, () => file.close())
    // The new mark overwrites the last one: a crash of the machine may leave either.
    const last = openMark(logFiles)
    if (last !== null) writer.syncWithNextRound(last, () => last.close())
    if (mark.hasProducers) {
      const snapshot = producers.store(mark.offset)
      writer.syncWithNextRound(snapshot, () => snapshot.close())
      producers.snapshots.pruneAfterTake((base) => segments.beginsAt(base))
    }
    writer.unsynced.namesChanged()
    writer.unsynced.requireLeaderEpochs()
    active.markedBytes = active.writtenBytes
    active.markedMs = clock.monotonicMs()
    return () => writeMark(logFiles, mark)
  }

  /** For a log that is being closed, when all that a mark relies on is durable. */
  writeAtClose(): void {
    const { logFiles, segments, rule } = this.#options
    if (segments.active.bytes >= rule.bytesMin) writeMark(logFiles, this.#markNow())
  }

  #markNow(): RecoveryMark {
    const { writer, segments, producers, leaderEpochs } = this.#options
    const offset = writer.writtenOffset
    const { baseOffset, writtenBytes: position, activeIndexes } = segments.active
    assert(position === segments.active.bytes, 'A mark follows the last batch of the file')
    const leaderEpoch = leaderEpochs.epochAt(offset - 1)
    return { baseOffset, offset, position, leaderEpoch, hasProducers: producers.areAny, indexes: activeIndexes.end }
  }
}
