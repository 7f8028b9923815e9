/** Compares a group's lag with the jobs that are left. When the queue is drained, only jobs that are due after the run may count. Pure. */
import { isAt, nameOf, type Place } from '../workloads/workload.ts'
import type { Job } from './job-history.ts'

export interface Lag extends Place {
  /** Undefined if the broker does not report it. */
  readonly lag: number | undefined
}

/** `jobs` are those that the log has, or may have. Returns the anomaly for a partition that should be drained. */
export function checkLag(jobs: readonly Job[], { lag, ...place }: Lag): string | null {
  const far = jobs.filter((job) => job.isFar && isAt(place)(job))
  const least = far.filter(({ stored }) => stored !== null).length
  if (lag === undefined) return `stalled: the group has no offset in ${nameOf(place)}`
  if (lag < least) return `wrong lag: ${nameOf(place)} has a lag of ${lag}, but ${least} jobs are not due yet`
  if (lag <= far.length) return null
  const unseen = jobs.filter(
    (job) => isAt(place)(job) && job.stored !== null && !job.isFar && job.attempts.length === 0,
  )
  return `stalled: ${nameOf(place)} has a lag of ${lag}. ${far.length} jobs are not due yet, and ${unseen.length} due ones have reached no handler`
}

/** The lag that applications and `ottla group describe` see must be the broker's. */
export function checkLibraryLag(
  lags: ReadonlyMap<string, number>,
  listed: readonly (Place & { lag: number })[],
): string[] {
  return listed
    .filter((row) => row.lag !== (lags.get(nameOf(row)) ?? row.lag))
    .map(
      (row) =>
        `wrong library lag: ${nameOf(row)} has ${lags.get(nameOf(row))} unfinished jobs, but a lag of ${row.lag}`,
    )
}
