/**
 * A clock and timers for deadlines, which do not count the time in which the process was stalled: by synchronous work,
 * a breakpoint, SIGSTOP, or a platform that freezes it between requests. The process could neither send a request nor
 * read a response in that time, so a timeout would blame the peer for it. Never use this for a lease, because the
 * peer's clock does not stop.
 *
 * A periodic timer detects the stalls. It runs only while the clock is in use, and does not keep the process alive.
 */
import type { Clock } from './clock.ts'
import type { Scheduler } from './scheduler.ts'
import type { Timer, Timers } from './timers.ts'

const TICK_MS = 250
/** A longer time between two ticks is a stall. */
const GAP_MS_MAX = 500
/** A stall counts as this much, so that deadlines also expire in a process that does nothing but stall. */
const STALL_MS = 50
/** A timer that is later than this lets the process read its sockets before the callback runs. */
const LATE_MS_MAX = 20

export class ActiveTime implements Clock, Timers {
  readonly #clock: Clock
  readonly #timers: Timers
  #stalledMs = 0
  /** The result of the last reading. */
  #activeMs = Number.NEGATIVE_INFINITY
  /** The last tick, by the underlying clock and by this one. */
  #tickedMs = 0
  #tickedActiveMs = 0
  #tick: Timer | null = null
  #wasRead = false
  #timerCount = 0

  constructor({ clock, timers }: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = clock
    this.#timers = timers
  }

  get scheduler(): Scheduler {
    return this.#timers.scheduler
  }

  /** The total time that this clock has left out, in ms. */
  get stalledMs(): number {
    this.monotonicMs()
    return this.#stalledMs
  }

  wallMs(): number {
    return this.#clock.wallMs()
  }

  monotonicMs(): number {
    const nowMs = this.#clock.monotonicMs()
    this.#read(nowMs)
    this.#wasRead = true
    if (this.#tick === null) this.#armTick(nowMs)
    return this.#activeMs
  }

  after(delayMs: number, callback: () => void): Timer {
    const remainingMs = this.#countDown(delayMs)
    let isPending = true
    let timer: Timer
    const end = (): boolean => {
      if (!isPending) return false
      isPending = false
      this.#timerCount--
      timer.cancel()
      return true
    }
    const fire = (): void => {
      if (end()) callback()
    }
    const arm = (waitMs: number): void => {
      const dueMs = this.#clock.monotonicMs() + waitMs
      timer = this.#timers.after(waitMs, () => {
        const leftMs = remainingMs()
        if (leftMs > 0) arm(leftMs)
        else if (this.#clock.monotonicMs() - dueMs > LATE_MS_MAX) this.#timers.endOfTurn(fire)
        else fire()
      })
    }
    this.#timerCount++
    arm(Math.max(0, delayMs))
    return { cancel: () => void end() }
  }

  async sleep(delayMs: number, options?: { signal?: AbortSignal }): Promise<void> {
    const remainingMs = this.#countDown(delayMs)
    this.#timerCount++
    try {
      await this.#timers.sleep(delayMs, options)
      for (let leftMs = remainingMs(); leftMs > 0; leftMs = remainingMs()) await this.#timers.sleep(leftMs, options)
    } finally {
      this.#timerCount--
    }
  }

  endOfTurn(callback: () => void): void {
    this.#timers.endOfTurn(callback)
  }

  soon(callback: () => void): void {
    this.#timers.soon(callback)
  }

  /** Cancels the periodic timer, unless a timer is pending. The next use starts it again. */
  rest(): void {
    if (this.#timerCount > 0) return
    this.#tick?.cancel()
    this.#tick = null
  }

  /**
   * Returns a function that says how much longer to wait after the underlying timer has fired. Without a stall, that
   * is 0.
   */
  #countDown(delayMs: number): () => number {
    const dueMs = this.monotonicMs() + delayMs
    let stalledMs = this.#stalledMs
    return () => {
      const leftMs = dueMs - this.monotonicMs()
      if (this.#stalledMs === stalledMs) return 0
      stalledMs = this.#stalledMs
      return leftMs
    }
  }

  /**
   * A reading does not show that the event loop turns, because synchronous work may read the clock too. Only a tick
   * does.
   */
  #read(nowMs: number): void {
    const isStalled = this.#tick !== null && nowMs - this.#tickedMs > GAP_MS_MAX
    this.#activeMs = Math.max(this.#activeMs, isStalled ? this.#tickedActiveMs + STALL_MS : nowMs - this.#stalledMs)
    if (isStalled) this.#stalledMs = nowMs - this.#activeMs
  }

  #armTick(nowMs: number): void {
    this.#tickedMs = nowMs
    this.#tickedActiveMs = this.#activeMs
    this.#tick = this.#timers.after(TICK_MS, this.#onTick)
  }

  readonly #onTick = (): void => {
    const nowMs = this.#clock.monotonicMs()
    this.#read(nowMs)
    this.#tick = null
    if (this.#wasRead || this.#timerCount > 0) this.#armTick(nowMs)
    this.#wasRead = false
  }
}
