/**
 * Repeats a request to the metadata store until the store answers. For background work; a call that a client waits for has a
 * time limit instead.
 */
import type { Logger } from '@ottla/base/logging'
import { repeat, type Timers } from '@ottla/base/time'
import { StoreUnavailable } from './metadata-store.ts'

export interface UntilAvailableOptions {
  readonly timers: Timers
  readonly logger: Logger
  /** Ends the attempts: the promise rejects with its reason. */
  readonly signal: AbortSignal
}

/** Between two attempts. */
export const STORE_AWAY_PAUSE_MS = 250

export async function untilAvailable<Answer>(
  request: () => Promise<Answer>,
  { timers, logger, signal }: UntilAvailableOptions,
): Promise<Answer> {
  signal.throwIfAborted()
  const waitMs = (error: unknown, failures: number): number | null => {
    if (!(error instanceof StoreUnavailable)) return null
    if (failures === 1)
      logger.warn(
        'The metadata store cannot be reached: trying until it answers. See whether it runs, and whether its address is right',
        { reason: error.message },
      )
    return STORE_AWAY_PAUSE_MS
  }
  return await repeat(request, { timers, signal, waitMs })
}
