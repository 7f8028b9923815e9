/** Chooses the two brokers that trade replicas next, for any measure. This file has no side effects. */
import type { Way } from './cluster-state.ts'
import type { Measure } from './goals.ts'
import type { Placement } from './placement.ts'
import type { Bounds } from './tolerances.ts'

export interface Evening {
  readonly measure: Measure
  readonly bounds: Bounds
  /**
   * Moves replicas so that both brokers come closer to `middle`, and returns whether it has. The result must depend only
   * on the two brokers.
   */
  readonly trade: (way: Way, middle: number) => boolean
}

/**
 * Trades until all brokers are within the bounds, or no trade is possible. It prefers a broker above the mean and one
 * below it. Racks can keep two brokers on one side of the mean, and these trade if they are far apart.
 */
export function evenPairs(placement: Placement, { measure, bounds: { least, most }, trade }: Evening): void {
  const mean = placement.meanOf(measure)
  const rows = placement.brokers.map((id) => ({ id, value: 0, failed: new Map<number, number>() }))
  const tradeOnce = (isAcrossMean: boolean): boolean => {
    for (const giver of rows) {
      for (let at = rows.length - 1; at >= 0; at--) {
        const taker = rows[at]!
        const middle = isAcrossMean ? mean : (giver.value + taker.value) / 2
        if (giver.value <= middle || taker.value >= middle || (giver.value <= most && taker.value >= least)) break
        if (!isAcrossMean && giver.value - taker.value <= most - least) break
        // A pair is tried again only after one of its brokers has changed.
        const key = isAcrossMean ? taker.id : ~taker.id
        const version = placement.versionOf(giver.id) + placement.versionOf(taker.id)
        if (giver.failed.get(key) === version) continue
        if (trade({ from: giver.id, to: taker.id }, middle)) return true
        giver.failed.set(key, version)
      }
    }
    return false
  }
  // Each trade lowers the sum of the squared values, so this terminates. The bound guards against rounding errors.
  for (let steps = placement.count * 4; steps > 0; steps--) {
    for (const row of rows) row.value = placement.amountOn(row.id, measure)
    rows.sort((a, b) => b.value - a.value || a.id - b.id)
    if (!tradeOnce(true) && !tradeOnce(false)) return
  }
}
