/**
 * The logical types of Kafka Connect and Debezium. Confluent's AvroConverter names them in the property `connect.name`,
 * and adds one of Avro's own logical types only for Connect's four. Debezium's are listed in its documentation, under
 * "Data type mappings".
 */
import { FormatError } from './byte-reader.ts'
import { decimalFromText, integerFromBytes } from './decimal-text.ts'
import { wrongType } from './value-error.ts'
import type { StoredTime, Temporal, ValueMaker } from './value-maker.ts'
import { rounded } from './written-number.ts'

/** A type of Connect, and the primitive type that stores it. */
type ConnectType = { readonly stored: 'int' | 'long' | 'string' } & (
  | { readonly time: StoredTime; readonly temporal?: never }
  | { readonly temporal: Temporal; readonly time?: never }
)

/** The values by which Debezium and PostgreSQL's JDBC driver represent `-infinity` and `infinity`. */
const INFINITE_DATES = [-2_147_472_691n, 2_146_033_979n] as const
const INFINITE_TIMES = [-9_223_372_036_832_400_000n, 9_223_372_036_825_200_000n] as const

const DATE: ConnectType = { stored: 'int', time: { of: 'date', digits: 0, infinities: INFINITE_DATES } }
const clock = (digits: 3 | 6 | 9): ConnectType => ({
  stored: digits === 3 ? 'int' : 'long',
  time: { of: 'clock', digits, hasEndOfDay: true },
})
const local = (digits: 3 | 6 | 9): ConnectType => ({
  stored: 'long',
  time: { of: 'local', digits, infinities: INFINITE_TIMES },
})

const CONNECT_TYPES = new Map<unknown, ConnectType>([
  ['org.apache.kafka.connect.data.Date', DATE],
  ['org.apache.kafka.connect.data.Time', clock(3)],
  ['org.apache.kafka.connect.data.Timestamp', { stored: 'long', time: { of: 'instant', digits: 3 } }],
  ['io.debezium.time.Date', DATE],
  ['io.debezium.time.Time', clock(3)],
  ['io.debezium.time.MicroTime', clock(6)],
  ['io.debezium.time.NanoTime', clock(9)],
  ['io.debezium.time.Timestamp', local(3)],
  ['io.debezium.time.MicroTimestamp', local(6)],
  ['io.debezium.time.NanoTimestamp', local(9)],
  ['io.debezium.time.MicroDuration', { stored: 'long', temporal: 'microseconds' }],
  ['io.debezium.time.Interval', { stored: 'string', temporal: 'interval' }],
  ['io.debezium.time.ZonedTime', { stored: 'string', temporal: 'zoned-clock' }],
  ['io.debezium.time.ZonedTimestamp', { stored: 'string', temporal: 'instant' }],
  ['io.debezium.time.IsoDate', { stored: 'string', temporal: 'date' }],
  ['io.debezium.time.IsoTime', { stored: 'string', temporal: 'clock' }],
  ['io.debezium.time.IsoTimestamp', { stored: 'string', temporal: 'local' }],
])

export const DECIMAL = 'org.apache.kafka.connect.data.Decimal'
/** A record of a `scale` and an unscaled `value`, for a column such as PostgreSQL's `numeric` without a precision. */
export const VARIABLE_DECIMAL = 'io.debezium.data.VariableScaleDecimal'
/**
 * The fields in which Debezium writes nanoseconds since the Unix epoch as a plain long, also after its transformation
 * that flattens events.
 */
export const NANOSECOND_FIELDS: readonly string[] = ['ts_ns', '__ts_ns', '__source_ts_ns']
/** PostgreSQL's limit. */
const SCALE_MAX = 16_383

/** Returns null for an unknown name, or for a type that is stored as another primitive type. */
export function connectType(name: unknown, stored: string): ConnectType | null {
  const type = CONNECT_TYPES.get(name)
  return type?.stored === stored ? type : null
}

/** Builds a decimal whose scale is a part of the value. A negative scale multiplies by a power of ten. */
export function variableDecimal<T>(make: ValueMaker<T>, bytes: Buffer, scale: number): T {
  if (Math.abs(scale) > SCALE_MAX) throw new FormatError(`a decimal has the scale ${scale}`)
  const unscaled = integerFromBytes(bytes)
  if (scale >= 0) return make.decimal(unscaled, scale)
  return make.powerOfTen?.(unscaled, -scale) ?? make.decimal(unscaled * 10n ** BigInt(-scale), 0)
}

export function isDecimalInput(value: unknown): boolean {
  return ['string', 'number', 'bigint'].includes(typeof rounded(value))
}

/** Splits a decimal such as `'12.50'` into its unscaled value and the scale that it is written with. */
export function decimalParts(value: unknown): { unscaled: bigint; scale: number } {
  if (!isDecimalInput(value)) throw wrongType('a decimal number as a string', value)
  const [, digits, exponent] = /^(-?\d+)e(\d{1,3})$/.exec(String(value)) ?? []
  if (digits !== undefined) return { unscaled: BigInt(digits), scale: 0 - Number(exponent) }
  const scale = String(value).split('.')[1]?.length ?? 0
  return { unscaled: decimalFromText(String(value), scale), scale }
}
