/**
 * Random values of every Avro and Protobuf type: each as the input of another library's encoder, and as a SQL literal.
 */
import avro from 'avsc'
import * as fc from 'fast-check'
import protobuf from 'protobufjs'

interface Sample {
  readonly value: unknown
  readonly sql: string
}
type Samples = fc.Arbitrary<Sample>

interface Format {
  readonly name: string
  readonly registered: Readonly<Record<string, unknown>>
  readonly messageIndexes: Buffer
  readonly columns: readonly { readonly name: string; readonly type: string; readonly samples: Samples }[]
  encode(row: readonly Sample[]): Uint8Array
}

const quoted = (text: unknown): string => `'${String(text).replaceAll("'", "''")}'`
const plain = (values: fc.Arbitrary<unknown>): Samples => values.map((value) => ({ value, sql: quoted(value) }))
const mapped = (samples: Samples, convert: (value: never) => unknown): Samples =>
  samples.map(({ value, sql }) => ({ value: convert(value as never), sql }))
const bigints = (min: bigint, max: bigint) => fc.oneof(fc.bigInt(min, max), fc.constantFrom(min, max, 9n, 10n))

const BOOLEAN = plain(fc.boolean())
const INT32 = plain(fc.integer())
const INT64 = plain(bigints(-(2n ** 63n), 2n ** 63n - 1n))
const FLOAT = plain(fc.float())
const DOUBLE = plain(fc.double())
const STRING = plain(fc.string({ unit: 'grapheme', maxLength: 4 }))
const SYMBOL = plain(fc.constantFrom('B', 'A'))
const UUID = plain(fc.uuid())
const bytes = (minLength: number): Samples =>
  fc.uint8Array({ minLength, maxLength: 4 }).map((array) => {
    const value = Buffer.from(array)
    return { value, sql: `unhex('${value.toString('hex')}')` }
  })
const nullable = (samples: Samples): Samples => fc.oneof(samples, fc.constant({ value: null, sql: 'null' }))
const listOf = (items: Samples): Samples =>
  fc
    .array(items, { maxLength: 3 })
    .map((all) => ({ value: all.map(({ value }) => value), sql: `[${all.map(({ sql }) => sql)}]` }))
/** A map or record with the one member `k`. */
const memberOf = (samples: Samples, prefix = ''): Samples =>
  samples.map(({ value, sql }) => ({ value: { k: value }, sql: `${prefix}{'k': ${sql}}` }))

/** A decimal with two places, in 16 bytes. */
function decimal(digits: bigint): Samples {
  return bigints(1n - 10n ** digits, 10n ** digits - 1n).map((unscaled) => ({
    value: Buffer.from(BigInt.asUintN(128, unscaled).toString(16).padStart(32, '0'), 'hex'),
    sql: quoted(String(unscaled).replace(/\d+/, (all) => all.padStart(3, '0').replace(/..$/, '.$&'))),
  }))
}

const MIDNIGHT_SECONDS = BigInt(Date.UTC(2026, 4, 2) / 1000)

/**
 * A time with `digits` fractional digits: near a midnight, or up to `secondsMax` from the epoch. `make` gets
 * microseconds.
 */
function timestamp(digits: bigint, make: string, secondsMax = 9_000_000_000n): Samples {
  const seconds = fc.oneof(
    fc.bigInt(MIDNIGHT_SECONDS - 50_000n, MIDNIGHT_SECONDS + 50_000n),
    bigints(-secondsMax, secondsMax),
  )
  return fc.tuple(seconds, fc.bigInt(0n, 10n ** digits - 1n)).map(([whole, part]) => ({
    value: whole * 10n ** digits + part,
    sql: `${make}(${whole * 1_000_000n + (part * 1_000_000n) / 10n ** digits}::bigint)`,
  }))
}

function timeOfDay(digits: bigint): Samples {
  return fc.bigInt(0n, 86_400n * 10n ** digits - 1n).map((value) => ({
    value,
    sql: `time '00:00' + to_microseconds(${(value * 1_000_000n) / 10n ** digits})`,
  }))
}

