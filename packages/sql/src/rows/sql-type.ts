/**
 * Derives the names and SQL types of a table's columns from their shapes. For JSON, the types are those that DuckDB infers for a file,
 * except that strings are read as dates only on request (text-times.ts), and that numbers become decimals if a double would round them.
 */
import { identifier } from '../query/sql-text.ts'
import { type Field, KIND, type Shape } from './shape.ts'

export const RECORD_COLUMNS = ['_key', '_timestamp', '_partition', '_offset', '_headers']
/** The names that no field gets as its column. */
const RESERVED_NAMES = [...RECORD_COLUMNS, '_key_bytes', '_tombstone', '_error', '_raw']

/** What the user should know about a type: it holds values of several types, rounds numbers, or truncates times. */
export type Caveat = 'mixed' | 'rounded' | 'truncated'

export interface SqlType {
  readonly type: string
  /** The type to read from the spool. DuckDB's JSON reader would round a decimal to a double, and ignore the escapes of a BLOB. */
  readonly spooled: string
  /** The caveats of this type and of the types nested in it. */
  readonly caveats: readonly Caveat[]
}

export interface Column extends SqlType {
  readonly name: string
  readonly field: Field
}

/** As in DuckDB, a JSON object with more fields is a map if its values have one type. */
const STRUCT_FIELDS_MAX = 200
const DECIMAL_DIGITS_MAX = 38
/** The digits before the point that a decimal keeps for sums, if its schema declares more digits than DuckDB has. */
const SUM_DIGITS = 20

const INTEGERS = KIND.int32 | KIND.safeInteger | KIND.int64
const EXACT_NUMBERS = INTEGERS | KIND.uint64 | KIND.decimal | KIND.fraction
const NUMBERS = EXACT_NUMBERS | KIND.float | KIND.double
const OBJECTS = KIND.struct | KIND.map
/** Maps `KIND` flags to SQL types. The first entry that includes all of a column's flags is used. */
const SCALAR_TYPES: readonly (readonly [kinds: number, type: string])[] = [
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
]

/** SQL names are case-insensitive, so a field whose name is taken gets a suffix. */
export function columnsOf(row: Shape): Column[] {
  const taken = new Set(RESERVED_NAMES)
  return row.orderedFields().map((field) => {
    const base = baseName(field.name)
    let name = base
    for (let suffix = 1; taken.has(name.toLowerCase()); suffix++) name = `${base}_${suffix}`
    taken.add(name.toLowerCase())
    return { name, field, ...sqlTypeOf(field.shape) }
  })
}

/** Returns a test for the fields that may get one of these column names, which are in lower case. */
export function fieldsOfColumns(columns: ReadonlySet<string>): (field: string) => boolean {
  const bases = new Set(columns)
  // The loop also visits the names that it adds.
  for (const name of bases) bases.add(name.replace(/_\d+$/, ''))
  return (field) => bases.has(baseName(field).toLowerCase())
}

function baseName(field: string): string {
  return field.replaceAll('\0', '_') || '_'
}

/** A string that looks like a time, and the steps to it from its column. A step is the name of a field, or null for the items of a list. */
export interface TimeText {
  readonly steps: readonly (string | null)[]
  readonly shape: Shape
}

export function timeTextsIn(shape: Shape, steps: TimeText['steps'] = []): TimeText[] {
  if (shape.kinds === KIND.text) return shape.hasTimeText === true ? [{ steps, shape }] : []
  const items = shape.kinds === KIND.list ? shape.items() : null
  if (items !== null) return timeTextsIn(items, [...steps, null])
  if (shape.kinds !== KIND.struct || !sqlTypeOf(shape).type.startsWith('STRUCT')) return []
  return shape.orderedFields().flatMap((field) => timeTextsIn(field.shape, [...steps, field.name]))
}

/** `times` has the types of the strings that are read as times. */
export function sqlTypeOf(shape: Shape, times?: ReadonlyMap<Shape, string>): SqlType {
  const time = times?.get(shape)
  if (time !== undefined) return { ...scalar(time), spooled: 'VARCHAR' }
  const { kinds } = shape
  const items = kinds === KIND.list ? shape.items() : null
  if (items !== null) return around(sqlTypeOf(items, times), (item) => `${item}[]`)
  if (shape.kinds & KIND.json) return scalar('JSON')
  if (kinds !== 0 && (kinds & ~OBJECTS) === 0) return objectType(shape, times)
  const type = SCALAR_TYPES.find(([covered]) => (kinds & ~covered) === 0)?.[1]
  if (type !== undefined) return scalar(type, shape.hasLostNanos ? ['truncated'] : [])
  if ((kinds & ~NUMBERS) === 0) return exactType(shape) ?? scalar('DOUBLE', ['rounded'])
  return scalar(shape.isTyped && !(kinds & (KIND.list | OBJECTS)) ? 'VARCHAR' : 'JSON', ['mixed'])
}

function scalar(type: string, caveats: readonly Caveat[] = []): SqlType {
  return { type, spooled: /^(DECIMAL|HUGEINT|BLOB)/.test(type) ? 'VARCHAR' : type, caveats }
}

function around({ type, spooled, caveats }: SqlType, wrap: (item: string) => string): SqlType {
  return { type: wrap(type), spooled: wrap(spooled), caveats }
}

function objectType(shape: Shape, times?: ReadonlyMap<Shape, string>): SqlType {
  const fields = shape.orderedFields()
  if (shape.kinds === KIND.struct && fields.length === 0) return scalar('JSON')
  const names = new Set(fields.map(({ name }) => name.toLowerCase()))
  const canBeStruct =
    shape.kinds === KIND.struct && names.size === fields.length && fields.every(({ name }) => baseName(name) === name)
  if (!canBeStruct || (fields.length > STRUCT_FIELDS_MAX && !shape.isTyped)) {
    const map = around(sqlTypeOf(shape.mapValues()), (value) => `MAP(VARCHAR, ${value})`)
    if (!canBeStruct || !map.caveats.includes('mixed')) return map
  }
  const members = fields.map(({ name, shape }) => ({ name, ...sqlTypeOf(shape, times) }))
  const struct = (of: 'type' | 'spooled'): string =>
    `STRUCT(${members.map((member) => `${identifier(member.name)} ${member[of]}`).join(', ')})`
  const caveats = [...new Set(members.flatMap(({ caveats }) => caveats))]
  return { type: struct('type'), spooled: struct('spooled'), caveats }
}

/** Returns null if no exact type can represent the values. */
function exactType({ kinds, digits, needed, isTyped }: Shape): SqlType | null {
  if (kinds & ~EXACT_NUMBERS || needed.integer + needed.scale > DECIMAL_DIGITS_MAX) return null
  // DuckDB divides a DECIMAL as a fraction, even with `//`.
  if (!isTyped && digits.scale === 0) return scalar('HUGEINT')
  const precision = Math.max(1, digits.integer + digits.scale)
  if (precision <= DECIMAL_DIGITS_MAX) return scalar(`DECIMAL(${precision},${digits.scale})`)
  const scaleMax = DECIMAL_DIGITS_MAX - Math.max(needed.integer, SUM_DIGITS)
  return scalar(`DECIMAL(${DECIMAL_DIGITS_MAX},${Math.max(needed.scale, Math.min(digits.scale, scaleMax))})`)
}
