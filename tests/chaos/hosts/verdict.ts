/** Decides which guarantees a client's result violates. Pure functions. */
import type { ClientResult } from './result.ts'
import type { Scenario } from './scenarios.ts'
import type { SteadyKind } from './steady-client.ts'

/**
 * With an unresponsive leader, third-party clients resume after their request timeout; there is no bound for clients
 * that then retry the same broker. A broker that receives no traffic may still redirect clients when its session
 * expires. Clients may then choose that broker for their metadata requests.
 */
export function gapMsMax(
  { isUnresponsive, gapMsMax: max }: Scenario,
  { requestTimeoutMs, retriesSameBroker }: SteadyKind,
): number {
  if (isUnresponsive !== true) return max
  if (retriesSameBroker) return Number.POSITIVE_INFINITY
  return max + (requestTimeoutMs ?? 0)
}

export function violations(scenario: Scenario, result: ClientResult): string[] {
  const max = gapMsMax(scenario, result.kind)
  const { gapMs, lost, twice, reordered, misplaced, unread, failures } = result
  return [
    ...(gapMs > max ? [`${gapMs} ms without an acknowledgement, ${max} at most`] : []),
    ...Object.entries({ lost, twice, reordered, misplaced, unread })
      .filter(([, count]) => count > 0)
      .map(([what, count]) => `${count} ${what}`),
    ...(failures.length > 0 ? [`the client reported ${failures.length} failures`] : []),
  ]
}
