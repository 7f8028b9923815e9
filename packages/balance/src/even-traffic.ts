/** The planner's steps that even out the brokers' loads (loads.ts). They shift no light load. This file has no side effects. */
import type { Placement } from './placement.ts'

/**
 * Each pass visits every partition that has traffic. A later pass finds the transfers that an earlier one has made
 * possible.
 */
const PASSES_MAX = 10

/**
 * Transfers leadership to less loaded replicas, busiest partition first. This copies nothing, so it can break no
 * higher goal.
 */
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
      if (!placement.isLight(index, placement.loadOf(index, from))) shed(placement, index, from)
    }
  }
}

/**
 * Moves a busy replica to the least loaded broker that may take it. If a higher goal forbids every such move, exchanges
 * it for a replica that has at most half of its load.
 */
function shed(placement: Placement, index: number, from: number): void {
  const { brokers, loads } = placement
  const load = placement.loadOf(index, from)
  const ways = brokers
    .toSorted((a, b) => loads.of(a) - loads.of(b))
    .map((to) => ({ from, to }))
    .filter((way) => loads.isImprovedBy({ ...way, load }) && placement.mayPlace(index, way))
  const direct = ways.find((way) => placement.mayMove(index, way, 'traffic'))
  if (direct !== undefined) {
    placement.move(index, direct)
    return
  }
  for (const way of ways) {
    const back = { from: way.to, to: from }
    // The smallest replica that keeps the bytes even is the cheapest to copy.
    const taken = placement
      .heldBy(way.to)
      .findLast(
        (other) =>
          placement.loadOf(other, way.to) <= load / 2 &&
          placement.mayPlace(other, back) &&
          placement.mayExchange({ ...way, given: [index], taken: other }, 'traffic'),
      )
    if (taken === undefined) continue
    placement.move(index, way)
    placement.move(taken, back)
    return
  }
}

/** Returns the partitions that may change and have a positive rank, highest first. */
function busyPartitions(placement: Placement, rankOf: (index: number) => number): number[] {
  return Array.from({ length: placement.count }, (_, index) => index)
    .filter((index) => rankOf(index) > 0 && !placement.isFixed(index) && placement.leaderOf(index) !== undefined)
    .sort((a, b) => rankOf(b) - rankOf(a) || a - b)
}
