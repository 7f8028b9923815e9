/**
 * Makes a reader yield to the event loop. Prefetched records are available without waiting, so synchronous handlers would otherwise block
 * the event loop until all prefetched records are processed. This could delay heartbeats, commits, other requests and signals for minutes.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'

/** A reader yields after occupying the event loop for this long, in ms. */
const BUSY_MS_MAX = 20
/** The maximum number of records between clock reads. Reading the clock costs up to half as much as processing a record. */
const RECORDS_MAX = 64

export class EventLoopShare {
  readonly #ports: { readonly clock: Clock; readonly timers: Timers }
  /** Resolves on the next event loop iteration. Null if the event loop has run since the clock was last read. */
  #turn: Deferred<void> | null = null
  /** The time at which `#turn` was created. */
  #busySinceMs = 0
  #checkedMs: number
  /** The number of records between clock reads, and the number remaining until the next read. */
  #records = 1
  #left = 1

  constructor(ports: { readonly clock: Clock; readonly timers: Timers }) {
    this.#ports = ports
    this.#checkedMs = ports.clock.monotonicMs()
  }

  /** Called after each record or batch. Returns a promise to await if the reader must yield to the event loop, and null otherwise. */
  next(): Promise<void> | null {
    if (--this.#left > 0) return null
    const nowMs = this.#ports.clock.monotonicMs()
    const fitting = Math.floor((this.#records * BUSY_MS_MAX) / (nowMs - this.#checkedMs))
    this.#records = Math.max(1, Math.min(fitting, 2 * this.#records, RECORDS_MAX))
    this.#left = this.#records
    this.#checkedMs = nowMs
    if (this.#turn === null) this.#requestTurn(nowMs)
    else if (nowMs - this.#busySinceMs >= BUSY_MS_MAX) return this.#turn.promise
    return null
  }

  #requestTurn(nowMs: number): void {
    const turn = deferred<void>()
    this.#turn = turn
    this.#busySinceMs = nowMs
    this.#ports.timers.endOfTurn(() => {
      this.#turn = null
      turn.resolve()
    })
  }
}
