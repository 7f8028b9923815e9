/**
 * Retries requests while brokers or the controller are unavailable, because moves can take days and a plan runs
 * unattended. Use it only for idempotent requests, because a request whose response was lost is sent again.
 */
import { type Client, isRetriable, retryRequest } from '@ottla/client'

/** How long a run waits for an unresponsive cluster, or for offline brokers. */
export const OUTAGE_MS_MAX = 3_600_000
const BACKOFF = { firstMs: 500, maxMs: 10_000 }

export interface OutageOptions {
  readonly signal: AbortSignal
  /** Called with each error that is retried. */
  readonly onRetry: (error: Error) => void
}

export async function retryDuringOutage<T>(
  client: Client,
  request: () => Promise<T>,
  options: OutageOptions,
): Promise<T> {
  const { signal, onRetry } = options
  const canRetry = (error: unknown): boolean => {
    if (signal.aborted || !isTransientError(error)) return false
    onRetry(error as Error)
    return true
  }
  return await retryRequest(client, request, { backoffOf: () => BACKOFF, timeoutMs: OUTAGE_MS_MAX, canRetry, signal })
}

/** Whether the error, or one of its causes, is retriable. */
export function isTransientError(error: unknown): boolean {
  return error instanceof Error && (isRetriable(error) || isTransientError(error.cause))
}
