/**
 * Retries requests while brokers or the controller are unavailable: moves take days, and nobody watches the command at night. Only
 * for requests that may be carried out twice, because the answer may have been lost.
 */
import { type Client, isRetriable, retryRequest } from '@ottla/client'

/** For how long a command waits for a cluster that does not answer, or for brokers that are missing. */
export const OUTAGE_MS_MAX = 3_600_000
const BACKOFF = { firstMs: 500, maxMs: 10_000 }

export interface OutageOptions {
  readonly signal: AbortSignal
  /** Called with each error after which the cluster is asked again. */
  readonly onTrouble: (error: Error) => void
}

export async function retryDuringOutage<T>(client: Client, ask: () => Promise<T>, options: OutageOptions): Promise<T> {
  const { signal, onTrouble } = options
  const canRetry = (error: unknown): boolean => {
    if (signal.aborted || !isPassing(error)) return false
    onTrouble(error as Error)
    return true
  }
  return await retryRequest(client, ask, { backoffOf: () => BACKOFF, timeoutMs: OUTAGE_MS_MAX, canRetry, signal })
}

/** Whether the error, or one of its causes, may pass by itself. */
export function isPassing(error: unknown): boolean {
  return error instanceof Error && (isRetriable(error) || isPassing(error.cause))
}
