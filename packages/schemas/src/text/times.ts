/**
 * Reads dates and times as spreadsheets write them, and returns ISO 8601. Neither the order of day and month nor the
 * zone is ever guessed, and the machine's zone has no effect.
 */
import { BoundedMap, getOrInsert } from '@ottla/base'
import { DAY_MS, formatIsoTime, parseIsoTime, readIsoTime, type WrittenTime } from '@ottla/base/time'
import { TextError } from './text-error.ts'

/** The digits of a second that each format of Unix time counts. */
export const UNIX_DIGITS = { unix: 0, 'unix-ms': 3, 'unix-us': 6, 'unix-ns': 9 } as const

export type UnixFormat = keyof typeof UNIX_DIGITS
export type DateFormat = 'dmy' | 'mdy' | 'ymd' | UnixFormat
/** `any`: a date if the cell has no time of day, and otherwise an instant. */
export type TimeKind = 'instant' | 'local' | 'date' | 'clock' | 'any'

export interface TimeOptions {
  readonly dateFormat?: DateFormat | undefined
  readonly timeZone?: string | undefined
  /** Which instant a time means if the zone's clocks show it twice. By default, such a time is an error. */
  readonly repeatedHour?: 'earlier' | 'later' | undefined
}

const CLOCK = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d{1,9}))?)?(?:\s?(?<half>[ap])\.?m\.?)?`
const OFFSET = String.raw`z|utc|gmt|(?:utc|gmt)?[-+]\d\d(?::?\d\d){0,2}`
const WEEKDAY = '(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? '
const ONLY_CLOCK = new RegExp(`^${CLOCK}$`, 'i')
const DATE_TIME = new RegExp(
  String.raw`^(?:${WEEKDAY})?(?<date>.{6,30}?)(?:(?:t|,?\s{1,2})${CLOCK}\s?(?<offset>${OFFSET})?)?$`,
  'i',
)
/** ISO 8601 without separators. */
const BASIC = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)/
const DATE = /^(\d{1,4}|[a-z]{3,9})(?:[-/.,年]\s?|\s)(\d\d?|[a-z]{3,9})(?:[-/.,月]\s?|\s)(\d{1,4})[.日]?$/i
/** The form in which an instant is returned. */
const ISO_UTC = /^\d{4}-\d\d-\d\dT([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?Z$/
const MONTHS = 'january february march april may june july august september october november december'.split(' ')
/** As in POSIX, a year of two digits is between 1969 and 2068. */
const CENTURY_PIVOT = 69
const SECOND_MS = 1_000
const MINUTE_MS = 60_000
const DAYS_CACHED_MAX = 50_000
const NOT_A_TIME = 'is not a date or time like 2024-03-01 or 2024-03-01T23:30:00Z'

export class TimeReader {
  readonly #format: DateFormat | undefined
  readonly #zone: Zone | null
  /** A file has far fewer days than rows. */
  readonly #days = new BoundedMap<string, number>(DAYS_CACHED_MAX)
  readonly #dayTexts = new BoundedMap<number, string>(DAYS_CACHED_MAX)

  /** Throws RangeError for an unknown zone. */
  constructor({ dateFormat, timeZone, repeatedHour }: TimeOptions) {
    this.#format = dateFormat
    this.#zone = timeZone === undefined ? null : new Zone(timeZone, repeatedHour)
  }

  /** Throws TextError. */
  read(cell: string, kind: TimeKind): string {
    if (kind === 'clock') return clockText(cell)
    const { wallMs, fraction: digits, hasClock, offsetMs } = readIsoTime(cell) ?? this.#parse(cell)
    if (kind !== 'date' && kind !== 'local' && ISO_UTC.test(cell)) return cell
    const fraction = digits === '' ? '' : `.${digits}`
    if (kind === 'date' || (kind === 'any' && !hasClock)) {
      if (wallMs % DAY_MS !== 0 || /[1-9]/.test(fraction))
        throw new TextError('has a time of day, but its field is a date')
      return this.#dayText(wallMs)
    }
    if (kind === 'local') {
      if (offsetMs !== null) throw new TextError('has a time zone, but its field is a local time')
      return this.#secondsText(wallMs) + fraction
    }
    if (offsetMs !== null) return `${this.#secondsText(wallMs - offsetMs)}${fraction}Z`
    if (this.#zone !== null) return `${this.#secondsText(this.#zone.instantMs(wallMs))}${fraction}Z`
    throw new TextError('has no time zone. Specify it, such as --time-zone UTC or --time-zone Europe/Berlin')
  }

  #secondsText(timeMs: number): string {
    const dayMs = Math.floor(timeMs / DAY_MS) * DAY_MS
    return `${this.#dayText(dayMs)}T${timeOfDayText(timeMs - dayMs)}`
  }

  #dayText(dayMs: number): string {
    return getOrInsert(this.#dayTexts, dayMs / DAY_MS, () => {
      const text = formatIsoTime(dayMs)
      if (!text.includes('T')) throw new TextError('is too far from the present')
      return text.slice(0, text.indexOf('T'))
    })
  }

  /** Reads the forms that are not ISO 8601. */
  #parse(cell: string): WrittenTime {
    const format = this.#format
    if (/^-?\d+(\.\d+)?$/.test(cell)) {
      if (isUnixFormat(format)) return unixTime(cell, format)
      if (format === undefined || cell.length !== 8)
        throw new TextError(
          'is a number. For a Unix time, add --date-format unix, unix-ms, unix-us or unix-ns. For 20240301, add --date-format ymd. For a serial number of a spreadsheet, export the column as dates',
        )
    }
    const parts = DATE_TIME.exec(cell.replace(BASIC, '$1-$2-$3T$4:$5:$6'))?.groups
    if (parts === undefined) throw new TextError(NOT_A_TIME)
    const { date = '', hour, fraction = '', offset } = parts
    let dayMs = this.#days.get(date)
    if (dayMs === undefined) {
      dayMs = dayMsOf(date, format)
      this.#days.set(date, dayMs)
    }
    return {
      wallMs: dayMs + (hour === undefined ? 0 : clockMs(parts)),
      fraction,
      hasClock: hour !== undefined,
      offsetMs: offset === undefined ? null : offsetMsOf(offset),
    }
  }
}

