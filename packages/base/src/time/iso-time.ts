/**
 * Converts between wall-clock time and ISO 8601 text. It lives here because only this package may use Date. It never
 * reads the clock.
 */
import { isDate } from '../realms.ts'
import { DAY_MS } from './clock.ts'

/** A time as its text shows it. */
export interface WrittenTime {
  /** The date and the whole seconds, counted as if they were in UTC. */
  readonly wallMs: number
  /** The digits of the second's fraction. */
  readonly fraction: string
  readonly hasClock: boolean
  /** Null if the text has no zone. */
  readonly offsetMs: number | null
}

const DATE = String.raw`(\d{4}|[1-9]\d{4,5}|[+-]\d{6})-(\d\d)-(\d\d)`
const CLOCK = String.raw`(\d\d):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,9}))?)?`
const OFFSET = String.raw`Z|([+-])([01]\d|2[0-3])(?::?([0-5]\d)(?::([0-5]\d))?)?`
const ISO_TIME = new RegExp(`^${DATE}(?:[T ]${CLOCK}(${OFFSET})?)?$`, 'i')
/** DuckDB writes the era after the date, and PostgreSQL at the end. */
const BEFORE_COMMON_ERA = /^(?!0000)(\d{4,6})(-\d\d-\d\d)(?: \(BC\)(.*)|(.*) BC)$/
const MONTH_DAYS = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
/** The calendar repeats every 400 years. */
const CYCLE_YEARS = 400
const CYCLE_MS = 146_097 * DAY_MS

/**
 * The one grammar of dates and times: RFC 3339, and the variations that SQL databases write. It reads `2026-03-01`,
 * `2026-03-01T12:00Z`, `2026-03-01 12:00:00.5+02` and `0044-03-15 BC`. Returns null if the text is invalid.
 */
export function readIsoTime(text: string): WrittenTime | null {
  const match = ISO_TIME.exec(text) ?? ISO_TIME.exec(withSignedYear(text))
  if (match === null) return null
  const [, year, month, day, hour, minute, second, fraction = '', zone, sign, hours, minutes, seconds] = match
  const dayMs = dayMsOf(Number(year), { month: Number(month), day: Number(day) })
  const clockMs = durationMs(hour, minute, second)
  // 24:00:00 is the end of the day.
  if (dayMs === null || clockMs > DAY_MS) return null
  const offsetMs = zone === undefined ? null : (sign === '-' ? -1 : 1) * durationMs(hours, minutes, seconds)
  return { wallMs: dayMs + clockMs, fraction, hasClock: hour !== undefined, offsetMs }
}

/** Parses a date or time to epoch milliseconds. Returns null if the text is invalid. A time without a zone is UTC. */
export function parseIsoTime(text: string): number | null {
  const time = readIsoTime(text)
  if (time === null) return null
  return time.wallMs - (time.offsetMs ?? 0) + Number(time.fraction.slice(0, 3).padEnd(3, '0'))
}

/** ISO 8601 has a year 0, so `0044-03-15 BC` becomes `-000043-03-15`. */
function withSignedYear(text: string): string {
  const [, year, day, afterEra, beforeEra] = BEFORE_COMMON_ERA.exec(text) ?? []
  return year === undefined ? '' : `-${String(Number(year) - 1).padStart(6, '0')}${day}${afterEra ?? beforeEra}`
}

/** Returns null if the day does not exist. `Date.UTC` cannot take every year, so it gets one of the cycle from 2000. */
function dayMsOf(year: number, { month, day }: { month: number; day: number }): number | null {
  const isLeapDay = month === 2 && day === 29 && year % 4 === 0 && (year % 100 !== 0 || year % CYCLE_YEARS === 0)
  if (!isLeapDay && (day < 1 || day > (MONTH_DAYS[month - 1] ?? 0))) return null
  const cycles = Math.floor((year - 2000) / CYCLE_YEARS)
  return Date.UTC(year - cycles * CYCLE_YEARS, month - 1, day) + cycles * CYCLE_MS
}

function durationMs(hours = '0', minutes = '0', seconds = '0'): number {
  return ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000
}

/** Formats a time as `2026-03-01T12:00:00.000Z`, or as a plain number if Date cannot represent it. */
export function formatIsoTime(timeMs: number): string {
  const date = new Date(timeMs)
  return Number.isNaN(date.getTime()) ? String(timeMs) : date.toISOString()
}

/** Converts epoch milliseconds to a Date, for APIs that return times to applications. */
export function dateOf(timeMs: number): Date {
  return new Date(timeMs)
}

/** Returns the epoch milliseconds of a valid Date, or null for any other value. */
export function msOfDate(value: unknown): number | null {
  const timeMs = isDate(value) ? value.getTime() : Number.NaN
  return Number.isNaN(timeMs) ? null : timeMs
}
