/** The definitions of windows. */
import { type Duration, durationMs, positiveMs } from '../duration.ts'
import { PERIODS } from '../operators/window-grids.ts'
import type { CalendarUnit, WindowShape } from '../operators/windowed.ts'
import { checkOptions } from './options.ts'

/** The limit on overlapping windows, because each record updates every window that contains it. */
const WINDOWS_PER_RECORD_MAX = 10_000

export interface WindowTiming {
  /** How long after its end a window accepts records, in event time. It delays final results, so it has no default. */
  readonly grace: Duration
  /** How long a closed window can still be queried, in event time. Default: 0. */
  readonly retention?: Duration
}

/** A window definition, from `tumbling`, `hopping`, `sliding`, `session` or `calendar`. All times are in ms. */
export interface Windows<Kind extends WindowShape['kind'] = WindowShape['kind']> extends WindowShape {
  readonly kind: Kind
}

/** Windows of a fixed size that do not overlap, aligned to the Unix epoch: [start, end). */
export function tumbling(size: Duration, options: WindowTiming): Windows<'tumbling'> {
  checkOptions('tumbling()', options, ['grace', 'retention'])
  return windowsOf('tumbling', size, options)
}

/**
 * Windows of a fixed size that start every `advance`, aligned to the Unix epoch: [start, end). A record may belong to
 * at most 10,000 windows.
 */
export function hopping(size: Duration, options: WindowTiming & { readonly advance: Duration }): Windows<'hopping'> {
  checkOptions('hopping()', options, ['advance', 'grace', 'retention'])
  const windows = {
    ...windowsOf('hopping', size, options),
    advanceMs: positiveMs(options.advance, 'The advance interval of hopping()'),
  }
  const count = windows.sizeMs / windows.advanceMs
  if (count >= 1 && count <= WINDOWS_PER_RECORD_MAX) return windows
  throw new RangeError(
    `The size of hopping() must be 1 to ${WINDOWS_PER_RECORD_MAX} times its advance interval, not ${count} times`,
  )
}

/** One window for each distinct set of records that are at most `size` apart: [start, end]. */
export function sliding(size: Duration, options: WindowTiming): Windows<'sliding'> {
  checkOptions('sliding()', options, ['grace', 'retention'])
  return windowsOf('sliding', size, options)
}

/** Session windows with the inactivity gap `gap`. A session spans [first timestamp, last timestamp] of its records. */
export function session(gap: Duration, options: WindowTiming): Windows<'session'> {
  checkOptions('session()', options, ['grace', 'retention'])
  return windowsOf('session', gap, options)
}

/**
 * The days, weeks, months, quarters or years of an IANA time zone, such as `'Europe/Berlin'`: [start, end). A day can
 * have 23 or 25 hours.
 */
export function calendar(
  unit: CalendarUnit,
  options: WindowTiming & { readonly timeZone: string },
): Windows<'calendar'> {
  checkOptions('calendar()', options, ['timeZone', 'grace', 'retention'])
  const { timeZone } = options
  if (!Object.hasOwn(PERIODS, unit))
    throw new RangeError(
      `The unit of calendar() must be one of ${Object.keys(PERIODS).join(', ')}, not ${String(unit)}`,
    )
  try {
    new Intl.DateTimeFormat('en-US', { timeZone: timeZone ?? '' })
  } catch (cause) {
    throw new RangeError(`The timeZone of calendar() must be a name such as 'Europe/Berlin', not ${String(timeZone)}`, {
      cause,
    })
  }
  return { ...windowsOf('calendar', `${PERIODS[unit].daysMax}d`, options), calendar: { unit, timeZone } }
}

/** Describes the window parameters that stored state depends on. Grace and retention may change between deployments. */
export function describeWindows({ kind, sizeMs, advanceMs, calendar: period }: WindowShape): string {
  if (period !== undefined) return `calendar ${period.unit} in ${period.timeZone}`
  return `${kind} ${sizeMs} ms${kind === 'hopping' ? ` every ${advanceMs} ms` : ''}`
}

function windowsOf<Kind extends WindowShape['kind']>(kind: Kind, size: Duration, timing: WindowTiming): Windows<Kind> {
  const sizeMs = positiveMs(size, `The ${kind === 'session' ? 'gap' : 'size'} of ${kind}()`)
  const graceMs = durationMs(timing.grace, `The grace period of ${kind}()`)
  return {
    kind,
    sizeMs,
    advanceMs: sizeMs,
    graceMs,
    retentionMs: durationMs(timing.retention ?? 0, `The retention period of ${kind}()`),
  }
}
