/**
 * For a test in real time whose subject is that an operation ends by itself, and does not sit out one of the product's
 * timeouts.
 */
import { systemTimers, withTimeout } from '../time/index.ts'

/** Less than the timeouts for a connection, a handshake and a request, which are 10 s or more. */
const PROMPT_MS_MAX = 9_000

/**
 * Returns the result of `work`, or fails if it takes too long. Pass only the operation, without the setup of the test.
 */
export async function promptly<T>(work: PromiseLike<T>): Promise<T> {
  const error = new Error(`The operation has not ended within ${PROMPT_MS_MAX} ms`)
  const onTimeout = (): never => {
    throw error
  }
  return await withTimeout(() => work, { timers: systemTimers, timeoutMs: PROMPT_MS_MAX, onTimeout })
}
