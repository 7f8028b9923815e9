/** The meaning of the deprecated options `idle`, `retiredState` and `acceptStaleState`. */
import { type Duration, positiveMs } from '../duration.ts'

export interface NamedConfirmations {
  readonly retiredState?: readonly string[] | undefined
  readonly acceptStaleState?: readonly string[] | undefined
}

/** A duration acts as `advanceByClockAndDropLateAfter`, and `'never'` as `partitionWait: 'forever'`. */
export function idlenessOf(idle: Duration | 'never'): { idleMs: number; usesClock: boolean } {
  if (idle === 'never') return { idleMs: Infinity, usesClock: false }
  return { idleMs: positiveMs(idle, 'idle'), usesClock: true }
}

/** Whether a risk is confirmed by the name of its operator. */
export function isConfirmedByName(
  { name, isStale }: { readonly name: string; readonly isStale?: true },
  { retiredState, acceptStaleState }: NamedConfirmations,
): boolean {
  return (isStale ? acceptStaleState : retiredState)?.includes(name) === true
}
