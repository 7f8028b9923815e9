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
  /** Only a clock that is checked has this method. Call the function `deletionMs` instead. */
  deletionMs?(): number
  /**
   * Whether `wallMs` is later than the machine's clock, which is behind. The file system then dates files too
   * early.
   */
  readonly isCorrected?: boolean
  /** A trusted time from the last minutes of the previous run. Only a clock that is checked has one. */
  readonly lastRunMs?: number
}

/**
 * Returns the time by which to decide whether something is old enough to delete. It is the wall-clock time, or an
 * earlier time while that is in doubt. Never store it as a timestamp.
 */
export function deletionMs(clock: Clock): number {
  return clock.deletionMs?.() ?? clock.wallMs()
}

/** The length of a day in Unix time, which has no leap seconds. */
export const DAY_MS = 86_400_000

/**
 * A broker follows a clock that is wrong by at most this much. By default, it also accepts records that are this far
 * ahead.
 */
export const CLOCK_ERROR_MS_MAX = 3_600_000

/** The times by which age is measured. */
export interface DeletionTime {
  readonly nowMs: number
  /** The result of `deletionMs`. Default: `nowMs`. */
  readonly deletionMs?: number | undefined
}

export function deletionTime(clock: Clock): { readonly nowMs: number; readonly deletionMs: number } {
  const nowMs = clock.wallMs()
  return { nowMs, deletionMs: Math.min(nowMs, deletionMs(clock)) }
}

/**
 * Returns the time at which to measure the age of a timestamp. An age within the tolerated error needs no trust in the
 * clock: if the clock is further ahead, a timestamp that recent was taken from the same clock. Short limits therefore
 * keep working during a doubt.
 */
export function deletionMsOf(timestampMs: number, { nowMs, deletionMs = nowMs }: DeletionTime): number {
  return nowMs - timestampMs <= CLOCK_ERROR_MS_MAX ? nowMs : deletionMs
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
