/**
 * The producers of a run. They send single jobs, backlogs, transactions, and a schedule of delayed jobs. Each job
 * specifies how its handler behaves.
 */
import type { Random } from '@ottla/base'
import { DAY_MS } from '@ottla/base/time'
import { DELIVER_AT_HEADER } from '@ottla/broker/testing/internals.ts'
import { Producer, type ProducerRecord } from '@ottla/client/producer'
import { nameOf, type TopicPartition } from '../workloads/workload.ts'
import type { Job } from './job-history.ts'
import { EXTRA, JOBS, pause, type QueueContext, SCHEDULED } from './queue-context.ts'

type Behavior = Pick<Job, 'failures' | 'isInvalid' | 'workMs'>

const WEEK_MS = 7 * DAY_MS
const NEAR_DELAY_MS_MAX = 8_000
const SCHEDULE_MS_MAX = 15_000
const BACKLOG_JOBS_MAX = 50
const BACKLOG_ONE_IN = 15
const TRANSACTION_JOBS_MAX = 3
const TRANSACTION_TIMEOUT_MS = 4_000
const INSTANT: Behavior = { failures: 0, isInvalid: false, workMs: 0 }

export class JobSource {
  readonly #context: QueueContext
  readonly #random: Random
  readonly #producer: Producer
  readonly #sends: Promise<void>[] = []

  constructor(context: QueueContext) {
    this.#context = context
    this.#random = context.trial.random('jobs')
    this.#producer = this.#newProducer({})
  }

  /** Sends jobs. Resolves when the load has ended and every send has succeeded or failed. */
  async run(): Promise<void> {
    const { jobs } = this.#context.plan
    this.#sendSchedule()
    if (jobs.hasTransactions) this.#sends.push(this.#sendTransactions())
    const random = this.#random
    let isBacklog = jobs.hasBacklogs
    do {
      const count = 1 + (isBacklog ? random.below(BACKLOG_JOBS_MAX) : 0)
      const topic = this.#context.cluster.image.topicsByName.has(EXTRA) && random.below(3) === 0 ? EXTRA : JOBS
      const topicPartition = this.#drawPartition(topic)
      if (isBacklog) this.#context.trial.log(`a backlog of ${count} jobs is sent to ${nameOf(topicPartition)}`)
      for (let i = 0; i < count; i++) this.#send(this.#drawJob(topicPartition))
      isBacklog = jobs.hasBacklogs && random.below(BACKLOG_ONE_IN) === 0
    } while (await pause(this.#context, random.below(jobs.pauseMsMax)))
    await Promise.all(this.#sends)
    await this.#producer.close()
  }

  #newProducer(options: { transactionalId?: string; transactionTimeoutMs?: number }): Producer {
    const { client, plan } = this.#context
    return new Producer(client, {
      ...options,
      autoCreateTopics: false,
      ...(!plan.jobs.hasBatches && { batchBytesMax: 1 }),
    })
  }

  #drawJob(topicPartition: TopicPartition): Job {
    const { plan } = this.#context
    const isDelayed = plan.jobs.hasDelays && this.#random.below(4) === 0
    const isFar = isDelayed && plan.jobs.hasFarDelays && topicPartition.topic === JOBS && this.#random.below(4) === 0
    const delayMs = isFar ? WEEK_MS : isDelayed ? 1 + this.#random.below(NEAR_DELAY_MS_MAX) : 0
    return this.#add(topicPartition, { ...this.#drawBehavior(), delayMs })
  }

  #drawPartition(topic: string): TopicPartition {
    const { partitions } = this.#context.cluster.image.topicsByName.get(topic)!
    return { topic, partition: this.#random.below(partitions.length) }
  }

  #drawBehavior(): Behavior {
    const { handlers, group } = this.#context.plan
    const random = this.#random
    const oneIn = (count: number): boolean => random.below(count) === 0
    let workMs = random.below(handlers.areSlow ? 800 : 4)
    if (handlers.areLong && oneIn(10)) workMs = random.below(3 * group.lockMs)
    if (handlers.mayHang && oneIn(30)) workMs = Infinity
    let failures = handlers.mayFail && oneIn(3) ? 1 + random.below(group.deliveriesMax - 1) : 0
    if (handlers.hasPoison && oneIn(15)) failures = Infinity
    const isInvalid = handlers.hasPoison && oneIn(15)
    return { workMs, isInvalid, failures }
  }

