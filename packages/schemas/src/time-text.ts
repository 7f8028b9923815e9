/** Converts stored times to and from ISO 8601 strings, at full precision. */
import { DAY_MS, formatIsoTime, parseIsoTime } from '@ottla/base/time'
import { FormatError } from './byte-reader.ts'
import type { SecondDigits, StoredTime } from './value-maker.ts'

const SECONDS_PER_DAY = 86_400n
const END_OF_DAY = '24:00:00'
const MS_PER_SECOND = 1_000
/** The range of Date, in days before and after the Unix epoch. */
const CALENDAR_DAYS_MAX = 100_000_000
const CYCLE_YEARS = 400
const CYCLE_MS = 146_097 * DAY_MS
const TEXTS: Readonly<Record<StoredTime['of'], { readonly pattern: RegExp; readonly example: string }>> = {
  instant: {
    pattern: /^((?:[+-]\d\d)?\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z)$/,
    example: '2026-05-01T12:00:00.123Z',
  },
  local: {
    pattern: /^((?:[+-]\d\d)?\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?$/,
    example: '2026-05-01T12:00:00.123',
  },
  clock: { pattern: /^((?!24)\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?$/, example: '12:00:00.123' },
  date: { pattern: /^((?:[+-]\d\d)?\d{4}-\d\d-\d\d)$/, example: '2026-05-01' },
}

/**
 * Formats a time since the Unix epoch as `2026-03-01T12:00:00.123456Z`, at full precision. `digits` is the number of
 * fractional digits. A time outside the calendar range is printed as a number.
 */
export function instantText(time: number | bigint, digits: SecondDigits): string {
  // This fast path avoids bigint arithmetic for the common case of milliseconds.
  if (digits === 3 && typeof time === 'number') return formatIsoTime(time)
  const value = BigInt(time)
  const inSecond = 10n ** BigInt(digits)
  const part = ((value % inSecond) + inSecond) % inSecond
  const text = formatIsoTime(Number((value - part) / inSecond) * MS_PER_SECOND)
  if (!text.endsWith('.000Z')) return String(value)
  return digits === 0 ? text.replace('.000Z', 'Z') : text.replace('.000Z', `.${String(part).padStart(digits, '0')}Z`)
}

/**
 * Formats a stored time. A value that is not a valid date or time of day is printed as a number, as in `instantText`.
 */
export function timeText(value: number | bigint, time: StoredTime): string {
  const { of, digits } = time
  const special = specialText(value, time)
  if (special !== null || !isInRange(value, time)) return special ?? String(value)
  if (of === 'date') return instantText(BigInt(value) * SECONDS_PER_DAY, 0).replace(/T.*$/, '')
  const text = instantText(value, digits)
  if (of === 'clock') return text.replace(/^.*T|Z$/g, '')
  return of === 'local' ? text.replace('Z', '') : text
}

function specialText(value: number | bigint, { infinities, hasEndOfDay, digits }: StoredTime): string | null {
  if (hasEndOfDay === true && Number(value) === Number(SECONDS_PER_DAY) * 10 ** digits) return END_OF_DAY
  if (infinities === undefined) return null
  return value <= infinities[0] ? '-infinity' : value >= infinities[1] ? 'infinity' : null
}

/** Whether the value is a valid time of day or, for the other types, infinite or within the range of Date. */
export function isInRange(value: number | bigint, time: StoredTime): boolean {
  const { of, digits } = time
  if (specialText(value, time) !== null) return true
  const perDay = of === 'date' ? 1 : Number(SECONDS_PER_DAY) * 10 ** digits
  return of === 'clock' ? value >= 0 && value < perDay : Math.abs(Number(value)) <= CALENDAR_DAYS_MAX * perDay
}

/**
 * Parses a string in the format of `timeText` into the stored integer. Throws FormatError if it is invalid, or more
 * precise than the type.
 */
export function timeFromText(text: string, time: StoredTime): bigint {
  const { of, digits } = time
  if (time.hasEndOfDay === true && text === END_OF_DAY) return SECONDS_PER_DAY * 10n ** BigInt(digits)
  if (time.infinities !== undefined && /^-?infinity$/.test(text)) return time.infinities[text === 'infinity' ? 1 : 0]
  const isTimestamp = of === 'instant' || of === 'local'
  if (isTimestamp && /^-?\d{1,28}$/.test(text) && !isInRange(BigInt(text), time)) return BigInt(text)
  const { pattern, example } = TEXTS[of]
  const [, main, fraction = ''] = pattern.exec(text) ?? []
  const ms = main === undefined ? null : calendarMs(of === 'clock' ? `1970-01-01T${main}` : main)
  if (ms === null) throw new FormatError(`"${text}" is not a time like "${example}"`)
  if (of === 'date') return BigInt(ms / MS_PER_SECOND) / SECONDS_PER_DAY
  const part = fraction.replace(/0+$/, '')
  if (part.length > digits) throw new FormatError(`"${text}" has more than ${digits} fractional digits`)
  return BigInt(ms / MS_PER_SECOND) * 10n ** BigInt(digits) + BigInt(part.padEnd(digits, '0') || 0)
}

/**
 * Also parses the years with a sign and six digits that `timeText` prints. The calendar repeats every 400 years, so the
 * year is moved to the cycle that starts in 2000.
 */
function calendarMs(text: string): number | null {
  const [, year, rest] = /^([+-]\d{6})(.*)$/.exec(text) ?? []
  if (year === undefined) return parseIsoTime(text)
  const cycles = Math.floor(Number(year) / CYCLE_YEARS) - 5
  const ms = parseIsoTime(`${Number(year) - cycles * CYCLE_YEARS}${rest}`)
  return ms === null ? null : ms + cycles * CYCLE_MS
}
