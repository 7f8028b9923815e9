import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { dateOf } from '@ottla/base/time'
import avsc from 'avsc'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { type Longs, plainValues } from '../plain-values.ts'
import { AvroKind } from './avro-kind.ts'
import { avroReader } from './avro-reader.ts'
import { parseAvro } from './avro-schema.ts'
import { avroWriter } from './avro-writer.ts'

const typeOf = (schema: unknown) => parseAvro(JSON.stringify(schema))

function encode(schema: unknown, value: unknown): Buffer {
  const to = new ByteWriter()
  avroWriter(typeOf(schema))(to, value)
  return to.take()
}

function decode(schema: unknown, bytes: Buffer, { as = schema, longs = 'number' as Longs } = {}): unknown {
  const from = new ByteReader(bytes)
  const value = avroReader(plainValues(longs), typeOf(schema), as === schema ? undefined : typeOf(as))(from)
  from.end()
  return value
}

/** Encodes a value with a writer schema, and decodes it with a different reader schema. */
const moved = (value: unknown, written: unknown, as: unknown): unknown =>
  decode(written, encode(written, value), { as })

const record = (fields: readonly object[], more: object = {}) => ({
  type: 'record',
  name: 'shop.Order',
  fields,
  ...more,
})

type Pair = readonly [schema: unknown, value: unknown]

/** A schema and a matching value. They are generated together, so that a test failure can show both. */
const PAIRS = fc.letrec<{ pair: Pair }>((tie) => {
  const plain: fc.Arbitrary<Pair>[] = [
    fc.constant(['null', null] as const),
    fc.boolean().map((value) => ['boolean', value] as const),
    fc.integer().map((value) => ['int', value] as const),
    // avsc does not support larger integers.
    fc.maxSafeInteger().map((value) => ['long', Math.trunc(value / 2) + 0] as const),
    fc.float({ noNaN: true }).map((value) => ['float', value] as const),
    fc.double({ noNaN: true }).map((value) => ['double', value] as const),
    fc.string({ unit: 'grapheme' }).map((value) => ['string', value] as const),
    fc.uint8Array().map((value) => [{ type: 'array', items: 'bytes' }, [Buffer.from(value)]] as const),
  ]
  const nested: fc.Arbitrary<Pair>[] = [
    fc
      .tuple(tie('pair'), fc.nat(3))
      .map(([[items, value], count]) => [{ type: 'array', items }, Array(count).fill(value)]),
    fc
      .tuple(tie('pair'), fc.string())
      .map(([[values, value], name]) => [{ type: 'map', values }, Object.fromEntries([[name, value]])]),
    fc.tuple(fc.array(tie('pair'), { maxLength: 4 }), fc.uuid()).map(([pairs, id]) => {
      const fields = pairs.map(([type], index) => ({ name: `f${index}`, type }))
      const value = Object.fromEntries(pairs.map(([, one], index) => [`f${index}`, one]))
      return [{ type: 'record', name: `R${id.replaceAll('-', '')}`, fields }, value]
    }),
  ]
  return { pair: fc.oneof({ maxDepth: 4 }, ...plain, ...nested) }
}).pair

test('values encode to the same bytes as with avsc, and round-trip', async () => {
  await fc.assert(
    fc.property(PAIRS, ([schema, value]) => {
      const expected = avsc.Type.forSchema(schema as avsc.Schema).toBuffer(value)
      assert.deepEqual(encode(schema, value), expected)
      assert.deepEqual(decode(schema, expected), value)
    }),
    { numRuns: 1_000 },
  )
})

