/**
 * Retries changes whose outcome is unknown: a broker got no response from the controller and returned REQUEST_TIMED_OUT, or the broker's
 * response was lost and the client could not determine the outcome. The changes are idempotent, but a retry may return an error, for
 * example that the topic exists. `mayBeDone` indicates to the caller that the first attempt may be the reason. Retriable errors, such as a
 * missing leader, are then retried too: only a definite outcome shows what was done.
 */
import { type Client, isLostConnection, isRetriable, retryRequest } from '@ottla/client'

/** Long enough for a broker restart or a failover. */
const RETRY_TIMEOUT_MS = 30_000
const UNKNOWN = 'REQUEST_TIMED_OUT'

/** `change` resolves with anything, or with outcomes: errors, or objects that may have an `error`. */
export async function retryChange<T>(
  client: Pick<Client, 'backoff' | 'ports'>,
  change: (mayBeDone: boolean) => Promise<T>,
  { signal }: { readonly signal: AbortSignal },
): Promise<T> {
  let lost: unknown = null
  const attempt = async (): Promise<T> => {
    const result = await change(lost !== null)
    if (!Array.isArray(result) || !result.some(isUnknown)) return result
    throw new UnknownOutcome(result)
  }
  const canRetry = (error: unknown): boolean => {
    const isLost = isLostConnection(error) || error instanceof UnknownOutcome || isUnknown(error)
    if (isLost) lost ??= error
    return lost !== null && (isLost || isRetriable(error)) && !signal.aborted
  }
  try {
    return await retryRequest(client, attempt, { canRetry, signal, timeoutMs: RETRY_TIMEOUT_MS })
  } catch (error) {
    // Some of the outcomes may be known.
    if (error instanceof UnknownOutcome) return error.result as T
    // A later error would suggest that nothing had been changed.
    throw lost !== null && !(lost instanceof UnknownOutcome) && isRetriable(error) ? lost : error
  }
}

class UnknownOutcome extends Error {
  readonly result: unknown

  constructor(result: unknown) {
    super('The outcome is unknown')
    this.result = result
  }
}

function isUnknown(outcome: unknown): boolean {
  const { error } = (outcome ?? {}) as { readonly error?: unknown }
  return error === UNKNOWN || (error instanceof Error && isUnknown(error))
}
