/**
 * Converts between wall-clock time and ISO 8601 text. It lives here because only this package may use Date. It never
 * reads the clock.
 */
import { isDate } from '../realms.ts'

/**
 * Matches times such as `2026-03-01`, `2026-03-01T12:00Z` and `2026-03-01 12:00:00+02:00`. A time without a zone is
 * UTC.
 */
const ISO_TIME = /^\d{4}-\d{2}-\d{2}(?:[T ]\d{2}:\d{2}(?::\d{2}(?:\.\d{1,9})?)?(Z|[+-]\d{2}:?\d{2})?)?$/

/**
 * Parses an ISO 8601 date or time to epoch milliseconds. Returns null if the text is invalid. A time without a zone is
 * UTC.
 */
export function parseIsoTime(text: string): number | null {
  const match = ISO_TIME.exec(text)
  if (match === null || !isInCalendar(text.slice(0, 10))) return null
  const hasClock = text.length > 10
  const timeMs = Date.parse(hasClock && match[1] === undefined ? `${text.replace(' ', 'T')}Z` : text.replace(' ', 'T'))
  return Number.isNaN(timeMs) ? null : timeMs
}

/** Whether the day exists. `Date.parse` accepts the 31st of a shorter month, and returns a day of the next month. */
function isInCalendar(day: string): boolean {
  return formatIsoTime(Date.parse(day)).startsWith(day)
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
