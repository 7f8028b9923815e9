/**
 * Marks the throttle rates of the continuous balancer (marked-throttle.ts). It imports nothing, because every
 * `ottla start` loads it.
 */

const MARK = 777

/** Returns a rate near this one that has the mark. */
export function markedRate(bytesPerSecond: number): number {
  return Math.floor(bytesPerSecond / 1000) * 1000 + MARK
}

export function isMarkedRate(bytesPerSecond: number): boolean {
  return bytesPerSecond % 1000 === MARK
}