function dayMsOf(date: string, format: DateFormat | undefined): number {
  // With another century, 20120301 would be a day of the year 301.
  const digits = format === 'ymd' ? /^(\d{4})(\d\d)(\d\d)$/ : /^(\d\d)(\d\d)((?:19|20)\d\d)$/
  const parts = (DATE.exec(date) ?? digits.exec(date))?.slice(1)
  if (parts === undefined) throw new TextError(NOT_A_TIME)
  const order = evidentOrder(parts) ?? format
  if (order !== 'dmy' && order !== 'mdy' && order !== 'ymd')
    throw new TextError('needs the order of day, month and year. Add --date-format dmy, mdy or ymd')
  const [year, month, day] = ['y', 'm', 'd'].map((letter) => parts[order.indexOf(letter)]!) as [string, string, string]
  const century = year.length === 2 ? (Number(year) < CENTURY_PIVOT ? '20' : '19') : ''
  const number = Number(month) || MONTHS.findIndex((name) => name.startsWith(month.toLowerCase())) + 1
  const iso = `${century}${year}-${String(number).padStart(2, '0')}-${day.padStart(2, '0')}`
  const dayMs = /^\d{4}-\d\d-\d\d$/.test(iso) ? parseIsoTime(iso) : null
  if (dayMs === null) throw new TextError(`is not a day of the calendar in the order ${order}`)
  return dayMs
}

/** A year of four digits at the start, or a month's name, leaves one way to read a date. */
function evidentOrder([first = '', second = '', third = '']: readonly string[]): DateFormat | null {
  if (/^\d{4}$/.test(first)) return 'ymd'
  if (/\D/.test(first)) return 'mdy'
  return /\D/.test(second) && third.length === 4 ? 'dmy' : null
}

function clockMs({ hour, minute, second = '0', half }: Readonly<Record<string, string | undefined>>): number {
  const [hours, minutes, seconds] = [Number(hour), Number(minute), Number(second)]
  if (hours > (half === undefined ? 23 : 12) || minutes > 59 || seconds > 59)
    throw new TextError('has no valid time of day')
  const hourOfDay = half === undefined ? hours : (hours % 12) + (half.toLowerCase() === 'p' ? 12 : 0)
  return (hourOfDay * 60 + minutes) * MINUTE_MS + seconds * SECOND_MS
}

