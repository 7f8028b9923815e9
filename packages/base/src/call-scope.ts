/**
 * Detects whether code is running inside a call that has not finished, directly or after any number of awaits. A
 * function that waits for the call to finish needs this check, because inside the call it would deadlock. Uses
 * `node:async_hooks`.
 *
 * Node 22 retains each AsyncLocalStorage until it is disabled, and visits it for every promise in the process, so
 * unused instances are always disabled.
 */
import { AsyncLocalStorage } from 'node:async_hooks'

export class CallScope {
  readonly #calls = new AsyncLocalStorage<{ isRunning: boolean }>()
  #runningCount = 0

  async run<T>(call: () => T | Promise<T>): Promise<T> {
    const mine = { isRunning: true }
    this.#runningCount++
    try {
      return await this.#calls.run(mine, call)
    } finally {
      mine.isRunning = false
      if (--this.#runningCount === 0) this.#calls.disable()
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
  readonly #storage = new AsyncLocalStorage<Value | null>()

  constructor() {
    // Node 22 tracks promises only after the AsyncLocalStorage is first used. Inside an untracked promise, `enter`
    // would set the value for unrelated code.
    this.#storage.run(null, () => {})
  }

  /** Sets the value for the rest of the current synchronous execution, and for all asynchronous work that it starts. */
  enter(value: Value): void {
    this.#storage.enterWith(value)
  }

  get value(): Value | undefined {
    return this.#storage.getStore() ?? undefined
  }

  /** Disables the underlying storage. Call this after the last use of the value. */
  disable(): void {
    this.#storage.disable()
  }
}
