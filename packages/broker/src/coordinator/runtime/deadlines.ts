/**
 * The timers of one machine: deadlines by key, in a heap, with one real timer for all of them.
 *
 * Each heartbeat of a member moves the deadline of its session, and nearly no deadline is ever reached. So a move to a
 * later time does not touch the heap. The entry keeps its old position, and gets the new one when the old time is
 * reached. The real timer is not moved either. It fires early, finds that nothing is due, and is set again.
 *
 * After a pause of the process (SIGSTOP, a closed laptop, a blocked event loop) many deadlines have passed, but the
 * heartbeats that would have moved them still wait in the sockets. So no deadline fires before the input of the turn
 * was read. If the real timer fires much too late, no deadline fires for another `GRACE_MS`. In this time clients can
 * come back that were paused too, or whose connections broke.
 */
import { assert } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type { TimerStart } from './state-machine.ts'

/** If a timer fires later than this, the process was paused and served no client. */
const STALL_MS = 1000
const GRACE_MS = 2000
/**
 * No deadline fires later than this in a turn, so that a thousand sessions that expire together do not block other
 * work.
 */
const TURN_MS_MAX = 4

export interface DeadlinesOptions {
  readonly clock: Clock
  readonly timers: Timers
  /** Called after the deadline was removed. The function may start timers and may call `clear`. */
  readonly onDue: (timer: TimerStart) => void
}

interface Deadline {
  timer: TimerStart
  dueMs: number
  /** Determines the position in the heap: `dueMs`, or an earlier time from before the deadline was moved. */
  orderMs: number
  slot: number
}

export class Deadlines {
  readonly #options: DeadlinesOptions
  /** Bounded by the keys of the machine, that is by its members and groups. */
  readonly #byKey = new Map<string, Deadline>()
  readonly #heap: Deadline[] = []
  #real: Timer | null = null
  #realDueMs = Infinity
  #graceUntilMs = -Infinity
  #isTurnAsked = false

  constructor(options: DeadlinesOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#heap.length
  }

  start(timer: TimerStart): void {
    const dueMs = this.#options.clock.monotonicMs() + Math.max(0, timer.afterMs)
    const known = this.#byKey.get(timer.key)
    if (known === undefined) this.#add({ timer, dueMs, orderMs: dueMs, slot: this.#heap.length })
    else {
      known.timer = timer
      known.dueMs = dueMs
      if (dueMs >= known.orderMs) return
      known.orderMs = dueMs
      this.#up(known)
    }
    this.#arm()
  }

  cancel(key: string): void {
    const deadline = this.#byKey.get(key)
    if (deadline) this.#remove(deadline)
  }

  clear(): void {
    this.#byKey.clear()
    this.#heap.length = 0
    this.#disarm()
  }

  /** For tests: asserts the invariants of the heap. O(deadlines). */
  verify(): void {
    assert(this.#heap.length === this.#byKey.size, 'Every deadline is in the heap once')
    for (const [slot, deadline] of this.#heap.entries()) {
      assert(deadline.slot === slot && deadline.orderMs <= deadline.dueMs, 'A deadline knows its place')
      const parent = this.#heap[(slot - 1) >> 1]
      assert(slot === 0 || parent!.orderMs <= deadline.orderMs, 'The heap is in order')
    }
  }

  #arm(): void {
    const first = this.#heap[0]
    if (first === undefined || this.#isTurnAsked) return
    const { clock, timers } = this.#options
    const nowMs = clock.monotonicMs()
    const atMs = Math.max(first.orderMs, this.#graceUntilMs, nowMs)
    if (atMs >= this.#realDueMs) return
    this.#disarm()
    this.#realDueMs = atMs
    this.#real = timers.after(Math.ceil(atMs - nowMs), this.#fired)
  }

  #disarm(): void {
    this.#real?.cancel()
    this.#real = null
    this.#realDueMs = Infinity
  }

  readonly #fired = (): void => {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#realDueMs > STALL_MS) this.#graceUntilMs = nowMs + GRACE_MS
    this.#disarm()
    this.#askForTurn()
  }

  #askForTurn(): void {
    this.#isTurnAsked = true
    this.#options.timers.endOfTurn(() => {
      this.#isTurnAsked = false
      this.#fireDue()
      this.#arm()
    })
  }

  #fireDue(): void {
    const { clock, onDue } = this.#options
    const startedMs = clock.monotonicMs()
    for (let nowMs = startedMs; nowMs >= this.#graceUntilMs; nowMs = clock.monotonicMs()) {
      const first = this.#heap[0]
      if (first === undefined || first.orderMs > nowMs) return
      if (nowMs - startedMs >= TURN_MS_MAX) return this.#askForTurn()
      if (first.dueMs > first.orderMs) this.#settle(first)
      else {
        this.#remove(first)
        onDue(first.timer)
      }
    }
  }

  /** Moves the first entry of the heap to the position of its new time. */
  #settle(deadline: Deadline): void {
    deadline.orderMs = deadline.dueMs
    this.#down(deadline)
  }

  #add(deadline: Deadline): void {
    this.#byKey.set(deadline.timer.key, deadline)
    this.#heap.push(deadline)
    this.#up(deadline)
  }

  #remove(deadline: Deadline): void {
    this.#byKey.delete(deadline.timer.key)
    const last = this.#heap.pop()!
    if (last === deadline) return
    this.#place(last, deadline.slot)
    this.#up(last)
    this.#down(last)
  }

  #up(deadline: Deadline): void {
    while (deadline.slot > 0) {
      const parent = this.#heap[(deadline.slot - 1) >> 1]!
      if (parent.orderMs <= deadline.orderMs) return
      this.#swap(parent, deadline)
    }
  }

  #down(deadline: Deadline): void {
    for (;;) {
      const left = this.#heap[2 * deadline.slot + 1]
      const right = this.#heap[2 * deadline.slot + 2]
      const child = right !== undefined && right.orderMs < left!.orderMs ? right : left
      if (child === undefined || child.orderMs >= deadline.orderMs) return
      this.#swap(deadline, child)
    }
  }

  #swap(left: Deadline, right: Deadline): void {
    const { slot } = left
    this.#place(left, right.slot)
    this.#place(right, slot)
  }

  #place(deadline: Deadline, slot: number): void {
    this.#heap[slot] = deadline
    deadline.slot = slot
  }
}
