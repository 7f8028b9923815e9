/**
 * The only place that reads the time. Wall time is for timestamps of records and for people, and may jump. Monotonic time is for
 * durations and deadlines, and never goes back.
 */
import { realTime } from './real-time.ts'

export interface Clock {
  /** Milliseconds since 1970, a whole number. May jump in both directions. */
  wallMs(): number
  /** Milliseconds since an arbitrary start, with fractions. Never goes back. */
  monotonicMs(): number
}

export const systemClock: Clock = {
  // This follows a Date that a test has faked, as the timestamps of the application do.
  wallMs: () => Date.now(),
  monotonicMs: () => realTime.performance.now(),
}
