import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dateOf } from '@ottla/base/time'
import { ByteReader } from '../byte-reader.ts'
import { type Longs, plainValues } from '../plain-values.ts'
import type { RegisteredSchema } from '../schema-kind.ts'
import { MessageReader, messageAt, parseProtobuf } from './index.ts'
import { ProtobufKind } from './protobuf-kind.ts'
import { MessageWriter } from './protobuf-writer.ts'

const SCHEMA = `syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto";
  message Order {
    int64 id = 1; uint64 big_number = 2; sint32 low = 3; fixed64 fixed = 4; float ratio = 5; bytes raw = 6; State state = 7;
    google.protobuf.Timestamp at = 8; map<int64, string> names = 9; map<string, Line> lines = 10; repeated Line more = 11;
    oneof how { string card = 12; string cash = 13; } optional string note = 14; map<bool, int32> flags = 15;
  }
  message Line { int32 count = 1; }
  enum State { OPEN = 0; PAID = 1; }`

function moved(value: object, { text = SCHEMA, longs = 'number' as Longs } = {}): unknown {
  const schema: RegisteredSchema = { type: 'PROTOBUF', text, references: [] }
  const kind = new ProtobufKind({ wanted: null, longs, message: null })
  const { messageIndexes, encode } = kind.writer(schema)
  const from = new ByteReader(Buffer.concat([messageIndexes, encode(value)]))
  return kind.reader(schema)(from, from)
}

const EMPTY = { ratio: 0, raw: Buffer.alloc(0), state: 'OPEN', names: {}, lines: {}, more: [], flags: {} }
const ZERO = { id: 0, bigNumber: 0, low: 0, fixed: 0, ...EMPTY }

test('values of each type round-trip', () => {
  const order = {
    id: -5,
    bigNumber: 2 ** 53 - 1,
    low: -(2 ** 31),
    fixed: 7,
    ratio: 0.25,
    raw: Buffer.from([0, 255]),
    state: 'PAID',
    at: '2026-05-01T12:00:00.123456789Z',
    names: { '-7': 'minus', '12345678': 'eight digits' },
    lines: { a: { count: 1 }, b: { count: 0 } },
    more: [{ count: 3 }],
    cash: '',
    note: '',
    flags: { true: 1 },
  }
  assert.deepEqual(moved(order), order)
  assert.deepEqual(moved({}), ZERO)
  assert.deepEqual(moved({ big_number: 5, note: null, state: 7 }), { ...ZERO, bigNumber: 5, state: 7 })
  const date = dateOf(-1)
  assert.deepEqual(moved({ at: date }), { ...ZERO, at: '1969-12-31T23:59:59.999000000Z' })
})

test("rejects a Timestamp whose seconds are outside Protobuf's range, as milliseconds are", () => {
  const [first, last] = [-62_135_596_800, 253_402_300_799]
  assert.deepEqual(moved({ at: { seconds: first } }), { ...ZERO, at: '0001-01-01T00:00:00.000000000Z' })
  assert.deepEqual(moved({ at: { seconds: last, nanos: 5 } }), { ...ZERO, at: '9999-12-31T23:59:59.000000005Z' })
  assert.deepEqual(moved({ at: {} }), { ...ZERO, at: '1970-01-01T00:00:00.000000000Z' })
  for (const seconds of [first - 1, last + 1, 1_709_294_400_000, 2n ** 62n])
    assert.throws(() => moved({ at: { seconds } }), /at\.seconds.*the years 1 to 9999/, `${seconds}`)
})

test('handles 64-bit integers exactly, or rejects them', () => {
  const large = { id: -(2n ** 63n), bigNumber: 2n ** 64n - 1n, fixed: 2n ** 63n }
  assert.deepEqual(moved(large, { longs: 'bigint' }), { ...EMPTY, low: 0, ...large })
  assert.throws(() => moved(large), /-9223372036854775808 does not fit into a number/)
})

test('rejects a mismatched value with an error that names the field and the expected type', () => {
  for (const [value, reason] of [
    [{ id: 'x' }, 'id: expected a 64-bit integer, got "x"'],
    [{ bigNumber: -1 }, 'bigNumber: expected an unsigned 64-bit integer, got -1'],
    [{ more: [{}, { count: 1.5 }] }, 'more.1.count: expected a 32-bit integer, got 1.5'],
    [{ lines: { a: 5 } }, 'lines.a: expected an object (Line), got 5'],
    [{ names: { x: 'y' } }, 'names.x: expected a key of type int64'],
    [{ state: 'LOST' }, 'state: expected one of OPEN, PAID (State), got "LOST"'],
    [{ card: 'a', cash: 'b' }, 'only one of card and cash may be set (oneof how)'],
    [{ bigNumbers: 5 }, 'bigNumbers: Order has no such field: did you mean "bigNumber"?'],
    [{ at: 'today' }, 'at: "today" is not a time like "2026-05-01T12:00:00.123Z"'],
  ] as const) {
    assert.throws(() => moved(value), { message: reason })
  }
  const required = 'syntax = "proto2"; message A { required int32 id = 1; }'
  assert.throws(() => moved({}, { text: required }), /id: a value is missing/)
})

