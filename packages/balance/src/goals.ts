/**
 * The goals of evenness, their ranks, and the rule that relates them: no step may break another goal that ranks as high as
 * its own, or higher. Without that rule, two goals can undo each other's moves forever. Fault tolerance and disk space rank
 * above all of these goals (`Placement.mayPlace`). This file has no side effects.
 *
 * A step breaks a goal if it leaves its two brokers beyond the goal's tolerance (tolerances.ts), and further than before.
 *
 * Example: three brokers have 100 GB each, and broker 1 is overloaded. Moving a busy replica of 30 GB to broker 2 would
 * help the traffic, but 70 and 130 GB break the limit for bytes, which ranks higher. Exchanging that replica for an idle one
 * of 25 GB leaves 95 and 105 GB, so it is allowed.
 */
import type { Way } from './cluster-state.ts'
import type { Loads } from './loads.ts'
import { AIM, type Bounds, BYTES_LIMIT, boundsAround, COUNT_LIMIT, countBounds } from './tolerances.ts'
import type { Shares } from './topic-shares.ts'

export type Measure = 'bytes' | 'replicas' | 'leaders'

/** What a step transfers from one broker to another. An amount is negative if more comes back in exchange. */
export interface Shift extends Way, Readonly<Partial<Record<Measure | 'load', number>>> {
  readonly topics?: readonly TopicShift[]
}

/** How many replicas of one major topic a step transfers. */
export interface TopicShift {
  readonly replicas: Shares
  count: number
}

/** The brokers before the step. */
export interface Standing {
  readonly loads: Loads
  amountOn(id: number, measure: Measure): number
  meanOf(measure: Measure): number
}

interface Rule {
  readonly rank: number
  readonly isBrokenBy: (standing: Standing, shift: Shift) => boolean
}

const GOALS = {
  /** Each broker's bytes are within 10 % of the mean. */
  bytes: { rank: 1, isBrokenBy: breaksBytes(BYTES_LIMIT) },
  /** Each broker has at least half of its share of each major topic's replicas. Nothing is copied for this alone. */
  topics: { rank: 2, isBrokenBy: breaksTopics },
  /** Each broker's load is within 10 % of the mean. */
  traffic: { rank: 3, isBrokenBy: ({ loads }, { from, to, load = 0 }) => loads.isHarmedBy({ from, to, load }) },
  /**
   * Each broker's number of replicas is within 20 % of the mean. If this ranked below traffic, it would take back at night
   * what traffic has moved by day.
   */
  replicas: { rank: 3, isBrokenBy: breaksCount('replicas', COUNT_LIMIT) },
  /** The next three are within 5 % of the mean. */
  'aim for bytes': { rank: 4, isBrokenBy: breaksBytes(AIM) },
  'aim for replicas': { rank: 5, isBrokenBy: breaksCount('replicas', AIM) },
  leaders: { rank: 6, isBrokenBy: breaksCount('leaders', AIM) },
  /** Each major topic's leaders are even. No goal ranks lower, so this one holds up no step. */
  'leaders of a topic': { rank: 7, isBrokenBy: () => false },
} satisfies Record<string, Rule>

export type Goal = keyof typeof GOALS

const RULES: readonly Rule[] = Object.values(GOALS)

/** Whether a step for this goal keeps all other goals of its rank and above. */
export function keepsRanks(
  standing: Standing,
  { goal, shift }: { readonly goal: Goal; readonly shift: Shift },
): boolean {
  const own = GOALS[goal]
  return RULES.every((rule) => rule === own || rule.rank > own.rank || !rule.isBrokenBy(standing, shift))
}

/** Returns the bytes that may be transferred. A broker that is beyond the tolerance must not move further from it. */
export function byteRangeOf(standing: Standing, { from, to, tolerance }: Way & { readonly tolerance: number }): Bounds {
  const giver = standing.amountOn(from, 'bytes')
  const taker = standing.amountOn(to, 'bytes')
  const { least: low, most: high } = boundsAround(standing.meanOf('bytes'), tolerance)
  return {
    least: Math.max(Math.min(low, taker) - taker, giver - Math.max(high, giver)),
    most: Math.min(Math.max(high, taker) - taker, giver - Math.min(low, giver)),
  }
}

function breaksBytes(tolerance: number): Rule['isBrokenBy'] {
  return (standing, { from, to, bytes = 0 }) => {
    if (bytes === 0) return false
    const { least, most } = byteRangeOf(standing, { from, to, tolerance })
    return bytes < least || bytes > most
  }
}

function breaksCount(measure: Measure, tolerance: number): Rule['isBrokenBy'] {
  return (standing, { from, to, [measure]: count = 0 }) => {
    if (count === 0) return false
    const { least, most } = countBounds(standing.meanOf(measure), tolerance)
    const excess = (value: number): number => Math.max(0, value - most, least - value) ** 2
    const giver = standing.amountOn(from, measure)
    const taker = standing.amountOn(to, measure)
    return excess(giver - count) + excess(taker + count) > excess(giver) + excess(taker)
  }
}

function breaksTopics(_: Standing, { from, to, topics }: Shift): boolean {
  for (const { replicas, count } of topics ?? [])
    if (count !== 0 && replicas.isShort(count > 0 ? from : to, -Math.abs(count))) return true
  return false
}
