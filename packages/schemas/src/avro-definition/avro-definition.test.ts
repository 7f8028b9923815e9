import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InvalidSchemaError, parseDefinition, type SchemaDefinition } from '../parse-definition.ts'

function avro(schema: unknown): SchemaDefinition {
  return parseDefinition('AVRO', JSON.stringify(schema))
}

function record(fields: Record<string, unknown>, name = 'Order'): object {
  return { type: 'record', name, fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })) }
}

function withField(field: object): object {
  return { type: 'record', name: 'Order', fields: [{ name: 'id', ...field }] }
}

function findings(reader: unknown, writer: unknown): string[] {
  const found = avro(reader).checkCanRead(avro(writer), { policy: 'STRICT' })
  return found.map(({ severity, rule, path }) => `${severity} ${rule} ${path}`.trim())
}

function assertInvalid(parse: () => unknown, message: RegExp): void {
  assert.throws(parse, (error) => error instanceof InvalidSchemaError && message.test(error.message), String(message))
}

test('prints the stored schema text with the same key order and number format as the Java library', () => {
  const given = `\uFEFF{ "aliases": ["Old"], "z": 1e3, "1": "\\u001f", // A comment.\r
    "fields": [{ "default": 9223372036854775807, "type": { "type": "long" }, "name": "__proto__" },
      { "name": "b", "order": "IGNORE", "type": "double", "default": "NaN", "x": 0.00012 }],
    "doc": "d", "name": "shop.Order", "type": "record" }`
  const stored =
    '{"type":"record","name":"Order","namespace":"shop","doc":"d","fields":[' +
    '{"name":"__proto__","type":"long","default":9223372036854775807},' +
    '{"name":"b","type":"double","default":"NaN","order":"ignore","x":1.2E-4}],"z":1000.0,"1":"\\u001F","aliases":["Old"]}'
  assert.equal(parseDefinition('AVRO', given).text, stored)
  assert.equal(parseDefinition('AVRO', stored).identity(), parseDefinition('AVRO', given).identity())
})

test('normalization sorts properties and aliases, and preserves docs', () => {
  const schema = avro({ type: 'fixed', name: 'F', size: 1, doc: 'd', b: { y: 1, x: 2 }, a: 1, aliases: ['Z', 'Y'] })
  const sorted = '{"type":"fixed","name":"F","doc":"d","size":1,"a":1,"b":{"x":2,"y":1},"aliases":["Y","Z"]}'
  assert.equal(schema.normalizedText(), sorted)
})

test('rejects an invalid schema with an error that names the location and the violated rule', () => {
  const kind = { type: 'enum', name: 'Kind', symbols: ['A'] }
  const cases: [unknown, RegExp][] = [
    [record({ 'a-b': 'int' }), /at Order: the field name "a-b" must start with a letter/],
    [record({ a: 'Missing' }), /at Order\.a: the type "Missing" is not defined/],
    [record({ a: ['int', 'int'] }), /at Order\.a: the union branch "int" occurs twice/],
    [record({ a: ['null', ['int']] }), /a union must not contain a union/],
    [record({ a: kind, b: { ...kind, symbols: ['B'] } }), /at Order\.b: the type "Kind" is defined twice/],
    [{ ...kind, default: 'B' }, /the default "B" of the enum must be one of its symbols/],
    [{ type: 'fixed', name: 'F', size: -1 }, /needs a "size"/],
    [withField({ type: 'string', default: null }), /at Order\.id: the default null .* Add "null" to the type/],
    [withField({ type: 'int', default: 2 ** 31 }), /the default 2147483648 is not a value of the type int/],
    [withField({ type: 'Order', default: {} }), /contains the record that declares the field/],
  ]
  for (const [schema, message] of cases) assertInvalid(() => avro(schema), message)
  assertInvalid(() => parseDefinition('AVRO', '{\n "type": "int",}'), /line 2, column 16: expected a key/)
})

test('a default may match any union branch, and a stored schema may have an invalid default', () => {
  assert.match(avro(withField({ type: ['null', 'int'], default: 1 })).text, /"default":1/)
  const text = JSON.stringify(withField({ type: 'string', default: null }))
  assert.equal(parseDefinition('AVRO', text, [], { isStored: true }).text, text)
})

