/**
 * Owns one compaction of one log on the event loop: it starts the job (compact.ts) in a thread, and replaces segments
 * as soon as their cleaned segment is complete. If the log is truncated, deleted or closed meanwhile, the compaction
 * ends; the segments that it has replaced until then stay.
 */
import { JobError, JobStoppedError, type Threads } from '@ottla/base/threads'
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
  readonly deletionsDueMs: number
  /** `log.cleaner.io.max.bytes.per.second`, for reads and writes together. */
  readonly bytesPerSecondMax: number
  readonly signal: AbortSignal
  /** Whether the topic is still compacted. Once it is not, nothing more is removed, and the compaction is overtaken. Default: it is. */
  readonly isWanted?: () => boolean
  /**
   * Called before a segment is replaced by one without some deletions, all of them below `endOffset`. Resolves when that is
   * durable.
   */
  readonly onDeletionsRemoved: (endOffset: number) => Promise<void>
}

export type CompactionOutcome =
  | ({ readonly kind: 'compacted' } & CompactionResult)
  /** The log's segments were removed or cut meanwhile, or the log is not in use any more. */
  | { readonly kind: 'overtaken' }
  /** The signal aborted. */
  | { readonly kind: 'stopped' }

/**
 * When the promise settles, the job has ended and its temporary files are removed. Rejects with JobError,
 * LogOfflineError.
 */
export async function compactLog(log: Log, options: CompactLogOptions): Promise<CompactionOutcome> {
  const { threads, limits, firstDirtyOffset, nowMs, deletionsDueMs, signal, bytesPerSecondMax } = options
  const plan = log.compactableBelow(options.belowOffset)
  const overtaken = new AbortController()
  const replace = async (cleaned: CleanedSegment): Promise<void> => {
    const isOver = () => {
      if (options.isWanted?.() === false) overtaken.abort()
      return signal.aborted || overtaken.signal.aborted
    }
    if (isOver()) return
    if (cleaned.removedDeletionsEnd > 0 && log.isUsable) await options.onDeletionsRemoved(cleaned.removedDeletionsEnd)
    if (!isOver() && !(await log.changes.replaceCompacted(cleaned, plan))) overtaken.abort()
  }
  // One after the other, while the thread cleans the next segments.
  let replaced = Promise.resolve()
  const onReport = (cleaned: CleanedSegment) => {
    replaced = replaced.then(() => replace(cleaned))
    replaced.catch(() => overtaken.abort())
  }
  try {
    // Files of an earlier compaction whose log failed. Recovery would take them for a sign that this one had not
    // finished.
    log.changes.removeCleanedFiles()
    const input = {
      ...limits,
      directory: log.directory,
      sources: plan.sources,
      firstDirtyOffset,
      nowMs,
      deletionsDueMs,
      endOffset: plan.endOffset,
      lastOfProducers: log.producers.lastOfEach(),
    }
    const stop = AbortSignal.any([signal, overtaken.signal])
    const running = threads.run(compactionJob, input, { onReport, signal: stop, costPerSecondMax: bytesPerSecondMax })
    // Its error is the reason why the job was stopped.
    const result = await running.finally(() => replaced)
    // A truncation after the last step: the records that were appended since are not compacted.
    if (overtaken.signal.aborted || log.isCutSince(plan)) return { kind: 'overtaken' }
    return signal.aborted ? { kind: 'stopped' } : { kind: 'compacted', ...result }
  } catch (error) {
    if (signal.aborted) return { kind: 'stopped' }
    // A segment that is truncated while the job reads it looks damaged.
    if (error instanceof JobStoppedError || isMissing(error) || log.isCutSince(plan)) return { kind: 'overtaken' }
    throw error
  } finally {
    if (!log.isOffline) log.changes.removeCleanedFiles()
  }
}

/** A source was removed before it was read. */
function isMissing(error: unknown): boolean {
  return error instanceof JobError && error.code === 'ENOENT'
}
