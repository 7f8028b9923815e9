/**
 * Keeps the known fault `graceful-stop-uses-deliveries` out of runs that still have graceful stops under load. A stop may use up one
 * delivery of each unfinished job. So it waits while some job has none to spare.
 */
import { hasOutcome, type Job } from './job-history.ts'
import type { QueueContext } from './queue-context.ts'

/** A stop is over within this time, so it does not affect jobs that are due later. */
const STOP_MS_MAX = 12_000

export class StopBudget {
  readonly #context: QueueContext
  /** How many deliveries of each job may have been used up by stops. */
  readonly #used = new Map<Job, number>()
  #isStopping = false

  constructor(context: QueueContext) {
    this.#context = context
  }

  /** Whether a job that is sent now may fail. */
  get allowsFailures(): boolean {
    return !this.#isStopping || this.#context.plan.workers.stopAtLastDelivery
  }

  /** Calls `stop` unless it has to wait. There is one stop at a time. */
  async spend(stop: () => Promise<void>): Promise<boolean> {
    const { workers, group } = this.#context.plan
    const hasSpare = (job: Job): boolean => job.failures + (this.#used.get(job) ?? 0) + 1 < group.deliveriesMax
    const affected = new Set(this.#unfinished())
    if (!workers.stopAtLastDelivery && !affected.values().every(hasSpare)) return false
    this.#isStopping = true
    await stop()
    this.#isStopping = false
    for (const job of affected.union(new Set(this.#unfinished()))) this.#used.set(job, (this.#used.get(job) ?? 0) + 1)
    return true
  }

  #unfinished(): Job[] {
    const { cluster, history, plan } = this.#context
    const untilMs = cluster.time.monotonicMs() + STOP_MS_MAX
    const isFinished = (job: Job): boolean =>
      hasOutcome(job, 'accepted') || hasOutcome(job, 'rejected') || job.attempts.length >= plan.group.deliveriesMax
    return history.jobs.filter((job) => job.dueMs < untilMs && !job.isAborted && !isFinished(job))
  }
}
