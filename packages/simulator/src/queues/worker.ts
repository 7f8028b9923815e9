/**
 * One worker process, written as docs/develop/consumers.md recommends: `forEach` with a handler, and abort, wait and
 * close for a graceful shutdown.
 */
import { deferred } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { ShareConsumer, type ShareRecord } from '@ottla/client/consumer'
import { nameOf, type TopicPartition } from '../workloads/workload.ts'
import { type Attempt, type Job, jobName } from './job-history.ts'
import { GROUP, type QueueContext } from './queue-context.ts'

/** The grace period after which a worker that has not stopped is killed. */
const GRACE_MS = 6_000
/** The interval at which a slow handler checks for cancellation. */
const WORK_STEP_MS = 400

export class Worker {
  /** The name of the worker, which is also the name of its host. */
  readonly name: string
  readonly topics: readonly string[]
  /** The time by which all of the worker's records have been released. */
  releasedMs = Infinity
  readonly #context: QueueContext
  readonly #stopping = new AbortController()
  readonly #exited = deferred<void>()
  readonly #running = new Set<Attempt>()
  /** For each partition, the time since which the worker has fetched from it without receiving a job. */
  readonly #quietSinceMs = new Map<string, number>()
  #client: Client | null = null
  #consumer: ShareConsumer | null = null
  #freeSinceMs = Infinity
  /**
   * The last time at which a handler had to wait for a record. All records that the worker holds were acquired after
   * this time.
   */
  #heldSinceMs = 0

