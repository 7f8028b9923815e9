/** Converts Avro and Protobuf values to JSON text that DuckDB can cast losslessly to the column types. */
import { decimalText, FormatError, type StoredTime, timeText, type ValueMaker } from '@ottla/schemas'
import { numberJson } from '@ottla/schemas/display'
import type { Extremes } from './shape.ts'

const NEEDS_ESCAPE = /[^ !#-[\]-\ud7ff]/
const SECONDS_PER_DAY = 86_400
/** The range of a 64-bit nanosecond timestamp, in seconds before and after the Unix epoch. */
const NANOS_SECONDS_MAX = 9.2e9
/** The range of the years 1 to 9999, in seconds since the Unix epoch. */
const [SECONDS_MIN, SECONDS_MAX] = [-62_135_596_800, 253_402_300_800]
const NAMES_CACHED_MAX = 10_000

export function stringJson(text: string): string {
  return NEEDS_ESCAPE.test(text) ? JSON.stringify(text.toWellFormed()) : `"${text}"`
}

/** Returns a builder of JSON text. It records any extreme values that it encounters in `extremes`. */
export function jsonValues(extremes: Extremes): ValueMaker<string> {
  const labels = new Map<string, string>()
  const labelOf = (name: string): string => {
    const known = labels.get(name)
    if (known !== undefined) return known
    const label = `${stringJson(name)}:`
    if (labels.size < NAMES_CACHED_MAX) labels.set(name, label)
    return label
  }
  return {
    null: 'null',
    boolean: String,
    integer(value) {
      if (typeof value === 'bigint') extremes.hasUnsafeInteger = true
      return `${value}`
    },
    float: numberJson,
    double: numberJson,
    bytes: (value) => `"${value.toString('latin1').replace(/[^ !#-[\]-~]/g, byteEscape)}"`,
    string: stringJson,
    decimal: (unscaled, scale) => `"${decimalText(unscaled, scale)}"`,
    time: (value, time) => timeJson(value, time, extremes),
    list: (items) => `[${items.join(',')}]`,
    map: (names, values) => objectJson(names.map(labelOf), values),
    record(names) {
      const own = names.map(labelOf)
      return (values) => objectJson(own, values)
    },
    named: (type, value) => `{${labelOf(type)}${value}}`,
  }
}

function objectJson(labels: readonly string[], values: readonly string[]): string {
  let text = '{'
  for (let i = 0; i < labels.length; i++) text += i === 0 ? labels[i]! + values[i]! : `,${labels[i]}${values[i]}`
  return `${text}}`
}

/** DuckDB's notation for a byte of a BLOB. */
function byteEscape(character: string): string {
  return `\\\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`
}

function timeJson(value: number | bigint, time: StoredTime, extremes: Extremes): string {
  const seconds = time.of === 'date' ? Number(value) * SECONDS_PER_DAY : Number(value) / 10 ** time.digits
  const isValid =
    time.of === 'clock' ? seconds >= 0 && seconds < SECONDS_PER_DAY : seconds >= SECONDS_MIN && seconds <= SECONDS_MAX
  if (!isValid) throw new FormatError('a date or time is out of range')
  const text = timeText(value, time)
  if (time.of !== 'date' && Math.abs(seconds) > NANOS_SECONDS_MAX) extremes.hasDistantTime = true
  if (time.digits === 9 && !/000Z?$/.test(text)) extremes.hasNanos = true
  return `"${text.startsWith('+') ? text.slice(1) : text}"`
}
