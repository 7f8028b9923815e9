/**
 * Reads the progress of a schedule that release 0.3.0 has stored: a time, without the definition under which it was
 * reached.
 */

/**
 * Whether a schedule with these slots may have stored the time. It is either the last slot that got a job, or the time
 * at which the schedule was created. Cron slots are whole seconds, so any other time is taken for a creation, after
 * which no job can be a repeated one.
 */
export function isLegacyTimeOf(next: (afterMs: number) => number, untilMs: number): boolean {
  return next(untilMs - 1) === untilMs || untilMs % 1_000 !== 0
}
