/**
 * Finds jobs that wait although a worker is free. A broker delivers the lowest available offset first. So if a free worker gets nothing
 * from its partition, or gets a later offset, the waiting jobs must be with busy workers, which may prefetch only so many. Pure.
 */
import { isAt, nameOf, type Place } from '../workloads/workload.ts'
import { type Job, type JobHistory, jobName, seconds } from './job-history.ts'

export const LATE_MS = 2_000

/** The broker had no job for a free worker below some offset of a partition. */
export interface Shortage extends Place {
  /** Infinity if the worker has got nothing for `LATE_MS`. */
  readonly belowOffset: number
  readonly worker: string
  readonly atMs: number
  /** How many records workers may hold without running them. */
  readonly prefetchedMax: number
}

export interface LateJobsOptions {
  readonly jobs: readonly Job[]
  readonly shortages: readonly Shortage[]
  /** `share.record.lock.duration.ms` */
  readonly lockMs: number
}

export function checkLateJobs(history: JobHistory, { jobs, shortages, lockMs }: LateJobsOptions): string[] {
  for (const shortage of shortages) {
    const { worker, atMs, prefetchedMax, belowOffset } = shortage
    const fromMs = atMs - LATE_MS
    // A record whose delivery or release was lost in an outage stays locked.
    const mayBeLocked = ({ dueMs }: Job): boolean => history.isDisturbed(Math.max(dueMs, fromMs - lockMs), atMs)
    const waiting = jobs.filter(isAt(shortage)).filter((job) => waitsThroughout(job, fromMs, atMs))
    const late = waiting.filter((job) => job.stored!.offset < belowOffset && !mayBeLocked(job))
    if (late.length <= prefetchedMax) continue
    return [
      `late: at ${seconds(atMs)}, ${late.length} jobs of ${nameOf(shortage)} have waited for ${LATE_MS} ms, and ${worker} was free. ` +
        `Workers may prefetch ${prefetchedMax}. The first is ${jobName(late[0]!)}`,
    ]
  }
  return []
}

/** Only a later attempt proves that the job was waiting, and not archived. */
function waitsThroughout({ stored, dueMs, attempts }: Job, fromMs: number, toMs: number): boolean {
  const next = attempts.findIndex(({ startMs }) => startMs > toMs)
  if (stored === null || next < 0) return false
  const before = attempts[next - 1]
  if (before === undefined) return Math.max(stored.atMs, dueMs) <= fromMs
  return before.outcome === 'released' && before.endMs <= fromMs
}