test('round-trips a value of each logical type without losing precision', () => {
  const cases: readonly (readonly [type: object, value: unknown])[] = [
    [{ type: 'long', logicalType: 'timestamp-millis' }, dateOf(1_777_636_800_123)],
    [{ type: 'long', logicalType: 'timestamp-micros' }, '2026-05-01T12:00:00.123456Z'],
    [{ type: 'long', logicalType: 'timestamp-nanos' }, '1969-12-31T23:59:59.999999999Z'],
    [{ type: 'long', logicalType: 'local-timestamp-millis' }, '2026-05-01T12:00:00.120'],
    [{ type: 'int', logicalType: 'time-millis' }, '12:00:00.123'],
    [{ type: 'long', logicalType: 'time-micros' }, '23:59:59.999999'],
    [{ type: 'int', logicalType: 'date' }, '1969-12-31'],
    [{ type: 'bytes', logicalType: 'decimal', precision: 30, scale: 2 }, '-184467440737095516.15'],
    [{ type: 'fixed', name: 'D', size: 9, logicalType: 'decimal', precision: 12, scale: 3 }, '-0.125'],
    [{ type: 'fixed', name: 'D', size: 9, logicalType: 'decimal', precision: 12, scale: 0 }, '128'],
    [{ type: 'string', logicalType: 'uuid' }, '6ba7b810-9dad-11d1-80b4-00c04fd430c8'],
    [{ type: 'fixed', name: 'U', size: 16, logicalType: 'uuid' }, '6ba7b810-9dad-11d1-80b4-00c04fd430c8'],
    [{ type: 'long', logicalType: 'of-others' }, 5],
  ]
  for (const [type, value] of cases) {
    const schema = record([{ name: 'v', type: ['null', type] }])
    assert.deepEqual(decode(schema, encode(schema, { v: value })), { v: value })
  }
})

test('decodes large integers exactly, or rejects them', () => {
  const large = 9_223_372_036_854_775_807n
  const bytes = encode('long', large)
  assert.throws(() => decode('long', bytes), /9223372036854775807 does not fit into a number: use longs: 'bigint'/)
  assert.equal(decode('long', bytes, { longs: 'bigint' }), large)
  assert.equal(decode('long', encode('long', 5), { longs: 'bigint' }), 5n)
  assert.equal(decode('int', encode('int', 5), { longs: 'bigint' }), 5)
  for (const value of [-(2n ** 63n), 2 ** 52, -(2 ** 52), 2 ** 53 - 1, -1]) {
    assert.equal(decode('long', encode('long', value), { longs: 'bigint' }), BigInt(value))
  }
  assert.throws(() => encode('long', large + 1n), /64-bit/)
  assert.throws(() => encode('long', 2 ** 60), /64-bit/)
})

test('rejects a mismatched value with an error that names the field and the expected type', () => {
  const line = { type: 'record', name: 'Line', fields: [{ name: 'count', type: 'int' }] }
  const schema = record([
    { name: 'lines', type: { type: 'array', items: line } },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'PAID'] }, default: 'OPEN' },
    { name: 'note', type: ['null', 'string'] },
  ])
  const lines = [{ count: 1 }]
  for (const [value, reason] of [
    [{ lines: [{ count: 1 }, { count: '2' }] }, 'lines.1.count: expected a 32-bit integer, got "2"'],
    [{}, 'lines: a list is missing'],
    [{ lines, state: 'LOST' }, 'state: expected one of OPEN, PAID (shop.State), got "LOST"'],
    [{ lines, note: 5 }, 'note: expected null or string, got 5'],
    [{ lines, notes: 'x' }, 'notes: shop.Order has no such field: did you mean "note"?'],
    ['x', 'expected an object (shop.Order), got "x"'],
  ] as const) {
    assert.throws(() => encode(schema, value), { message: reason })
  }
  assert.deepEqual(decode(schema, encode(schema, { lines })), { lines, state: 'OPEN', note: null })
})

test('wraps a union value in its type name only if several branches are objects', () => {
  const card = { type: 'record', name: 'pay.Card', fields: [{ name: 'no', type: 'string' }] }
  const cash = { type: 'record', name: 'pay.Cash', fields: [] }
  const any = ['null', 'float', 'double', 'int', 'string', 'boolean', 'bytes', card]
  for (const value of [null, 1.1, 7, 'x', true, Buffer.from('x'), { no: '1' }]) {
    assert.deepEqual(decode(any, encode(any, value)), value)
  }
  const either = ['null', card, cash]
  assert.deepEqual(decode(either, encode(either, { Card: { no: '1' } })), { Card: { no: '1' } })
  assert.deepEqual(decode(either, encode(either, { 'pay.Cash': {} })), { Cash: {} })
  assert.throws(() => encode(either, { no: '1' }), /expected one of { Card: … }, { Cash: … }/)
  const alike = [card, { ...card, name: 'old.Card' }]
  assert.deepEqual(decode(alike, encode(alike, { 'old.Card': { no: '1' } })), { 'old.Card': { no: '1' } })
})

