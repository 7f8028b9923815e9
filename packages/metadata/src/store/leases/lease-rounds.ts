/**
 * Renews leases periodically, as long as the broker's event loop ticks (`leases.ts`). After a third of a lease's TTL
 * without a tick, the lease is no longer renewed, because a process that cannot do its work must lose its leases. This
 * code can run in any thread.
 */
import type { Clock, Timers } from '@ottla/base/time'
import type { LeaseClock } from './lease-clock.ts'

export interface LeaseRoundsOptions {
  readonly leases: LeaseClock
  /** The clock of this thread. */
  readonly clock: Clock
  readonly timers: Timers
  /**
   * Renews the lease in the store. Returns the remaining TTL, or 0 if the lease has ended. Rejects if the store does
   * not respond.
   */
  readonly keepAlive: (id: bigint, timeoutMs: number) => Promise<number>
  /** Reports an ended lease or a failed renewal to the event loop. */
  readonly report: (event: LeaseEvent) => void
}

export type LeaseEvent =
  | { readonly type: 'ended'; readonly slot: number }
  | { readonly type: 'failing'; readonly slot: number; readonly reason: string }

export interface RenewedLease {
  readonly slot: number
  readonly id: bigint
  readonly ttlMs: number
}

/** The number of renewals per TTL. */
const ROUNDS = 6
/**
 * The TTL is divided by this number to get both the maximum tolerated event loop stall and the timeout of a renewal
 * request.
 */
const STALL_TTL_DIVISOR = 3

export class LeaseRounds {
  readonly #options: LeaseRoundsOptions
  readonly #running = new Map<number, AbortController>()

  constructor(options: LeaseRoundsOptions) {
    this.#options = options
  }

  keep(lease: RenewedLease): void {
    this.drop(lease.slot)
    const stop = new AbortController()
    this.#running.set(lease.slot, stop)
    this.#renewUntil(stop.signal, lease).catch(() => {
      // The only possible rejection comes from `sleep`, when the lease is dropped.
    })
  }

  drop(slot: number): void {
    this.#running.get(slot)?.abort()
    this.#running.delete(slot)
  }

  async #renewUntil(signal: AbortSignal, lease: RenewedLease): Promise<void> {
    const { leases, clock, timers } = this.#options
    let tickMs = leases.tickedAtMs()
    let seenMs = clock.monotonicMs()
    for (let isStalled = false; !signal.aborted;) {
      // When the ticks resume, little of the TTL may be left, so the thread does not wait for a whole round.
      await timers.sleep(lease.ttlMs / (isStalled ? ROUNDS ** 2 : ROUNDS), { signal })
      const nowMs = clock.monotonicMs()
      const latestTickMs = leases.tickedAtMs()
      if (latestTickMs !== tickMs) [tickMs, seenMs] = [latestTickMs, nowMs]
      isStalled = nowMs - seenMs >= lease.ttlMs / STALL_TTL_DIVISOR
      if (!isStalled) await this.#renewOnce(lease, tickMs, signal)
    }
  }

  async #renewOnce({ slot, id, ttlMs }: RenewedLease, tickMs: number, signal: AbortSignal): Promise<void> {
    const { leases, keepAlive, report } = this.#options
    try {
      const leftMs = await keepAlive(id, ttlMs / STALL_TTL_DIVISOR)
      if (signal.aborted) return
      if (leftMs > 0) return leases.extend(slot, tickMs + ttlMs)
      leases.end(slot)
      report({ type: 'ended', slot })
      this.drop(slot)
    } catch (error) {
      if (!signal.aborted) report({ type: 'failing', slot, reason: (error as Error).message })
    }
  }
}