  constructor(context: QueueContext, topics: readonly string[]) {
    this.#context = context
    this.topics = topics
    const { host, client } = context.cluster.clients.open({ signal: this.#stopping.signal })
    this.name = host
    context.trial.log(`${host} starts as a worker for ${topics.join(', ')}`)
    void client
      .then(
        (opened) => this.#work(opened),
        (error: Error) => context.trial.log(`${host} cannot connect: ${error.message}`),
      )
      .then(() => this.#exit(0))
  }

  get hasExited(): boolean {
    return this.releasedMs < Infinity
  }

  /**
   * The start of the current period in which `forEach` has had an idle handler, or Infinity if all handlers are busy.
   */
  get freeSinceMs(): number {
    return this.#stopping.signal.aborted ? Infinity : this.#freeSinceMs
  }

  get assignment(): readonly TopicPartition[] {
    return this.#consumer?.assignment ?? []
  }

  /**
   * Returns the partitions that have delivered no job to an idle handler since `sinceMs`. A worker reads every
   * partition of its topics that is `assigned` to any worker. The partitions are observed only during calls of this
   * method.
   */
  quietPartitions(sinceMs: number, assigned: readonly TopicPartition[]): TopicPartition[] {
    const assignment = assigned.filter(({ topic }) => this.assignment.length > 0 && this.topics.includes(topic))
    const names = new Set(assignment.map(nameOf))
    for (const name of this.#quietSinceMs.keys()) if (!names.has(name)) this.#quietSinceMs.delete(name)
    for (const name of names) if (!this.#quietSinceMs.has(name)) this.#quietSinceMs.set(name, this.#nowMs)
    if (this.freeSinceMs > sinceMs) return []
    return assignment.filter((topicPartition) => this.#quietSinceMs.get(nameOf(topicPartition))! <= sinceMs)
  }

  /** Stops the worker as an orchestrator does: with SIGTERM, and with SIGKILL after the grace period. */
  async stop(): Promise<void> {
    const { cluster, trial } = this.#context
    trial.log(`${this.name} stops gracefully`)
    trial.count('worker stopped')
    this.#stopping.abort()
    const timer = cluster.time.after(GRACE_MS, () => this.kill({ isHostLost: false }))
    await this.#exited.promise
    timer.cancel()
  }

  /**
   * Kills the worker. If its host is lost too, the brokers see no connection reset. Either way, its locks are held until
   * they expire, because they are shorter than the grace period for a reconnect.
   */
  kill({ isHostLost }: { readonly isHostLost: boolean }): void {
    if (this.hasExited) return
    const { cluster, trial, history, plan } = this.#context
    trial.log(`${this.name} ${isHostLost ? 'loses its host' : 'is killed'}`)
    trial.count('worker killed')
    for (const attempt of this.#running) this.#end(attempt, 'killed')
    if (isHostLost) cluster.network.cut(this.name)
    // Allow extra time before the records are considered released, because the worker's last fetch can still acquire
    // records.
    this.#exit(plan.group.lockMs + 1_000)
    history.addKill(this.name, { fromMs: this.#nowMs, toMs: this.releasedMs })
  }

  #exit(holdsMs: number): void {
    if (this.hasExited) return
    this.releasedMs = this.#nowMs + holdsMs
    this.#context.cluster.clients.crash(this.name)
    // Abort explicitly, because the promise callbacks of a killed process still run and could open new connections.
    this.#stopping.abort()
    void this.#client?.[Symbol.asyncDispose]()
    this.#exited.resolve()
  }

  async #work(client: Client): Promise<void> {
    const { recordsMax, concurrency, backoffMs } = this.#context.plan.workers
    const { signal } = this.#stopping
    this.#client = client
    if (this.hasExited) return await client[Symbol.asyncDispose]()
    const consumer = ShareConsumer.join(client, { group: GROUP, topics: this.topics, recordsMax })
    this.#consumer = consumer
    this.#freeSinceMs = this.#nowMs
    const handler = (record: ShareRecord): Promise<void> => this.#handle(record, client.ports.timers)
    await consumer.forEach(handler, { signal, concurrency, backoffMs: () => backoffMs }).catch((error: Error) => {
      if (signal.aborted) return
      this.#context.anomalies.push(`worker failed: forEach of ${this.name} rejects with ${error.stack}`)
    })
    await consumer.leave()
    await client[Symbol.asyncDispose]()
    if (!this.hasExited) this.#context.trial.log(`${this.name} has stopped`)
  }

  async #handle(record: ShareRecord, timers: Timers): Promise<void> {
    if (this.hasExited) return
    const job = this.#context.history.jobs[Number(record.value)]!
    const attempt = this.#begin(job, record)
    const { deliveriesMax, hasDeadLetters } = this.#context.plan.group
    // Without a dead-letter topic, a job that always fails ends only by a rejection.
    const givesUp = !hasDeadLetters && job.failures >= deliveriesMax && job.attempts.length > deliveriesMax
    const fails = job.attempts.length <= job.failures && !givesUp
    const rejects = job.isInvalid || givesUp
    for (let leftMs = job.workMs; leftMs > 0 && !this.#context.draining.aborted; leftMs -= WORK_STEP_MS) {
      await timers.sleep(Math.min(leftMs, WORK_STEP_MS))
    }
    if (this.hasExited) return
    const failure = this.#stopping.signal.aborted ? 'handed back' : 'released'
    this.#end(attempt, fails ? failure : rejects ? 'rejected' : 'accepted')
    const { cluster, history, anomalies } = this.#context
    const exists = cluster.image.topicsById.has(job.topicId)
    if (record.signal.aborted && exists && !history.isDisturbed(attempt.heldSinceMs, attempt.endMs)) {
      anomalies.push(`lock lost: ${jobName(job)} on ${this.name}, without an outage: ${record.signal.reason}`)
    }
    if (job.workMs > 0) this.#context.trial.log(`${this.name} has ${attempt.outcome} job ${job.id}`)
    if (fails) throw new Error('The job has failed')
    if (rejects) record.reject()
  }

  #begin(job: Job, { deliveryCount }: ShareRecord): Attempt {
    const { history, plan, trial } = this.#context
    const startMs = this.#nowMs
    if (this.#freeSinceMs < startMs) this.#heldSinceMs = startMs
    const attempt: Attempt = {
      worker: this.name,
      heldSinceMs: this.#heldSinceMs,
      startMs,
      endMs: Infinity,
      outcome: 'running',
    }
    job.attempts.push(attempt)
    this.#running.add(attempt)
    if (this.#running.size === plan.workers.concurrency) this.#freeSinceMs = Infinity
    this.#quietSinceMs.set(nameOf(job), startMs)
    history.progressMs = startMs
    trial.log(`${this.name} starts ${jobName(job)}, delivery ${deliveryCount}`)
    return attempt
  }

  #end(attempt: Attempt, outcome: Attempt['outcome']): void {
    attempt.endMs = this.#nowMs
    attempt.outcome = outcome
    this.#running.delete(attempt)
    this.#freeSinceMs = Math.min(this.#freeSinceMs, attempt.endMs)
    this.#context.history.progressMs = attempt.endMs
    this.#context.trial.count(`job ${outcome}`)
  }

  get #nowMs(): number {
    return this.#context.cluster.time.monotonicMs()
  }
}
