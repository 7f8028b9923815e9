/**
 * The connections on which one caller opens share sessions. A session ends with its connection, which releases its job.
 * So a connection stays open until all locks that were acquired or renewed on it have expired. It is then closed, which
 * removes the sessions of crashed workers.
 */
import { getOrInsert } from '@ottla/base'
import type { Timer } from '@ottla/base/time'
import type { Client, Lane } from '@ottla/client'

/** How long new sessions are opened on one connection before it is replaced. */
const ROTATION_MS = 15_000
/** A grace period for requests that are still in flight when a connection is replaced. */
const MARGIN_MS = 10_000
/**
 * The connection limit per caller. If another gateway acknowledges a job, the connection that acquired the job stays
 * open for the full lock duration.
 */
export const EXCLUSIVE_LANES_MAX = 500

export interface SessionLane {
  readonly lane: Lane
  /** Keeps the connection open for the duration of a lock that was just acquired or renewed. */
  holdFor(lockMs: number): void
  close(): void
}

/** Connections that are shared by multiple share sessions. */
export class SessionLanes {
  readonly #client: Client
  #current: (SessionLane & { readonly untilMs: number }) | null = null

  constructor(client: Client) {
    this.#client = client
  }

  current(): SessionLane {
    const nowMs = this.#client.ports.clock.monotonicMs()
    if (this.#current === null || nowMs >= this.#current.untilMs)
      this.#current = { ...openLane(this.#client), untilMs: nowMs + ROTATION_MS }
    return this.#current
  }
}

/**
 * One connection for each session. When a connection closes, Apache Kafka ends only the last session that was opened on
 * it, and keeps the others until the broker restarts.
 */
export class ExclusiveLanes {
  readonly #client: Client
  readonly #byMember = new Map<string, SessionLane>()

  constructor(client: Client) {
    this.#client = client
  }

  /** Returns the member's connection, or null if it has none and the connection limit is reached. */
  of(memberId: string): SessionLane | null {
    if (!this.#byMember.has(memberId) && this.#byMember.size >= EXCLUSIVE_LANES_MAX) return null
    const lane = getOrInsert(this.#byMember, memberId, () =>
      openLane(this.#client, () => this.#byMember.delete(memberId)),
    )
    lane.holdFor(ROTATION_MS)
    return lane
  }

  close(memberId: string): void {
    this.#byMember.get(memberId)?.close()
  }
}

function openLane({ connections, ports: { clock, timers } }: Client, onClosed?: () => void): SessionLane {
  const lane = connections.newLane('reader')
  let [closeMs, timer] = [0, null as Timer | null]
  const close = (): void => {
    timer?.cancel()
    connections.closeLane(lane)
    onClosed?.()
  }
  const holdFor = (lockMs: number): void => {
    const nowMs = clock.monotonicMs()
    if (nowMs + lockMs + MARGIN_MS <= closeMs) return
    closeMs = nowMs + lockMs + MARGIN_MS
    timer?.cancel()
    timer = timers.after(closeMs - nowMs, close)
  }
  holdFor(ROTATION_MS)
  return { lane, holdFor, close }
}