const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more })
const fixed = (name: string, size: number, more = {}) => ({ type: 'fixed', name, size, ...more })
/** The years from −17,000 to 21,000. */
const DISTANT_SECONDS = 600_000_000_000n
const DATE = fc.oneof(fc.integer({ min: 20_574, max: 20_576 }), fc.integer({ min: -5e6, max: 5e6 }))

const AVRO_COLUMNS: readonly (readonly [schema: unknown, type: string, samples: Samples])[] = [
  ['boolean', 'BOOLEAN', BOOLEAN],
  ['int', 'INTEGER', INT32],
  ['long', 'BIGINT', INT64],
  ['float', 'FLOAT', FLOAT],
  ['double', 'DOUBLE', DOUBLE],
  ['string', 'VARCHAR', STRING],
  ['bytes', 'BLOB', bytes(0)],
  [fixed('Four', 4), 'BLOB', bytes(4)],
  [{ type: 'enum', name: 'E', symbols: ['B', 'A'] }, 'VARCHAR', SYMBOL],
  [['null', 'string'], 'VARCHAR', nullable(STRING)],
  [{ type: 'array', items: 'long' }, 'BIGINT[]', listOf(INT64)],
  [{ type: 'map', values: 'double' }, 'MAP(VARCHAR, DOUBLE)', memberOf(DOUBLE, 'map ')],
  [
    {
      type: 'record',
      name: 'N',
      fields: [{ name: 'k', type: logical('bytes', 'decimal', { precision: 64, scale: 2 }) }],
    },
    'STRUCT(k DECIMAL(38,2))',
    memberOf(decimal(30n)),
  ],
  [logical('bytes', 'decimal', { precision: 12, scale: 2 }), 'DECIMAL(12,2)', decimal(12n)],
  [logical('bytes', 'decimal', { precision: 64, scale: 2 }), 'DECIMAL(38,2)', decimal(30n)],
  [fixed('Money', 16, { logicalType: 'decimal', precision: 30, scale: 2 }), 'DECIMAL(30,2)', decimal(30n)],
  [logical('string', 'uuid'), 'VARCHAR', UUID],
  [
    fixed('Id', 16, { logicalType: 'uuid' }),
    'VARCHAR',
    mapped(UUID, (id: string) => Buffer.from(id.replaceAll('-', ''), 'hex')),
  ],
  [logical('int', 'date'), 'DATE', DATE.map((value) => ({ value, sql: `date '1970-01-01' + ${value}` }))],
  [logical('int', 'time-millis'), 'TIME', mapped(timeOfDay(3n), Number)],
  [logical('long', 'time-micros'), 'TIME', timeOfDay(6n)],
  [logical('long', 'timestamp-millis'), 'TIMESTAMPTZ', timestamp(3n, 'make_timestamptz', DISTANT_SECONDS)],
  [logical('long', 'timestamp-micros'), 'TIMESTAMPTZ', timestamp(6n, 'make_timestamptz', DISTANT_SECONDS)],
  [logical('long', 'timestamp-nanos'), 'TIMESTAMPTZ', timestamp(9n, 'make_timestamptz')],
  [logical('long', 'local-timestamp-millis'), 'TIMESTAMP', timestamp(3n, 'make_timestamp', DISTANT_SECONDS)],
  [logical('long', 'local-timestamp-micros'), 'TIMESTAMP', timestamp(6n, 'make_timestamp', DISTANT_SECONDS)],
  [logical('long', 'local-timestamp-nanos'), 'TIMESTAMP', timestamp(9n, 'make_timestamp')],
]

