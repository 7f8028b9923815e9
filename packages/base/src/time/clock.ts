/**
 * The only place that reads the time. Wall time is for timestamps of records and for people, and may jump. Monotonic time is for
 * durations and deadlines, and never goes back.
 */
export interface Clock {
  /** Integer milliseconds since the Unix epoch. May jump in both directions. */
  wallMs(): number
  /** Milliseconds since an arbitrary start, with fractions. Never goes back. */
  monotonicMs(): number
}

/**
 * The runtime's own timer functions, as they were when this module was loaded. Test runners replace the global ones with fakes that only
 * the test advances. Sockets continue in real time, so a client or broker on such fakes would hang.
 */
export const realTime = {
  setTimeout: original(globalThis, 'setTimeout').bind(globalThis) as typeof setTimeout,
  clearTimeout: original(globalThis, 'clearTimeout').bind(globalThis) as typeof clearTimeout,
  setImmediate: original(globalThis, 'setImmediate').bind(globalThis) as typeof setImmediate,
  nextTick: original(process, 'nextTick').bind(process),
  performance: original(globalThis, 'performance'),
}

/** Vitest and Jest fake with @sinonjs/fake-timers. Its fakes refer to their clock, which retains each original as `_name`. */
function original<Owner extends object, Name extends keyof Owner & string>(owner: Owner, name: Name): Owner[Name] {
  const { clock } = setTimeout as { clock?: Readonly<Record<string, Owner[Name] | undefined>> }
  return clock?.[`_${name}`] ?? owner[name]
}

export const systemClock: Clock = {
  // This follows a Date that a test has faked, as the timestamps of the application do.
  wallMs: () => Date.now(),
  monotonicMs: () => realTime.performance.now(),
}
