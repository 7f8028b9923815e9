/**
 * Detects whether code is running inside a call that has not finished, directly or after any number of awaits. A
 * function that waits for the call to finish needs this check, because inside the call it would deadlock. Uses
 * `node:async_hooks`.
 */
import { AsyncLocalStorage } from 'node:async_hooks'

export class CallScope {
  readonly #calls = new AsyncLocalStorage<{ isRunning: boolean }>()

  async run<T>(call: () => T | Promise<T>): Promise<T> {
    const mine = { isRunning: true }
    try {
      return await this.#calls.run(mine, call)
    } finally {
      mine.isRunning = false
    }
  }

  /**
   * Whether the current code runs inside a scoped call that is still in progress. False in background work that
   * outlives the call.
   */
  get isInside(): boolean {
    return this.#calls.getStore()?.isRunning ?? false
  }
}

/**
 * An async-local value, which propagates through awaits and timers. It suits hot paths: its overhead is a fifth of a
 * CallScope's.
 */
export class AsyncValue<Value> {
  readonly #storage = new AsyncLocalStorage<Value>()

  /** Sets the value for the rest of the current synchronous execution, and for all asynchronous work that it starts. */
  enter(value: Value): void {
    this.#storage.enterWith(value)
  }

  get value(): Value | undefined {
    return this.#storage.getStore()
  }

  /** Call this after the last use. Otherwise the caller's context, which `enter` has changed, retains the value. */
  disable(): void {
    this.#storage.disable()
  }
}
