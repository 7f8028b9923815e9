/**
 * The ways in which a test waits in real time. All of them use the clock of scripts/test/clock.ts, which ignores
 * stalls.
 */
import { systemClock, systemTimers } from '@ottla/base/time'

/**
 * The time after which any single wait of a test counts as a hang. It is no performance bound. It is shorter than the
 * timeout of a test, so that the failure says what the test waited for.
 */
export const HANG_MS = 120_000
const INTERVAL_MS = 50

/** The result of a check: the awaited value, or a description of the current state. */
export type CheckResult<T> = { readonly found: T } | { readonly missing: string }

export interface WaitOptions {
  /** Default: HANG_MS. */
  readonly timeoutMs?: number | undefined
  /** The interval between two checks. */
  readonly intervalMs?: number
}

/**
 * Polls until `check` returns true or `{ found }`, and resolves with the found value. Rejects on timeout, or if `check`
 * throws.
 */
export async function waitUntil<T = void>(
  what: string,
  check: () => boolean | CheckResult<T> | Promise<boolean | CheckResult<T>>,
  { timeoutMs = HANG_MS, intervalMs = INTERVAL_MS }: WaitOptions = {},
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

/**
 * Lets a duration of the product pass, such as a lease's TTL during an outage. The test must also pass if this takes
 * much longer, so never use it to wait for something to happen.
 */
export function outlast(durationMs: number): Promise<void> {
  return systemTimers.sleep(durationMs)
}
