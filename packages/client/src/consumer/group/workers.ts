/**
 * Runs a handler concurrently for the batches of several partitions. Each worker processes one batch after another. A
 * partition has only one worker at a time, which preserves record order. With a single worker, the partitions are
 * served round-robin.
 *
 * At most one worker waits for records. When that worker receives a batch, it starts the next worker, up to
 * `concurrency`. A large `concurrency` therefore costs nothing under low load.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Deliveries } from './deliveries.ts'
import type { Delivery } from './delivery.ts'

export interface WorkersOptions {
  readonly deliveries: Deliveries
  readonly concurrency: number
  /** Waits for the next batch. */
  readonly take: (signal: AbortSignal) => Promise<Delivery>
  /** Whether `take` would return without waiting. */
  readonly isReady: () => boolean
  readonly process: (delivery: Delivery) => Promise<void>
}

export class Workers {
  readonly #options: WorkersOptions
  readonly #stopping = new AbortController()
  readonly #ended: Deferred<void> = deferred<void>()
  #failure: { readonly error: unknown } | null = null
  #runningCount = 0
  /** The number of workers that are waiting for records. It exceeds 1 only briefly. */
  #waitingCount = 0

  constructor(options: WorkersOptions) {
    this.#options = options
  }

  /**
   * Runs until the first error, or until the signal aborts. Each worker then finishes its current record. Rejects with
   * the error, or with the signal's reason.
   */
  async run(signal: AbortSignal | undefined): Promise<never> {
    signal?.throwIfAborted()
    const abort = (): void => this.#stop(signal?.reason)
    signal?.addEventListener('abort', abort, { once: true })
    this.#start()
    await this.#ended.promise
    signal?.removeEventListener('abort', abort)
    throw this.#failure!.error
  }

  #stop(error: unknown): void {
    if (this.#failure !== null) return
    this.#failure = { error }
    this.#options.deliveries.drain()
    this.#stopping.abort(error)
  }

  #start(): void {
    this.#runningCount++
    void this.#work()
  }

  async #work(): Promise<void> {
    try {
      while (this.#failure === null && (this.#waitingCount === 0 || this.#options.isReady())) {
        const delivery = await this.#take()
        if (this.#waitingCount === 0 && this.#runningCount < this.#options.concurrency) this.#start()
        await this.#process(delivery)
      }
    } catch (error) {
      this.#stop(error)
    }
    this.#runningCount--
    if (this.#runningCount === 0) this.#ended.resolve()
  }

  async #take(): Promise<Delivery> {
    this.#waitingCount++
    try {
      return await this.#options.take(this.#stopping.signal)
    } finally {
      this.#waitingCount--
    }
  }

  async #process(delivery: Delivery): Promise<void> {
    const { process, deliveries } = this.#options
    try {
      await process(delivery)
    } catch (error) {
      // The workers are stopped before the batch is requeued, because a waiting worker would otherwise take it.
      this.#stop(error)
    } finally {
      deliveries.end(delivery)
    }
  }
}
