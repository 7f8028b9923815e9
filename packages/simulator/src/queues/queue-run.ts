/**
 * One run of a share group as a job queue. The load runs first with faults, and then without faults, to expose any
 * lasting effects of the faults.
 * Then the queue must drain, and the checkers compare the handlers' observations with the cluster's stored state.
 */
import { PLAIN_RUNS_MAX } from '@ottla/broker/testing/internals.ts'
import { listGroupOffsets } from '@ottla/client/admin'
import { mistakeIn } from '../checkers/log-lines.ts'
import { SimulatedCluster } from '../cluster.ts'
import { paceOf } from '../pace.ts'
import type { Trial } from '../search/trial.ts'
import { isAt, nameOf, type TopicPartition } from '../workloads/workload.ts'
import { type Attempt, type Job, JobHistory, jobName, seconds } from './job-history.ts'
import { JobSource } from './job-source.ts'
import { checkLateJobs } from './late-jobs.ts'
import { runOutage } from './outage.ts'
import { checkOutcomes } from './outcome-checks.ts'
import { GROUP, type QueueContext } from './queue-context.ts'
import { queuePlan } from './queue-plan.ts'
import { brokerSettings, SESSION_TIMEOUT_MS, setUpQueue } from './queue-setup.ts'
import { jobPartitions, logStartOffset, readDeadLetters, readLags } from './queue-state.ts'
import { TopicOperator } from './topic-operator.ts'
import { WorkerFleet } from './worker-fleet.ts'

const STEP_MS = 250
/** How long the load continues after the cluster has recovered. */
const CALM_MS = 12_000
/** The timeout for all sends to complete. */
const WAIT_MS_MAX = 60_000
/** The extra time to wait after the session and the locks of a dead worker have expired. */
const STALL_MARGIN_MS = 4_000

/** Wall clocks have a resolution of one millisecond. */
const CLOCK_RESOLUTION_MS = 1

export async function runQueue(trial: Trial): Promise<string[]> {
  const anomalies: string[] = []
  const { seed } = trial
  const brokers = trial.pick('three-brokers', [1, 3])
  const settings = brokerSettings(trial, brokers)
  const cluster = await SimulatedCluster.start({ seed, trial, brokers, settings, pace: paceOf(seed, null) })
  const runsMax = cluster.probes!.of(0, () => false).knob('share.snapshot-runs-max') ?? PLAIN_RUNS_MAX
  const plan = queuePlan(trial, runsMax < PLAIN_RUNS_MAX)
  const client = await cluster.client()
  const draining = new AbortController()
  const context = { cluster, trial, plan, client, anomalies, history: new JobHistory(), draining: draining.signal }
  await cluster.time.until(setUpQueue(context))
  await new QueueRun(context, draining).run()
  return anomalies
}

class QueueRun {
  readonly #context: QueueContext
  readonly #draining: AbortController
  readonly #fleet: WorkerFleet
  #failedWrites = 0
  /** The number of failed share-partition state writes that did not coincide with an outage. */
  #unexplainedWrites = 0

  constructor(context: QueueContext, draining: AbortController) {
    this.#context = context
    this.#draining = draining
    this.#fleet = new WorkerFleet(context)
  }