test('treats a list of map entry messages in a registry-generated schema as a map', () => {
  const text = `syntax = "proto3"; message Order {
    message StockEntry { option map_entry = true; int64 key = 1; Line value = 2; }
    message Line { int32 count = 1; }
    repeated StockEntry stock = 1; }`
  const order = { stock: { '0': { count: 5 }, '-3': { count: 0 } } }
  assert.deepEqual(moved(order, { text }), order)
  assert.deepEqual(moved({}, { text }), { stock: {} })
})

test('the last entry wins for a duplicate map key, and an omitted key has its default value', () => {
  const make = {
    ...plainValues('number'),
    map: (names: readonly string[], values: readonly unknown[]) => [names, values],
  }
  const reader = new MessageReader<unknown>(make, { names: 'proto', showsEmpty: true })
  // The entries are 7: 1, 7: 2, and 3 without a key.
  const body = Buffer.from('0a04080710010a04080710020a021003', 'hex')
  for (const key of ['int32', 'int64', 'uint64']) {
    const entries = `message E { option map_entry = true; ${key} key = 1; int32 value = 2; } repeated E v = 1;`
    for (const field of [entries, `map<${key}, int32> v = 1;`]) {
      const type = messageAt(parseProtobuf(`syntax = "proto3"; message A { ${field} }`, []), [0])
      const [, [[names, values]]] = reader.read(type, body) as [unknown, [[string[], number[]]]]
      assert.deepEqual(names.map((name, i) => `${name}: ${values[i]}`).sort(), ['0: 3', '7: 2'], field)
    }
  }
})

test('rejects a value that would not round-trip', () => {
  for (const [value, reason] of [
    [{ lines: new Map([['a', {}]]) }, /type Map/],
    [{ more: [Promise.resolve({ count: 1 })] }, /type Promise/],
    [{ note: '😀'.slice(1) }, /lone surrogate/],
    [{ names: { '007': 'x' } }, /a key of type int64/],
    [{ flags: { 1: 1 } }, /a key of type bool/],
    [{ state: 2 ** 32 }, /one of OPEN, PAID/],
    [{ ratio: 1e-50 }, /32-bit/],
    [{ at: '1777636800123' }, /not a time like/],
    [{ big_number: 1, bigNumber: 2 }, /set twice/],
  ] as const) {
    assert.throws(() => moved(value), reason)
  }
  const text =
    'syntax = "proto2"; message A { optional E e = 1; optional int32 a_b = 2; optional int32 aB = 3; } enum E { X = 0; }'
  assert.throws(() => moved({ e: 7 }, { text }), /one of X/)
  assert.deepEqual(moved({ a_b: 1, aB: 2 }, { text }), { a_b: 1, aB: 2 })
  class Order {
    get bigNumber(): number {
      return 5
    }
  }
  assert.deepEqual(moved(new Order()), { ...ZERO, bigNumber: 5 })
})

/** `fields` are the fields of message A in the writer schema and in the reader schema. */
function resolved(value: object, fields: readonly [string, string], syntax = 'proto3'): unknown {
  const [written, wanted] = fields.map((own): RegisteredSchema => {
    return { type: 'PROTOBUF', text: `syntax = "${syntax}"; message A { ${own} }`, references: [] }
  })
  const kind = new ProtobufKind({ wanted: wanted!, longs: 'number', message: null })
  const { messageIndexes, encode } = kind.writer(written!)
  const from = new ByteReader(Buffer.concat([messageIndexes, encode(value)]))
  return kind.reader(written!)(from, from)
}

