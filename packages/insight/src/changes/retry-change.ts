/**
 * Retries changes whose outcome is unknown. That happens if a broker received no response from the controller and
 * returned REQUEST_TIMED_OUT, or if the broker's response was lost and the client could not determine the outcome.
 *
 * The changes are idempotent, but a retry may return an error, for example that the topic already exists. `mayBeDone`
 * indicates to the caller that an earlier attempt may have caused this error. Once an outcome is unknown, retriable
 * errors such as a missing leader are retried too, because only a definite outcome shows whether the change was
 * applied.
 */
import { type Client, isLostConnection, isRetriable, retryRequest } from '@ottla/client'
import type { ChangeOptions } from './change-result.ts'

/** The total retry timeout, which is long enough for a broker restart or a failover. */
const RETRY_TIMEOUT_MS = 30_000
const UNKNOWN = 'REQUEST_TIMED_OUT'

/**
 * `change` may resolve with any value. If it resolves with outcomes (errors, or objects with an optional `error`), they
 * are checked for unknown outcomes too.
 */
export async function retryChange<T>(
  client: Pick<Client, 'backoff' | 'ports'>,
  change: (mayBeDone: boolean) => Promise<T>,
  { signal }: ChangeOptions,
): Promise<T> {
  let lost: unknown = null
  const attempt = async (): Promise<T> => {
    const result = await change(lost !== null)
    if (!Array.isArray(result) || !result.some(isUnknown)) return result
    throw new UnknownOutcome(result)
  }
  const canRetry = (error: unknown): boolean => {
    const isLost = leavesOutcomeUnknown(error)
    if (isLost) lost ??= error
    return lost !== null && (isLost || isRetriable(error)) && signal?.aborted !== true
  }
  try {
    return await retryRequest(client, attempt, { canRetry, signal, timeoutMs: RETRY_TIMEOUT_MS })
  } catch (error) {
    // Return the partial result, because some of its outcomes may be known.
    if (error instanceof UnknownOutcome) return error.result as T
    // Prefer the original error, which reports the outcome as unknown, because a later retriable error would wrongly
    // suggest that nothing was changed.
    throw lost !== null && !(lost instanceof UnknownOutcome) && isRetriable(error) ? lost : error
  }
}

export function leavesOutcomeUnknown(error: unknown): boolean {
  return isLostConnection(error) || error instanceof UnknownOutcome || isUnknown(error)
}

class UnknownOutcome extends Error {
  readonly result: unknown

  constructor(result: unknown) {
    super('The outcome of the change is unknown')
    this.result = result
  }
}

function isUnknown(outcome: unknown): boolean {
  const { error } = (outcome ?? {}) as { readonly error?: unknown }
  return error === UNKNOWN || (error instanceof Error && isUnknown(error))
}
