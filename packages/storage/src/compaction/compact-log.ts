/**
 * Runs one compaction of one log from the event loop: starts the job (compact.ts) in a thread, and replaces the source
 * segments as soon as their cleaned segment is complete. If the log is truncated, deleted or closed meanwhile, the
 * compaction is aborted, and the segments replaced so far remain.
 */

import { JobError, JobStoppedError, type Threads } from '@ottla/base/threads'
import type { AgeEvidence } from '@ottla/base/time'
import type { Log } from '../log.ts'
import { compactionJob } from './compact.ts'
import type { CleanedSegment, CompactionLimits, CompactionResult } from './compaction-job.ts'

export interface CompactLogOptions {
  readonly threads: Threads
  readonly limits: CompactionLimits
  readonly firstDirtyOffset: number
  /** Only batches below this offset are compacted. */
  readonly belowOffset: number
  readonly nowMs: number
  /** See `CompactionInput`. */
  readonly tombstonesDueMs: number
  /** See `DeletionTime`. */
  readonly evidence?: AgeEvidence | undefined
  /** `log.cleaner.io.max.bytes.per.second`, for reads and writes together. */
  readonly bytesPerSecondMax: number
  readonly signal: AbortSignal
  /**
   * Whether the topic's cleanup policy still includes compaction. Once this returns false, no more records are removed,
   * and the outcome is `overtaken`. Defaults to true.
   */
  readonly isWanted?: () => boolean
  /**
   * Called before a cleaned segment is swapped in if tombstones below `endOffset` were removed from it. Resolves when
   * `endOffset` is durably recorded.
   */
  readonly onTombstonesRemoved: (endOffset: number) => Promise<void>
}

export type CompactionOutcome =
  | ({ readonly kind: 'compacted' } & CompactionResult)
  /** The log's segments were deleted or truncated meanwhile, or the log is no longer in use. */
  | { readonly kind: 'overtaken' }
  /** The compaction was cancelled through the abort signal. */
  | { readonly kind: 'stopped' }

/**
 * When the promise settles, the job has ended and its temporary files are removed. Rejects with JobError or
 * LogOfflineError.
 */
export async function compactLog(log: Log, options: CompactLogOptions): Promise<CompactionOutcome> {
  const { threads, limits, firstDirtyOffset, nowMs, tombstonesDueMs, signal, bytesPerSecondMax } = options
  const plan = log.compactableBelow(options.belowOffset)
  const overtaken = new AbortController()
  const replace = async (cleaned: CleanedSegment): Promise<void> => {
    const isOver = () => {
      if (options.isWanted?.() === false) overtaken.abort()
      return signal.aborted || overtaken.signal.aborted
    }
    if (!isOver()) await log.changes.removeNamesakes(cleaned)
    if (isOver()) return
    if (cleaned.removedTombstonesEnd > 0 && log.isUsable)
      await options.onTombstonesRemoved(cleaned.removedTombstonesEnd)
    if (!isOver() && !(await log.changes.replaceCompacted(cleaned, plan))) overtaken.abort()
  }
  // Replacements run sequentially, while the thread cleans the next segments.
  let replaced = Promise.resolve()
  const onReport = (cleaned: CleanedSegment) => {
    replaced = replaced.then(() => replace(cleaned))
    replaced.catch(() => overtaken.abort())
  }
  try {
    // Remove the files that an earlier compaction left behind when the log went offline. Otherwise recovery would
    // conclude from those files that this compaction had not finished.
    log.changes.removeCleanedFiles()
    const input = {
      ...limits,
      directory: log.directory,
      sources: plan.sources,
      missing: log.missing,
      firstDirtyOffset,
      nowMs,
      // A missing segment that returns must not bring back a deleted key.
      tombstonesDueMs: log.missing.length > 0 ? Number.NEGATIVE_INFINITY : tombstonesDueMs,
      evidence: options.evidence,
      endOffset: plan.endOffset,
      packedLastOfProducers: log.producers.packLastOfEach(),
    }
    const stop = AbortSignal.any([signal, overtaken.signal])
    const running = threads.run(compactionJob, input, { onReport, signal: stop, costPerSecondMax: bytesPerSecondMax })
    // A failed segment replacement stops the job, so its error takes precedence over the job's error.
    const result = await running.finally(() => replaced)
    // The log may have been truncated after the last step. Records appended since then are not compacted.
    if (overtaken.signal.aborted || log.isTruncatedSince(plan)) return { kind: 'overtaken' }
    return signal.aborted ? { kind: 'stopped' } : { kind: 'compacted', ...result }
  } catch (error) {
    if (signal.aborted) return { kind: 'stopped' }
    // Ignore errors after a concurrent truncation, which can make a segment appear corrupt to the job.
    if (error instanceof JobStoppedError || isMissing(error) || log.isTruncatedSince(plan)) return { kind: 'overtaken' }
    throw error
  } finally {
    if (!log.isOffline) log.changes.removeCleanedFiles()
  }
}

/** Whether the error indicates that a source segment was deleted before it was read. */
function isMissing(error: unknown): boolean {
  return error instanceof JobError && error.code === 'ENOENT'
}