test('decodes a field whose type has changed only if its value is preserved', () => {
  const inner = (type: string) => `message B { ${type} n = 1; } map<string, B> v = 1;`
  const entries = 'message E { option map_entry = true; string key = 1; int32 value = 2; } repeated E v = 1;'
  for (const [written, wanted, preserved, lost] of [
    ['int64 v = 1;', 'int32 v = 1;', -5, 2 ** 32],
    ['int32 v = 1;', 'uint32 v = 1;', 5, -1],
    ['sint32 v = 1;', 'int32 v = 1;', 0, 1],
    ['float v = 1;', 'double v = 1;', 0, 1.5],
    [inner('int64'), inner('int32'), { b: { n: 1 }, a: { n: 0 } }, { a: { n: 2 ** 40 } }],
    ['map<string, int64> v = 1;', entries, { b: 1, a: 0 }, { a: 2 ** 40 }],
    ['map<int64, bool> v = 1;', 'map<int32, bool> v = 1;', { 7: true }, { [2 ** 40]: true }],
  ] as const) {
    assert.deepEqual(resolved({ v: preserved }, [written, wanted]), { v: preserved })
    assert.throws(() => resolved({ v: lost }, [written, wanted]), /A\.v.* would change its value/)
  }
  assert.deepEqual(resolved({ v: ['a'] }, ['repeated string v = 1;', 'bytes v = 1;']), { v: Buffer.from('a') })
  assert.throws(() => resolved({ v: ['a', 'b'] }, ['repeated string v = 1;', 'string v = 1;']), /would change/)
  const enums = ['enum E { X = 0; Y = 1; } optional E v = 1;', 'enum E { X = 0; } optional E v = 1;'] as const
  assert.deepEqual(resolved({ v: 'Y' }, enums), { v: 1 })
  assert.throws(() => resolved({ v: 'Y' }, enums, 'proto2'), /would change/)
  assert.throws(() =>
    resolved({ v: Buffer.from([255]) }, ['optional bytes v = 1;', 'optional string v = 1;'], 'proto2'),
  )
})

test('allows importing any combination of well-known files without schema references', () => {
  const types =
    'calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month'
  const files = [
    ...`${types} phone_number postal_address quaternion timeofday`.split(' ').map((name) => `google/type/${name}`),
    ...'any api type source_context descriptor struct timestamp empty field_mask'
      .split(' ')
      .map((name) => `google/protobuf/${name}`),
    ...['meta', 'type/decimal', 'types/decimal', 'type/variant'].map((name) => `confluent/${name}`),
  ]
  const value = { day: { year: 2026, month: 5, day: 1 }, price: { value: Buffer.from([7]), precision: 3, scale: 2 } }
  const schemaWith = (imports: readonly string[], rest: string): string =>
    `syntax = "proto3"; ${imports.map((file) => `import "${file}.proto";`).join(' ')} ${rest}`
  const text = schemaWith(
    files,
    `extend google.protobuf.FieldOptions { bool pii = 50001; }
    message A { google.type.Date day = 1 [(pii) = true]; confluent.type.Decimal price = 2 [(confluent.field_meta) = { tags: ["a"] }]; }`,
  )
  assert.deepEqual(moved(value, { text }), value)
  for (const file of files) assert.deepEqual(moved({}, { text: schemaWith([file], 'message A {}') }), {})
})

test('a map is compatible with a repeated entry message, unless there are duplicate keys', () => {
  const [map, list] = ['map<string, int32> v = 1;', 'message E { string k = 1; int32 n = 2; } repeated E v = 1;']
  const entries = [
    { k: 'b', n: 1 },
    { k: 'a', n: 0 },
  ]
  assert.deepEqual(resolved({ v: { b: 1, a: 0 } }, [map, list]), { v: entries })
  assert.deepEqual(resolved({ v: entries }, [list, map]), { v: { b: 1, a: 0 } })
  assert.throws(() => resolved({ v: [...entries, ...entries] }, [list, map]), /would change/)
})

test('encodes an instance that has both a snake_case property and a camelCase getter for one field', () => {
  class Order {
    big_number = 5
    get bigNumber(): number {
      return this.big_number
    }
  }
  assert.deepEqual(moved(new Order()), { ...ZERO, bigNumber: 5 })
})

test('an omitted bytes value in a map is empty', () => {
  const text = 'syntax = "proto3"; message A { map<string, bytes> v = 1; }'
  const kind = new ProtobufKind({ wanted: null, longs: 'number', message: null })
  const from = new ByteReader(Buffer.from('000a030a0161', 'hex'))
  assert.deepEqual(kind.reader({ type: 'PROTOBUF', text, references: [] })(from, from), { v: { a: Buffer.alloc(0) } })
})

test('a name selects a top-level message rather than an earlier nested message', () => {
  const text = 'syntax = "proto3"; package shop; message Order { message Item {} } message Item {}'
  const selected = (message: string) =>
    new ProtobufKind({ wanted: null, longs: 'number', message }).writer({ type: 'PROTOBUF', text, references: [] })
  assert.equal(selected('Item').recordName, 'shop.Item')
  assert.equal(selected('Order.Item').recordName, 'shop.Order.Item')
})

test('a member of a oneof may be named like a property of Object.prototype', () => {
  const text = 'syntax = "proto3"; message A { oneof kind { int32 constructor = 1; int32 method = 2; } }'
  assert.deepEqual(moved({ method: 1 }, { text }), { method: 1 })
})

