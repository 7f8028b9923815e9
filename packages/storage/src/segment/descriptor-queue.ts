/**
 * Limits how many operations of one kind, such as reads, keep files open at a time. Each has at most two files open.
 * The limit may change, but is at least 1, so the queue always advances.
 */
import { assert, BoundedQueue, type Counter, deferred } from '@ottla/base'

/** It is never reached in practice, because the memory for requests limits the callers. */
const WAITING_MAX = 2 ** 24

export class DescriptorQueue {
  readonly #runningMax: () => number
  readonly #waits: Counter
  readonly #waiting = new BoundedQueue<() => void>({ lengthMax: WAITING_MAX })
  #running = 0

  constructor(runningMax: () => number, waits: Counter) {
    this.#runningMax = runningMax
    this.#waits = waits
  }

  /** Calls `operation` immediately if it need not wait. It must not wait for another queued operation. */
  run<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#waiting.length === 0 && this.#mayStart()) return this.#start(operation)
    this.#waits.add()
    const { promise, resolve } = deferred<T>()
    const isQueued = this.#waiting.push(() => resolve(this.#start(operation)))
    assert(isQueued, 'The number of operations that wait for a file descriptor must not exceed the limit')
    return promise
  }

  #mayStart(): boolean {
    return this.#running < this.#runningMax()
  }

  async #start<T>(operation: () => Promise<T>): Promise<T> {
    this.#running++
    try {
      return await operation()
    } finally {
      this.#running--
      while (this.#waiting.length > 0 && this.#mayStart()) this.#waiting.shift()!()
    }
  }
}
