import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withId } from '@ottla/schemas'
import { encoderOf, RecordFixture } from '../testing/record-fixture.ts'

const recordOf = (...fields: object[]) => ({ type: 'record', name: 'Order', fields })
const decimal = (precision: number, scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision, scale })
const logical = (type: string, logicalType: string) => ({ type, logicalType })
const message = (body: string) =>
  `syntax = "proto3"; import "google/protobuf/timestamp.proto"; message Order { ${body} }`

/** Each version is committed alone, with one value of the field `x`. */
async function afterVersions(...versions: (readonly [type: unknown, value: unknown])[]): Promise<RecordFixture> {
  const table = new RecordFixture()
  for (const [type, x] of versions) await table.commit([table.encoder('AVRO', recordOf({ name: 'x', type }))({ x })])
  return table
}

test('each type of Avro has its column', async () => {
  const list = { type: 'record', name: 'L', fields: [{ name: 'next', type: ['null', 'L'] }] }
  const cases: readonly (readonly [avro: unknown, value: unknown, type: string, read: unknown])[] = [
    ['int', -(2 ** 31), 'int', -(2 ** 31)],
    ['long', 2n ** 63n - 1n, 'long', 2n ** 63n - 1n],
    ['float', Number.NaN, 'float', Number.NaN],
    ['bytes', Buffer.of(255), 'binary', Buffer.of(255)],
    [{ type: 'enum', name: 'E', symbols: ['A'] }, 'A', 'string', 'A'],
    [decimal(9, 2), '-0.05', 'decimal(9, 2)', '-0.05'],
    [decimal(18, 0), '9'.repeat(18), 'decimal(18, 0)', '9'.repeat(18)],
    [decimal(38, 1), `-${'9'.repeat(37)}.9`, 'decimal(38, 1)', `-${'9'.repeat(37)}.9`],
    [decimal(50, 0), '1'.repeat(50), 'string', '1'.repeat(50)],
    [logical('int', 'date'), '1969-12-31', 'date', -1],
    [logical('int', 'time-millis'), '00:00:01.000', 'string', '00:00:01.000'],
    [logical('long', 'local-timestamp-micros'), '1970-01-01T00:00:00.000001', 'timestamp', 1n],
    [logical('long', 'timestamp-millis'), '1970-01-01T00:00:00.001Z', 'timestamptz', 1_000n],
    [['null', 'int', 'string'], 5, 'string', '5'],
    [{ type: 'map', values: 'int' }, { k: 1 }, 'map<int>', new Map([['k', 1]])],
    [list, { next: { next: null } }, '{next: string}', { next: '{"next":null}' }],
  ]
  for (const [avro, value, type, read] of cases) {
    const table = await afterVersions([avro, value])
    assert.deepEqual([table.types, await table.rows()], [{ x: type }, [{ x: read }]], JSON.stringify(avro))
  }
})

test('a value that is not a record is in _value, and a declared field has a column before it has a value', async () => {
  const table = new RecordFixture()
  const optional = table.encoder('AVRO', recordOf({ name: 'x', type: ['null', 'int'] }))
  await table.commit([table.encoder('AVRO', '"string"')('text'), optional({ x: null })])
  assert.deepEqual([table.types, await table.rows()], [{ x: 'int', _value: 'string' }, [{ _value: 'text' }, {}]])
})

