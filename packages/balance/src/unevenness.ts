/** Describes the brokers that are beyond a limit, for the balancer's status and the verdict of a plan. */
import { bytesText } from '@ottla/base'
import type { ClusterState } from './cluster-state.ts'
import type { Measure } from './goals.ts'
import { Placement } from './placement.ts'
import { BYTES_LIMIT, COUNT_LIMIT, countBounds, isWithin } from './tolerances.ts'

/**
 * Smaller differences come and go with a few records, so they count only when a broker has joined or the balancer has
 * started.
 */
const UNEVEN_BYTES_MIN = 2 ** 20

/** For each measure, a description of the broker that is furthest beyond its limit, or null. */
export type Unevenness = Readonly<Record<Measure, string | null>>

/** Cordoned brokers do not count. */
export function unevenness(state: ClusterState, { isAfterJoin }: { readonly isAfterJoin: boolean }): Unevenness {
  const placement = new Placement(state)
  const open = state.brokers.filter(({ freeBytes = 0 }) => freeBytes >= 0).map(({ id }) => id)
  const describe = (measure: Measure): string | null => {
    const amounts = open.map((id) => ({ id, amount: placement.amountOn(id, measure) }))
    const mean = amounts.reduce((sum, { amount }) => sum + amount, 0) / open.length
    const slack = Math.max(BYTES_LIMIT * mean, isAfterJoin ? 0 : UNEVEN_BYTES_MIN)
    const limits = measure === 'bytes' ? { least: mean - slack, most: mean + slack } : countBounds(mean, COUNT_LIMIT)
    const [furthest] = amounts
      .filter(({ amount }) => !isWithin(amount, limits))
      .sort((a, b) => Math.abs(b.amount - mean) - Math.abs(a.amount - mean))
    if (furthest === undefined) return null
    const meanText = measure === 'bytes' ? bytesText(Math.round(mean)) : `${Math.round(10 * mean) / 10} ${measure}`
    return `broker ${furthest.id} has ${Math.round((100 * furthest.amount) / mean)}% of the mean of ${meanText}`
  }
  return { bytes: describe('bytes'), replicas: describe('replicas'), leaders: describe('leaders') }
}

/** Describes the broker with the highest load, if it is overloaded. Otherwise returns null. */
export function unevenTraffic(state: ClusterState): string | null {
  const { loads } = new Placement(state)
  const [id] = state.brokers.map(({ id }) => id).sort((a, b) => loads.of(b) - loads.of(a))
  if (id === undefined || !loads.isOverloaded(id)) return null
  return `broker ${id} has ${Math.round(100 * loads.shareOf(id))}% of the mean load`
}

/** Describes a broker that has no replica of a major topic, although its share is at least two. Otherwise returns null. */
export function unevenTopic(state: ClusterState): string | null {
  const { topics } = new Placement(state)
  for (const [name, { isMajor, replicas }] of topics) {
    if (!isMajor || replicas.mean < 2) continue
    const skipped = state.brokers.find(({ id, freeBytes = 0 }) => freeBytes >= 0 && replicas.on(id) === 0)
    if (skipped !== undefined) return `broker ${skipped.id} has no replica of topic "${name}"`
  }
  return null
}
