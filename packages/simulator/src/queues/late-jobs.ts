/**
 * Finds jobs that wait although a worker is free. A worker is starved if it has a free handler and a partition for `LATE_MS`, and gets no
 * job from it. Then no more jobs of that partition may be waiting than busy workers are allowed to prefetch. Pure.
 */
import { isAt, nameOf, type Place } from '../workloads/workload.ts'
import { type Job, jobName, seconds } from './job-history.ts'

export const LATE_MS = 3_000

export interface Starvation extends Place {
  readonly worker: string
  /** The end of the `LATE_MS`. */
  readonly atMs: number
  /** How many records the other workers may hold without running them. */
  readonly prefetchedMax: number
}

export function checkLateJobs(jobs: readonly Job[], starvations: readonly Starvation[]): string[] {
  for (const starvation of starvations) {
    const { worker, atMs, prefetchedMax } = starvation
    const late = jobs.filter(isAt(starvation)).filter((job) => waitsThroughout(job, atMs - LATE_MS, atMs))
    if (late.length <= prefetchedMax) continue
    return [
      `late: at ${seconds(atMs)}, ${late.length} jobs of ${nameOf(starvation)} have waited for ${LATE_MS} ms while ${worker} was free. ` +
        `Other workers may hold ${prefetchedMax}. The first is ${jobName(late[0]!)}`,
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
