/** Calls an application's function that returns a token, for a broker or a schema registry. */
import { errorMessageOf } from '@ottla/base'
import { type Timers, withTimeout } from '@ottla/base/time'
import { AuthenticationError, ConnectionClosedError, RequestTimeoutError } from './errors.ts'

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

/**
 * Makes an outage of the identity provider retriable, like a lost connection. Two kinds of error pass unchanged: an
 * AuthenticationError, which is a refusal, and any error before the first token, which is probably a wrong setting.
 */
export function retriableToken(
  token: () => string | Promise<string>,
  onOutage: (error: ConnectionClosedError) => void,
): () => Promise<string> {
  let hasWorked = false
  return async () => {
    try {
      const value = await token()
      // A function that reads `access_token` from an error response returns undefined. A broker would refuse that.
      if (hasWorked && !value) throw new TypeError('it has returned no token')
      hasWorked = true
      return value
    } catch (cause) {
      if (!hasWorked || cause instanceof AuthenticationError) throw cause
      const error = new ConnectionClosedError(`The token function has failed: ${errorMessageOf(cause)}`, { cause })
      onOutage(error)
      throw error
    }
  }
}
