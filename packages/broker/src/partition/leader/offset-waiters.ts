/**
 * A queue of batches that wait until a partition offset, such as the high watermark, has advanced past them.
 *
 * Waiters arrive in ascending offset order, so the queue is sorted. A single timer, set for the earliest deadline, serves all waiters. A
 * waiter is a callback instead of a promise, so that a request with a thousand batches needs only one promise.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'

/**
 * Waits until one batch satisfies its `acks`. The leader calls these methods while it is updating its state, so they must not access any
 * partition's log.
 */
export interface BatchWaiter {
  /** Called when the batch is appended, unless it already satisfies its `acks`. Exactly one call of `settle` follows. */
  expect(): void
  /** `error` is null if the batch satisfies its `acks`. */
  settle(error: Error | null): void
}

/** A waiter that exposes a promise, for callers that await a single batch. */
export class PromiseWaiter implements BatchWaiter {
  #done: Deferred<void> | null = null

  /** A promise that settles when the batch satisfies its `acks`; null if `acks` was already satisfied at append time. */
  get whenAcknowledged(): Promise<void> | null {
    return this.#done?.promise ?? null
  }

  expect(): void {
    this.#done = deferred()
  }

  settle(error: Error | null): void {
    if (error === null) this.#done!.resolve()
    else this.#done!.reject(error)
  }
}

interface Entry {
  readonly offset: number
  readonly deadlineMs: number
  readonly waiter: BatchWaiter
  next: Entry | null
}

export class OffsetWaiters {
  readonly #clock: Clock
  readonly #timers: Timers
  #first: Entry | null = null
  #last: Entry | null = null
  #count = 0
  #timer: Timer | null = null
  #timerMs = Infinity

  constructor(options: { clock: Clock; timers: Timers }) {
    this.#clock = options.clock
    this.#timers = options.timers
  }

  get count(): number {
    return this.#count
  }

  /**
   * Settles the waiter when `passed` is called with this offset or a higher one. Otherwise fails it with REQUEST_TIMED_OUT, or with the
   * error passed to `fail`.
   */
  add(waiter: BatchWaiter, { offset, timeoutMs }: { readonly offset: number; readonly timeoutMs: number }): void {
    const deadlineMs = timeoutMs === Infinity ? Infinity : Math.ceil(this.#clock.monotonicMs() + timeoutMs)
    waiter.expect()
    this.#enqueue({ offset, deadlineMs, waiter, next: null })
    this.#setTimer(deadlineMs)
  }

  /** Completes the waiters up to `offset`. */
  passed(offset: number): void {
    for (let entry = this.#first; entry !== null && entry.offset <= offset; entry = this.#first) {
      this.#first = entry.next
      if (entry.next === null) this.#last = null
      // Unlink the entry. Otherwise an entry in V8's old generation would keep all later entries alive until the next full collection.
      entry.next = null
      this.#count--
      entry.waiter.settle(null)
    }
  }

  fail(error: Error): void {
    for (const { waiter } of this.#takeAll()) waiter.settle(error)
  }

  /** Checks that every waiter's offset is above `passedOffset` and not beyond the log end offset. O(waiters). */
  verify({ passedOffset, logEndOffset }: { readonly passedOffset: number; readonly logEndOffset: number }): void {
    for (const { offset } of this.#entries()) {
      assert(offset > passedOffset, 'A waiter must not remain queued after its offset has been reached')
      assert(offset <= logEndOffset, "A waiter's offset must not exceed the log end offset")
    }
  }

  #enqueue(entry: Entry): void {
    const last = this.#last
    assert(last === null || last.offset <= entry.offset, 'Waiters must be added in ascending offset order')
    if (last === null) this.#first = entry
    else last.next = entry
    this.#last = entry
    this.#count++
  }

  #entries(): Entry[] {
    const entries: Entry[] = []
    for (let entry = this.#first; entry !== null; entry = entry.next) entries.push(entry)
    return entries
  }

  #takeAll(): Entry[] {
    const entries = this.#entries()
    this.#first = null
    this.#last = null
    this.#count = 0
    this.#timer?.cancel()
    this.#timer = null
    this.#timerMs = Infinity
    return entries
  }

  #setTimer(deadlineMs: number): void {
    if (deadlineMs >= this.#timerMs) return
    this.#timer?.cancel()
    this.#timerMs = deadlineMs
    this.#timer = this.#timers.after(Math.max(0, deadlineMs - this.#clock.monotonicMs()), this.#expire.bind(this))
  }

  /**
   * Fails the waiters that have timed out. The timer is not cancelled when waiters complete, so it may fire for a completed waiter; it is
   * then rescheduled here.
   */
  #expire(): void {
    const nowMs = this.#clock.monotonicMs()
    const entries = this.#takeAll()
    const remaining = entries.filter(({ deadlineMs }) => deadlineMs > nowMs)
    for (const entry of remaining) this.#enqueue({ ...entry, next: null })
    this.#setTimer(remaining.reduce((least, { deadlineMs }) => Math.min(least, deadlineMs), Infinity))
    for (const { deadlineMs, waiter } of entries)
      if (deadlineMs <= nowMs) waiter.settle(new ProtocolError('REQUEST_TIMED_OUT'))
  }
}
