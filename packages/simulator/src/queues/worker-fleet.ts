/**
 * Orchestrates the workers: maintains the worker count, performs rolling updates, scales the fleet and kills workers.
 * Also records the periods in which workers were starved.
 */
import type { Random } from '@ottla/base'
import { LATE_MS, type Shortage } from './late-jobs.ts'
import { EXTRA, pause, type QueueContext } from './queue-context.ts'
import { initialTopics } from './queue-setup.ts'
import { Worker } from './worker.ts'

const WORKERS_MAX = 4

export class WorkerFleet {
  readonly shortages: Shortage[] = []
  readonly #context: QueueContext
  readonly #random: Random
  /** All workers, including those that have exited. */
  readonly #workers: Worker[] = []
  #wantedCount: number

  constructor(context: QueueContext) {
    this.#context = context
    this.#random = context.trial.random('workers')
    this.#wantedCount = context.plan.workers.count
    this.#replenish()
  }

  /**
   * Manages the workers, and resolves when the load has ended. From then on, at least one worker subscribes to all
   * topics.
   */
  async run(): Promise<void> {
    const { areRolledOut, areScaled, areKilled, pauseMsMax, count } = this.#context.plan.workers
    const changes = [
      ...(areRolledOut ? [() => this.#replaceOldest()] : []),
      ...(areScaled ? [() => this.#scale()] : []),
      ...(areKilled ? [() => this.#kill()] : []),
    ]
    while (await pause(this.#context, this.#random.below(pauseMsMax))) {
      if (changes.length > 0) await changes[this.#random.below(changes.length)]!()
      this.#replenish()
    }
    this.#wantedCount = count
    this.#replenish()
    const topicCount = this.#topics.length
    if (this.#live.every(({ topics }) => topics.length < topicCount)) this.#start()
  }

  /** Samples the workers for starvation. It must be called several times per second. */
  observe(): void {
    const { cluster, plan } = this.#context
    const atMs = cluster.time.monotonicMs()
    const fromMs = atMs - LATE_MS
    const isAtLockLimit = 2 * this.#live.length * plan.workers.concurrency >= plan.group.locksMax
    const assigned = this.#live.flatMap(({ assignment }) => assignment)
    for (const worker of this.#live) {
      const seen = worker.quietPartitions(fromMs, assigned)
      if (isAtLockLimit) continue
      this.shortages.push(...seen.map((one) => ({ ...one, worker: worker.name, atMs })))
    }
  }

  /** Ends all processes at the end of the run. */
  async stopAll(): Promise<void> {
    await Promise.all(this.#live.map((worker) => worker.stop()))
  }

  get #live(): Worker[] {
    return this.#workers.filter(({ hasExited }) => !hasExited)
  }

  /**
   * The topics to which a new worker subscribes. A topic that is created during the run is included either from the
   * start or once it exists.
   */
  get #topics(): string[] {
    const { cluster, plan, trial } = this.#context
    const hasExtra =
      plan.topics.isCreated && (cluster.image.topicsByName.has(EXTRA) || trial.has('workers:subscribed-early'))
    return [...initialTopics(this.#context), ...(hasExtra ? [EXTRA] : [])]
  }

  #start(): void {
    this.#workers.push(new Worker(this.#context, this.#topics))
  }

  #replenish(): void {
    for (let count = this.#live.length; count < this.#wantedCount; count++) this.#start()
  }

  /** One step of a rolling update. The new worker starts before or after the old worker stops. */
  async #replaceOldest(): Promise<void> {
    const [oldest] = this.#live
    if (oldest === undefined) return
    if (this.#random.below(2) === 0) this.#start()
    await oldest.stop()
  }

  async #scale(): Promise<void> {
    this.#wantedCount = this.#random.below(WORKERS_MAX + 1)
    this.#context.trial.log(`the workers are scaled to ${this.#wantedCount}`)
    for (const worker of this.#live.slice(this.#wantedCount)) await worker.stop()
  }

  #kill(): void {
    const live = this.#live
    if (live.length === 0) return
    const worker = live[this.#random.below(live.length)]!
    worker.kill({ isHostLost: this.#random.below(2) === 0 })
  }
}
