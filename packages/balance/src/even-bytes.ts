/** The planner's steps that even out the brokers' bytes. They move no small partition. This file has no side effects. */
import { firstIndex } from '@ottla/base'
import { evenPairs } from './pairs.ts'
import type { Placement, Way } from './placement.ts'
import { AIM, BYTES_LIMIT, boundsAround, COUNT_LIMIT, isWithin } from './tolerances.ts'

/** Makes the first large copy of a plan only for a broker that is further from the mean than the fraction `trigger`. */
export function evenBytes(placement: Placement, trigger: number): void {
  const measure = 'bytes'
  const mean = placement.meanOf(measure)
  const limits = boundsAround(mean, BYTES_LIMIT)
  const give = (way: Way, middle: number): boolean => {
    const isUrgent = [way.from, way.to].some((id) => !isWithin(placement.amountOn(id, measure), limits))
    return (
      (isUrgent || !placement.harmsCounts(way, { count: 1, tolerance: COUNT_LIMIT })) && giveOne(placement, way, middle)
    )
  }
  if (!placement.hasLargeCopies) evenPairs(placement, { measure, bounds: boundsAround(mean, trigger), trade: give })
  if (!placement.hasLargeCopies) return
  const bounds = boundsAround(mean, AIM)
  evenPairs(placement, { measure, bounds, trade: give })
  evenPairs(placement, { measure, bounds, trade: (way) => swap(placement, way) })
}

/**
 * Moves the largest replica with which neither broker crosses the middle. If there is none, moves the smallest replica
 * that brings them closer together.
 */
function giveOne(placement: Placement, way: Way, middle: number): boolean {
  const giver = placement.amountOn(way.from, 'bytes')
  const taker = placement.amountOn(way.to, 'bytes')
  const fittingBytes = Math.min(giver - middle, middle - taker)
  // Without a margin, the two brokers could merely swap their bytes.
  const helpingBytes = (giver - taker) * (1 - AIM)
  const held = placement.heldBy(way.from)
  let chosen: number | null = null
  for (const [at, index] of held.entries()) {
    if (placement.isSmall(index)) break
    if (placement.bytesOf(index) > helpingBytes || !placement.mayMove(index, way, 'bytes')) continue
    chosen = index
    if (placement.bytesOf(index) > fittingBytes) continue
    chosen = placement.bestForTopics(held.values().drop(at), way, 'bytes')
    break
  }
  if (chosen !== null) placement.move(chosen, way, { goal: 'bytes' })
  return chosen !== null
}

/**
 * Swaps a larger replica for a smaller one, which helps where the partitions are too large for a single move. The swap
 * must close at least half of the gap. It may copy more than twice the bytes that it shifts only if it brings a broker
 * within the limit.
 */
function swap(placement: Placement, way: Way): boolean {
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
      if (!placement.mayPlace(taken, back) || !placement.mayExchange({ given: [given], taken }, way)) continue
      best = { given, taken }
      missBytesMax = missBytes
    }
  }
  if (best === null) return false
  placement.move(best.given, way, { goal: 'bytes' })
  placement.move(best.taken, back, { goal: 'bytes', makesRoom: true })
  return true
}
