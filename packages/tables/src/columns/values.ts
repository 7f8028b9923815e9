/** The decoded values of records, before they are fitted to columns. No value is rounded here. */
import {
  decimalText,
  FormatError,
  type StoredTime,
  type Temporal,
  timeFromText,
  timeText,
  type ValueMaker,
  WrittenNumber,
} from '@ottla/schemas'
import { bytesJson, numberJson } from '@ottla/schemas/display'
import { SAFE_DIGITS } from '@ottla/sql/columns'

/** A WrittenNumber is a JSON number that is not the shortest form of a double. Bytes are a view of the record. */
export type Value =
  null | boolean | number | bigint | string | Buffer | WrittenNumber | Decimal | Time | Members | readonly Value[]

/** A record, message, map or JSON object. */
export class Members {
  readonly names: readonly string[]
  readonly values: readonly Value[]

  constructor(names: readonly string[], values: readonly Value[]) {
    this.names = names
    this.values = values
  }
}

export class Decimal {
  readonly unscaled: bigint
  readonly scale: number

  constructor(unscaled: bigint, scale: number) {
    this.unscaled = unscaled
    this.scale = scale
  }

  toString(): string {
    return decimalText(this.unscaled, this.scale)
  }
}

const MICROS_PER_DAY = 86_400_000_000n
/** The range of a date or a timestamp, before and after the Unix epoch. It is within 64 bits of microseconds. */
const DAYS_MAX = 100_000_000n
const MICROS_MAX = DAYS_MAX * MICROS_PER_DAY
const MICROS_PER_UNIT = { 0: 1_000_000n, 3: 1_000n, 6: 1n } as const

export class Time {
  readonly of: StoredTime['of']
  /**
   * Iceberg's form: days for a date, otherwise microseconds. Null if Iceberg has none, as for `infinity` and 24:00:00.
   */
  readonly stored: bigint | null
  /** Whether `stored` is the whole value. If not, it lacks the nanoseconds. */
  readonly isExact: boolean
  readonly #value: bigint
  readonly #time: StoredTime

  constructor(value: bigint, time: StoredTime) {
    const { of, digits, infinities } = time
    const nanos = digits === 9 ? ((value % 1_000n) + 1_000n) % 1_000n : 0n
    const stored = of === 'date' ? value : digits === 9 ? (value - nanos) / 1_000n : value * MICROS_PER_UNIT[digits]
    const max = of === 'date' ? DAYS_MAX : of === 'clock' ? MICROS_PER_DAY - 1n : MICROS_MAX
    const isInfinite = infinities !== undefined && (value <= infinities[0] || value >= infinities[1])
    this.of = of
    this.stored = isInfinite || stored > max || stored < (of === 'clock' ? 0n : -max) ? null : stored
    this.isExact = this.stored !== null && nanos === 0n
    this.#value = value
    this.#time = time
  }

  toString(): string {
    return timeText(this.#value, this.#time)
  }
}

export const VALUES: ValueMaker<Value> = {
  null: null,
  boolean: (value) => value,
  integer: (value) => value,
  float: (value) => value,
  double: (value) => value,
  bytes: (value) => value,
  string: wellFormed,
  decimal: (unscaled, scale) => new Decimal(unscaled, scale),
  time: (value, time) => new Time(BigInt(value), time),
  temporal: temporalOf,
  list: (items) => items,
  map: (names, values) => new Members(names.map(wellFormed), values),
  record: (names) => (values) => new Members(names, values),
  named: (type, value) => new Members([type], [value]),
}

function wellFormed(text: string): string {
  if (!text.isWellFormed()) throw new FormatError('a string has a lone surrogate')
  return text
}

/**
 * Parses the times that Debezium writes as text. Iceberg has no type for intervals and for times with a zone, so they
 * stay text.
 */
function temporalOf(text: string, of: Temporal): Value {
  if (of === 'microseconds') return `${text} microseconds`
  if (of === 'interval' || of === 'zoned-clock') return text
  return timeOf(text, of)
}

/** Returns the text itself if it is no such time. */
export function timeOf(text: string, of: Time['of']): Time | string {
  const time = { of, digits: of === 'date' ? 0 : 9 } as const
  try {
    return new Time(timeFromText(of === 'instant' ? text : text.replace(/Z$/, ''), time), time)
  } catch {
    return text
  }
}

/** The time that Iceberg stores as this number. */
export function storedTime(stored: bigint, of: Time['of']): Time {
  return new Time(stored, { of, digits: of === 'date' ? 0 : 6 })
}

/** Reads the numbers and the times of ISO 8601 that JSON has as strings. Returns the text itself if it is none. */
export function parsed(text: string, as: 'number' | Time['of']): Value {
  if (as === 'number') {
    if (!/^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text)) return text
    return String(Number(text)) === text && text.length <= SAFE_DIGITS ? Number(text) : new WrittenNumber(text)
  }
  const time = { of: as, digits: as === 'date' ? 0 : 6 } as const
  try {
    return new Time(timeFromText(text, time), time)
  } catch {
    return text
  }
}

export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value)
}

export function jsonOf(value: Value): string {
  if (typeof value === 'number') return numberJson(value)
  if (typeof value === 'string') return JSON.stringify(value)
  if (value === null || typeof value !== 'object' || value instanceof WrittenNumber) return String(value)
  if (isList(value)) return `[${value.map(jsonOf).join(',')}]`
  if (Buffer.isBuffer(value)) return bytesJson(value)
  if (!(value instanceof Members)) return `"${value}"`
  return `{${value.names.map((name, i) => `${JSON.stringify(name)}:${jsonOf(value.values[i]!)}`).join(',')}}`
}