function clockText(cell: string): string {
  const parts = ONLY_CLOCK.exec(cell)?.groups
  if (parts === undefined) throw new TextError('is not a time of day like 23:30:00')
  const { fraction } = parts
  return timeOfDayText(clockMs(parts)) + (fraction === undefined ? '' : `.${fraction}`)
}

/** Also reads what Intl prints. Offsets before 1900 have seconds. */
function offsetMsOf(text: string): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([-+])(\d\d):?(\d\d)?:?(\d\d)?$/.exec(text) ?? []
  if (Number(hours) > 23 || Number(minutes) > 59) throw new TextError('has no valid offset from UTC')
  return (sign === '-' ? -1 : 1) * ((Number(hours) * 60 + Number(minutes)) * MINUTE_MS + Number(seconds) * SECOND_MS)
}

export function isUnixFormat(format: DateFormat | undefined): format is UnixFormat {
  return format !== undefined && format in UNIX_DIGITS
}

function unixTime(cell: string, format: UnixFormat): WrittenTime {
  const [whole = '', written = ''] = cell.split('.')
  const digits = written.length + UNIX_DIGITS[format]
  const [count, perSecond] = [BigInt(whole + written), 10n ** BigInt(digits)]
  const part = ((count % perSecond) + perSecond) % perSecond
  const wallMs = Number((count - part) / perSecond) * SECOND_MS
  if (!/^\d{4}-/.test(formatIsoTime(wallMs))) throw new TextError(`is not between the years 0 and 9999 as ${format}`)
  return { wallMs, fraction: part === 0n ? '' : String(part).padStart(digits, '0'), hasClock: true, offsetMs: 0 }
}

function timeOfDayText(ms: number): string {
  const minutes = Math.floor(ms / MINUTE_MS)
  return `${twoDigits(Math.floor(minutes / 60))}:${twoDigits(minutes % 60)}:${twoDigits((ms % MINUTE_MS) / SECOND_MS)}`
}

function twoDigits(number: number): string {
  return number < 10 ? `0${number}` : String(number)
}

class Zone {
  readonly #name: string
  readonly #repeatedHour: TimeOptions['repeatedHour']
  readonly #format: Intl.DateTimeFormat
  /** The offsets before and after each day. They differ if the clocks change around that day. */
  readonly #offsets = new BoundedMap<number, readonly [number, number]>(DAYS_CACHED_MAX)

  constructor(timeZone: string, repeatedHour: TimeOptions['repeatedHour']) {
    this.#repeatedHour = repeatedHour
    this.#name = timeZone
    try {
      this.#format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' })
    } catch {
      throw new RangeError(
        `"${timeZone}" is not a time zone: use a name such as UTC or Europe/Berlin, or an offset such as +01:00`,
      )
    }
  }

  /** Throws TextError for a time that the zone's clocks skip, or show twice. */
  instantMs(wallMs: number): number {
    const day = Math.floor(wallMs / DAY_MS)
    let offsets = this.#offsets.get(day)
    if (offsets === undefined) {
      offsets = [this.#offsetMsAt((day - 1) * DAY_MS), this.#offsetMsAt((day + 2) * DAY_MS)]
      this.#offsets.set(day, offsets)
    }
    if (offsets[0] === offsets[1]) return wallMs - offsets[0]
    const fitting = offsets.filter((offsetMs) => this.#offsetMsAt(wallMs - offsetMs) === offsetMs)
    if (fitting.length === 1) return wallMs - fitting[0]!
    const cause = `in ${this.#name}, because the clocks change`
    if (fitting.length === 0) throw new TextError(`does not exist ${cause}. Add its offset to the cell, such as +01:00`)
    if (this.#repeatedHour !== undefined) return wallMs - fitting[this.#repeatedHour === 'earlier' ? 0 : 1]!
    throw new TextError(`occurs twice ${cause}. Add --repeated-hour earlier or --repeated-hour later`)
  }

  #offsetMsAt(timeMs: number): number {
    return offsetMsOf(this.#format.format(timeMs))
  }
}
