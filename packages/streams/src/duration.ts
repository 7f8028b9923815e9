/** Validates the durations in options. */
import { type Duration, msOfDuration } from '@ottla/base/time'
import { TIME_MS_MAX } from './encoding/keys.ts'

export type { Duration }

/** `what` names the option in the error. */
export function durationMs(duration: Duration, what: string): number {
  const ms = msOfDuration(duration)
  if (Number.isInteger(ms) && ms >= 0 && ms <= TIME_MS_MAX) return ms
  throw new RangeError(`${what} must be a whole number of ms, or a duration such as '10s', not ${String(duration)}`)
}

export function positiveMs(duration: Duration, what: string): number {
  const ms = durationMs(duration, what)
  if (ms === 0) throw new RangeError(`${what} must be at least 1 ms`)
  return ms
}