test('a record is resolved to a newer or older reader schema', () => {
  const inner = (name: string, type: unknown) => ({ type: 'record', name: 'In', fields: [{ name, type }] })
  const written = record([
    { name: 'gone', type: { type: 'map', values: [inner('x', 'double'), 'null'] } },
    { name: 'id', type: 'int' },
    { name: 'total', type: 'float' },
    { name: 'old', type: 'string' },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'LOST'] } },
    { name: 'lines', type: { type: 'array', items: inner('count', 'int') } },
  ])
  const wanted = record(
    [
      { name: 'tags', type: { type: 'array', items: 'string' }, default: ['new'] },
      { name: 'state', type: { type: 'enum', name: 'other.State', symbols: ['OPEN', 'ODD'], default: 'ODD' } },
      { name: 'renamed', aliases: ['old'], type: ['null', 'string'] },
      { name: 'total', type: 'double' },
      { name: 'id', type: ['null', 'long'] },
      { name: 'lines', type: { type: 'array', items: inner('count', ['string', 'double']) } },
      { name: 'raw', type: 'bytes', default: '\u00ff' },
    ],
    { name: 'Another' },
  )
  const value = { gone: { a: { x: 1 }, b: null }, id: 5, total: 1.5, old: 'x', state: 'LOST', lines: [{ count: 2 }] }
  const expected = { state: 'ODD', renamed: 'x', total: 1.5, id: 5, lines: [{ count: 2 }], raw: Buffer.from([255]) }
  assert.deepEqual(moved(value, written, wanted), { ...expected, tags: ['new'] })
})

test('incompatible schemas are reported with the reason', () => {
  const millis = { type: 'long', logicalType: 'timestamp-millis' }
  const micros = { type: 'long', logicalType: 'timestamp-micros' }
  const fixed = (name: string, size: number) => ({ type: 'fixed', name, size })
  for (const [value, written, wanted, reason] of [
    ['x', 'string', 'int', /the writer schema has string, but the reader schema has int/],
    [5, millis, micros, /3 fractional digits, but the reader schema has a time \(instant\) with 6/],
    [
      {},
      record([]),
      record([{ name: 'id', type: 'int' }]),
      /field "id" of .* is missing from the writer schema and has no default/,
    ],
    [Buffer.alloc(2), fixed('A', 2), fixed('A', 3), /A has size 3/],
    [Buffer.alloc(2), fixed('A', 2), fixed('B', 2), /the writer schema has A, but the reader schema has B/],
    ['x', ['string', 'int'], 'long', /the writer schema has string, but the reader schema has long/],
    [true, 'boolean', ['null', 'string'], /no union branch matches boolean/],
  ] as const) {
    assert.throws(() => moved(value, written, wanted), reason)
  }
  // Only a value that does not match the reader schema causes an error.
  assert.equal(moved(5, ['string', 'int'], 'long'), 5)
})

test('supports recursive types and forward references', () => {
  const list = record([
    { name: 'state', type: 'State' },
    { name: 'next', type: ['null', 'Order'] },
    { name: 'last', type: { type: 'enum', name: 'State', symbols: ['A', 'B'] } },
  ])
  const one = { state: 'A', next: null, last: 'B' }
  const value = { ...one, next: { ...one, state: 'B' } }
  assert.deepEqual(decode(list, encode(list, value)), value)
  assert.deepEqual(moved(value, list, record([{ name: 'next', type: ['null', 'Order'] }])), { next: { next: null } })
  assert.throws(() => typeOf(['null', 'Missing']), /no type Missing/)
})

test('names that are special in JavaScript are ordinary field names', () => {
  const map = { type: 'map', values: { type: 'map', values: 'int' } }
  const value = JSON.parse('{"__proto__":{"polluted":1}}')
  const decoded = decode(map, encode(map, value)) as object
  assert.deepEqual(Object.keys(decoded), ['__proto__'])
  assert.equal('polluted' in decoded, false)
})

test('decodes or cleanly rejects arbitrary bytes, even if the reader schema skips some fields', async () => {
  const schema = record([
    { name: 'a', type: { type: 'array', items: ['null', 'string', { type: 'map', values: 'null' }] } },
  ])
  const bytes = fc.uint8Array({ maxLength: 60 }).map((one) => Buffer.from(one))
  await fc.assert(
    fc.property(bytes, (one) => {
      for (const as of [schema, record([])]) {
        try {
          decode(schema, one, { as })
        } catch (error) {
          assert.equal((error as Error).name, 'FormatError')
        }
      }
    }),
    { numRuns: 2_000 },
  )
  for (const hex of ['feffffff0f', 'feffffffffffffffff01', 'ffffffff0f00']) {
    assert.throws(
      () => decode(schema, Buffer.from(hex, 'hex'), { as: record([]) }),
      /item count exceeds|unexpected end/,
    )
  }
})