const avroSchema = JSON.stringify({
  type: 'record',
  name: 'Row',
  fields: AVRO_COLUMNS.map(([type], i) => ({ name: `c${i}`, type })),
})
const long = avro.types.LongType.__with({
  fromBuffer: (buffer: Buffer) => buffer.readBigInt64LE(),
  toBuffer: (value: bigint) => Buffer.from(BigInt64Array.of(value).buffer),
  fromJSON: BigInt,
  toJSON: Number,
  isValid: (value: unknown) => typeof value === 'bigint',
  compare: (a: bigint, b: bigint) => Number(a - b),
})
const isLong = (schema: unknown): boolean => schema === 'long' || (schema as { type?: unknown }).type === 'long'
const avroType = avro.Type.forSchema(JSON.parse(avroSchema), {
  typeHook: (schema) => (isLong(schema) ? long : undefined),
})

const objectOf = (row: readonly Sample[]) => Object.fromEntries(row.map(({ value }, i) => [`c${i}`, value]))
const columnsOf = (columns: typeof AVRO_COLUMNS) =>
  columns.map(([, type, samples], i) => ({ name: `c${i}`, type, samples }))

export const AVRO: Format = {
  name: 'Avro',
  registered: { schema: avroSchema },
  messageIndexes: Buffer.alloc(0),
  columns: columnsOf(AVRO_COLUMNS),
  encode: (row) => avroType.toBuffer(objectOf(row)),
}

const UINT32 = plain(fc.integer({ min: 0, max: 2 ** 32 - 1 }))
const UINT64 = mapped(plain(bigints(0n, 2n ** 64n - 1n)), String)
const PROTOBUF_TIME = mapped(timestamp(9n, 'make_timestamptz', 62_000_000_000n), (value: bigint) => {
  const nanos = ((value % 10n ** 9n) + 10n ** 9n) % 10n ** 9n
  return { seconds: String((value - nanos) / 10n ** 9n), nanos: Number(nanos) }
})
const PROTOBUF_COLUMNS: typeof AVRO_COLUMNS = [
  ['bool', 'BOOLEAN', BOOLEAN],
  ...['int32', 'sint32', 'sfixed32'].map((type) => [type, 'INTEGER', INT32] as const),
  ...['uint32', 'fixed32'].map((type) => [type, 'BIGINT', UINT32] as const),
  ...['int64', 'sint64', 'sfixed64'].map((type) => [type, 'BIGINT', mapped(INT64, String)] as const),
  ...['uint64', 'fixed64'].map((type) => [type, 'UBIGINT', UINT64] as const),
  ['float', 'FLOAT', FLOAT],
  ['double', 'DOUBLE', DOUBLE],
  ['string', 'VARCHAR', STRING],
  ['optional string', 'VARCHAR', nullable(STRING)],
  ['bytes', 'BLOB', bytes(0)],
  ['E', 'VARCHAR', SYMBOL],
  ['repeated sint32', 'INTEGER[]', listOf(INT32)],
  ['map<string, uint64>', 'MAP(VARCHAR, UBIGINT)', memberOf(UINT64, 'map ')],
  ['Nested', 'STRUCT(k TIMESTAMPTZ)', nullable(memberOf(PROTOBUF_TIME))],
  ['VariableScaleDecimal', 'DECIMAL(38,2)', mapped(decimal(30n), (value: Buffer) => ({ scale: 2, value }))],
  ['google.protobuf.Timestamp', 'TIMESTAMPTZ', PROTOBUF_TIME],
]

const protobufSchema = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
  message Row { ${PROTOBUF_COLUMNS.map(([type], i) => `${type} c${i} = ${i + 1};`).join(' ')} }
  message Nested { google.protobuf.Timestamp k = 1; }
  message VariableScaleDecimal { int32 scale = 1; bytes value = 2; }
  enum E { B = 0; A = 1; }`
const root = protobuf.Root.fromJSON(protobuf.common.get('google/protobuf/timestamp.proto')!)
const message = protobuf.parse(protobufSchema, root).root.lookupType('Row')

export const PROTOBUF: Format = {
  name: 'Protobuf',
  registered: { schemaType: 'PROTOBUF', schema: protobufSchema },
  messageIndexes: Buffer.alloc(1),
  columns: columnsOf(PROTOBUF_COLUMNS),
  encode: (row) => message.encode(message.fromObject(objectOf(row))).finish(),
}
