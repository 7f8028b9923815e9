/** The definitions of windows. */
import { type Duration, durationMs, positiveMs } from '../duration.ts'
import type { WindowShape } from '../operators/windowed.ts'
import { checkOptions } from './options.ts'

/** The limit on overlapping windows, because each record updates every window that contains it. */
const WINDOWS_PER_RECORD_MAX = 10_000

export interface WindowTiming {
  /** How long after its end a window accepts records, in event time. It delays final results, so it has no default. */
  readonly grace: Duration
  /** How long a closed window can still be queried, in event time. Default: 0. */
  readonly retention?: Duration
}

/** A window definition, from `tumbling`, `hopping`, `sliding` or `session`. All times are in ms. */
export interface Windows<Kind extends WindowShape['kind'] = WindowShape['kind']> extends WindowShape {
  readonly kind: Kind
}

/** Windows of a fixed size that do not overlap, aligned to the Unix epoch: [start, end). */
export function tumbling(size: Duration, options: WindowTiming): Windows<'tumbling'> {
  checkOptions('tumbling()', options, ['grace', 'retention'])
  return windowsOf('tumbling', size, options)
}

/**
 * Windows of a fixed size that start every `advance`, aligned to the Unix epoch: [start, end). A record may belong to at most 10,000
 * windows.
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

/** Describes the window parameters that stored state depends on. Grace and retention may change between deployments. */
export function describeWindows({ kind, sizeMs, advanceMs }: WindowShape): string {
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
