/**
 * Where the windows of `FixedWindows` start and end: at multiples of a duration, or at the boundaries of a calendar in
 * a time zone.
 */
import { firstIndex } from '@ottla/base'
import { DAY_MS, dateOf } from '@ottla/base/time'
import type { CalendarUnit, WindowShape } from './windowed.ts'

/** The number of calendar windows that are cached, because finding a boundary takes many lookups in the time zone. */
const RECENT_WINDOWS_MAX = 32

export interface WindowGrid {
  /** The start of the first window that contains a time. */
  firstStartMs(timeMs: number): number
  nextStartMs(startMs: number): number
  endMs(startMs: number): number
  /** The windows that start at or before the result have ended at this time, which may be infinite. */
  endedStartMs(timeMs: number): number
  /** The first end of a window after a time. */
  nextEndMs(timeMs: number): number
}

export function gridOf({ sizeMs, advanceMs, calendar }: WindowShape): WindowGrid {
  if (calendar !== undefined) return new CalendarGrid(calendar)
  return {
    firstStartMs: (timeMs) => Math.max(0, (Math.floor((timeMs - sizeMs) / advanceMs) + 1) * advanceMs),
    nextStartMs: (startMs) => startMs + advanceMs,
    endMs: (startMs) => startMs + sizeMs,
    endedStartMs: (timeMs) => timeMs - sizeMs,
    nextEndMs: (timeMs) => (Math.floor((timeMs - sizeMs) / advanceMs) + 1) * advanceMs + sizeMs,
  }
}

/** The number of the period that contains a local time, and an upper bound on the length of a period in days. */
export const PERIODS: Readonly<Record<CalendarUnit, { of(localMs: number): number; readonly daysMax: number }>> = {
  day: { of: (localMs) => Math.floor(localMs / DAY_MS), daysMax: 2 },
  // 1 January 1970 was a Thursday.
  week: { of: (localMs) => Math.floor((localMs / DAY_MS + 3) / 7), daysMax: 8 },
  month: { of: monthOf, daysMax: 32 },
  quarter: { of: (localMs) => Math.floor(monthOf(localMs) / 3), daysMax: 93 },
  year: { of: (localMs) => Math.floor(monthOf(localMs) / 12), daysMax: 367 },
}

function monthOf(localMs: number): number {
  const date = dateOf(localMs)
  return date.getUTCFullYear() * 12 + date.getUTCMonth()
}

class CalendarGrid implements WindowGrid {
  readonly #period: (typeof PERIODS)[CalendarUnit]
  readonly #format: Intl.DateTimeFormat
  readonly #recent: { readonly startMs: number; readonly endMs: number }[] = []

  constructor({ unit, timeZone }: NonNullable<WindowShape['calendar']>) {
    this.#period = PERIODS[unit]
    this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
  }

  firstStartMs(timeMs: number): number {
    return this.#windowOf(timeMs).startMs
  }

  nextStartMs(startMs: number): number {
    return this.endMs(startMs)
  }

  endMs(startMs: number): number {
    return this.#windowOf(startMs).endMs
  }

  endedStartMs(timeMs: number): number {
    return Number.isFinite(timeMs) ? this.#windowOf(timeMs).startMs - 1 : timeMs
  }

  nextEndMs(timeMs: number): number {
    return Number.isFinite(timeMs) ? this.#windowOf(timeMs).endMs : timeMs
  }

  #windowOf(timeMs: number): { readonly startMs: number; readonly endMs: number } {
    for (const window of this.#recent) if (timeMs >= window.startMs && timeMs < window.endMs) return window
    // The search range depends only on the period, so a clock that is set back across midnight cannot give it two
    // different starts.
    let period = this.#periodAt(timeMs)
    const dayMs = Math.floor(timeMs / DAY_MS) * DAY_MS
    if (timeMs < this.#startOf(period, dayMs)) period--
    else if (timeMs >= this.#startOf(period + 1, dayMs)) period++
    const window = { startMs: this.#startOf(period, dayMs), endMs: this.#startOf(period + 1, dayMs) }
    this.#recent.unshift(window)
    this.#recent.length = Math.min(this.#recent.length, RECENT_WINDOWS_MAX)
    return window
  }

  /** The first instant of a period near the day `nearMs`. Local midnight may be skipped or repeated. */
  #startOf(period: number, nearMs: number): number {
    const { of, daysMax } = this.#period
    const fromMs = nearMs - 3 * daysMax * DAY_MS
    const midnightMs = fromMs + DAY_MS * firstIndex((day) => of(fromMs + day * DAY_MS) >= period, { to: 6 * daysMax })
    const earliestMs = midnightMs - DAY_MS
    return (
      earliestMs +
      1000 * firstIndex((second) => this.#periodAt(earliestMs + 1000 * second) >= period, { to: (2 * DAY_MS) / 1000 })
    )
  }

  #periodAt(timeMs: number): number {
    const [, sign = '+', hours = 0, minutes = 0, seconds = 0] =
      /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(this.#format.format(timeMs)) ?? []
    const offsetMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000
    return this.#period.of(sign === '+' ? timeMs + offsetMs : timeMs - offsetMs)
  }
}
