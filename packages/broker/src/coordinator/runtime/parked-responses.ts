/**
 * Holds a state machine's responses until the state that they reflect is committed. The responses are parked in
 * increasing order of both offset and deadline, so the queue is sorted by both, and one timer for its head is enough.
 * Committed responses are passed to `send`.
 */
import { assert, type SharedLimit } from '@ottla/base'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { PendingResponse } from './state-machine.ts'

/**
 * The maximum number of steps with parked responses per partition. A step has at most one response for each member of a
 * group.
 */
export const PARKED_STEPS_MAX = 50_000
/** The maximum for all partitions of a coordinator. */
export const ALL_PARKED_STEPS_MAX = 200_000
/** A partition may always have this many, so that partitions that cannot commit do not stop the others. */
export const OWN_PARKED_STEPS_MIN = 1_000
/** The queue's array is compacted after this many entries have been dequeued. */
const TAKEN_MAX = 1024

interface Parked {
  readonly responses: readonly PendingResponse[]
  readonly endOffset: number
  readonly decidedMs: number
  readonly deadlineMs: number
}

export interface ParkedResponsesOptions {
  readonly clock: Clock
  readonly timers: Timers
  readonly allParked?: SharedLimit
  /** Receives the responses of a step whose state is committed, and the time at which they were parked. */
  readonly send: (responses: readonly PendingResponse[], decidedMs: number) => void
}

export class ParkedResponses {
  readonly #options: ParkedResponsesOptions
  #queue: Parked[] = []
  #head = 0
  #timer: Timer | null = null

  constructor(options: ParkedResponsesOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#queue.length - this.#head
  }

  get isFull(): boolean {
    return areTooManyParked(this.count, this.#options.allParked)
  }

  /**
   * The responses are sent when `passed` is called with an offset of at least `endOffset`, or fail after `timeoutMs`.
   * They fail immediately if too many steps are parked.
   */
  park(responses: readonly PendingResponse[], endOffset: number, timeoutMs: number): void {
    if (this.isFull) return rejectResponses(responses, 'COORDINATOR_NOT_AVAILABLE')
    const last = this.count > 0 ? this.#queue.at(-1)! : null
    assert(last === null || last.endOffset <= endOffset, 'Deferred responses must be added in offset order')
    assert(this.#head < TAKEN_MAX && (last !== null || this.#head === 0), 'The queue must release its sent responses')
    // The timeout setting may have been lowered, but a later entry must not expire before an earlier one.
    const decidedMs = this.#options.clock.monotonicMs()
    const deadlineMs = Math.max(last?.deadlineMs ?? 0, decidedMs + timeoutMs)
    this.#queue.push({ responses, endOffset, decidedMs, deadlineMs })
    this.#setTimer()
  }

  /** Reports that everything below `offset` is committed. */
  passed(offset: number): void {
    while (this.count > 0 && this.#queue[this.#head]!.endOffset <= offset) {
      const { responses, decidedMs } = this.#take()
      this.#options.send(responses, decidedMs)
    }
  }

  rejectAll(error: ErrorName): void {
    this.#timer?.cancel()
    this.#timer = null
    while (this.count > 0) rejectResponses(this.#take().responses, error)
  }

  #take(): Parked {
    const parked = this.#queue[this.#head++]!
    if (this.#head < TAKEN_MAX && this.#head < this.#queue.length) return parked
    this.#queue = this.#queue.slice(this.#head)
    this.#head = 0
    return parked
  }

  /**
   * The timer is not rescheduled when responses are sent. It may fire at the deadline of a removed entry, and is then
   * set again.
   */
  #setTimer(): void {
    if (this.#timer !== null || this.count === 0) return
    const { clock, timers } = this.#options
    const afterMs = Math.ceil(this.#queue[this.#head]!.deadlineMs - clock.monotonicMs())
    this.#timer = timers.after(Math.max(0, afterMs), () => {
      // After a process pause, timers fire before I/O callbacks. Wait until the end of the event loop turn, when
      // completed fsyncs have been reported too.
      timers.endOfTurn(() => this.#expire())
    })
  }

  #expire(): void {
    this.#timer = null
    const nowMs = this.#options.clock.monotonicMs()
    while (this.count > 0 && this.#queue[this.#head]!.deadlineMs <= nowMs) {
      rejectResponses(this.#take().responses, 'COORDINATOR_NOT_AVAILABLE')
    }
    this.#setTimer()
  }
}

export function areTooManyParked(count: number, all: SharedLimit | undefined): boolean {
  return count >= PARKED_STEPS_MAX || (count >= OWN_PARKED_STEPS_MIN && all?.isReached === true)
}

export function rejectResponses(responses: readonly PendingResponse[], error: ErrorName): void {
  for (const { ticket } of responses) ticket.reject(new ProtocolError(error))
}
