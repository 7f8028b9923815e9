/**
 * Decides when a log writes its next recovery checkpoint (recovery/recovery-checkpoint.ts). The files that the
 * checkpoint depends on are fsynced first, in the same sync round as the batches.
 */
import { assert } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { LogSegments } from './log-segments.ts'
import type { LogWriter } from './log-writer.ts'
import type { LogProducers } from './producers/log-producers.ts'
import {
  type CheckpointRule,
  isCheckpointDue,
  openRecoveryCheckpoint,
  type RecoveryCheckpoint,
  writeRecoveryCheckpoint,
} from './recovery/recovery-checkpoint.ts'
import type { LogFiles } from './segment/log-files.ts'

export interface RecoveryCheckpointerOptions {
  readonly logFiles: LogFiles
  readonly writer: LogWriter
  readonly segments: LogSegments
  readonly producers: LogProducers
  readonly leaderEpochs: LeaderEpochs
  readonly clock: Clock
  readonly rule: CheckpointRule
}

export class RecoveryCheckpointer {
  readonly #options: RecoveryCheckpointerOptions
  /** The monotonic time since which the due checkpoint has been postponed, or null. */
  #postponedMs: number | null = null

  constructor(options: RecoveryCheckpointerOptions) {
    this.#options = options
  }

  /**
   * Called when a sync round starts. If a checkpoint is due, the round also fsyncs the files that the checkpoint
   * depends on, and the caller writes the checkpoint with the returned function after the round.
   */
  begin(): (() => void) | null {
    const { logFiles, writer, segments, clock, rule, producers } = this.#options
    const { active } = segments
    if (active.writtenBytes - active.checkpointedBytes < rule.bytesMin) return null
    const now = { nowMs: clock.monotonicMs(), producerCount: producers.countInMemory }
    if (!isCheckpointDue(active, rule, now) || this.#postpones(now.nowMs)) return null
    this.#postponedMs = null
    const mark = this.#markNow()
    for (const file of active.flushIndexes()) writer.syncWithNextRound(file)
    // Fsync the previous checkpoint before overwriting it, so that a machine crash leaves either the previous or the
    // new checkpoint.
    const last = openRecoveryCheckpoint(logFiles)
    if (last !== null) writer.syncWithNextRound(last)
    if (mark.hasProducers) {
      writer.syncWithNextRound(producers.store(mark.offset))
      producers.snapshots.pruneAfterTake((base) => segments.beginsAt(base))
    }
    writer.afterNextRound(active.takeChecksums())
    writer.unsynced.namesChanged()
    writer.unsynced.requireLeaderEpochs()
    active.checkpointedBytes = active.writtenBytes
    active.checkpointedMs = clock.monotonicMs()
    return () => writeRecoveryCheckpoint(logFiles, mark)
  }

  /**
   * Logs with the same load become due together, and producers would wait for the fsyncs of all their checkpoints. So a
   * checkpoint waits until only the journal is being fsynced, for at most another interval, or until the log has
   * `bytesMax` new bytes.
   */
  #postpones(nowMs: number): boolean {
    const { logFiles, segments, rule } = this.#options
    const { writtenBytes, checkpointedBytes } = segments.active
    if (logFiles.syncs.runningSyncs === 0 || writtenBytes - checkpointedBytes >= rule.bytesMax) return false
    this.#postponedMs ??= nowMs
    return nowMs - this.#postponedMs < rule.intervalMs
  }

  /** Writes a checkpoint while the log closes. All files that the checkpoint depends on must already be durable. */
  writeAtClose(): void {
    const { logFiles, segments, rule } = this.#options
    if (segments.active.bytes >= rule.bytesMin) writeRecoveryCheckpoint(logFiles, this.#markNow())
  }

  #markNow(): RecoveryCheckpoint {
    const { writer, segments, producers, leaderEpochs } = this.#options
    const offset = writer.writtenOffset
    const { baseOffset, writtenBytes: position, activeIndexes } = segments.active
    assert(position === segments.active.bytes, 'A recovery checkpoint must be at the end of the written batches')
    const leaderEpoch = leaderEpochs.epochAt(offset - 1)
    return { baseOffset, offset, position, leaderEpoch, hasProducers: producers.areAny, indexes: activeIndexes.end }
  }
}
