/** Calls an application's function that returns a token, for a broker or a schema registry. */
import { deferred } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { RequestTimeoutError } from './errors.ts'

/** Callers share one connection or schema lookup, so a function that never settles would otherwise block all later callers. */
const TOKEN_TIMEOUT_MS = 30_000

/** Rejects with RequestTimeoutError, or with the function's error. The function cannot be aborted, so its late result is discarded. */
export async function tokenFrom(token: () => string | Promise<string>, timers: Timers): Promise<string> {
  const timeout = deferred<never>()
  const timer = timers.after(TOKEN_TIMEOUT_MS, () =>
    timeout.reject(new RequestTimeoutError(`The token function timed out after ${TOKEN_TIMEOUT_MS} ms`)),
  )
  try {
    return await Promise.race([token(), timeout.promise])
  } finally {
    timer.cancel()
  }
}
