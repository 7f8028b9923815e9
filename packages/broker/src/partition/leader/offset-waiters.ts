/**
 * The `acks=all` produce requests that wait until the high watermark of one partition reaches an offset.
 *
 * Waiters arrive in ascending offset order, so the queue is sorted. One timer, for the earliest deadline, serves all of them. Requests of
 * one turn with the same offset and deadline share one promise.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'

interface Waiter {
  readonly offset: number
  readonly deadlineMs: number
  readonly done: Deferred<void>
}

export class OffsetWaiters {
  readonly #clock: Clock
  readonly #timers: Timers
  #waiters: Waiter[] = []
  #head = 0
  #timer: Timer | null = null
  #timerMs = Infinity

  constructor(options: { clock: Clock; timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  get count(): number {
    return this.#waiters.length - this.#head
  }

  /**
   * Resolves when `passed` is called with this offset or a higher one. Rejects with REQUEST_TIMED_OUT, or with the error passed to `fail`.
   */
  wait(offset: number, timeoutMs: number): Promise<void> {
    const deadlineMs = Math.ceil(this.#clock.monotonicMs() + timeoutMs)
    const last = this.count > 0 ? this.#waiters[this.#waiters.length - 1]! : null
    assert(last === null || last.offset <= offset, 'Waiters are added in ascending offset order')
    if (last !== null && last.offset === offset && last.deadlineMs === deadlineMs) return last.done.promise
    const waiter = { offset, deadlineMs, done: deferred<void>() }
    this.#waiters.push(waiter)
    this.#setTimer(deadlineMs)
    return waiter.done.promise
  }

  /** Completes the waiters up to `offset`. */
  passed(offset: number): void {
    while (this.count > 0 && this.#waiters[this.#head]!.offset <= offset) this.#waiters[this.#head++]!.done.resolve()
    this.#compact()
  }

  fail(error: Error): void {
    const failed = this.#waiters.slice(this.#head)
    this.#waiters = []
    this.#head = 0
    this.#clearTimer()
    for (const waiter of failed) waiter.done.reject(error)
  }

  /** Checks that no waiter has an offset that `passed` has reached, or that is beyond the log end. O(waiters). */
  verify({ passedOffset, logEndOffset }: { readonly passedOffset: number; readonly logEndOffset: number }): void {
    let lastOffset = passedOffset + 1
    for (const { offset } of this.#waiters.slice(this.#head)) {
      assert(offset > passedOffset, 'No waiter is left for an offset that has been passed')
      assert(offset >= lastOffset && offset <= logEndOffset, 'Waiters are in the order of the log')
      lastOffset = offset
    }
  }

  #compact(): void {
    if (this.count === 0) {
      this.#waiters.length = 0
      this.#head = 0
    } else if (this.#head > 1024) {
      this.#waiters.splice(0, this.#head)
      this.#head = 0
    }
  }

  #setTimer(deadlineMs: number): void {
    if (deadlineMs >= this.#timerMs || deadlineMs === Infinity) return
    this.#timer?.cancel()
    this.#timerMs = deadlineMs
    this.#timer = this.#timers.after(Math.max(0, deadlineMs - this.#clock.monotonicMs()), () => this.#expire())
  }

  #clearTimer(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#timerMs = Infinity
  }

  /** The timer is not cancelled when waiters complete. If it fires for a completed waiter, it is set again here. */
  #expire(): void {
    this.#clearTimer()
    const now = this.#clock.monotonicMs()
    const live = this.#waiters.slice(this.#head)
    this.#waiters = live.filter((waiter) => waiter.deadlineMs > now)
    this.#head = 0
    this.#setTimer(this.#waiters.reduce((least, waiter) => Math.min(least, waiter.deadlineMs), Infinity))
    for (const waiter of live) if (waiter.deadlineMs <= now) waiter.done.reject(new ProtocolError('REQUEST_TIMED_OUT'))
  }
}
