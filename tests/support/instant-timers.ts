/** Sleeps end at once, so that code which waits for minutes or looks twice a second is tested quickly. */
import { type Clock, systemClock, systemTimers, type Timers } from '@ottla/base/time'

export const HASTY: Timers = {
  after: (delayMs, callback) => systemTimers.after(delayMs, callback),
  endOfTurn: (callback) => systemTimers.endOfTurn(callback),
  soon: (callback) => systemTimers.soon(callback),
  sleep: (_, options) => systemTimers.sleep(0, options),
}

/** As HASTY, with a clock on which the sleeps have taken their time. So code that gives up after a time gives up at once. */
export function hastyPorts(): { readonly timers: Timers; readonly clock: Clock } {
  let skippedMs = 0
  const sleep: Timers['sleep'] = async (delayMs, options) => {
    skippedMs += delayMs
    await systemTimers.sleep(0, options)
  }
  return {
    timers: { ...HASTY, sleep },
    clock: { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs },
  }
}
