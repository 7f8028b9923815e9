/**
 * Timers on Node's event loop. Owns the list of callbacks deferred to the end of the event loop turn. One
 * `setImmediate` runs all of them, after the sockets that were ready have been read.
 */
import { realTime, systemClock } from './clock.ts'
import { Scheduler } from './scheduler.ts'
import { sleepWith, type Timer, type Timers } from './timers.ts'

/**
 * Node's maximum timer delay. A timer with a longer delay would fire immediately, so a longer wait chains several
 * timers.
 */
const NODE_DELAY_MS_MAX = 2 ** 31 - 1

class NodeTimers implements Timers {
  readonly scheduler: Scheduler = new Scheduler({ clock: systemClock, timers: this })
  #queued: (() => void)[] = []

  after(delayMs: number, callback: () => void): Timer {
    return new NodeTimer(delayMs, callback, false)
  }

  endOfTurn(callback: () => void): void {
    if (this.#queued.push(callback) === 1) realTime.setImmediate(this.#runQueued)
  }

  /** Uses `process.nextTick`, whose callbacks run once the microtask queue is empty. */
  soon(callback: () => void): void {
    realTime.nextTick(callback)
  }

  sleep(delayMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<void> {
    return sleepWith((wake) => new NodeTimer(delayMs, wake, true), signal)
  }

  /**
   * Callbacks added during the run are deferred to the next event loop turn, so a callback that reschedules itself
   * cannot starve the sockets.
   */
  readonly #runQueued = (): void => {
    const callbacks = this.#queued
    this.#queued = []
    let next = 0
    try {
      while (next < callbacks.length) callbacks[next++]!()
    } finally {
      if (next < callbacks.length) this.#putBack(callbacks.slice(next))
    }
  }

  /**
   * Requeues the remaining callbacks after one has thrown. They must still run, because they belong to other callers.
   */
  #putBack(callbacks: (() => void)[]): void {
    if (this.#queued.length === 0) realTime.setImmediate(this.#runQueued)
    this.#queued = callbacks.concat(this.#queued)
  }
}

class NodeTimer implements Timer {
  #remainingMs: number
  readonly #callback: () => void
  readonly #keepsAlive: boolean
  #timeout: NodeJS.Timeout | null = null

  constructor(delayMs: number, callback: () => void, keepsAlive: boolean) {
    this.#remainingMs = Math.max(0, delayMs)
    this.#callback = callback
    this.#keepsAlive = keepsAlive
    this.#arm()
  }

  cancel(): void {
    if (this.#timeout === null) return
    realTime.clearTimeout(this.#timeout)
    this.#timeout = null
  }

  #arm(): void {
    const delayMs = Math.min(this.#remainingMs, NODE_DELAY_MS_MAX)
    this.#remainingMs -= delayMs
    this.#timeout = realTime.setTimeout(NodeTimer.#fired, delayMs, this)
    if (!this.#keepsAlive) this.#timeout.unref()
  }

  static #fired(timer: NodeTimer): void {
    timer.#timeout = null
    if (timer.#remainingMs > 0) timer.#arm()
    else timer.#callback()
  }
}

export const systemTimers: Timers = new NodeTimers()
