/**
 * Chooses the type of a column from its shape, by DuckDB's names. For JSON, the types are those that DuckDB infers for
 * a file, except that strings stay text, and that numbers become decimals if a double would round them.
 */
import { type Field, KIND, type Shape } from './shape.ts'

/** What the user should know about a type: it holds values of several types, rounds numbers, or truncates times. */
export type Caveat = 'mixed' | 'rounded' | 'truncated'

export type ScalarName = (typeof SCALAR_TYPES)[number][1] | 'HUGEINT' | 'JSON'

/** The outermost level of a type. The keys of a map are text. */
export type ColumnType =
  | { readonly is: 'scalar'; readonly name: ScalarName; readonly caveat: Caveat | null }
  | { readonly is: 'decimal'; readonly precision: number; readonly scale: number }
  | { readonly is: 'list' | 'map'; readonly items: Shape }
  | { readonly is: 'struct'; readonly fields: readonly Field[] }

/** As in DuckDB, a JSON object with more fields is a map if its values have one type. */
export const STRUCT_FIELDS_MAX = 200
export const DECIMAL_DIGITS_MAX = 38
/** The digits before the point that a decimal keeps for sums, if its schema declares more digits than a decimal has. */
export const SUM_DIGITS = 20

const INTEGERS = KIND.int32 | KIND.safeInteger | KIND.int64
export const EXACT_NUMBERS = INTEGERS | KIND.uint64 | KIND.decimal | KIND.fraction
export const NUMBERS = EXACT_NUMBERS | KIND.float | KIND.double
export const OBJECTS = KIND.struct | KIND.map
/** Maps `KIND` flags to types. The first entry that includes all of a column's flags is used. */
const SCALAR_TYPES = [
  [KIND.text, 'VARCHAR'],
  [KIND.boolean, 'BOOLEAN'],
  [KIND.int32, 'INTEGER'],
  [INTEGERS, 'BIGINT'],
  [KIND.uint64, 'UBIGINT'],
  [KIND.float, 'FLOAT'],
  [KIND.int32 | KIND.safeInteger | KIND.fraction | KIND.float | KIND.double, 'DOUBLE'],
  [KIND.bytes, 'BLOB'],
  [KIND.date, 'DATE'],
  [KIND.time, 'TIME'],
  [KIND.zonedTime, 'TIMETZ'],
  [KIND.interval, 'INTERVAL'],
  [KIND.localTimestamp, 'TIMESTAMP'],
  [KIND.timestamp, 'TIMESTAMPTZ'],
  [KIND.time | KIND.nanos, 'TIME_NS'],
  [KIND.localTimestamp | KIND.nanos, 'TIMESTAMP_NS'],
  [KIND.timestamp | KIND.nanos, 'TIMESTAMPTZ_NS'],
] as const

export function columnTypeOf(shape: Shape): ColumnType {
  const { kinds } = shape
  const items = kinds === KIND.list ? shape.items() : null
  if (items !== null) return { is: 'list', items }
  if (shape.kinds & KIND.json) return scalar('JSON')
  if (kinds !== 0 && (kinds & ~OBJECTS) === 0) return objectType(shape)
  const name = SCALAR_TYPES.find(([covered]) => (kinds & ~covered) === 0)?.[1]
  if (name !== undefined) return scalar(name, shape.hasLostNanos ? 'truncated' : null)
  if ((kinds & ~NUMBERS) === 0) return exactType(shape) ?? scalar('DOUBLE', 'rounded')
  return scalar(shape.isTyped && !(kinds & (KIND.list | OBJECTS)) ? 'VARCHAR' : 'JSON', 'mixed')
}

function scalar(name: ScalarName, caveat: Caveat | null = null): ColumnType {
  return { is: 'scalar', name, caveat }
}

function objectType(shape: Shape): ColumnType {
  const fields = shape.orderedFields()
  if (shape.kinds === KIND.struct && fields.length === 0) return scalar('JSON')
  const names = new Set(fields.map(({ name }) => name.toLowerCase()))
  const canBeStruct =
    shape.kinds === KIND.struct &&
    names.size === fields.length &&
    fields.every(({ name }) => name !== '' && !name.includes('\0'))
  if (!canBeStruct || (fields.length > STRUCT_FIELDS_MAX && !shape.isTyped)) {
    const items = shape.mapValues()
    if (!canBeStruct || !isMixed(items)) return { is: 'map', items }
  }
  return { is: 'struct', fields }
}

function isMixed(shape: Shape): boolean {
  const type = columnTypeOf(shape)
  if (type.is === 'struct') return type.fields.some((field) => isMixed(field.shape))
  return type.is === 'scalar' ? type.caveat === 'mixed' : type.is !== 'decimal' && isMixed(type.items)
}

/** Returns null if no exact type can represent the values. */
function exactType({ kinds, digits, needed, isTyped }: Shape): ColumnType | null {
  if (kinds & ~EXACT_NUMBERS || needed.integer + needed.scale > DECIMAL_DIGITS_MAX) return null
  // DuckDB divides a DECIMAL as a fraction, even with `//`.
  if (!isTyped && digits.scale === 0) return scalar('HUGEINT')
  const precision = Math.max(1, digits.integer + digits.scale)
  if (precision <= DECIMAL_DIGITS_MAX) return { is: 'decimal', precision, scale: digits.scale }
  const scaleMax = DECIMAL_DIGITS_MAX - Math.max(needed.integer, SUM_DIGITS)
  const scale = Math.max(needed.scale, Math.min(digits.scale, scaleMax))
  return { is: 'decimal', precision: DECIMAL_DIGITS_MAX, scale }
}
