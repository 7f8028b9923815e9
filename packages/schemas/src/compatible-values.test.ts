/**
 * For each generated pair of schemas that the check accepts, the new schema reads the records of the old one with their
 * values. A field has an identity that survives its renames and moves, from which the test knows what to expect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { AvroKind } from './avro/avro-kind.ts'
import { ByteReader } from './byte-reader.ts'
import { JsonKind } from './json/json-kind.ts'
import { parseDefinition, type SchemaType } from './parse-definition.ts'
import { ProtobufKind } from './protobuf/protobuf-kind.ts'

const PAIRS = IS_NIGHTLY ? 20_000 : 500

/** A type's declaration, and its extreme values. */
type Typed = readonly [declaration: unknown, ...values: unknown[]]

interface Field {
  readonly name: string
  readonly type: Typed
  /** The field's name in the old schema. */
  readonly was?: string
}

interface Format {
  readonly types: readonly Typed[]
  /** The position of a field is its number. A gap is a removed field. */
  text(fields: readonly (Field | null)[]): string
}

const [MS, MICROS] = ['2026-05-01T12:00:00.123Z', '2026-05-01T12:00:00.123456Z']
const BINARY = Buffer.from([0xff, 0])
const time = (type: string, logicalType: string) => ({ type, logicalType })
const debezium = (type: string, name: string) => ({ type, 'connect.name': `io.debezium.time.${name}` })
const decimal = (precision: number, scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision, scale })
const symbols = (all: string, rest = {}): Typed => [
  { type: 'enum', symbols: all.split(' '), ...rest },
  ...all.split(' '),
]
const titled = (name: string, type: string) => ({
  type: 'integer',
  title: `io.debezium.time.${name}`,
  'connect.type': type,
})
const scaled = (scale: string) => ({
  type: 'string',
  title: 'org.apache.kafka.connect.data.Decimal',
  'connect.type': 'bytes',
  'connect.parameters': { scale },
})
const values = (body: string): Typed => [`enum ${body}`, ...body.match(/[A-Z]+/g)!]

const FORMATS: Readonly<Record<SchemaType, Format>> = {
  AVRO: {
    types: [
      ['int', 2 ** 31 - 1],
      ['long', 2n ** 53n + 1n],
      ['float', 0.5],
      ['double', 0.1],
      [['null', 'int'], 2 ** 31 - 1],
      [['float', 'long'], 0.5],
      ['string', 'é'],
      ['bytes', BINARY],
      [decimal(4, 2), '12.51'],
      [decimal(9, 2), '1234567.51'],
      [decimal(9, 4), '12.5001'],
      [time('long', 'timestamp-millis'), MS],
      [time('long', 'timestamp-micros'), MICROS],
      [['null', time('long', 'timestamp-micros'), 'double'], MICROS],
      [time('int', 'date'), '2026-05-01'],
      [debezium('int', 'Date'), '2026-05-01'],
      [debezium('long', 'Timestamp'), MS.slice(0, -1)],
      [debezium('long', 'MicroTimestamp'), MICROS.slice(0, -1)],
      symbols('NEW PAID'),
      symbols('NEW VOID PAID'),
      symbols('NEW VOID', { default: 'NEW' }),
    ],
    text: (fields) => {
      const declared = fields.filter((field) => field !== null)
      const all = declared.map(({ name, was = name, type: [type] }) => ({
        name,
        aliases: was === name ? [] : [was],
        type: 'symbols' in Object(type) ? { ...(type as object), name: `E${was}` } : type,
        ...(Array.isArray(type) && type[0] === 'null' && { default: null }),
      }))
      return JSON.stringify({ type: 'record', name: 'Row', fields: all })
    },
  },
  PROTOBUF: {
    types: [
      ['bool', true],
      ...['int32', 'sint32', 'sfixed32'].map((type): Typed => [type, -(2 ** 31)]),
      ...['uint32', 'fixed32'].map((type): Typed => [type, 2 ** 32 - 1]),
      ...['int64', 'sint64', 'sfixed64'].map((type): Typed => [type, -(2n ** 63n), 2n ** 63n - 1n]),
      ...['uint64', 'fixed64'].map((type): Typed => [type, 2n ** 64n - 1n]),
      ['string', 'a', 'b'],
      ['bytes', BINARY],
      ['repeated string', ['a', 'b']],
      ['map<string, int32>', { a: -1 }],
      ['map<string, int64>', { a: 2n ** 40n }],
      values('NEW = 0; PAID = 1;'),
      values('NEW = 0; PAID = 1; VOID = 2;'),
      values('NEW = 0; VOID = 1; PAID = 2;'),
      values('PAID = 0; NEW = 1;'),
    ],
    text: (fields) => {
      const lines = fields.map((field, i) => {
        if (field === null) return `reserved ${i + 1};`
        const { name, was = name } = field
        const [, body] = String(field.type[0]).split('enum ')
        if (body === undefined) return `${field.type[0]} ${name} = ${i + 1};`
        return `message M${was} { enum E { ${body} } } M${was}.E ${name} = ${i + 1};`
      })
      return `syntax = "proto3"; message Row { ${lines.join(' ')} }`
    },
  },
  JSON: {
    types: [
      [{ type: 'integer', maximum: 100, 'connect.type': 'int8' }, 100],
      [{ type: 'integer', 'connect.type': 'int64' }, 2 ** 40],
      [{ type: 'number', 'connect.type': 'float64' }, 0.5],
      [{ type: 'string', enum: ['NEW', 'PAID'] }, 'NEW', 'PAID'],
      [{ type: 'string', enum: ['NEW', 'VOID', 'PAID'] }, 'VOID'],
      [titled('Date', 'int32'), '2026-05-01'],
      [titled('Timestamp', 'int64'), MS.slice(0, -1)],
      [titled('MicroTimestamp', 'int64'), MICROS.slice(0, -1)],
      [{ oneOf: [{ type: 'null' }, titled('Timestamp', 'int64')] }, MS.slice(0, -1)],
      [{ oneOf: [{ type: 'null' }, titled('MicroTimestamp', 'int64')] }, MICROS.slice(0, -1)],
      [scaled('2'), '12.51'],
      [scaled('4'), '12.5001'],
    ],
    text: (fields) => {
      const all = fields.flatMap((field, i) => (field ? [[field.name, { ...field.type[0]!, 'connect.index': i }]] : []))
      return JSON.stringify({ type: 'object', properties: Object.fromEntries(all), additionalProperties: false })
    },
  },
}

