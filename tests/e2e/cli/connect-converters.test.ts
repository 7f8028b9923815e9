/** Reads and writes change data in the forms of Confluent's JsonSchemaConverter and ProtobufConverter. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Kafka } from '@ottla/client/kafka'
import { TestCluster } from '@ottla/testing'
import { ottlaAt } from '../../support/ottla-command.ts'

const cluster = await TestCluster.start({
  topics: ['changes', 'copy', 'proto'].map((name) => ({ name, partitions: 1 })),
})
const kafka = new Kafka({ brokers: cluster.bootstrap })
const [registry, producer] = [await kafka.registry(), await kafka.producer()]
const ottla = ottlaAt(cluster.bootstrap)
after(async () => {
  await kafka[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

const optional = (schema: object) => ({ oneOf: [{ type: 'null' }, schema] })
const integer = (bits: number, title?: string) => ({ type: 'integer', 'connect.type': `int${bits}`, title })
const BYTES = { type: 'string', 'connect.type': 'bytes' }
const DECIMAL = { ...BYTES, title: 'org.apache.kafka.connect.data.Decimal', 'connect.parameters': { scale: '2' } }

/** The converter writes the properties in any order, and numbers them. */
function struct(title: string, fields: Readonly<Record<string, object>>): object {
  const properties = Object.entries(fields).map(([name, field], i) => [name, { ...field, 'connect.index': i }])
  return { type: 'object', title, properties: Object.fromEntries(properties.reverse()) }
}

const ROW = struct('shop.Value', {
  due: optional(integer(32, 'io.debezium.time.Date')),
  seen: { type: 'array', items: optional(integer(64, 'io.debezium.time.MicroTimestamp')) },
  placed: { type: 'string', title: 'io.debezium.time.ZonedTimestamp' },
  paid: integer(64, 'org.apache.kafka.connect.data.Timestamp'),
  price: DECIMAL,
  tax: { ...DECIMAL, type: 'number' },
  total: optional(struct('io.debezium.data.VariableScaleDecimal', { scale: integer(32), value: BYTES })),
  photo: BYTES,
})
const CHANGE = struct('shop.Envelope', { before: optional(ROW), after: optional(ROW), ts_ns: integer(64) })
const change = (after: string): string => `{"before":null,"after":{${after}},"ts_ns":1777636800123456789}`
const STORED = change(
  '"due":20574,"seen":[1777636800123456,null],"placed":"2026-05-01T10:00:00Z","paid":1777636800123,"price":"BOI=","tax":0.10,"total":{"scale":3,"value":"AeJA"},"photo":"Af8="',
)
const SHOWN = change(
  '"due":"2026-05-01","seen":["2026-05-01T12:00:00.123456",null],"placed":"2026-05-01T10:00:00Z","paid":"2026-05-01T12:00:00.123Z","price":12.50,"tax":0.10,"total":123.456,"photo":"Af8="',
)
const part = { topic: 'changes', part: 'value' as const, headers: [] }
const prefix = Buffer.from(await registry.json(CHANGE).encode({}, part)).subarray(0, 5)
const stored = Buffer.concat([prefix, Buffer.from(STORED)])
await producer.send('changes', { value: stored })

async function csv(query: string): Promise<string[]> {
  return (await ottla(['sql', query, '--format', 'csv'])).trimEnd().split('\n').slice(1)
}

test('consume shows the logical types of JsonSchemaConverter, and produce takes both forms', async () => {
  assert.equal((await ottla(['consume', 'changes', '--decode'])).trim(), SHOWN)
  await ottla(['produce', 'copy', '--schema', 'changes-value'], { file: `${SHOWN}\n${STORED}\n` })
  assert.deepEqual(
    (await cluster.records('copy')).map(({ value }) => value),
    [stored, stored],
  )
  const invalid = { file: SHOWN.replace('"2026-05-01"', '"soon"'), code: 1 }
  assert.match(await ottla(['produce', 'copy', '--schema', 'changes-value'], invalid), /after\.due/)
})

test('SQL gives the logical types of JsonSchemaConverter their SQL types', async () => {
  const names = ['due', 'seen[1]', 'placed', 'paid', 'price', 'tax', 'total', 'photo']
  const cells = names.map((name) => `typeof(after.${name})[:9] || ' ' || after.${name}::varchar`)
  assert.deepEqual(
    (await csv(`select unnest([${cells}]) from changes`)).map((cell) => cell.replace(/\(\d/, '')),
    [
      'DATE 2026-05-01',
      'TIMESTAMP 2026-05-01 12:00:00.123456',
      'TIMESTAMP 2026-05-01 10:00:00+00',
      'TIMESTAMP 2026-05-01 12:00:00.123+00',
      'DECIMAL 12.50',
      'DECIMAL 0.10',
      'DECIMAL 123.456',
      'BLOB \\x01\\xFF',
    ],
  )
})

test('the client converts the logical types of JsonSchemaConverter on request, in both directions', async () => {
  const format = registry.json('latest', { connectTypes: true })
  const value = await format.decode(stored, part)
  const after = {
    due: '2026-05-01',
    seen: ['2026-05-01T12:00:00.123456', null],
    placed: '2026-05-01T10:00:00Z',
    paid: new Date(1_777_636_800_123),
    price: '12.50',
    tax: '0.10',
    total: '123.456',
    photo: Buffer.from([1, 255]),
  }
  assert.deepEqual(value, { before: null, after, ts_ns: 1_777_636_800_123_456_789n })
  assert.deepEqual(await format.encode(value, part), stored)
  const plain = Buffer.concat([prefix, Buffer.from('{"after":{"due":20574}}')])
  assert.deepEqual(await registry.json().decode(plain, part), { after: { due: 20_574 } })
})

test("the manual's conversions read the dates and times of ProtobufConverter", async () => {
  const schema = `syntax = "proto3"; import "google/type/date.proto"; import "google/protobuf/timestamp.proto";
    message Value { google.type.Date due = 1; google.protobuf.Timestamp paid = 2; int32 days = 3; int64 micros = 4; }`
  const row = {
    due: { year: 2026, month: 5, day: 1 },
    paid: '2026-05-01T12:00:00Z',
    days: 20_574,
    micros: 1_777_636_800_123_456,
  }
  await producer.send('proto', { value: await registry.protobuf(schema).encode(row, { ...part, topic: 'proto' }) })
  assert.deepEqual(await csv('select make_date(due), paid, make_date(days), make_timestamp(micros) from proto'), [
    '2026-05-01,2026-05-01 12:00:00+00,2026-05-01,2026-05-01 12:00:00.123456',
  ])
})
