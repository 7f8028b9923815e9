/**
 * The controller mutation quota (`controller_mutation_rate`): a client is charged for each partition that its commands
 * create or delete. Only the controller tracks usage, so a client has one rate for the whole cluster. This file defines
 * the data that is attached to commands and outcomes; quotas/mutation-quotas.ts does the accounting.
 */
import { ProtocolError } from '@ottla/protocol'

/** The quota entity on whose behalf a command is executed. */
export interface MutationQuotaEntity {
  /** The name of the principal, without its type. */
  readonly user: string
  readonly clientId: string
  /**
   * Whether a client that exceeds its quota is rejected. Otherwise the command is executed, and the client is throttled
   * afterwards.
   */
  readonly isStrict: boolean
}

/** The quota usage of one request. */
export interface QuotaUsage {
  /**
   * Charges the partitions to the client's quota. Returns false, and charges nothing, if the quota is already exceeded.
   */
  take(partitions: number): boolean
  /** The client's remaining throttle time. */
  readonly pauseMs: number
}

/** A command result that includes a throttle time. */
export interface Paused {
  readonly pauseMs?: number
}

export class QuotaExceededError extends ProtocolError {
  readonly pauseMs: number

  constructor(pauseMs: number) {
    super('THROTTLING_QUOTA_EXCEEDED')
    this.pauseMs = pauseMs
  }
}

/** Throws THROTTLING_QUOTA_EXCEEDED if the client has exceeded its quota. */
export function charge(bill: QuotaUsage | undefined, partitions: number): void {
  if (bill !== undefined && !bill.take(partitions)) throw new QuotaExceededError(bill.pauseMs)
}

/** Adds the client's remaining throttle time to the outcomes, after the commands have been executed. */
export function withPause<Success>(
  outcomes: readonly (Success | ProtocolError)[],
  pauseMs: number,
): (Success | (Success & Paused) | ProtocolError)[] {
  return outcomes.map((outcome) => {
    if (outcome instanceof QuotaExceededError) return new QuotaExceededError(pauseMs)
    return pauseMs === 0 || outcome instanceof ProtocolError ? outcome : { ...outcome, pauseMs }
  })
}

/** The longest throttle time among the outcomes, in ms. */
export function pauseOf(outcomes: readonly (Paused | ProtocolError | null)[]): number {
  return outcomes.reduce((longestMs, outcome) => {
    const pauseMs = outcome instanceof ProtocolError && !(outcome instanceof QuotaExceededError) ? 0 : outcome?.pauseMs
    return Math.max(longestMs, pauseMs ?? 0)
  }, 0)
}