function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[random.below(items.length)]!
}

/** Retypes, renames, inserts, removes or swaps fields. */
function changed(old: readonly Field[], { random, types }: { random: Random; types: readonly Typed[] }) {
  const fields: (Field | null)[] = old.map((field) => ({ ...field, was: field.name }))
  const at = pick(random, [...old.keys()])
  const field = fields[at]!
  const near = types.indexOf(field.type) + pick(random, [-3, -2, -1, 1, 2, 3])
  const added: Field = { name: 'added', type: pick(random, types) }
  const retyped = () => fields.with(at, { ...field, type: types.at(near % types.length)! })
  return pick(random, [
    ...[retyped, retyped, retyped, retyped],
    () => fields.with(at, { ...field, type: added.type }),
    () => fields.with(at, { ...field, name: 'renamed' }),
    () => [...fields.with(at, { ...field, name: 'renamed' }), { ...added, name: field.name, was: 'added' }],
    () => fields.toSpliced(at, 0, added),
    () => [...fields, added],
    () => fields.toSpliced(at, 1),
    () => fields.with(at, null),
    () => fields.toReversed(),
  ])()
}

/** Equal for the same value in a wider type. */
function textOf(value: unknown): string {
  if (Array.isArray(value)) return value.map(textOf).join()
  if (value instanceof Date) return value.toISOString()
  if (typeof value === 'boolean') return String(Number(value))
  if (typeof value === 'string' || Buffer.isBuffer(value)) return Buffer.from(value).toString('latin1')
  return typeof value === 'object' && value !== null ? textOf(Object.entries(value)) : String(value)
}

function codec(type: SchemaType, text: string, { connectTypes }: { connectTypes: boolean }) {
  const schema = { type, text, references: [] }
  const Kind = { AVRO: AvroKind, PROTOBUF: ProtobufKind, JSON: JsonKind }[type]
  const kind = new Kind({ wanted: schema, longs: 'bigint', message: null, fieldNames: 'json', connectTypes })
  const read = (writer: string, bytes: Uint8Array) => {
    // The JSON decoder takes the types of Connect from the writer's schema, but a generated class has the reader's.
    const decode = kind.reader({ ...schema, text: type === 'JSON' ? text : writer })
    return decode(new ByteReader(Buffer.alloc(1)), new ByteReader(Buffer.from(bytes))) as Record<string, unknown>
  }
  return { read, write: (value: unknown) => kind.writer(schema).encode(value) }
}

/** A plain value may gain a meaning, such as a unit or an enum's names, and may lose it. Its stored form then stays. */
function hasMeaning([declaration]: Typed): boolean {
  return /time|date|^"enum|Decimal/.test(JSON.stringify(declaration))
}

for (const [type, { types, text }] of Object.entries(FORMATS) as [SchemaType, Format][]) {
  test(`a compatible ${type} schema reads the values of the old records`, (t) => {
    const random = seededRandom(type)
    let accepted = 0
    for (let pair = 0; pair < PAIRS; pair++) {
      const old = ['a', 'b'].map((name): Field => ({ name, type: pick(random, types) }))
      if (random.below(2) === 0) old[1] = { name: 'b', type: old[0]!.type }
      const fields = changed(old, { random, types })
      const [before, after] = [text(old), text(fields)]
      const findings = parseDefinition(type, after).checkCanRead(parseDefinition(type, before), { policy: 'STRICT' })
      if (findings.length > 0) continue
      accepted++
      const writer = codec(type, before, { connectTypes: true })
      const value = Object.fromEntries(old.map(({ name, type: [, ...all] }) => [name, pick(random, all)]))
      const bytes = writer.write(value)
      const written = writer.read(before, bytes)
      const read = codec(type, after, { connectTypes: true }).read(before, bytes)
      for (const field of fields) {
        const source = old.find(({ name }) => name === (type === 'JSON' ? field?.name : field?.was))
        if (source === undefined || hasMeaning(source.type) !== hasMeaning(field!.type)) continue
        assert.equal(textOf(read[field!.name]), textOf(written[source.name]), `${before}\n${after}`)
      }
    }
    t.diagnostic(`${accepted} of ${PAIRS} pairs are compatible`)
    assert.ok(accepted > PAIRS / 10 && accepted < PAIRS * 0.9, `${accepted}`)
  })
}
