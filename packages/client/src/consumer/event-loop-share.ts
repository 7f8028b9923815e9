/**
 * Owns that a reader leaves time for the rest of the process. Records that are fetched already need no wait. So a program
 * whose handlers do not wait either would keep the event loop to itself until it has handled all of them, which may take
 * minutes: no heartbeats, no commits, no other requests and no signals meanwhile.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'

/** A reader that has kept the event loop for this long waits for its next turn, in ms. */
const BUSY_MS_MAX = 20
/** Reading the clock costs up to half as much as a record, so the clock is not read for each. */
const RECORDS_MAX = 64

export class EventLoopShare {
  readonly #ports: { readonly clock: Clock; readonly timers: Timers }
  /** The next turn of the event loop. Null if it has turned since the last look at the clock. */
  #turn: Deferred<void> | null = null
  /** When `#turn` was asked for. */
  #busySinceMs = 0
  #lookedMs: number
  /** Records from one look at the clock to the next, and how many of them are left. */
  #records = 1
  #left = 1

  constructor(ports: { readonly clock: Clock; readonly timers: Timers }) {
    this.#ports = ports
    this.#lookedMs = ports.clock.monotonicMs()
  }

  /** To be called after each record or batch. Returns null if the reader may go on at once. */
  next(): Promise<void> | null {
    if (--this.#left > 0) return null
    const nowMs = this.#ports.clock.monotonicMs()
    const fitting = Math.floor((this.#records * BUSY_MS_MAX) / (nowMs - this.#lookedMs))
    this.#records = Math.max(1, Math.min(fitting, 2 * this.#records, RECORDS_MAX))
    this.#left = this.#records
    this.#lookedMs = nowMs
    if (this.#turn === null) this.#askForTurn(nowMs)
    else if (nowMs - this.#busySinceMs >= BUSY_MS_MAX) return this.#turn.promise
    return null
  }

  #askForTurn(nowMs: number): void {
    const turn = deferred<void>()
    this.#turn = turn
    this.#busySinceMs = nowMs
    this.#ports.timers.endOfTurn(() => {
      this.#turn = null
      turn.resolve()
    })
  }
}