test('a promotion of Iceberg changes the column, and any other change adds a companion', async () => {
  const cases: readonly (readonly [Parameters<typeof afterVersions>, types: object, rows: object[]])[] = [
    [
      [
        ['int', 1],
        ['long', 2n ** 40n],
        ['int', 3],
      ],
      { x: 'long' },
      [{ x: 1n }, { x: 2n ** 40n }, { x: 3n }],
    ],
    [
      [
        ['float', 0.5],
        ['double', 0.1],
      ],
      { x: 'double' },
      [{ x: 0.5 }, { x: 0.1 }],
    ],
    [
      [
        [decimal(4, 2), '-1.00'],
        [decimal(20, 2), '100.00'],
      ],
      { x: 'decimal(20, 2)' },
      [{ x: '-1.00' }, { x: '100.00' }],
    ],
    [
      [
        ['int', 1],
        ['double', 0.5],
      ],
      { x: 'int', x_double: 'double' },
      [{ x: 1 }, { x_double: 0.5 }],
    ],
    [
      [
        ['string', 'a'],
        ['bytes', Buffer.of(255)],
      ],
      { x: 'string', x_binary: 'binary' },
      [{ x: 'a' }, { x_binary: Buffer.of(255) }],
    ],
    [
      [
        ['int', 1],
        ['string', 'a'],
      ],
      { x: 'int', x_string: 'string' },
      [{ x: 1 }, { x_string: 'a' }],
    ],
    [
      [
        [decimal(4, 1), '0.1'],
        [decimal(4, 2), '0.01'],
      ],
      { x: 'decimal(4, 1)', x_decimal: 'decimal(38, 18)' },
      [{ x: '0.1' }, { x_decimal: '0.010000000000000000' }],
    ],
  ]
  for (const [versions, types, rows] of cases) {
    const table = await afterVersions(...versions)
    assert.deepEqual([table.types, await table.rows()], [types, rows])
  }
})

test('in a backlog, the newest schema gives the type', async () => {
  const table = new RecordFixture()
  const [first, second] = ['long', 'double'].map((type) => table.encoder('AVRO', recordOf({ name: 'x', type })))
  await table.commit([first!({ x: 1n }), second!({ x: 0.5 })])
  assert.deepEqual([table.types, await table.rows()], [{ x: 'double' }, [{ x: 1 }, { x: 0.5 }]])
})

test('a renamed field keeps its column, whichever version is read first', async () => {
  const schemas = {
    AVRO: [recordOf({ name: 'total', type: 'int' }), recordOf({ name: 'amount', type: 'int', aliases: ['total'] })],
    PROTOBUF: [message('int32 total = 1;'), message('int32 amount = 1;')],
  }
  for (const type of ['AVRO', 'PROTOBUF'] as const) {
    for (const order of [
      [0, 1, 0],
      [1, 0, 1],
    ]) {
      const table = new RecordFixture()
      const values = schemas[type].map((schema, i) =>
        table.encoder(type, schema)(i === 0 ? { total: 7 } : { amount: 7 }),
      )
      for (const version of order) await table.commit([values[version]!])
      assert.deepEqual(await table.rows(), Array(3).fill({ amount: 7 }), `${type} ${order}`)
    }
  }
})

test('a new field may take the former name of another', async () => {
  const table = new RecordFixture()
  await table.commit([table.encoder('PROTOBUF', message('int32 total = 1;'))({ total: 1 })])
  await table.commit([table.encoder('PROTOBUF', message('int32 amount = 1;'))({ amount: 2 })])
  await table.commit([
    table.encoder('PROTOBUF', message('int32 amount = 1; int32 total = 2;'))({ amount: 3, total: 4 }),
  ])
  assert.deepEqual(await table.rows(), [{ amount: 1 }, { amount: 2 }, { amount: 3, total: 4 }])
})

test('a time with nanoseconds is truncated in its column, and whole in a companion', async () => {
  const table = new RecordFixture()
  const encode = table.encoder('PROTOBUF', message('google.protobuf.Timestamp at = 1; uint64 n = 2;'))
  await table.commit([encode({ at: '1970-01-01T00:00:00.000001Z', n: 2n ** 64n - 1n })])
  assert.deepEqual(table.types, { at: 'timestamptz', n: 'decimal(20, 0)' })
  await table.commit([encode({ at: '1969-12-31T23:59:59.999999999Z' })])
  assert.deepEqual(await table.rows(), [
    { at: 1n, n: '18446744073709551615' },
    { at: -1n, at_string: '1969-12-31T23:59:59.999999999Z', n: '0' },
  ])
})

