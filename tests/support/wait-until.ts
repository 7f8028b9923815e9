/** Lets a real-time test wait for a condition by polling until a timeout. */
import { systemClock, systemTimers } from '@ottla/base/time'

/** The default timeout. It only guards against hangs, and is not a performance bound. */
const TIMEOUT_MS = 60_000
const INTERVAL_MS = 50

/** The result of a check: the awaited value, or a description of the current state. */
export type CheckResult<T> = { readonly found: T } | { readonly missing: string }

export interface WaitOptions {
  readonly timeoutMs?: number | undefined
  /** The interval between two checks. */
  readonly intervalMs?: number
}

/** Polls until `check` returns true or `{ found }`, and resolves with the found value. Rejects on timeout, or if `check` throws. */
export async function waitUntil<T = void>(
  what: string,
  check: () => boolean | CheckResult<T> | Promise<boolean | CheckResult<T>>,
  { timeoutMs = TIMEOUT_MS, intervalMs = INTERVAL_MS }: WaitOptions = {},
): Promise<T> {
  const deadlineMs = systemClock.monotonicMs() + timeoutMs
  for (;;) {
    const result = await check()
    if (result === true) return undefined as T
    if (result !== false && 'found' in result) return result.found
    if (systemClock.monotonicMs() > deadlineMs)
      throw new Error(`Timed out after ${timeoutMs} ms waiting for ${what}${result ? `: ${result.missing}` : ''}`)
    await systemTimers.sleep(intervalMs)
  }
}
