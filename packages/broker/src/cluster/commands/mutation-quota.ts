/**
 * The quota for changes (`controller_mutation_rate`): a client pays for each partition that its commands create or delete. Only the
 * controller counts, so a client has one rate for the whole cluster. Owns what travels with commands and their outcomes;
 * quotas/mutation-quotas.ts computes.
 */
import { ProtocolError } from '@ottla/protocol'

/** The client that a command is carried out for. */
export interface Payer {
  /** The name of the principal, without its type. */
  readonly user: string
  readonly clientId: string
  /** Whether a client beyond its quota is refused. Otherwise the command is carried out, and the client pauses afterwards. */
  readonly isStrict: boolean
}

/** What one request costs its client. */
export interface Bill {
  /** Takes the partitions from what the client may still use. False: the client is beyond its quota, and nothing is taken. */
  take(partitions: number): boolean
  /** How long the client must pause from now on. */
  readonly pauseMs: number
}

/** An outcome after which the client must pause. */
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

/** Throws THROTTLING_QUOTA_EXCEEDED if the client is beyond its quota. */
export function charge(bill: Bill | undefined, partitions: number): void {
  if (bill !== undefined && !bill.take(partitions)) throw new QuotaExceededError(bill.pauseMs)
}

/** The outcomes with the pause that is left after the commands were carried out. */
export function withPause<Success>(
  outcomes: readonly (Success | ProtocolError)[],
  pauseMs: number,
): (Success | (Success & Paused) | ProtocolError)[] {
  return outcomes.map((outcome) => {
    if (outcome instanceof QuotaExceededError) return new QuotaExceededError(pauseMs)
    return pauseMs === 0 || outcome instanceof ProtocolError ? outcome : { ...outcome, pauseMs }
  })
}

/** The longest pause that an outcome demands, in ms. */
export function pauseOf(outcomes: readonly (Paused | ProtocolError | null)[]): number {
  return outcomes.reduce((longestMs, outcome) => {
    const pauseMs = outcome instanceof ProtocolError && !(outcome instanceof QuotaExceededError) ? 0 : outcome?.pauseMs
    return Math.max(longestMs, pauseMs ?? 0)
  }, 0)
}
