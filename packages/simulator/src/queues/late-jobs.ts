/** Finds due jobs that stay undelivered while an idle worker is fetching from their partition. Pure. */
import { isAt, nameOf, type TopicPartition } from '../workloads/workload.ts'
import { type Job, type JobHistory, jobName, seconds } from './job-history.ts'

export const LATE_MS = 2_000

/** A period of `LATE_MS` in which an idle worker received no job from a partition. */
export interface Shortage extends TopicPartition {
  readonly worker: string
  readonly atMs: number
}

export interface LateJobsOptions {
  readonly jobs: readonly Job[]
  readonly shortages: readonly Shortage[]
  /** `share.record.lock.duration.ms` */
  readonly lockMs: number
}

export function checkLateJobs(history: JobHistory, { jobs, shortages, lockMs }: LateJobsOptions): string[] {
  for (const shortage of shortages) {
    const { worker, atMs } = shortage
    const fromMs = atMs - LATE_MS
    // Exclude jobs that may still be locked because their delivery or release was lost in an outage.
    const mayBeLocked = ({ dueMs }: Job): boolean =>
      history.isDisturbed(Math.max(dueMs, fromMs - lockMs), atMs) || history.hasKill(fromMs, atMs)
    const waiting = jobs.filter(isAt(shortage)).filter((job) => waitsThroughout(job, fromMs, atMs))
    const late = waiting.filter((job) => !mayBeLocked(job))
    if (late.length === 0) continue
    return [
      `late: at ${seconds(atMs)}, ${late.length} jobs of ${nameOf(shortage)} have waited ${LATE_MS} ms while ${worker} was idle. ` +
        `The first is ${jobName(late[0]!)}`,
    ]
  }
  return []
}

/**
 * Whether the job was available during the whole period. This requires a later delivery attempt, which proves that the
 * job was not archived.
 */
function waitsThroughout({ stored, dueMs, attempts }: Job, fromMs: number, toMs: number): boolean {
  const next = attempts.findIndex(({ startMs }) => startMs > toMs)
  if (stored === null || next < 0) return false
  const before = attempts[next - 1]
  if (before === undefined) return Math.max(stored.atMs, dueMs) <= fromMs
  return before.outcome === 'released' && before.endMs <= fromMs
}
