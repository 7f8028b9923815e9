/** Reads a JSON number in a field of dates or timestamps. The number does not say in which unit it counts. */
import { DAY_MS } from '@ottla/base/time'
import { timeText } from '../time-text.ts'
import { ValueError } from '../value-error.ts'
import type { StoredTime } from '../value-maker.ts'
import { TextError } from './text-error.ts'
import { type DateFormat, isUnixFormat, TimeReader, UNIX_DIGITS, type UnixFormat } from './times.ts'

/** Takes the digits of a number, and returns ISO 8601 text, or null to store the number. Throws ValueError. */
export type TimeOf = (digits: string, time: StoredTime) => string | null

/** Dates this near to 1970-01-01 are what a unit that is 1,000 times too fine makes of all years up to 2243. */
const NEAR_EPOCH_MS = 100 * DAY_MS
const USUAL_MS_MAX = 1_000 * NEAR_EPOCH_MS
const YEAR_10000_MS = 253_402_300_800_000

/**
 * Without a Unix format, a number has the unit of its field. It is rejected if it is then near 1970-01-01 or beyond the
 * year 9999, while another unit gives it a usual date. `option` sets the format, if the user can.
 */
export function numberTimes(dateFormat: DateFormat | undefined, option?: string): TimeOf {
  if (!isUnixFormat(dateFormat)) return (digits, time) => checkUnit(digits, time, option)
  const times = new TimeReader({ dateFormat })
  return (digits, { of }) => {
    try {
      const text = times.read(digits, of === 'date' ? 'date' : 'instant')
      return of === 'local' ? text.replace('Z', '') : text
    } catch (error) {
      throw error instanceof TextError ? new ValueError(`${digits} ${error.message}`) : error
    }
  }
}

function checkUnit(digits: string, time: StoredTime, option: string | undefined): null {
  const size = Math.abs(Number(digits))
  const ownMs = time.of === 'date' ? size * DAY_MS : size * 10 ** (3 - time.digits)
  const isNearEpoch = ownMs < NEAR_EPOCH_MS && time.of !== 'date'
  if (!isNearEpoch && ownMs < YEAR_10000_MS) return null
  const formats = Object.keys(UNIX_DIGITS) as UnixFormat[]
  const other = formats.find((format) => {
    const ms = size * 10 ** (3 - UNIX_DIGITS[format])
    return ms >= NEAR_EPOCH_MS && ms < USUAL_MS_MAX
  })
  if (other === undefined) return null
  const own = formats.find((format) => UNIX_DIGITS[format] === time.digits)
  const otherwise = time.of === 'date' ? 'write the date as text' : `add ${option} ${own}`
  const date = timeText(BigInt(Math.trunc(Number(digits))), time).replace(/T.*/, '')
  const remedy =
    option === undefined
      ? 'Write the time as ISO 8601 text'
      : `If it is a Unix time in another unit, add ${option} ${other}. Otherwise, ${otherwise}`
  throw new ValueError(`${digits} is ${date} in the unit of its field. ${remedy}`)
}
