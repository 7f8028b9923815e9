/**
 * Infers the types of a topic's columns. A `Shape` accumulates the value types found at one field path, in schemas or in records.
 * After the scan it yields a SQL type that can represent all of them.
 */
import { identifier } from '../query/sql-text.ts'

/** Bit flags for the value types that can occur in a column. */
export const KIND = {
  boolean: 1,
  int32: 1 << 1,
  /** A JSON integer that a double represents exactly. */
  safeInteger: 1 << 2,
  int64: 1 << 3,
  uint64: 1 << 4,
  decimal: 1 << 5,
  /** A fractional JSON number that a double represents without loss of precision. */
  fraction: 1 << 6,
  float: 1 << 7,
  double: 1 << 8,
  text: 1 << 9,
  bytes: 1 << 10,
  date: 1 << 11,
  time: 1 << 12,
  localTimestamp: 1 << 13,
  timestamp: 1 << 14,
  /** Marks either of the two timestamp kinds as having nanosecond precision. */
  nanos: 1 << 15,
  list: 1 << 16,
  map: 1 << 17,
  struct: 1 << 18,
  json: 1 << 19,
  /** A 64-bit JSON integer that would lose precision as a double. */
  unsafeInteger: 1 << 20,
} as const

export const RECORD_COLUMNS = ['_key', '_timestamp', '_partition', '_offset', '_headers']
/** The internal fields of a spooled row. */
const INTERNAL_COLUMNS = ['_key_bytes', '_tombstone', '_error', '_raw']

export const COLUMNS_MAX = 1_000
/**
 * An object with more fields is probably a map with arbitrary keys, so it is read as JSON. The same applies to a value that exceeds
 * `DEPTH_MAX` or `NESTED_FIELDS_MAX`.
 */
const FIELDS_MAX = 200
const DEPTH_MAX = 16
const NESTED_FIELDS_MAX = 10_000
const DECIMAL_DIGITS_MAX = 38

const INTEGERS = KIND.int32 | KIND.safeInteger | KIND.unsafeInteger | KIND.int64
const CONTAINERS = KIND.list | KIND.map | KIND.struct | KIND.json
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
  [KIND.localTimestamp, 'TIMESTAMP'],
  [KIND.timestamp, 'TIMESTAMPTZ'],
  [KIND.localTimestamp | KIND.nanos, 'TIMESTAMP_NS'],
  [KIND.timestamp | KIND.nanos, 'TIMESTAMPTZ_NS'],
]

/**
 * The extreme Avro and Protobuf values that a scan has seen in any column. These values determine the SQL type when no type can represent
 * every value that a schema allows.
 */
export interface Extremes {
  hasUnsafeInteger: boolean
  hasNanos: boolean
  /** Whether any timestamp is outside the range of a 64-bit nanosecond timestamp. */
  hasDistantTime: boolean
}

export interface Field {
  /** The column name. It differs from the field's name if that name cannot be used as a column name. */
  readonly column: string
  readonly isRenamed: boolean
  /** The JSON-encoded field name. */
  readonly token: Buffer
  readonly shape: Shape
  /** The field that followed this one in the previous object. Used to predict the field order of the next object. */
  next: Field | null
  /** The `objectCount` of the parent when the field last occurred. */
  seenAt: number
}

export interface SqlType {
  readonly type: string
  /** The type to read from the spool. DuckDB's JSON reader would round a decimal to a double, and ignore the escapes of a BLOB. */
  readonly spooled: string
  /** Whether values of different types are converted to text anywhere in this type. */
  readonly isMixed: boolean
}

export class Shape {
  kinds = 0
  /** The maximum number of digits before and after the decimal point. */
  integerDigits = 0
  scale = 0
  readonly fields = new Map<string, Field>()
  firstField: Field | null = null
  objectCount = 0
  #items: Shape | null = null
  /** The column names in lower case, because SQL names are case-insensitive. */
  readonly #columns: Set<string>
  readonly #depth: number
  readonly #budget: { fieldsLeft: number }

  /** If `parent` is null, creates the root shape, which describes a whole row. */
  constructor(parent: Shape | null = null) {
    this.#depth = parent === null ? 0 : parent.#depth + 1
    this.#budget = parent === null ? { fieldsLeft: NESTED_FIELDS_MAX } : parent.#budget
    this.#columns = new Set(parent === null ? [...RECORD_COLUMNS, ...INTERNAL_COLUMNS] : [])
  }