  async run(): Promise<void> {
    const context = this.#context
    const { cluster, trial, plan, client } = context
    // Wait for the start offsets to be initialized, because a group that starts at the latest offset would skip earlier
    // jobs.
    if (plan.group.startsAtLatest) await this.#awaitOffsets()
    const parts = [new JobSource(context), this.#fleet, new TopicOperator(context)]
    const loads = Promise.all(parts.map((part) => part.run()))
    loads.catch(() => undefined)
    if (trial.pick('faults', [false, true, true, true])) await runOutage(context, () => this.#step())
    await this.#runFor(CALM_MS)
    trial.log('the load ends')
    this.#draining.abort()
    await this.#until(loads)
    await this.#check(await this.#drain())
    await this.#until(this.#fleet.stopAll())
    await cluster.time.until(client[Symbol.asyncDispose]())
    await cluster[Symbol.asyncDispose]()
  }

  async #awaitOffsets(): Promise<void> {
    const endMs = this.#nowMs + WAIT_MS_MAX
    do await this.#step(endMs)
    while ((await this.#readLags()).size < jobPartitions(this.#context.cluster).length)
  }

  /**
   * Waits until the queue is drained or the handlers have been idle for a long time. Resolves with the lag of each
   * partition.
   */
  async #drain(): Promise<ReadonlyMap<string, number>> {
    const { cluster, history, plan } = this.#context
    const lastDueMs = Math.max(this.#nowMs, ...history.jobs.map(({ dueMs, isFar }) => (isFar ? 0 : dueMs)))
    const stallMs = SESSION_TIMEOUT_MS + plan.group.lockMs + STALL_MARGIN_MS
    const endMs = lastDueMs + WAIT_MS_MAX
    for (;;) {
      await this.#runFor(2 * STEP_MS)
      const lags = await this.#readLags()
      const jobs = this.#jobsInLogs()
      const isDrained = jobPartitions(cluster).every(
        (topicPartition) => checkLag(jobs, { ...topicPartition, lag: lags.get(nameOf(topicPartition)) }) === null,
      )
      if (isDrained || this.#nowMs > Math.min(endMs, Math.max(lastDueMs, history.progressMs) + stallMs)) return lags
    }
  }

  async #check(lags: ReadonlyMap<string, number>): Promise<void> {
    const { cluster, history, plan, trial, client, anomalies } = this.#context
    for (const id of cluster.ids) {
      const mistakes = cluster.logger(id).lines.map(mistakeIn)
      anomalies.push(...mistakes.flatMap((mistake) => (mistake === null ? [] : `mistake: broker ${id}: ${mistake}`)))
      cluster.verify(id)
    }
    if (this.#unexplainedWrites > 0) {
      anomalies.push(
        `state not stored: ${this.#unexplainedWrites} writes of a share partition's state have failed without an outage`,
      )
    }
    const state = {
      deliveriesMax: plan.group.deliveriesMax,
      letters: plan.group.hasDeadLetters ? readDeadLetters(this.#context) : null,
      logStartOffset: (job: Job) => logStartOffset(cluster, job),
      isDeletionReported: trial.counts.has('share.deletion-reported'),
    }
    const [inLogs, owed] = [this.#jobsInLogs(), this.#currentJobs().filter(({ stored }) => stored !== null)]
    for (const topicPartition of jobPartitions(cluster)) {
      const wrongLag = checkLag(inLogs, { ...topicPartition, lag: lags.get(nameOf(topicPartition)) })
      if (wrongLag !== null) anomalies.push(wrongLag)
      else anomalies.push(...checkOutcomes(history, { ...state, jobs: owed.filter(isAt(topicPartition)) }))
    }
    anomalies.push(...checkAttempts(history))
    anomalies.push(
      ...checkLateJobs(history, { jobs: owed, shortages: this.#fleet.shortages, lockMs: plan.group.lockMs }),
    )
    // Skip this check if retention is enabled, because retention can change the lag at any time.
    if (plan.topics.retentionMs >= 0) return
    anomalies.push(...checkLibraryLag(lags, await cluster.time.until(listGroupOffsets(client, GROUP))))
  }

  /** Returns the jobs, excluding those of deleted topics. */
  #currentJobs(): Job[] {
    const { cluster, history } = this.#context
    return history.jobs.filter(({ topicId }) => cluster.image.topicsById.has(topicId))
  }

  #jobsInLogs(): Job[] {
    const { cluster } = this.#context
    const starts = new Map(
      jobPartitions(cluster).map((topicPartition) => [nameOf(topicPartition), logStartOffset(cluster, topicPartition)]),
    )
    return this.#currentJobs().filter((job) => (job.stored?.offset ?? Infinity) >= starts.get(nameOf(job))!)
  }

  #readLags(): Promise<Map<string, number>> {
    return this.#context.cluster.time.until(readLags(this.#context))
  }

  async #until(work: Promise<unknown>): Promise<void> {
    let isDone = false
    const done = work.finally(() => {
      isDone = true
    })
    done.catch(() => undefined)
    for (const endMs = this.#nowMs + WAIT_MS_MAX; !isDone;) await this.#step(endMs)
    await done
  }

  async #runFor(ms: number): Promise<void> {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) await this.#step()
  }

  /** Advances the time by one step. Throws if the caller's deadline has passed. */
  async #step(deadlineMs = Infinity): Promise<void> {
    const { cluster, trial, history } = this.#context
    const fromMs = this.#nowMs
    if (fromMs > deadlineMs) throw new Error(`The run is still waiting after ${WAIT_MS_MAX} ms`)
    await cluster.time.run(STEP_MS)
    this.#fleet.observe()
    const failedWrites = trial.counts.get('share.write-failed') ?? 0
    if (!history.isDisturbed(fromMs, this.#nowMs)) this.#unexplainedWrites += failedWrites - this.#failedWrites
    this.#failedWrites = failedWrites
  }

  get #nowMs(): number {
    return this.#context.cluster.time.monotonicMs()
  }
}

/**
 * Checks that no job was delivered early, delivered from an aborted transaction, or redelivered without a reason. Pure.
 */
export function checkAttempts(history: JobHistory): string[] {
  return history.jobs.flatMap((job) => {
    const redeliveries = job.attempts
      .slice(1)
      .map((next, i) => checkRedelivery(history, { job, before: job.attempts[i]!, next }))
    return [checkFirst(job), ...redeliveries].filter((anomaly) => anomaly !== null)
  })
}

function checkFirst(job: Job): string | null {
  const [first] = job.attempts
  if (first === undefined) return null
  if (job.isAborted) return `aborted job: ${jobName(job)} reached ${first.worker}, although its transaction has aborted`
  if (first.startMs >= job.dueMs - CLOCK_RESOLUTION_MS) return null
  return `early: ${jobName(job)} is due at ${seconds(job.dueMs)}, and started at ${seconds(first.startMs)}`
}

function checkRedelivery(
  history: JobHistory,
  { job, before, next }: { readonly job: Job; readonly before: Attempt; readonly next: Attempt },
): string | null {
  // Ignore this case after an outage: a worker may still buffer a record whose lock was lost, and handle it after a
  // later delivery.
  if (history.isDisturbed(next.heldSinceMs, next.startMs)) return null
  const again = `started again on ${next.worker} at ${seconds(next.startMs)}`
  if (next.startMs < before.endMs) {
    if (history.isDisturbed(before.heldSinceMs, next.startMs)) return null
    return `twice at once: ${jobName(job)} has been running on ${before.worker} since ${seconds(before.startMs)}, and ${again}`
  }
  const isFinished = before.outcome === 'accepted' || before.outcome === 'rejected'
  if (!isFinished || history.mayBeUnacknowledged(before)) return null
  return `redelivered: ${jobName(job)} was ${before.outcome} by ${before.worker} at ${seconds(before.endMs)}, and ${again}`
}

interface Lag extends TopicPartition {
  /** The lag, or undefined if the broker does not report it. */
  readonly lag: number | undefined
}

/**
 * Checks the group's lag for a partition that should be drained. The lag may include only jobs that are due after
 * the run. `jobs` are the jobs that are, or may be, in the log. Returns the anomaly, or null. Pure.
 */
export function checkLag(jobs: readonly Job[], { lag, ...topicPartition }: Lag): string | null {
  const far = jobs.filter((job) => job.isFar && isAt(topicPartition)(job))
  const least = far.filter(({ stored }) => stored !== null).length
  if (lag === undefined) return `stalled: the group has no offset in ${nameOf(topicPartition)}`
  if (lag < least) return `wrong lag: ${nameOf(topicPartition)} has a lag of ${lag}, but ${least} jobs are not due yet`
  if (lag <= far.length) return null
  const unseen = jobs.filter(
    (job) => isAt(topicPartition)(job) && job.stored !== null && !job.isFar && job.attempts.length === 0,
  )
  return `stalled: ${nameOf(topicPartition)} has a lag of ${lag}. ${far.length} jobs are not due yet, and ${unseen.length} due ones have reached no handler`
}

/** Checks that the lag shown to applications and by `ottla group describe` equals the lag that the broker reports. */
function checkLibraryLag(
  lags: ReadonlyMap<string, number>,
  listed: readonly (TopicPartition & { lag: number })[],
): string[] {
  return listed
    .filter((row) => row.lag !== (lags.get(nameOf(row)) ?? row.lag))
    .map(
      (row) =>
        `wrong library lag: ${nameOf(row)} has ${lags.get(nameOf(row))} unfinished jobs, but a lag of ${row.lag}`,
    )
}