test('stores a referenced type by name, and inlines it in the "resolved" format', () => {
  const item = '{"type":"record","name":"Item","namespace":"a","fields":[{"name":"next","type":["null","Item"]}]}'
  const references = [{ name: 'a.Item', text: item }]
  const text = JSON.stringify(record({ item: 'a.Item' }))
  const order = parseDefinition('AVRO', text, references)
  assert.equal(order.text, text)
  assert.equal(order.format('resolved'), text.replace('"a.Item"', item))
  assert.equal(parseDefinition('AVRO', '["a.Item"]', references).text, '["a.Item"]')
  assertInvalid(() => parseDefinition('AVRO', text, [{ name: 'a.Item', text: '{' }]), /In the reference "a.Item"/)
})

test('each incompatible change is reported with its rule and field', () => {
  const kind = (symbols: string[]): object => ({ type: 'enum', name: 'Kind', symbols })
  const hash = (size: number): object => ({ type: 'fixed', name: 'Hash', size })
  const reader = record({ a: 'int', b: kind(['A']), c: hash(4), d: ['int'], e: ['null', record({ x: 'int' }, 'In')] })
  const writer = record({ a: 'long', b: kind(['A', 'B']), c: hash(8), d: ['null'], e: record({}, 'In') }, 'Old')
  assert.deepEqual(findings(reader, writer), [
    'error NAME_MISMATCH Order',
    'error TYPE_MISMATCH Order.a',
    'error MISSING_ENUM_SYMBOLS Order.b',
    'error FIXED_SIZE_MISMATCH Order.c',
    'error MISSING_UNION_BRANCH Order.d',
    'error READER_FIELD_MISSING_DEFAULT_VALUE Order.e.x',
  ])
})

test('treats type promotions, aliases, defaults and recursive types as compatible', () => {
  assert.deepEqual(findings(['null', 'double'], 'int'), [])
  assert.deepEqual(findings(withField({ type: 'bytes', aliases: ['key'] }), record({ key: 'string' })), [])
  assert.deepEqual(findings(withField({ type: 'int', default: 0 }), record({}, 'other.Order')), [])
  assert.deepEqual(findings([{ ...record({}, 'New'), aliases: ['Order'] }], record({})), [])
  assert.deepEqual(findings(record({ next: ['null', 'Order'] }), record({ next: ['Order'], id: 'int' })), [])
})

test('rejects a change after which stored values mean something else', () => {
  const decimal = (scale: number, precision = 9) => ({ type: 'bytes', logicalType: 'decimal', precision, scale })
  const time = (unit: string) => ({ type: 'long', logicalType: `timestamp-${unit}` })
  const connect = (name: string, type = 'long') => ({ type, 'connect.name': `io.debezium.time.${name}` })
  const changes: [writer: unknown, reader: unknown, rule?: string][] = [
    [decimal(2), ['null', decimal(4)], 'LOGICAL_TYPE_CHANGED'],
    [decimal(2), 'bytes', 'LOGICAL_TYPE_CHANGED'],
    ['bytes', decimal(2), 'LOGICAL_TYPE_CHANGED'],
    [time('millis'), time('micros'), 'LOGICAL_TYPE_CHANGED'],
    [
      { type: 'int', logicalType: 'date' },
      [{ type: 'int', logicalType: 'time-millis' }, 'long'],
      'LOGICAL_TYPE_CHANGED',
    ],
    [connect('Timestamp'), connect('MicroTimestamp'), 'LOGICAL_TYPE_CHANGED'],
    [connect('Date', 'int'), connect('MicroDuration'), 'LOGICAL_TYPE_CHANGED'],
    [decimal(2), decimal(2, 8), 'VALUES_NARROWED'],
    ['long', 'double', 'VALUES_NARROWED'],
    ['long', 'float', 'VALUES_NARROWED'],
    ['int', 'float', 'VALUES_NARROWED'],
    ['bytes', 'string', 'VALUES_NARROWED'],
    ['long', ['long', 'double']],
    ['long', time('millis')],
    [time('millis'), 'long'],
    [decimal(2), decimal(2)],
    [decimal(2), decimal(2, 18)],
    [connect('MicroTimestamp'), { type: 'long', logicalType: 'local-timestamp-micros' }],
    [
      { type: 'string', logicalType: 'char' },
      { type: 'string', logicalType: 'varchar' },
    ],
  ]
  for (const [writer, reader, rule] of changes)
    assert.deepEqual(findings(reader, writer), rule ? [`error ${rule}`] : [], JSON.stringify([writer, reader]))
})

