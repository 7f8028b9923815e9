/**
 * Builds the JavaScript values that applications receive for decoded records. docs/develop/schemas.md has the table of
 * types.
 */
import { dateOf } from '@ottla/base/time'
import { FormatError } from './byte-reader.ts'
import { NANOSECOND_FIELDS } from './connect-types.ts'
import { decimalText } from './decimal-text.ts'
import { isInRange, timeText } from './time-text.ts'
import type { StoredTime, ValueMaker } from './value-maker.ts'

/**
 * The JavaScript type of 64-bit integers. With `number`, a value beyond 2^53 is an error, because it would lose
 * precision. With `bigint`, all values are bigints. A field thus has the same type in every record.
 */
export type Longs = 'number' | 'bigint'

export function plainValuesOf(options: {
  readonly longs: Longs
  readonly bigints?: readonly string[] | undefined
  readonly connectTypes?: boolean | undefined
}): ValueMaker<unknown> {
  const { longs, bigints = [], connectTypes = false } = options
  return plainValues(longs, connectTypes ? [...bigints, ...NANOSECOND_FIELDS] : bigints)
}

/** `bigints` names the fields whose 64-bit integers are bigints, whatever `longs` says. */
export function plainValues(longs: Longs, bigints: readonly string[] = []): ValueMaker<unknown> {
  return {
    forField: (name) => (bigints.includes(name) ? plainValues('bigint') : null),
    null: null,
    boolean: (value) => value,
    integer: (value, bits) => (bits === 64 && longs === 'bigint' ? BigInt(value) : safeInteger(value)),
    float: (value) => value,
    double: (value) => value,
    bytes: (value) => value,
    string: (value) => value,
    decimal: decimalText,
    time: timeOf,
    list: (items) => items,
    map: objectOf,
    record: (names) => (values) => objectOf(names, values),
    named: (type, value) => objectOf([type], [value]),
  }
}

/**
 * Any integer can be represented as a timestamp string: a value outside the calendar range is printed as its raw
 * digits.
 */
function timeOf(value: number | bigint, time: StoredTime): unknown {
  const isDate = time.of === 'instant' && time.digits === 3
  if ((isDate || time.of === 'date' || time.of === 'clock') && !isInRange(value, time)) {
    const type = isDate ? 'a Date' : time.of === 'date' ? 'a date' : 'a time of day'
    throw new FormatError(
      `${value} is out of range for ${type}: use a reader schema without a logical type for this value`,
    )
  }
  return isDate ? dateOf(Number(value)) : timeText(value, time)
}

function safeInteger(value: number | bigint): number {
  if (typeof value === 'number') return value
  throw new FormatError(`${value} does not fit into a number: use longs: 'bigint', or name its field in bigints`)
}

function objectOf(names: readonly string[], values: readonly unknown[]): object {
  const object: Record<string, unknown> = {}
  for (let i = 0; i < names.length; i++) {
    const name = names[i]!
    if (name === '__proto__')
      Object.defineProperty(object, name, { value: values[i], enumerable: true, writable: true })
    else object[name] = values[i]
  }
  return object
}
