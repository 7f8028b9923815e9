/**
 * The connections on which one caller opens share sessions. A session ends with its connection, which releases its job. So a connection stays
 * open until all locks that were acquired or renewed on it have expired. It is then closed, which removes the sessions of crashed workers.
 */
import type { Timer } from '@ottla/base/time'
import type { Client, Lane } from '@ottla/client'

/** How long new sessions are opened on one connection before it is replaced. */
const ROTATION_MS = 15_000
/** Extra time for the requests that are still in flight when a connection is replaced. */
const MARGIN_MS = 10_000

export interface SessionLane {
  readonly lane: Lane
  /** Keeps the lane open for a lock that was just acquired or renewed. */
  holdFor(lockMs: number): void
}

export class SessionLanes {
  readonly #client: Client
  #current: (SessionLane & { readonly untilMs: number }) | null = null

  constructor(client: Client) {
    this.#client = client
  }

  current(): SessionLane {
    const { connections, ports } = this.#client
    const { clock, timers } = ports
    if (this.#current !== null && clock.monotonicMs() < this.#current.untilMs) return this.#current
    const lane = connections.newLane('reader')
    let [closeMs, timer] = [0, null as Timer | null]
    const holdFor = (lockMs: number): void => {
      const nowMs = clock.monotonicMs()
      if (nowMs + lockMs + MARGIN_MS <= closeMs) return
      closeMs = nowMs + lockMs + MARGIN_MS
      timer?.cancel()
      timer = timers.after(closeMs - nowMs, () => connections.closeLane(lane))
    }
    holdFor(ROTATION_MS)
    this.#current = { lane, holdFor, untilMs: clock.monotonicMs() + ROTATION_MS }
    return this.#current
  }
}
