/**
 * The only source of the current time. Wall-clock time is for record timestamps and for display, and may jump.
 * Monotonic time is for durations and deadlines, and never goes backwards.
 */
export interface Clock {
  /** Integer milliseconds since the Unix epoch. May jump in both directions. */
  wallMs(): number
  /** Fractional milliseconds since an arbitrary origin. Never decreases. */
  monotonicMs(): number
  /**
   * Whether this is a machine's wall clock, which a broker checks before it deletes by age. The jumps of a test's clock
   * stand for time that has passed. Default: false.
   */
  readonly mayBeWrong?: boolean
  /** Only a clock that is checked has this method. Call the function `deletionTime` instead. */
  evidence?(): AgeEvidence
  /**
   * Whether `wallMs` is later than the machine's clock, which is behind. The file system then dates files too
   * early.
   */
  readonly isCorrected?: boolean
  /** A trusted time from the last minutes of the previous run. Only a clock that is checked has one. */
  readonly lastRunMs?: number
}

/** A period of wall-clock time. */
export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

/** What a broker knows about the time that has really passed. */
export interface AgeEvidence {
  /** The periods in which a broker was running, in order and disjoint. */
  readonly witnessed: readonly Span[]
  /** The earlier of two times that contradict each other. Default: the wall-clock time. */
  readonly deletionMs?: number
  /** Whether other brokers agree with the wall-clock time. */
  readonly isConfirmed?: boolean
}

/** The length of a day in Unix time, which has no leap seconds. */
export const DAY_MS = 86_400_000

/**
 * A broker follows a clock that is wrong by at most this much. By default, it also accepts records that are this far
 * ahead.
 */
export const CLOCK_ERROR_MS_MAX = 3_600_000

/** A step of a clock, a difference between two, or a downtime of at most this length is ignored. */
export const CLOCK_STEP_MS_MAX = 60_000

/** The times by which age is measured. */
export interface DeletionTime {
  readonly nowMs: number
  /** Without it, the clock is trusted. */
  readonly evidence?: AgeEvidence | undefined
}

export function deletionTime(clock: Clock): DeletionTime {
  return { nowMs: clock.wallMs(), evidence: clock.evidence?.() }
}

/**
 * Returns the time at which to measure the age of a timestamp: `nowMs`, less the time since the timestamp that no
 * running broker has witnessed. While two clocks contradict each other, the earlier one limits the result, unless the
 * timestamp is from a period that was witnessed by the later one. Never store the result as a timestamp.
 */
export function deletionMsOf(timestampMs: number, { nowMs, evidence }: DeletionTime): number {
  if (evidence === undefined) return nowMs
  const { witnessed, deletionMs = nowMs } = evidence
  let ageMs = 0
  let sinceMs = Number.POSITIVE_INFINITY
  for (let at = witnessed.length - 1; at >= 0 && witnessed[at]!.toMs > timestampMs; at--) {
    sinceMs = Math.max(witnessed[at]!.fromMs, timestampMs)
    ageMs += witnessed[at]!.toMs - sinceMs
  }
  // A period begins only when the broker notices the jump, which takes some seconds.
  const isWitnessed = sinceMs - timestampMs < CLOCK_STEP_MS_MAX
  const isOfLaterClock = isWitnessed && timestampMs > deletionMs + CLOCK_STEP_MS_MAX
  return Math.min(nowMs, timestampMs + ageMs, isOfLaterClock ? nowMs : deletionMs)
}

/** The global timers are a browser's under jsdom, which has no `setImmediate` and no `unref`. */
const timers = process.getBuiltinModule('node:timers')

/**
 * Node's real timer functions, captured when this module is loaded. Test runners replace the timers with fakes that
 * only the test advances. Sockets still run in real time, so a client or broker that used those fakes would hang.
 */
export const realTime = {
  setTimeout: original(timers, 'setTimeout'),
  clearTimeout: original(timers, 'clearTimeout'),
  setInterval: original(timers, 'setInterval'),
  clearInterval: original(timers, 'clearInterval'),
  setImmediate: original(timers, 'setImmediate'),
  clearImmediate: original(timers, 'clearImmediate'),
  nextTick: original(process, 'nextTick').bind(process),
  performance: original(globalThis, 'performance') ?? process.getBuiltinModule('node:perf_hooks').performance,
}

/**
 * Returns the real function behind a fake. Vitest and Jest use @sinonjs/fake-timers, whose fakes refer to a clock that
 * retains each original as `_name`.
 */
function original<Owner extends object, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const { clock } = (owner[name] ?? {}) as { clock?: Readonly<Record<string, Owner[Name] | undefined>> }
  return clock?.[`_${name}`] ?? owner[name]
}

export const systemClock: Clock = {
  // If a test has faked Date, this returns the faked time, which is consistent with the application's own timestamps.
  wallMs: () => Date.now(),
  monotonicMs: () => realTime.performance.now(),
  mayBeWrong: true,
}

/** Returns the CPU time that all threads of the process have used, in ms. */
export function processCpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}
