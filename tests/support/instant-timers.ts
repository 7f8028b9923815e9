/** Timers whose sleeps return immediately, so that code that waits for minutes or polls can be tested quickly. */
import { type Clock, systemClock, systemTimers, type Timers } from '@ottla/base/time'

export const FAST_TIMERS: Timers = {
  after: (delayMs, callback) => systemTimers.after(delayMs, callback),
  scheduler: systemTimers.scheduler,
  endOfTurn: (callback) => systemTimers.endOfTurn(callback),
  soon: (callback) => systemTimers.soon(callback),
  sleep: (_, options) => systemTimers.sleep(0, options),
}

/** Like FAST_TIMERS, with a clock that each sleep advances, so that timeouts expire immediately. */
export function hastyPorts(): { readonly timers: Timers; readonly clock: Clock } {
  let skippedMs = 0
  const sleep: Timers['sleep'] = async (delayMs, options) => {
    skippedMs += delayMs
    await systemTimers.sleep(0, options)
  }
  return {
    timers: { ...FAST_TIMERS, sleep },
    clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs },
  }
}
