/** Checks when handlers were called: never early, never for an aborted job, and never again without a reason. Pure. */
import { type Attempt, type Job, type JobHistory, jobName, seconds } from './job-history.ts'

/** Wall clocks count whole milliseconds. */
const CLOCK_RESOLUTION_MS = 1

export function checkAttempts(history: JobHistory): string[] {
  return history.jobs.flatMap((job) => {
    const repeats = job.attempts
      .slice(1)
      .map((next, i) => checkRepeat(history, { job, before: job.attempts[i]!, next }))
    return [checkFirst(job), ...repeats].filter((anomaly) => anomaly !== null)
  })
}

function checkFirst(job: Job): string | null {
  const [first] = job.attempts
  if (first === undefined) return null
  if (job.isAborted) return `aborted job: ${jobName(job)} reached ${first.worker}, although its transaction has aborted`
  if (first.startMs >= job.dueMs - CLOCK_RESOLUTION_MS) return null
  return `early: ${jobName(job)} is due at ${seconds(job.dueMs)}, and started at ${seconds(first.startMs)}`
}

function checkRepeat(
  history: JobHistory,
  { job, before, next }: { readonly job: Job; readonly before: Attempt; readonly next: Attempt },
): string | null {
  // A record whose lock is lost can wait in its worker's buffer, and start after a later delivery.
  if (history.isDisturbed(next.heldSinceMs, next.startMs)) return null
  const again = `started again on ${next.worker} at ${seconds(next.startMs)}`
  if (next.startMs < before.endMs) {
    if (history.isDisturbed(before.heldSinceMs, next.startMs)) return null
    return `twice at once: ${jobName(job)} runs on ${before.worker} since ${seconds(before.startMs)}, and ${again}`
  }
  const isFinished = before.outcome === 'accepted' || before.outcome === 'rejected'
  if (!isFinished || history.mayBeUnacknowledged(before)) return null
  return `redelivered: ${jobName(job)} was ${before.outcome} by ${before.worker} at ${seconds(before.endMs)}, and ${again}`
}
