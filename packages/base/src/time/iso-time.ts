/** Owns the conversion between wall time and ISO 8601 text, because only this package may use Date. Reads no clock. */

/** `2026-03-01`, `2026-03-01T12:00Z`, `2026-03-01 12:00:00+02:00` … ; without a zone it is UTC. */
const ISO_TIME = /^\d{4}-\d{2}-\d{2}(?:[T ]\d{2}:\d{2}(?::\d{2}(?:\.\d{1,9})?)?(Z|[+-]\d{2}:?\d{2})?)?$/

/** Milliseconds since 1970 of an ISO 8601 date or time, or null when it is not one. Without a zone it is UTC. */
export function parseIsoTime(text: string): number | null {
  const match = ISO_TIME.exec(text)
  if (match === null || !isInCalendar(text.slice(0, 10))) return null
  const hasClock = text.length > 10
  const timeMs = Date.parse(hasClock && match[1] === undefined ? `${text.replace(' ', 'T')}Z` : text.replace(' ', 'T'))
  return Number.isNaN(timeMs) ? null : timeMs
}

/** `Date.parse` accepts the 31st of a shorter month, and returns a day of the next month. */
function isInCalendar(day: string): boolean {
  return formatIsoTime(Date.parse(day)).startsWith(day)
}

/** `2026-03-01T12:00:00.000Z`, or the number as text if Date cannot represent it. */
export function formatIsoTime(timeMs: number): string {
  const date = new Date(timeMs)
  return Number.isNaN(date.getTime()) ? String(timeMs) : date.toISOString()
}

/** For APIs that return times to applications as a Date. */
export function dateOf(timeMs: number): Date {
  return new Date(timeMs)
}

/** Returns the epoch milliseconds of a valid Date, or null for any other value. */
export function msOfDate(value: unknown): number | null {
  const timeMs = value instanceof Date ? value.getTime() : Number.NaN
  return Number.isNaN(timeMs) ? null : timeMs
}