const logical = (type: string, logicalType: string) => ({ type, logicalType })
const decimal = (scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision: 9, scale })

test('rejects a value that would not round-trip', () => {
  const map = { type: 'map', values: 'int' }
  const nullable = record([{ name: 'city', type: ['null', 'string'] }])
  for (const [schema, value, reason] of [
    [map, new Map([['a', 1]]), /got an object of the type Map/],
    [map, new Set(['a']), /type Set/],
    [nullable, Promise.resolve({ city: 'Rome' }), /type Promise/],
    [['null', nullable], dateOf(5), /type Date/],
    ['string', '😀'.slice(1), /lone surrogate/],
    [map, { '\ud83d': 1 }, /lone surrogate/],
    ['float', 1e-50, /32-bit/],
    [logical('int', 'date'), '20260501', /not a time like/],
    [logical('int', 'time-millis'), '24:00:00', /not a time like/],
    [logical('long', 'timestamp-nanos'), dateOf(2e13), /out of range/],
    [record([{ name: 'n', type: 'int', default: 2 ** 31 }]), {}, /default of the field "n"/],
    [record([{ name: 'n', type: 'long', default: 2 ** 63 }]), {}, /default of the field "n"/],
    [record([{ name: 'n', type: 'bytes', default: '€' }]), {}, /default of the field "n"/],
  ] as const) {
    assert.throws(() => encode(schema, value), reason)
  }
})

test('encodes a union value with the branch that round-trips it unchanged', () => {
  const [date, millis] = [logical('int', 'date'), logical('long', 'timestamp-millis')]
  for (const [schema, value, branch] of [
    [[date, 'string'], '10115', 1],
    [[date, 'string'], '2026-05-01', 0],
    [[date, 'long'], 5, 1],
    [[millis, 'double'], 5, 1],
    [[millis, 'string'], '2026-05-01T12:00:00Z', 1],
    [[{ type: 'map', values: 'int' }, millis], dateOf(5), 1],
    [[decimal(2), 'string'], '1.5', 1],
    [[decimal(2), 'string'], '1.50', 0],
  ] as const) {
    const bytes = encode(schema, value)
    assert.deepEqual([decode(schema, bytes), bytes[0]! / 2], [value, branch])
  }
  assert.equal(moved('1.5', [decimal(2), 'boolean'], [decimal(2), 'boolean']), '1.50')
})

test('preserves all digits of the default of a long field', () => {
  const type = parseAvro(
    '{"type":"record","name":"A","fields":[{"name":"n","type":"long","default":9223372036854775807}]}',
  )
  const read = avroReader(plainValues('bigint'), typeOf(record([])), type)
  assert.deepEqual(read(new ByteReader(Buffer.alloc(0))), { n: 2n ** 63n - 1n })
})

test('a value that the reader type cannot hold is rejected', () => {
  const events = (...names: string[]) => names.map((name) => record([{ name: 'cents', type: 'int' }], { name }))
  const refunded = { Refunded: { cents: 5 } }
  const fixed = (scale: number) => ({ ...decimal(scale), type: 'fixed', name: 'D', size: 4 })
  for (const [value, written, wanted, reason] of [
    [2n ** 63n - 1n, 'long', logical('long', 'timestamp-millis'), /out of range for a Date/],
    [2 ** 31 - 1, 'int', logical('int', 'date'), /out of range for a date/],
    [86_400_000_000, 'long', logical('long', 'time-micros'), /out of range for a time of day/],
    [-1, 'int', logical('int', 'time-millis'), /out of range for a time of day/],
    [2n ** 53n + 1n, 'long', 'double', /out of range for double/],
    [2 ** 24 + 1, 'int', 'float', /out of range for float/],
    [Buffer.from([255]), 'bytes', 'string', /not valid UTF-8/],
    ['0.65', decimal(2), 'string', /a decimal with 2 places, but the reader schema has string/],
    ['0.65', fixed(2), fixed(3), /2 places, but the reader schema has a decimal with 3/],
    [refunded, events('Paid', 'Refunded'), events('Paid', 'Held'), /writer schema has Refunded/],
    [refunded, events('Paid', 'Refunded'), ['null', ...events('Paid')], /writer schema has Refunded/],
    [refunded, events('Paid', 'Refunded'), events('Paid')[0], /writer schema has Refunded/],
    [{ cents: 5 }, events('Refunded')[0], events('Paid', 'Held'), /no union branch matches Refunded/],
  ] as const) {
    assert.throws(() => moved(value, written, wanted), reason)
  }
  assert.equal(moved(2 ** 24 + 1, 'int', ['float', 'double']), 2 ** 24 + 1)
  assert.equal(moved('\ufffd', 'string', 'string'), '\ufffd')
  assert.throws(() => decode('long', Buffer.from('ffffffffffffffffff03', 'hex')), /more than 64 bits/)
  const [micros, infinity] = [logical('long', 'timestamp-micros'), String(2n ** 63n - 1n)]
  assert.equal(moved(infinity, micros, micros), infinity)
})

