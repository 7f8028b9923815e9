/**
 * Checks the outcome of each job at the end of a run. Either a handler accepted it, or the group archived it after a
 * rejection. With a dead-letter topic, an archived job has a dead letter, and a job is also archived after it reached the
 * delivery limit and every delivery reached a handler. Pure.
 */
import type { DeadRange } from '@ottla/broker/testing/internals.ts'
import { hasOutcome, type Job, type JobHistory, jobName } from './job-history.ts'

export interface DeadLetter {
  readonly atMs: number
  readonly deliveryCount: number
  readonly cause: DeadRange['cause']
}

export interface FinalState {
  /** `share.delivery.count.limit` */
  readonly deliveriesMax: number
  /** The first dead letter of each job, by job id. Null if the group has no dead-letter topic. */
  readonly letters: ReadonlyMap<number, DeadLetter> | null
  readonly logStartOffset: (job: Job) => number
  /** Whether a broker has logged that unacknowledged records were deleted. */
  readonly isDeletionReported: boolean
}

/**
 * Checks the outcomes of `jobs`. Their sends must have been acknowledged, and the group must have processed all due
 * jobs in their partitions.
 */
export function checkOutcomes(
  history: JobHistory,
  { jobs, ...state }: FinalState & { jobs: readonly Job[] },
): string[] {
  return jobs.map((job) => checkOutcome(history, job, state)).filter((anomaly) => anomaly !== null)
}

function checkOutcome(history: JobHistory, job: Job, state: FinalState): string | null {
  const { deliveriesMax, letters } = state
  const letter = letters?.get(job.id)
  const name = `${jobName(job)}, after ${countedAttempts(job)} of ${deliveriesMax} attempts,`
  const isDeleted = job.stored!.offset < state.logStartOffset(job)
  if (isDeleted && (letters === null ? state.isDeletionReported : letter?.cause === 'deleted')) return null
  // A dead letter without a value may belong to a job in a deleted topic with the same name, so it is not checked.
  if (letter !== undefined && letter.cause !== 'deleted')
    return checkLetter(history, { job, letter, deliveriesMax, name })
  if (hasOutcome(job, 'accepted')) return null
  const isArchived = hasOutcome(job, 'rejected') || (letters !== null && countedAttempts(job) >= deliveriesMax)
  if (letters === null && isArchived) return null
  if (!isArchived && isDeleted) {
    return `expired: ${name} was deleted from the log without a dead letter`
  }
  if (job.isFar) return null
  if (isArchived) return `no dead letter: ${name} was archived without a dead letter`
  return `lost: ${name} is finished for the group, but was neither accepted nor dead-lettered`
}

function checkLetter(
  history: JobHistory,
  { job, letter, deliveriesMax, name }: { job: Job; letter: DeadLetter; deliveriesMax: number; name: string },
): string | null {
  if (letter.cause === 'rejected') {
    return hasOutcome(job, 'rejected') ? null : `wrong dead letter: ${name} was not rejected by any handler`
  }
  if (letter.deliveryCount < deliveriesMax) {
    return `wrong dead letter: ${name} was archived at delivery ${letter.deliveryCount}`
  }
  if (mayHaveLostDeliveries(history, job, letter.atMs)) return null
  if (hasOutcome(job, 'accepted')) return `wrong dead letter: ${name} was accepted`
  if (countedAttempts(job) > deliveriesMax) return `too many attempts: ${name} was archived`
  return countedAttempts(job) < deliveriesMax ? `unseen deliveries: ${name} was archived` : null
}

function countedAttempts({ attempts }: Job): number {
  return attempts.filter(({ outcome }) => outcome !== 'handed back').length
}

/**
 * Whether deliveries may have been lost. The delivery count increases even if the worker is killed or the response is
 * lost before a handler runs.
 */
function mayHaveLostDeliveries(history: JobHistory, { dueMs }: Job, untilMs: number): boolean {
  return history.isDisturbed(dueMs, untilMs) || history.hasKill(dueMs, untilMs)
}