/** Decodes the first message of a file that may import the other files. */
function decoded(hex: string, text: string, imports: Record<string, string> = {}): unknown {
  const proto3 = (body: string): string => `syntax = "proto3"; ${body}`
  const references = Object.entries(imports).map(([name, body]) => ({ name, text: proto3(body) }))
  const reader = new MessageReader(plainValues('number'), { names: 'json', showsEmpty: false })
  return reader.read(messageAt(parseProtobuf(proto3(text), references), [0]), Buffer.from(hex, 'hex'))
}

test('a type name does not refer to a type that is nested in another message', () => {
  const text = `package shop;
    message Order { message Payment { enum Status { DUE = 0; PAID = 1; } } Status status = 1; }
    enum Status { OPEN = 0; CANCELLED = 1; }`
  assert.deepEqual(decoded('0801', text), { status: 'CANCELLED' })
})

test('a type name refers to the innermost package that has the type', () => {
  const imports = { a: 'message Money { int32 units = 1; }', b: 'package shop; message Money { int32 cents = 1; }' }
  const text = 'package shop.v1; import "a"; import "b"; message Order { Money price = 1; }'
  assert.deepEqual(decoded('0a020807', text, imports), { price: { cents: 7 } })
  const struct = 'import "google/protobuf/struct.proto"; message Value { google.protobuf.ListValue list = 1; }'
  assert.deepEqual(decoded('0a040a022001', struct), { list: { values: [{ boolValue: true }] } })
})

test('a type name refers only to the types of its own file, its imports, and their public imports', () => {
  const money = {
    outer: 'message Money { int32 units = 1; }',
    inner: 'package shop; message Money { int32 cents = 1; }',
  }
  const text = 'package shop; import "outer"; import "other"; message Order { Money price = 1; }'
  assert.deepEqual(decoded('0a020807', text, { ...money, other: 'import "inner";' }), { price: { units: 7 } })
  assert.deepEqual(decoded('0a020807', text, { ...money, other: 'import public "inner";' }), { price: { cents: 7 } })
})

test('the last entry for the 64-bit key 0 applies, whether or not it omits the key', () => {
  for (const type of ['int64', 'uint64', 'sint64', 'fixed64', 'sfixed64']) {
    const written = type.includes('fixed') ? `0a0b09${'00'.repeat(8)}1001` : '0a0408001001'
    const text = `message A { map<${type}, int32> m = 1; }`
    assert.deepEqual(decoded(`${written}0a021002`, text), { m: { 0: 2 } })
    assert.deepEqual(decoded(`0a021002${written}`, text), { m: { 0: 1 } })
  }
})

test('a field that has the type of a group is encoded as a message', () => {
  const text =
    'syntax = "proto2"; message A { optional group Part = 1 { optional int32 n = 1; } optional Part other = 2; }'
  const { encode } = new ProtobufKind({ wanted: null, longs: 'number', message: null }).writer({
    type: 'PROTOBUF',
    text,
    references: [],
  })
  assert.equal(Buffer.from(encode({ part: { n: 1 }, other: { n: 2 } })).toString('hex'), '0b08010c12020802')
})

test('an extension does not extend a message of the same name that is nested in another message', () => {
  const references = [{ name: 'base', text: 'syntax = "proto2"; package shop; message Base { extensions 5 to 9; }' }]
  const text = `syntax = "proto2"; package shop; import "base";
    message Order { optional Base base = 1; }
    message Report { message Base {} }
    extend Base { optional int32 cents = 5; repeated int32 codes = 6; }`
  const type = messageAt(parseProtobuf(text, references), [0])
  const reader = new MessageReader(plainValues('number'), { names: 'json', showsEmpty: false })
  const value = { base: { '.shop.cents': 7, '.shop.codes': [1] } }
  assert.deepEqual(reader.read(type, Buffer.from('0a0428073001', 'hex')), value)
  assert.equal(Buffer.from(new MessageWriter('values').write(type, value)).toString('hex'), '0a0428073001')
})

test('rejects a list whose length the reader schema would change, even if the difference consists of zeros', () => {
  const schema = (type: string): RegisteredSchema => {
    return { type: 'PROTOBUF', text: `syntax = "proto3"; message A { repeated ${type} n = 1; }`, references: [] }
  }
  const read = new ProtobufKind({ wanted: schema('int32'), longs: 'number', message: null }).reader(schema('fixed32'))
  // The list [7] would be read as [7, 0, 0, 0].
  const bytes = new ByteReader(Buffer.from('000a0407000000', 'hex'))
  assert.throws(() => read(bytes, bytes), /A\.n was written as fixed32/)
})