test('encodes a class instance if the record schema covers all its properties', () => {
  class Basket {
    items = [1]
    get [Symbol.toStringTag](): string {
      return 'Basket'
    }
    [Symbol.iterator](): Iterator<number> {
      return this.items.values()
    }
  }
  const basket = record([{ name: 'items', type: { type: 'array', items: 'int' } }])
  assert.deepEqual(moved(new Basket(), basket, basket), { items: [1] })
  const failure = (name: string) => ['null', record([{ name, type: ['null', 'string'] }])]
  assert.deepEqual(moved(new Error('x'), failure('message'), failure('message')), { message: 'x' })
  assert.throws(() => encode(failure('reason'), new Error('x')), /type Error/)
  assert.throws(() => encode(failure('reason'), new URLSearchParams('reason=x')), /type URLSearchParams/)
})

test('tolerates an invalid default until it is used, and accepts [] as the default of a map', () => {
  const schema = record([
    // This is Long.MAX_VALUE after JSON.parse has rounded it.
    { name: 'until', type: 'long', default: 2 ** 63 },
    { name: 'tags', type: { type: 'map', values: 'int' }, default: [] },
  ])
  assert.deepEqual(moved({ until: 1 }, schema, schema), { until: 1, tags: {} })
})

test('encodes a number with the decimal branch of a union if the float branch would round it', () => {
  const schema = ['float', decimal(2)]
  assert.deepEqual([moved(1234567.89, schema, schema), moved(0.5, schema, schema)], ['1234567.89', 0.5])
})

test('an enum keeps its default if a later reference declares it without one', () => {
  const kind = { type: 'enum', name: 'Kind', symbols: ['A'] }
  const type = parseAvro('"Kind"', [JSON.stringify({ ...kind, default: 'A' }), JSON.stringify(kind)])
  assert.equal(type.kind === 'enum' && type.default, 'A')
})

test('a redeclared type has the aliases and the enum default of all its declarations', () => {
  const kind = { type: 'enum', name: 'Kind', symbols: ['A'] }
  const line = (field: object) => record([{ name: 'count', type: 'int', default: 0, ...field }])
  const cases = [
    ['B', { ...kind, name: 'Old', symbols: ['B'] }, [kind, { ...kind, aliases: ['Old'], default: 'A' }], 'A'],
    [{ n: 7 }, line({ name: 'n' }), [line({}), line({ aliases: ['n'] })], { count: 7 }],
  ] as const
  for (const [value, written, declarations, expected] of cases) {
    for (const types of [declarations, declarations.toReversed()]) {
      const references = types.map((type) => JSON.stringify(type))
      const read = avroReader(plainValues('number'), typeOf(written), parseAvro(`"${types[0]!.name}"`, references))
      assert.deepEqual(read(new ByteReader(encode(written, value))), expected)
    }
  }
})

test('the default of a float or double may be a string, as in Java', () => {
  const fields = ['NaN', '-Infinity', '1.5'].map((text, i) => ({ name: `f${i}`, type: 'double', default: text }))
  assert.deepEqual(moved({}, record([]), record(fields)), { f0: Number.NaN, f1: Number.NEGATIVE_INFINITY, f2: 1.5 })
  assert.throws(() => encode(record([{ name: 'f', type: 'float', default: '' }]), {}), /does not match its type/)
})