  addNumber(kind: number, integerDigits: number, scale = 0): void {
    this.kinds |= kind
    if (integerDigits > this.integerDigits) this.integerDigits = integerDigits
    if (scale > this.scale) this.scale = scale
  }

  /** The shape of a list's items or a map's values. Null if this shape is read as JSON. */
  items(): Shape | null {
    if (this.#depth >= DEPTH_MAX) this.kinds |= KIND.json
    if (this.kinds & KIND.json) return null
    this.#items ??= new Shape(this)
    return this.#items
  }

  /** Finds or adds a field. Returns null if the row has reached its column limit, or if a nested shape is read as JSON. */
  field(name: string): Field | null {
    const known = this.fields.get(name)
    if (known !== undefined) return known
    const column = this.#freeColumn(name)
    if (this.#depth === 0 ? this.fields.size >= COLUMNS_MAX : !this.#admits(column === name)) return null
    const token = Buffer.from(JSON.stringify(name))
    const field = { column, isRenamed: column !== name, token, shape: new Shape(this), next: null, seenAt: -1 }
    this.#columns.add(column.toLowerCase())
    this.fields.set(name, field)
    return field
  }

  #freeColumn(name: string): string {
    const base = name.replaceAll('\0', '_') || '_'
    let column = base
    for (let suffix = 1; this.#columns.has(column.toLowerCase()); suffix++) column = `${base}_${suffix}`
    return column
  }

  #admits(isNameFree: boolean): boolean {
    const hasCapacity = this.fields.size < FIELDS_MAX && this.#depth < DEPTH_MAX && this.#budget.fieldsLeft > 0
    if (!isNameFree || !hasCapacity) this.kinds |= KIND.json
    if (this.kinds & KIND.json) return false
    this.#budget.fieldsLeft--
    return true
  }

  sqlType(extremes: Extremes): SqlType {
    const { kinds } = this
    if (kinds === KIND.list || kinds === KIND.map) {
      const { type, spooled, isMixed } = (this.#items ?? new Shape(this)).sqlType(extremes)
      const around = (item: string): string => (kinds === KIND.list ? `${item}[]` : `MAP(VARCHAR, ${item})`)
      return { type: around(type), spooled: around(spooled), isMixed }
    }
    if (kinds === KIND.struct && this.fields.size > 0) {
      const fields = Array.from(this.fields.values(), ({ column, shape }) => ({ column, ...shape.sqlType(extremes) }))
      const struct = (of: 'type' | 'spooled'): string =>
        `STRUCT(${fields.map((field) => `${identifier(field.column)} ${field[of]}`).join(', ')})`
      return { type: struct('type'), spooled: struct('spooled'), isMixed: fields.some(({ isMixed }) => isMixed) }
    }
    if (kinds & CONTAINERS)
      return { type: 'JSON', spooled: 'JSON', isMixed: !(kinds & KIND.json || kinds === KIND.struct) }
    const type = this.#scalarType(extremes)
    if (type === null) return { type: 'VARCHAR', spooled: 'VARCHAR', isMixed: true }
    return { type, spooled: /^(DECIMAL|BLOB)/.test(type) ? 'VARCHAR' : type, isMixed: false }
  }

  #scalarType({ hasUnsafeInteger, hasNanos, hasDistantTime }: Extremes): string | null {
    let { kinds } = this
    if (!hasNanos) kinds &= ~KIND.nanos
    if (kinds & KIND.nanos && hasDistantTime) return null
    if (!hasUnsafeInteger && kinds & KIND.int64 && kinds & (KIND.float | KIND.double)) {
      kinds = (kinds & ~KIND.int64) | KIND.double
    }
    const type = SCALAR_TYPES.find(([covered]) => (kinds & ~covered) === 0)?.[1]
    if (type !== undefined) return type
    const digits = this.integerDigits + this.scale
    const isExact = (kinds & ~(INTEGERS | KIND.uint64 | KIND.decimal | KIND.fraction)) === 0
    return isExact && digits <= DECIMAL_DIGITS_MAX ? `DECIMAL(${digits},${this.scale})` : null
  }
}
