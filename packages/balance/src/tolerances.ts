/**
 * How far a broker may be from the mean, as a fraction of it. A plan copies replicas only if it can bring a broker
 * closer to a limit. It then goes on to the aim, so that the next few records or partitions start no new plan. A plan
 * that has copied only small partitions goes on only with small ones.
 */

/** The aim for every measure. It is half of the limit for bytes, because writes continue while replicas move. */
export const AIM = 0.05
export const BYTES_LIMIT = 0.1
/** The limit for the number of replicas, and for the number of leaders. */
export const COUNT_LIMIT = 0.2

/**
 * A partition with at most this fraction of the mean partition's bytes is small. Its load is light if that too is at
 * most this fraction of the mean. Moving it changes a broker's counts far more than its bytes or load, so the counts
 * decide.
 */
export const NEGLIGIBLE_SHARE = 0.1

/** A topic with at least this fraction of the cluster's bytes is major. Every broker should have a part of it. */
export const MAJOR_SHARE = 0.05

export interface Bounds {
  readonly least: number
  readonly most: number
}

export function boundsAround(mean: number, tolerance: number): Bounds {
  return { least: mean * (1 - tolerance), most: mean * (1 + tolerance) }
}

/** The bounds are whole numbers, and include both neighbors of the mean. */
export function countBounds(mean: number, tolerance: number): Bounds {
  const { least, most } = boundsAround(mean, tolerance)
  return { least: Math.min(Math.floor(mean), Math.ceil(least)), most: Math.max(Math.ceil(mean), Math.floor(most)) }
}

export function isWithin(value: number, { least, most }: Bounds): boolean {
  return value >= least && value <= most
}