test('a JSON Schema declares columns, and a record that contradicts it is rejected', async () => {
  const table = new RecordFixture()
  const properties = { total: { type: 'number' }, note: { type: ['null', 'string'] } }
  const encode = table.encoder('JSON', { type: 'object', properties })
  await table.commit([encode({ total: 1, more: true }), encode({ total: 'one' })])
  assert.deepEqual(table.types, { total: 'double', note: 'string', more: 'boolean' })
  assert.deepEqual(await table.reasons(), ['the column "total" of type double cannot hold a string'])
})

test("the envelope of Kafka Connect's JsonConverter gives its payload the types of its schema", async () => {
  const table = new RecordFixture()
  const fields = [
    { type: 'int32', optional: false, name: 'io.debezium.time.Date', field: 'day' },
    { type: 'string', optional: false, name: 'io.debezium.time.ZonedTimestamp', field: 'at' },
  ]
  const envelope = (payload: object) => JSON.stringify({ schema: { type: 'struct', fields, optional: false }, payload })
  await table.commit([
    envelope({ day: 1, at: '1970-01-01T00:00:01Z' }),
    envelope({ day: 2_146_033_979, at: 'infinity' }),
    envelope({ day: 1, at: '1970-01-01T02:00:01+02:00' }),
  ])
  assert.deepEqual((await table.rows()).at(2), (await table.rows()).at(0))
  assert.deepEqual((await table.rows()).at(1), { payload: { day_string: 'infinity', at_string: 'infinity' } })
  assert.match(table.types['payload']!, /^\{day: date, at: timestamptz, /)
})

test('a decimal without a declared scale does not take that of its first value', async () => {
  const table = new RecordFixture()
  const parts = [
    { type: 'int32', optional: false, field: 'scale' },
    { type: 'bytes', optional: false, field: 'value' },
  ]
  const schema = {
    type: 'struct',
    optional: false,
    fields: [
      { type: 'struct', optional: false, name: 'io.debezium.data.VariableScaleDecimal', field: 'x', fields: parts },
    ],
  }
  for (const scale of [50, 0, 2])
    await table.commit([JSON.stringify({ schema, payload: { x: { scale, value: 'Hg==' } } })])
  assert.deepEqual(table.types, { payload: '{x: decimal(38, 18), x_string: string}' })
  assert.deepEqual(
    (await table.rows()).map(({ payload }) => Number((payload as { x: string }).x)),
    [Number.NaN, 30, 0.3],
  )
})

test('an existing column of the type time keeps it, without a companion', async () => {
  const table = new RecordFixture()
  table.alter((fields, id) => [{ id, name: 'x', required: false, type: 'time' }, ...fields])
  for (const [type, y] of [
    ['int', 1],
    ['string', 'a'],
  ]) {
    const schema = recordOf({ name: 'x', type: logical('int', 'time-millis') }, { name: 'y', type })
    await table.commit([table.encoder('AVRO', schema)({ x: '00:00:01.000', y })])
  }
  assert.deepEqual(
    [table.types, (await table.rows())[1]],
    [
      { x: 'time', y: 'int', y_string: 'string' },
      { x: 1_000_000n, y_string: 'a' },
    ],
  )
})

test('the map of a JSON Schema is a map, whatever its first keys', async () => {
  const mapOf = (additionalProperties: unknown) => ({ type: 'object', additionalProperties })
  const cases: readonly (readonly [schema: object, value: unknown, type: string])[] = [
    [mapOf({ type: 'number' }), 1, 'map<double>'],
    [{ oneOf: [{ type: 'null' }, mapOf({ type: 'string' })] }, 'a', 'map<string>'],
    [{ type: 'object', patternProperties: { '^k': { type: 'integer' } }, additionalProperties: false }, 1, 'map<long>'],
    [mapOf(mapOf({ type: 'boolean' })), { a: true }, 'map<map<boolean>>'],
    [mapOf({ type: 'object', properties: { a: { type: 'integer' } } }), { a: 1 }, 'map<{a: long}>'],
    [mapOf(true), 1, 'map<string>'],
    [{ ...mapOf(true), properties: { k0: { type: 'integer' } } }, 1, '{k0: long, k1: long}'],
  ]
  for (const [x, value, type] of cases) {
    const table = new RecordFixture()
    const encode = table.encoder('JSON', { type: 'object', properties: { x } })
    for (const one of [{}, { k0: value }, { k1: value }]) await table.commit([encode({ x: one })])
    assert.deepEqual([table.types, await table.reasons()], [{ x: type }, []], type)
  }
})

test('a key with a schema is decoded, and keeps its bytes', async () => {
  const table = new RecordFixture()
  const key = encoderOf(table.registry, {
    subject: 't-key',
    type: 'AVRO',
    schema: recordOf({ name: 'id', type: 'int' }),
  })({ id: 1 })
  await table.commit([{ key }])
  const [row] = await table.wholeRows()
  assert.deepEqual([row!['_key'], row!['_key_bytes']], ['{"id":1}', key])
})

test('a registry that cannot answer rejects no record, but binary keys need none', async () => {
  for (const fail of [
    () => ({ status: 503, body: {} }),
    () => ({ status: 401, body: {} }),
    () => assert.fail('refused'),
  ]) {
    const table = new RecordFixture()
    const value = table.encoder('AVRO', '"int"')(1)
    table.registry.intercept = fail
    await assert.rejects(table.commit([value]), /^Error: Cannot get the schema ids\/1: .*Advice$/s)
    await table.commit([{ key: Buffer.of(0, 0, 0, 0, 1) }])
    assert.deepEqual([(await table.rows()).length, await table.rejected()], [1, []])
  }
})

test('an unknown schema rejects its record, unless the registry knows none of a new table', async () => {
  const table = new RecordFixture()
  const unknown = Array<Buffer>(10).fill(withId(99, Buffer.alloc(0), Buffer.of(2)))
  await assert.rejects(table.commit(unknown), /The registry cannot decode the records of "t"/)
  const value = table.encoder('AVRO', '"int"')(1)
  await table.commit([value, Buffer.concat([value, Buffer.of(0)])])
  await table.commit(unknown)
  const reasons = await table.reasons()
  assert.deepEqual([reasons.length, reasons[0]], [11, 'the data has 1 trailing bytes'])
  assert.match(String(reasons[1]), /^the schema ids\/99 is unusable/)
})

test('a registry that learns of a schema late rejects nothing, and a commit waits for it only once', async () => {
  const table = new RecordFixture()
  const known = table.encoder('AVRO', '"int"')(1)
  const withNextId = (step: number) => withId(known.readInt32BE(1) + step, Buffer.alloc(0), Buffer.of(2))
  let waits = 0
  table.onSleep = () => {
    waits++
    table.encoder('AVRO', '"long"')
  }
  await table.commit([known])
  assert.equal(waits, 0)
  await table.commit([withNextId(1)])
  assert.deepEqual([waits, await table.reasons()], [1, []])
  await table.commit([withNextId(2), withNextId(3)])
  assert.deepEqual([waits, (await table.reasons()).length], [2, 2])
})

test('a record is decoded again for its types although later records have replaced the decoders', async () => {
  const table = new RecordFixture()
  const encode = table.encoder('JSON', { type: 'object' })
  const strays = Array.from({ length: 1_001 }, (_, i) => Buffer.of(0, 0, 1, i >> 8, i & 255, 0))
  await table.commit([encode({ a: 1 }), ...strays])
  assert.deepEqual([await table.rows(), (await table.reasons()).length], [[{ a: 1n }], strays.length])
})
