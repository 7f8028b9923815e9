/** The retry loop. Callers supply the policy: which errors are retriable, the backoff, and the deadline. */
import type { Clock } from './clock.ts'
import type { Timers } from './timers.ts'

export interface RetryOptions {
  readonly timers: Pick<Timers, 'sleep'>
  /** Called once after each failed attempt. `failures` counts from 1. */
  readonly canRetry: (error: unknown, failures: number) => boolean
  /** The wait before the next attempt. Called after each failed attempt, before `canRetry`. */
  readonly backoffMs: (failures: number, error: unknown) => number
  /**
   * No backoff is started if it would end after `atMs` on the monotonic clock. A running attempt is not interrupted. By
   * default there is no deadline.
   */
  readonly deadline?: { readonly clock: Pick<Clock, 'monotonicMs'>; readonly atMs: number }
  /** Aborting this signal interrupts a backoff, and the promise rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

/** The largest exponent of a backoff. It prevents an overflow, and still allows delays of years. */
const DOUBLINGS_MAX = 40

/** Returns `firstMs` after one failure, and twice as much after each further failure, up to `maxMs`. */
export function exponentialBackoffMs(
  failures: number,
  { firstMs, maxMs }: { readonly firstMs: number; readonly maxMs: number },
): number {
  return Math.min(maxMs, firstMs * 2 ** Math.min(failures - 1, DOUBLINGS_MAX))
}

/**
 * Returns the result of the first attempt that succeeds. Rejects with the last error if no further attempt is allowed.
 */
export async function retry<Result>(
  attempt: () => Promise<Result>,
  { timers, canRetry, backoffMs, deadline, signal }: RetryOptions,
): Promise<Result> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt()
    } catch (error) {
      const delayMs = backoffMs(failures, error)
      if (!canRetry(error, failures)) throw error
      if (deadline !== undefined && !(deadline.clock.monotonicMs() + delayMs <= deadline.atMs)) throw error
      await timers.sleep(delayMs, signal === undefined ? {} : { signal })
    }
  }
}
