/**
 * Asks a cluster again while brokers or the controller are away: moves take days, and nobody watches the command at night. Only
 * for requests that may be carried out twice, because the answer may have been lost.
 */
import { type Client, isRetriable, withRetries } from '@ottla/client'

/** For how long a command waits for a cluster that does not answer, or for brokers that are missing. */
export const PATIENCE_MS = 3_600_000
const BACKOFF = { firstMs: 500, maxMs: 10_000 }

export interface PatienceOptions {
  readonly signal: AbortSignal
  /** Called with each error after which the cluster is asked again. */
  readonly onTrouble: (error: Error) => void
}

export async function insist<T>(client: Client, ask: () => Promise<T>, options: PatienceOptions): Promise<T> {
  const { signal, onTrouble } = options
  const canRetry = (error: unknown): boolean => {
    if (signal.aborted || !isPassing(error)) return false
    onTrouble(error as Error)
    return true
  }
  return await withRetries(ask, { backoff: BACKOFF, ports: client.ports, timeoutMs: PATIENCE_MS, canRetry, signal })
}

/** Whether the error, or one of its causes, may pass by itself. */
export function isPassing(error: unknown): boolean {
  return error instanceof Error && (isRetriable(error) || isPassing(error.cause))
}