  /**
   * Sends delayed jobs with due times in random order, followed by one job without a delay. As with cron, many jobs may
   * share a due time.
   */
  #sendSchedule(): void {
    const { plan, trial } = this.#context
    const { scheduledCount, hasFarDelays } = plan.jobs
    if (scheduledCount === 0) return
    const random = trial.random('schedule')
    const times = trial.pick('schedule:due-times', [scheduledCount, 1, 4])
    const delaysMs = Array.from({ length: times }, () => 1 + random.below(SCHEDULE_MS_MAX))
    const topicPartition = { topic: SCHEDULED, partition: 0 }
    for (let i = 0; i < scheduledCount; i++) {
      const delayMs = hasFarDelays && random.below(2) === 0 ? WEEK_MS : delaysMs[random.below(times)]!
      this.#send(this.#add(topicPartition, { ...INSTANT, delayMs }))
    }
    this.#send(this.#add(topicPartition, { ...INSTANT, delayMs: 0 }))
    trial.log(`${scheduledCount} jobs are scheduled`)
  }

  async #sendTransactions(): Promise<void> {
    const { plan, trial } = this.#context
    const producer = this.#newProducer({ transactionalId: 'jobs', transactionTimeoutMs: TRANSACTION_TIMEOUT_MS })
    while (await pause(this.#context, this.#random.below(2 * plan.jobs.pauseMsMax))) {
      const isAborted = this.#random.below(5) === 0
      const jobs = Array.from({ length: 1 + this.#random.below(TRANSACTION_JOBS_MAX) }, () => {
        return this.#add(this.#drawPartition(JOBS), { ...this.#drawBehavior(), delayMs: 0, isAborted })
      })
      const committed = producer.transaction(async (transaction) => {
        const results = await Promise.all(jobs.map((job) => transaction.send(job.topic, this.#recordOf(job))))
        if (isAborted) throw new Error('The application aborts the transaction')
        return results
      })
      const results = await committed.catch(() => [])
      for (const [i, { offset }] of results.entries()) this.#stored(jobs[i]!, offset)
      trial.count(results.length > 0 ? 'jobs committed' : 'jobs aborted')
    }
    await producer.close()
  }

  #add(topicPartition: TopicPartition, { delayMs, ...rest }: Behavior & { delayMs: number; isAborted?: boolean }): Job {
    const { cluster, history } = this.#context
    const job: Job = {
      ...topicPartition,
      id: history.jobs.length,
      topicId: cluster.image.topicsByName.get(topicPartition.topic)!.id,
      dueMs: cluster.time.monotonicMs() + delayMs,
      isFar: delayMs === WEEK_MS,
      isAborted: false,
      ...rest,
      attempts: [],
      stored: null,
    }
    history.jobs.push(job)
    return job
  }

  #recordOf({ id, partition, dueMs }: Job): ProducerRecord {
    const { time } = this.#context.cluster
    const delayMs = Math.round(dueMs - time.monotonicMs())
    const headers = delayMs > 0 ? [{ key: DELIVER_AT_HEADER, value: String(time.wallMs() + delayMs) }] : []
    return { partition, value: String(id), headers }
  }

  #send(job: Job): void {
    const sent = this.#producer.send(job.topic, this.#recordOf(job)).then(
      ({ offset }) => this.#stored(job, offset),
      (error: Error) => this.#context.trial.log(`job ${job.id} is not acknowledged: ${error.message}`),
    )
    this.#sends.push(sent)
  }

  #stored(job: Job, offset: number): void {
    job.stored = { offset, atMs: this.#context.cluster.time.monotonicMs() }
  }
}