test('the default of an enum stands in for later symbols, but not for stored ones', () => {
  const [few, all] = ['NEW', 'NEW PAID'].map((symbols) =>
    avro({ type: 'enum', name: 'S', symbols: symbols.split(' '), default: 'NEW' }),
  )
  assert.deepEqual(few!.checkCanRead(all!, { policy: 'STRICT', isForward: true }), [])
  assert.match(few!.checkCanRead(all!, { policy: 'STRICT' })[0]!.message, /symbols PAID, and would read them as NEW/)
})

test('rejects a new field whose name is the alias of a renamed one', () => {
  const fields = [
    { name: 'old', type: 'int', aliases: ['id'] },
    { name: 'id', type: 'int', default: 0 },
  ]
  assert.deepEqual(findings({ ...record({}), fields }, record({ id: 'int' })), ['error FIELD_ALIAS_REUSED Order.old'])
})

test('checks large unions and exponentially expanding types within the work budget', () => {
  const union = Array.from({ length: 5_000 }, (_, index) => record({ id: 'int' }, `R${index}`))
  assert.deepEqual(findings(union, union.toReversed()), [])
  const doubling = (leaf: string): object[] =>
    Array.from({ length: 60 }, (_, i) => record(i === 0 ? { leaf } : { a: `R${i - 1}`, b: `R${i - 1}` }, `R${i}`))
  assert.deepEqual(findings(doubling('int'), doubling('long')), ['error TYPE_MISMATCH .leaf'])
})

test('rejects a schema that exceeds a size or complexity limit', () => {
  assertInvalid(() => parseDefinition('AVRO', '['.repeat(100_000)), /nested more than 300 levels/)
  assertInvalid(() => parseDefinition('AVRO', ' '.repeat(2_000_001)), /more than 2000000 characters/)
  const doubling = Array.from({ length: 40 }, (_, index) => {
    const fields = index === 0 ? [] : ['a', 'b'].map((name) => ({ name, type: `R${index - 1}`, default: {} }))
    return { type: 'record', name: `R${index}`, fields }
  })
  assertInvalid(() => avro(doubling), /more than 2000000 steps/)
  const chain = Array.from({ length: 2_000 }, (_, i) => record(i === 0 ? {} : { a: `R${i - 1}` }, `R${i}`))
  const deep = record({ last: 'R1999' })
  const references = [{ name: 'chain', text: JSON.stringify(chain) }]
  assertInvalid(() => parseDefinition('AVRO', JSON.stringify(deep), references), /maximum depth of 500 levels/)
})

test('accepts a named type in an object, and stores it as a name', () => {
  const kind = { type: 'enum', name: 'Kind', symbols: ['A'] }
  assert.equal(avro(record({ a: kind, b: { type: 'Kind' } })).text, avro(record({ a: kind, b: 'Kind' })).text)
  assertInvalid(() => avro(record({ a: { type: 'Missing' } })), /the type "Missing" is not defined/)
})

test('a stored schema may have names that Avro forbids', () => {
  const text = JSON.stringify(record({ 'a-b': { type: 'enum', name: 'my-kind', symbols: ['1'] } }))
  assert.equal(parseDefinition('AVRO', text, [], { isStored: true }).text, text)
})

test("Kafka Connect's small integers may become wider, but not narrower", () => {
  const types = ['int8', 'int16', undefined].map((width) => avro({ type: 'int', 'connect.type': width }))
  for (const [i, reader] of types.entries()) {
    for (const [j, writer] of types.entries()) {
      const rules = reader.checkCanRead(writer, { policy: 'STRICT' }).map(({ rule }) => rule)
      assert.deepEqual(rules, i < j ? ['VALUES_NARROWED'] : [])
    }
  }
})
