/** The planner's steps that even out the brokers' bytes. They move no small partition. This file has no side effects. */
import { firstIndex } from '@ottla/base'
import type { Way } from './cluster-state.ts'
import type { Goal } from './goals.ts'
import { type Evening, evenPairs } from './pairs.ts'
import type { Placement } from './placement.ts'
import { AIM, BYTES_LIMIT, boundsAround, isWithin } from './tolerances.ts'
import type { TopicFilter } from './topic-shares.ts'

/**
 * Bytes alone would fill a new broker with the largest topic. So the replicas are chosen in three passes, each of which
 * goes through all pairs of brokers:
 * 1. of a major topic, for a broker that has under half of its share of it;
 * 2. of any topic, from a broker above its share of it to one below;
 * 3. of any topic, which needs no filter.
 */
const TOPIC_PASSES: readonly TopicFilter[] = [
  ({ isMajor, replicas }, way) => isMajor && replicas.isShort(way.to) && replicas.surplus(way) >= 2,
  ({ replicas }, { from, to }) => replicas.on(to) < replicas.mean && replicas.on(from) > replicas.mean,
]

interface Step {
  readonly goal: Goal
  /** How far from the mean a broker may stay, as a fraction of it. */
  readonly tolerance: number
}

/**
 * Makes the moves that keep the topics, the traffic and the replica counts even. Makes the first large copy of a plan only
 * for a broker that is further from the mean than the fraction `trigger`.
 */
export function evenBytes(placement: Placement, trigger: number): void {
  if (!placement.hasLargeCopies) giveAll(placement, { goal: 'aim for bytes', tolerance: trigger })
  if (placement.hasLargeCopies) giveAndSwap(placement, { goal: 'aim for bytes', tolerance: AIM })
}

/** The last resort for a broker that stays beyond the limit: these moves may break every lower goal. */
export function enforceBytesLimit(placement: Placement, trigger: number): void {
  if (!placement.hasLargeCopies) giveAll(placement, { goal: 'bytes', tolerance: Math.max(trigger, BYTES_LIMIT) })
  if (placement.hasLargeCopies) giveAndSwap(placement, { goal: 'bytes', tolerance: BYTES_LIMIT })
}

function giveAndSwap(placement: Placement, step: Step): void {
  giveAll(placement, step)
  const bounds = boundsAround(placement.meanOf('bytes'), step.tolerance)
  evenPairs(placement, { measure: 'bytes', bounds, trade: (way) => swap(placement, way, step.goal) })
}

function giveAll(placement: Placement, { goal, tolerance }: Step): void {
  const bounds = boundsAround(placement.meanOf('bytes'), tolerance)
  const pass = (trade: Evening['trade']): void => evenPairs(placement, { measure: 'bytes', bounds, trade })
  for (const filter of TOPIC_PASSES) pass((way, middle) => giveFitting(placement, way, { middle, filter, goal }))
  pass((way, middle) => giveFitting(placement, way, { middle, goal }) || giveOversized(placement, way, goal))
}

/** Moves the largest replica with which neither broker crosses the middle. */
function giveFitting(
  placement: Placement,
  way: Way,
  { middle, ...choice }: { readonly middle: number; readonly filter?: TopicFilter; readonly goal: Goal },
): boolean {
  const giver = placement.amountOn(way.from, 'bytes')
  const taker = placement.amountOn(way.to, 'bytes')
  const candidates = largeReplicas(placement, way.from, Math.min(giver - middle, middle - taker))
  const chosen = placement.bestForTopics(candidates, way, choice)
  if (chosen !== null) placement.move(chosen, way, { goal: 'bytes' })
  return chosen !== null
}

/** Moves the smallest replica that brings the two brokers closer together. */
function giveOversized(placement: Placement, way: Way, goal: Goal): boolean {
  const gapBytes = placement.amountOn(way.from, 'bytes') - placement.amountOn(way.to, 'bytes')
  // Without a margin, the two brokers could merely swap their bytes.
  const candidates = largeReplicas(placement, way.from, gapBytes * (1 - AIM))
  const chosen = candidates.findLast((index) => placement.mayMove(index, way, goal))
  if (chosen !== undefined) placement.move(chosen, way, { goal: 'bytes' })
  return chosen !== undefined
}

/** Returns the broker's replicas up to this size that are not small, largest first. */
function largeReplicas(placement: Placement, id: number, bytesMax: number): number[] {
  const held = placement.heldBy(id)
  const firstUpTo = (bytes: number): number =>
    firstIndex((at) => placement.weightOf(held[at]!) <= bytes, { to: held.length })
  return held.slice(firstUpTo(bytesMax), firstUpTo(0))
}

/**
 * Swaps a larger replica for a smaller one, which helps where the partitions are too large for a single move. The swap
 * must close at least half of the gap. It may copy more than twice the bytes that it shifts only if it brings a broker
 * within the limit.
 */
function swap(placement: Placement, way: Way, goal: Goal): boolean {
  const { from, to } = way
  const back = { from: to, to: from }
  const giver = placement.amountOn(from, 'bytes')
  const taker = placement.amountOn(to, 'bytes')
  const limits = boundsAround(placement.meanOf('bytes'), BYTES_LIMIT)
  const beyondLimit = (shiftedBytes: number): number =>
    [giver - shiftedBytes, taker + shiftedBytes].filter((bytes) => !isWithin(bytes, limits)).length
  const wantedBytes = (giver - taker) / 2
  const others = placement.heldBy(to).filter((index) => !placement.isSmall(index))
  let best: { readonly given: number; readonly taken: number } | null = null
  let missBytesMax = wantedBytes / 2
  for (const given of placement.heldBy(from)) {
    const idealBytes = placement.bytesOf(given) - wantedBytes
    if (placement.isSmall(given)) break
    const first = firstIndex((at) => placement.bytesOf(others[at]!) < idealBytes + missBytesMax, { to: others.length })
    for (const taken of others.values().drop(first)) {
      const missBytes = Math.abs(placement.bytesOf(taken) - idealBytes)
      if (missBytes >= missBytesMax) break
      const shiftedBytes = placement.bytesOf(given) - placement.bytesOf(taken)
      const isCheap = placement.copiedBy(given, way) + placement.copiedBy(taken, back) <= 2 * shiftedBytes
      if (!isCheap && beyondLimit(shiftedBytes) >= beyondLimit(0)) continue
      if (!placement.mayPlace(given, way)) break
      if (!placement.mayPlace(taken, back) || !placement.mayExchange({ ...way, given: [given], taken }, goal)) continue
      best = { given, taken }
      missBytesMax = missBytes
    }
  }
  if (best === null) return false
  placement.move(best.given, way, { goal: 'bytes' })
  placement.move(best.taken, back, { goal: 'bytes', makesRoom: true })
  return true
}
