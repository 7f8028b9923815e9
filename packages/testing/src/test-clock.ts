/**
 * The clock and timers for the brokers of a test cluster. The time is the real time plus the time that the test has
 * skipped.
 */
import { type Clock, nextTurn, sleepWith, systemClock, systemTimers, type Timer, type Timers } from '@ottla/base/time'

/**
 * A timer with exactly this delay (24 days) fires on each `advance`, which awaits its callback. The brokers use this
 * delay as their retention check interval, because with a short interval they would delete records with old timestamps
 * in the middle of any test.
 */
export const AT_EACH_ADVANCE_MS = 2 ** 31 - 2

/** The number of event loop iterations to wait for work that expired timers start, such as a coordinator's write. */
const SETTLING_TURNS = 20

/**
 * The final part of an `advance`, which is applied in small steps. Must be between GRACE_MS and STALL_MS in
 * deadlines.ts.
 */
const STEPPED_MS = 2_500
const STEP_MS = 500
/** How long to wait for heartbeats, in real time. It exceeds two heartbeat intervals of a test cluster. */
const HEARTBEATS_MS = 250

interface PendingTimer {
  readonly dueMs: number
  readonly isAtEachAdvance: boolean
  readonly callback: () => unknown
  real: Timer
}

export class TestClock implements Clock, Timers {
  readonly scheduler = systemTimers.scheduler
  #wallSkippedMs = 0
  #monotonicSkippedMs = 0
  readonly #pending = new Set<PendingTimer>()

  /** How far the wall clock is ahead of the real time. */
  get skippedMs(): number {
    return this.#wallSkippedMs
  }

  wallMs(): number {
    return systemClock.wallMs() + this.#wallSkippedMs
  }

  monotonicMs(): number {
    return systemClock.monotonicMs() + this.#monotonicSkippedMs
  }

  after(delayMs: number, callback: () => void): Timer {
    const timer: PendingTimer = {
      dueMs: this.monotonicMs() + delayMs,
      isAtEachAdvance: delayMs === AT_EACH_ADVANCE_MS,
      callback,
      real: systemTimers.after(delayMs, () => this.#fire(timer)),
    }
    this.#pending.add(timer)
    return { cancel: () => this.#cancel(timer) }
  }

  endOfTurn(callback: () => void): void {
    systemTimers.endOfTurn(callback)
  }

  soon(callback: () => void): void {
    systemTimers.soon(callback)
  }

  sleep(delayMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<void> {
    return sleepWith((wake) => this.after(delayMs, wake), signal)
  }

  /**
   * Coordinators interpret a clock jump as a process pause, and then expire nothing during a grace period, in which
   * live members send heartbeats. The grace period is skipped in steps that are too small to look like pauses.
   */
  async advance(ms: number): Promise<void> {
    if (ms > STEPPED_MS) {
      await this.#jump(ms - STEPPED_MS)
      await systemTimers.sleep(HEARTBEATS_MS)
    }
    for (let leftMs = Math.min(ms, STEPPED_MS); leftMs > 0; leftMs -= STEP_MS)
      await this.#jump(Math.min(leftMs, STEP_MS))
    await Promise.all(
      [...this.#pending].filter(({ isAtEachAdvance }) => isAtEachAdvance).map((timer) => this.#fire(timer)),
    )
  }

  /** Resets the wall clock to the real time. The monotonic clock never moves backwards. */
  resetWall(): void {
    this.#wallSkippedMs = 0
  }

  /** Moves the clock forward and fires the expired timers in deadline order, each only once. */
  async #jump(ms: number): Promise<void> {
    this.#wallSkippedMs += ms
    this.#monotonicSkippedMs += ms
    for (const timer of [...this.#pending].toSorted((a, b) => a.dueMs - b.dueMs)) {
      if (timer.isAtEachAdvance || !this.#pending.has(timer)) continue
      timer.real.cancel()
      const leftMs = timer.dueMs - this.monotonicMs()
      if (leftMs > 0) timer.real = systemTimers.after(leftMs, () => this.#fire(timer))
      else this.#fire(timer)
    }
    for (let turn = 0; turn < SETTLING_TURNS; turn++) await nextTurn(systemTimers)
  }

  #fire(timer: PendingTimer): unknown {
    if (!this.#pending.has(timer)) return
    this.#cancel(timer)
    return timer.callback()
  }

  #cancel(timer: PendingTimer): void {
    timer.real.cancel()
    this.#pending.delete(timer)
  }
}
