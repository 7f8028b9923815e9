/**
 * Retries a request until the metadata store responds. This is meant for background work; requests on behalf of a
 * client use a timeout instead.
 */
import type { LogFields, Logger } from '@ottla/base/logging'
import { retry, type Timers } from '@ottla/base/time'
import { StoreUnavailable } from './metadata-store.ts'

export interface StoreRetryOptions {
  readonly timers: Timers
  readonly logger: Logger
  /** Stops the retries. The promise then rejects with the signal's reason. */
  readonly signal: AbortSignal
  /** Further fields of the warning. */
  readonly logFields?: LogFields
}

/** The backoff between two attempts. */
export const STORE_RETRY_BACKOFF_MS = 250

export async function retryWhileUnavailable<Answer>(
  request: () => Promise<Answer>,
  { timers, logger, signal, logFields }: StoreRetryOptions,
): Promise<Answer> {
  signal.throwIfAborted()
  const canRetry = (error: unknown, failures: number): boolean => {
    if (!(error instanceof StoreUnavailable)) return false
    if (failures === 1)
      logger.warn(
        'The metadata store is unreachable; retrying until it responds. Check that it is running and that its address is correct',
        { event: 'metadata-store.unreachable', reason: error.message, ...logFields },
      )
    return true
  }
  return await retry(request, { timers, signal, canRetry, backoffMs: () => STORE_RETRY_BACKOFF_MS })
}