test('reports why a record type cannot be read in each field that uses it', () => {
  const envelope = (type: string) => {
    const row = { type: 'record', name: 'Row', fields: [{ name: 'id', type }] }
    return record([
      { name: 'before', type: ['null', row] },
      { name: 'after', type: ['null', 'Row'] },
    ])
  }
  for (const value of [{ before: { id: 1 } }, { after: { id: 1 } }]) {
    assert.throws(() => moved(value, envelope('long'), envelope('int')), /has long, but the reader schema has int/)
  }
  assert.deepEqual(moved({}, envelope('long'), envelope('int')), { before: null, after: null })
})

test('does not mistake an inherited method for the value of a missing field', () => {
  const schema = record([
    { name: 'constructor', type: ['null', 'string'] },
    { name: 'valueOf', type: 'int', default: 7 },
  ])
  assert.deepEqual(moved({}, schema, schema), { constructor: null, valueOf: 7 })
  assert.deepEqual(moved({ constructor: 'Lotus', valueOf: 1 }, schema, schema), { constructor: 'Lotus', valueOf: 1 })
})

const DECIMAL = { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 0 }

function decimalCodec(decimalPrefix?: boolean, declared: object = DECIMAL) {
  const schema = { type: 'AVRO', text: JSON.stringify(declared), references: [] }
  const kind = new AvroKind({ wanted: null, longs: 'number', message: null, decimalPrefix })
  const [{ encode }, reader] = [kind.writer(schema), kind.reader(schema)]
  const read = (hex: string) => {
    const from = new ByteReader(Buffer.from(hex, 'hex'))
    return reader(from, from)
  }
  return { read, write: (value: unknown) => Buffer.from(encode(value)).toString('hex') }
}

test('a decimal that is the whole schema has no length prefix, as in Confluent’s serializers', () => {
  const stated = { ...DECIMAL, 'ottla.decimal.prefix': false }
  for (const { read, write } of [decimalCodec(false), decimalCodec(undefined, stated), decimalCodec(true, stated)])
    assert.deepEqual([write('517'), read('0205')], ['0205', '517'])
  assert.equal(decode(stated, Buffer.from([2, 5]), { as: ['null', DECIMAL] }), '517')
  assert.equal(encode(['null', 'string', DECIMAL].toReversed(), '517').toString('hex'), '00040205')
})

test('a decimal that is valid with and without a length prefix is read only if its form is stated', () => {
  const [unstated, old] = [decimalCodec(), decimalCodec(true)]
  assert.deepEqual([old.write('517'), old.read('0205')], ['040205', '5'])
  assert.throws(() => unstated.read('0205'), /is 5 if it has a length prefix.* 517 if it has none.*decimalPrefix/)
  assert.equal(unstated.read('08075bcd15'), '123456789')
  assert.equal(unstated.write('517'), '000205')
})

test('a decimal in either form is never read as another number', () => {
  const wide = { ...DECIMAL, precision: 200 }
  const [unstated, old, bare] = [undefined, true, false].map((choice) => decimalCodec(choice, wide))
  const values = Array.from({ length: 70 }, (_, bytes) =>
    [2n, 4n, BigInt(2 * bytes), -0x7fffn].map((top) => top << BigInt(8 * bytes)),
  )
  for (const value of [...values.flat(), -1n, 517n].map(String)) {
    for (const reader of [unstated!, old!, bare!]) assert.equal(reader.read(unstated!.write(value)), value)
    assert.equal(old!.read(old!.write(value)), value)
    assert.throws(() => unstated!.read(old!.write(value)), /decimalPrefix/)
  }
})

test('OTTLA_DECIMAL_PREFIX states the form for readers without the option', (t) => {
  t.after(() => delete process.env['OTTLA_DECIMAL_PREFIX'])
  const read = (choice: string) => {
    process.env['OTTLA_DECIMAL_PREFIX'] = choice
    return [decode(DECIMAL, Buffer.from([2, 5])), decimalCodec(false).read('0205')]
  }
  assert.deepEqual(
    [read('true'), read('false')],
    [
      ['5', '517'],
      ['517', '517'],
    ],
  )
  assert.throws(() => read('yes'), /must be true or false/)
})

test('reads a schema with comments or a byte-order mark, as the registry does', () => {
  assert.equal(parseAvro('// The id\r{ "type": "long" }\r').kind, 'long')
  assert.equal(parseAvro('\ufeff// The id\r\n{ "type": /* 64 bits */ "long" }').kind, 'long')
})
