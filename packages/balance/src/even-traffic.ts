/** The planner's steps that even out the brokers' loads (loads.ts). They shift no light load. This file has no side effects. */
import type { Placement } from './placement.ts'

/**
 * Each pass visits every partition that has traffic. A later pass finds the transfers that an earlier one has made
 * possible.
 */
const PASSES_MAX = 10

/** Transfers leadership to less loaded replicas, busiest partition first. This copies nothing. */
export function evenTrafficByLeaders(placement: Placement): void {
  const { loads } = placement
  const busy = busyPartitions(placement, (index) => placement.costOf(index).leader)
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const { changes } = placement
    for (const index of busy) {
      if (placement.isLight(index, placement.costOf(index).leader)) continue
      const from = placement.leaderOf(index)!
      const others = placement.replicasOf(index).filter((id) => id !== from && placement.mayLead(id))
      const [to] = others.sort((a, b) => loads.of(a) - loads.of(b))
      if (to !== undefined && loads.isImprovedBy({ from, to, load: placement.costOf(index).leader }))
        placement.prefer(index, to)
    }
    if (placement.changes === changes) return
  }
}

/**
 * Moves replicas off the brokers that are still overloaded, starting with those that shift the most load for each
 * copied byte.
 */
export function evenTrafficByCopies(placement: Placement): void {
  const { brokers, loads } = placement
  const benefit = (index: number): number => {
    const { replica, leader } = placement.costOf(index)
    return (replica + leader) / Math.max(1, placement.bytesOf(index))
  }
  for (const index of busyPartitions(placement, benefit)) {
    for (const from of placement.replicasOf(index).filter((id) => brokers.includes(id) && loads.isOverloaded(id))) {
      const load = placement.loadOf(index, from)
      if (placement.isLight(index, load)) continue
      const takers = brokers.filter(
        (to) => loads.isImprovedBy({ from, to, load }) && placement.mayMove(index, { from, to }, 'traffic'),
      )
      const [to] = takers.sort((a, b) => loads.of(a) - loads.of(b))
      if (to !== undefined) placement.move(index, { from, to }, { goal: 'traffic' })
    }
  }
}

/** Returns the partitions that may change and have a positive rank, highest first. */
function busyPartitions(placement: Placement, rankOf: (index: number) => number): number[] {
  return Array.from({ length: placement.count }, (_, index) => index)
    .filter((index) => rankOf(index) > 0 && !placement.isFixed(index) && placement.leaderOf(index) !== undefined)
    .sort((a, b) => rankOf(b) - rankOf(a) || a - b)
}
