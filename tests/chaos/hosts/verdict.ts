/** Decides which promises the result of one client breaks. Pure functions. */
import type { ClientResult } from './result.ts'
import type { Scenario } from './scenarios.ts'
import type { SteadyKind } from './steady-client.ts'

/**
 * Where a leader says nothing, the clients of others go on when they do not wait for its answer any more; nobody can say
 * when where they then ask the same broker again. One that hears nobody may still have told them to look elsewhere, at the
 * end of its session, and be the one that they ask where.
 */
export function gapMsMax({ isSilent, gapMsMax: max }: Scenario, { patienceMs, isFaithful }: SteadyKind): number {
  if (isSilent !== true) return max
  if (isFaithful) return Number.POSITIVE_INFINITY
  return max + (patienceMs ?? 0)
}

export function brokenPromises(scenario: Scenario, result: ClientResult): string[] {
  const max = gapMsMax(scenario, result.kind)
  const { gapMs, lost, twice, reordered, misplaced, unread, failures } = result
  return [
    ...(gapMs > max ? [`${gapMs} ms without an acknowledgement, ${max} at most`] : []),
    ...Object.entries({ lost, twice, reordered, misplaced, unread })
      .filter(([, count]) => count > 0)
      .map(([what, count]) => `${count} ${what}`),
    ...(failures.length > 0 ? [`it told of ${failures.length} failures`] : []),
  ]
}
