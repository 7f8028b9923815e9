/** Types shared by all fault implementations. */
import type { Random } from '@ottla/base'
import type { Events } from '../checkers/events.ts'
import type { SimulatedCluster } from '../cluster.ts'

export interface FaultHost {
  readonly cluster: SimulatedCluster
  /**
   * The random number generator of the current fault. Each fault has its own generator, so read this property when the
   * fault begins.
   */
  readonly random: Random
  readonly events: Events
  readonly log: (line: string) => void
  /** Starts the broker unless it is already running, and retries if the start fails. */
  readonly start: (id: number) => void
  /**
   * Schedules `act` after a random delay, or when fault injection ends if that is sooner. Returns the scheduled time in
   * ms.
   */
  readonly later: (act: () => void, msMax?: number) => number
  /** Like `later`, but with a fixed delay. */
  readonly after: (delayMs: number, act: () => void) => number
  /** Schedules `act` for the end of fault injection. */
  readonly atTheEnd: (act: () => void) => void
  readonly pick: <T>(items: readonly T[]) => T
}

/**
 * A kind of fault. `begin` injects it into the given broker, if currently possible. Its trial feature is named
 * `fault:NAME`.
 */
export type Fault = readonly [name: string, begin: (id: number) => void]
