/** Derives the health of a queue's workers in this process from their calls of `Queue.work`. */
import { asError } from '@ottla/base'
import { DisposedError } from '../errors.ts'

/** The state of a queue's workers in this process, for liveness and readiness probes. */
export interface QueueHealth {
  /**
   * False once the last call of `work` has ended, by an error, by its signal or by `kafka.close`. A new call makes it
   * true again. An empty or paused queue, failing jobs and an outage of the brokers leave it true. So does a handler that
   * hangs: limit that with `timeoutMs`.
   */
  readonly isLive: boolean
  /**
   * Whether `work` is running, and the coordinator has confirmed each worker's membership within the last 45 seconds.
   * False before the first worker has joined, and while a worker is draining.
   */
  readonly isReady: boolean
  /** Why the last worker has ended, or null while `isLive` is true. */
  readonly error: Error | null
}

/** One call of `Queue.work`. It has no worker while the queue is being set up. */
export interface WorkCall {
  worker: { readonly isReady: boolean } | null
}

export class WorkCalls {
  readonly #running = new Set<WorkCall>()
  #lastEnd: Error | null = null

  async run(work: (call: WorkCall) => Promise<void>): Promise<void> {
    const call: WorkCall = { worker: null }
    this.#running.add(call)
    try {
      await work(call)
      this.#lastEnd = new DisposedError('consumer')
    } catch (error) {
      this.#lastEnd = asError(error)
      throw error
    } finally {
      this.#running.delete(call)
    }
  }

  health(): QueueHealth {
    if (this.#running.size === 0) return { isLive: this.#lastEnd === null, isReady: false, error: this.#lastEnd }
    return { isLive: true, isReady: this.#running.values().every(({ worker }) => worker?.isReady), error: null }
  }
}
