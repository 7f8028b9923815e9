/** Reads a broker's event loop metrics, and computes the delays between two scrapes. */
import { assert } from '@ottla/base'

/** The cumulative histogram of event loop delays, keyed by bucket upper bound in milliseconds. The last bound is Infinity. */
export type LoopBuckets = ReadonlyMap<number, number>

export interface LoopReading {
  readonly delays: LoopBuckets
  /** The exact duration of the longest event loop iteration since the last scrape. */
  readonly longestTurnMs: number
}

export interface LoopDelay {
  /** The median delay for a request that arrives at a random time, rounded up to the bucket's upper bound. */
  readonly p50Ms: number
  readonly p99Ms: number
  /** The worst-case delay, which is the duration of the longest event loop turn. */
  readonly maxMs: number
}

const BUCKET = /^ottla_event_loop_delay_milliseconds_bucket\{le="([^"]+)"\} (\S+)$/gm
const LONGEST_TURN = /^ottla_event_loop_turn_max_milliseconds (\S+)$/m

/** Parses a metrics page. Returns null if it contains no event loop metrics. */
export function parseLoopReading(text: string): LoopReading | null {
  const buckets = [...text.matchAll(BUCKET)].map(([, end, count]) => [endOf(end!), Number(count)] as const)
  const longest = LONGEST_TURN.exec(text)
  if (buckets.length === 0 || longest === null) return null
  return { delays: new Map(buckets), longestTurnMs: Number(longest[1]) }
}

/** Computes the delays between two consecutive scrapes. Returns null if no delay was recorded in between. */
export function loopDelayBetween(before: LoopReading, after: LoopReading): LoopDelay | null {
  const counts = [...after.delays].map(([end, count]) => ({ end, count: count - (before.delays.get(end) ?? 0) }))
  const total = counts.at(-1)?.count ?? 0
  assert(total >= 0, 'Histogram counts must not decrease')
  if (total === 0) return null
  const atShare = (share: number): number => counts.find(({ count }) => count >= share * total)!.end
  return { p50Ms: atShare(0.5), p99Ms: atShare(0.99), maxMs: after.longestTurnMs }
}

function endOf(text: string): number {
  return text === '+Inf' ? Number.POSITIVE_INFINITY : Number(text)
}
