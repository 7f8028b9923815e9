/** Decides which times deletion by age and timestamps use, from this broker's two clocks and the times of the other brokers. Pure. */

/** A clock that is ahead or behind by at most this much is followed. Brokers also accept records that are this far ahead, by default. */
export const AHEAD_MS_MAX = 3_600_000
/** A broker vouches for a jump once the jump has lasted this long. */
export const JUMP_WAIT_MS = 3_600_000

/** What a broker concludes from its own clocks. An offset is a wall-clock time minus the monotonic time, so it is constant until a jump. */
export interface OwnTime {
  /** The offset that the broker vouches for. */
  readonly offsetMs: number
  readonly jump: Jump | null
}

/** Another offset that the wall clock has had since the monotonic time `sinceMs`. */
export interface Jump {
  readonly offsetMs: number
  readonly sinceMs: number
}

export interface Readings {
  readonly wallMs: number
  readonly monotonicMs: number
  /** The offsets that the other brokers vouch for, relative to this broker's monotonic clock. */
  readonly peerOffsetsMs: readonly number[]
}

export interface DeletionTime {
  readonly timeMs: number
  /** Why `timeMs` is earlier than the wall clock. Null if they are equal. */
  readonly doubt: 'jumped' | 'contradicted' | null
  /** The input of the next decision. */
  readonly own: OwnTime
}

export function decideDeletionTime(before: OwnTime, readings: Readings): DeletionTime {
  const { wallMs, monotonicMs, peerOffsetsMs } = readings
  const offsetMs = wallMs - monotonicMs
  const own = ownTime(before, { offsetMs, monotonicMs })
  // At least half of the other brokers have reached this time. With this broker, they are a majority.
  const trustedMs = peerOffsetsMs.toSorted((a, b) => b - a)[Math.ceil(peerOffsetsMs.length / 2) - 1] ?? own.offsetMs
  if (offsetMs - trustedMs <= AHEAD_MS_MAX)
    return { timeMs: wallMs, doubt: null, own: laterTime(own, readings) === null ? { offsetMs, jump: null } : own }
  return { timeMs: Math.floor(monotonicMs + trustedMs), doubt: own.jump === null ? 'contradicted' : 'jumped', own }
}

/**
 * Continues the wait for a jump of an earlier run, as long as the wall clock is not behind that jump. After the wait, the broker vouches for
 * the time of that jump, and not for the wall clock, which may have jumped again while the broker was stopped.
 */
export function resumeJump(
  own: OwnTime,
  resumed: Jump | null,
  { wallMs, monotonicMs }: Readings,
): { own: OwnTime; resumed: Jump | null } {
  if (resumed === null || wallMs - monotonicMs < resumed.offsetMs) return { own, resumed: null }
  if (monotonicMs - resumed.sinceMs < JUMP_WAIT_MS) return { own, resumed }
  return { own: { ...own, offsetMs: Math.max(own.offsetMs, resumed.offsetMs) }, resumed: null }
}

/**
 * Returns the time for timestamps if the wall clock is more than an hour behind it, and otherwise null. It is the time that most other
 * brokers have reached or, if none reports, the time that this broker vouches for.
 */
export function laterTime(own: OwnTime, { wallMs, monotonicMs, peerOffsetsMs: others }: Readings): number | null {
  const offsetMs = others.toSorted((a, b) => b - a)[Math.floor(others.length / 2)] ?? own.offsetMs
  const timeMs = Math.floor(monotonicMs + offsetMs)
  return timeMs - wallMs > AHEAD_MS_MAX ? timeMs : null
}

function ownTime(before: OwnTime, { offsetMs, monotonicMs }: { offsetMs: number; monotonicMs: number }): OwnTime {
  const isSameJump = before.jump !== null && Math.abs(offsetMs - before.jump.offsetMs) <= AHEAD_MS_MAX
  const jump = isSameJump ? before.jump : { offsetMs, sinceMs: monotonicMs }
  const isSteady = Math.abs(offsetMs - before.offsetMs) <= AHEAD_MS_MAX || monotonicMs - jump.sinceMs >= JUMP_WAIT_MS
  return isSteady ? { offsetMs, jump: null } : { offsetMs: before.offsetMs, jump }
}
