/** Calls an application's function that returns a token, for a broker or a schema registry. */
import { type Timers, withTimeout } from '@ottla/base/time'
import { RequestTimeoutError } from './errors.ts'

/**
 * Rejects with RequestTimeoutError, or with the function's error. The function cannot be aborted, so its late result is
 * discarded.
 */
export async function tokenFrom(
  token: () => string | Promise<string>,
  { timers, timeoutMs }: { readonly timers: Timers; readonly timeoutMs: number | undefined },
): Promise<string> {
  if (timeoutMs === undefined) return await token()
  const onTimeout = (): never => {
    throw new RequestTimeoutError(`The token function timed out after ${timeoutMs} ms`)
  }
  return await withTimeout(token, { timers, timeoutMs, onTimeout })
}
