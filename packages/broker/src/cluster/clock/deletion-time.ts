/**
 * Decides which time it is, from this broker's two clocks and the times of the other brokers. Pure. How much time has
 * passed is a question for witnessed-time.ts.
 */
import { CLOCK_ERROR_MS_MAX } from '@ottla/base/time'

/** A broker vouches for a jump once the jump has lasted for this much running time. That adds to no age. */
const JUMP_WAIT_MS = 3_600_000

/**
 * What a broker concludes from its own clocks. An offset is a wall-clock time minus the monotonic time, so it is
 * constant until a jump.
 */
export interface OwnTime {
  /** The offset that the broker vouches for. */
  readonly offsetMs: number
  /** Another offset, which the wall clock has had or exceeded since the monotonic time `sinceMs`. */
  readonly jump: { readonly offsetMs: number; readonly sinceMs: number } | null
}

export interface Readings {
  readonly wallMs: number
  readonly monotonicMs: number
  /** The offsets that the other brokers vouch for, relative to this broker's monotonic clock. */
  readonly peerOffsetsMs: readonly number[]
}

export interface Times {
  /** Earlier than the wall clock if that is ahead. */
  readonly deletionMs: number
  /** The time for timestamps. Later than the wall clock if that is behind. */
  readonly stampMs: number
  /** The input of the next decision. */
  readonly own: OwnTime
}

export function decideTimes(before: OwnTime, { wallMs, monotonicMs, peerOffsetsMs }: Readings): Times {
  const offsetMs = wallMs - monotonicMs
  const own = ownTime(before, { offsetMs, monotonicMs })
  const latestFirst = peerOffsetsMs.toSorted((a, b) => b - a)
  const timeAt = (rank: number): number => Math.floor(monotonicMs + (latestFirst[rank] ?? own.offsetMs))
  // The clock is ahead or behind if more than half of the other brokers say so.
  const upperMs = timeAt(Math.ceil(latestFirst.length / 2) - 1)
  const lowerMs = timeAt(Math.floor(latestFirst.length / 2))
  if (wallMs - upperMs > CLOCK_ERROR_MS_MAX) return { deletionMs: upperMs, stampMs: wallMs, own }
  if (lowerMs - wallMs > CLOCK_ERROR_MS_MAX) return { deletionMs: wallMs, stampMs: lowerMs, own }
  return { deletionMs: wallMs, stampMs: wallMs, own: { offsetMs, jump: null } }
}

/**
 * A further jump forward, such as the next night off, does not restart the wait. It gains nothing from it either, and
 * waits afterwards.
 */
function ownTime(before: OwnTime, now: { readonly offsetMs: number; readonly monotonicMs: number }): OwnTime {
  const { offsetMs, monotonicMs } = now
  if (Math.abs(offsetMs - before.offsetMs) <= CLOCK_ERROR_MS_MAX) return { offsetMs, jump: null }
  const { jump } = before
  const isSameWay = jump !== null && jump.offsetMs > before.offsetMs === offsetMs > before.offsetMs
  if (!isSameWay || jump.offsetMs - offsetMs > CLOCK_ERROR_MS_MAX)
    return { offsetMs: before.offsetMs, jump: { offsetMs, sinceMs: monotonicMs } }
  return monotonicMs - jump.sinceMs >= JUMP_WAIT_MS ? ownTime({ offsetMs: jump.offsetMs, jump: null }, now) : before
}
