/** The wait with a timeout. The caller chooses the timers: with `ActiveTime`, a stall of the process does not count. */
import { deferred } from '../deferred.ts'
import type { Timers } from './timers.ts'

export interface TimeoutOptions<Fallback> {
  readonly timers: Pick<Timers, 'after'>
  /** Infinity starts no timer. */
  readonly timeoutMs: number
  /**
   * Called at the timeout. The wait resolves with its result, or rejects with its error. By default, it resolves with
   * undefined.
   */
  readonly onTimeout?: () => Fallback
}

/**
 * Settles like `work`, unless the timeout comes first. The work then continues, and its outcome is discarded. The timer
 * starts before the work, so it fires before a timer of the work that has the same delay. It does not keep the process
 * alive.
 */
export function withTimeout<Result, Fallback = undefined>(
  work: () => Result | PromiseLike<Result>,
  { timers, timeoutMs, onTimeout }: TimeoutOptions<Fallback>,
): Promise<Result | NoInfer<Fallback>> {
  const timedOut = deferred<Fallback>()
  const expire = (): void => {
    try {
      timedOut.resolve(onTimeout?.() as Fallback)
    } catch (error) {
      timedOut.reject(error)
    }
  }
  const timer = timeoutMs === Number.POSITIVE_INFINITY ? null : timers.after(timeoutMs, expire)
  const cancel = (): void => timer?.cancel()
  try {
    const outcome = Promise.race([work(), timedOut.promise])
    outcome.then(cancel, cancel)
    return outcome
  } catch (error) {
    cancel()
    return Promise.reject(error)
  }
}
