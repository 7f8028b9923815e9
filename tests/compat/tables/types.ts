/**
 * Writes every type and each kind of schema change with `ottla table sync`, and requires that pyiceberg and Iceberg's
 * Java library read the values that were sent, also after Ottla has merged the files. Both then compare filtered scans
 * with a full one.
 *
 * The readers print JSON. A 64-bit integer or a time is its number with the suffix `n`, bytes are `0x01ff`, a decimal,
 * NaN and the infinities are text, a map is a list of pairs, and a struct omits its nulls.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer, type ProducerRecord } from '@ottla/client/producer'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { encoderOf } from '@ottla/tables/testing/record-fixture.ts'
import { TOOL_JVM } from '../../support/apache-kafka.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { icebergOracles } from './oracles.ts'

/** A record, and its row without the columns of the record, except those that the row names. */
type Sent = readonly [record: string | Buffer | ProducerRecord, row: object]

const DAY_MS = 86_400_000
const READ_MS_MAX = 900_000
/** Ottla merges ten files of similar size. */
const MERGED_COMMITS = 10
const RECORD_COLUMNS = ['_key', '_timestamp', '_kafka_partition', '_offset', '_headers', '_tombstone']

const registry = new FakeRegistry()
const encoder = (type: 'AVRO' | 'PROTOBUF' | 'JSON', schema: string | object) =>
  encoderOf(registry, { subject: 'any', type, schema })
const record = (types: object, name = 'R') => ({
  type: 'record',
  name,
  fields: Object.entries(types).map(([name, type]) => ({ name, type })),
})
const avro = (types: object, value: object) => encoder('AVRO', record(types))(value)
const proto = (body: string, value: object) =>
  encoder('PROTOBUF', `syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M { ${body} }`)(value)
const decimal = (precision: number, scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision, scale })
const logical = (type: string, logicalType: string) => ({ type, logicalType })

/** For each field its Avro type, and its values: as they are read, or as a pair of how they are sent and read. */
const AVRO: Readonly<Record<string, readonly [type: unknown, ...values: unknown[]]>> = {
  boolean: ['boolean', true, false],
  int: ['int', -(2 ** 31), 2 ** 31 - 1],
  long: ['long', -(2n ** 63n), 2n ** 63n - 1n],
  float: ['float', Math.fround(0.1), Number.NaN, -Infinity],
  double: ['double', -0, 5e-324, Number.NaN, Infinity],
  string: ['string', '', '\ufeff日本😀\0'],
  bytes: ['bytes', Buffer.alloc(0), Buffer.of(0, 255)],
  fixed: [{ type: 'fixed', name: 'F', size: 2 }, Buffer.of(1, 2)],
  enum: [{ type: 'enum', name: 'E', symbols: ['A', 'B'] }, 'B'],
  uuid: [logical('string', 'uuid'), '123e4567-e89b-12d3-a456-426614174000'],
  decimal9: [decimal(9, 2), '-9999999.99', '0.01'],
  decimal18: [decimal(18, 0), '9'.repeat(18)],
  decimal19: [decimal(19, 19), `-0.${'9'.repeat(19)}`],
  decimal38: [decimal(38, 1), `-${'9'.repeat(37)}.9`, '0.0'],
  decimal50: [decimal(50, 0), '1'.repeat(50)],
  date: [logical('int', 'date'), ['0001-01-01', -719_162], ['9999-12-31', 2_932_896]],
  time: [logical('long', 'time-micros'), '23:59:59.999999'],
  timestamp: [logical('long', 'local-timestamp-millis'), ['1969-12-31T23:59:59.999', -1_000n]],
  timestamptz: [logical('long', 'timestamp-micros'), ['2026-05-01T00:00:00.000001Z', 1_777_593_600_000_001n]],
  list: [{ type: 'array', items: { type: 'array', items: ['null', 'int'] } }, [[], []], Array(2).fill([[1, null], []])],
  map: [
    { type: 'map', values: ['null', 'long'] },
    [{}, new Map()],
    [{ k: 1n }, new Map([['k', 1n]])],
    [{ k: null }, new Map([['k', null]])],
  ],
  struct: [
    record({ a: ['null', 'int'], d: decimal(20, 1) }, 'S'),
    { a: 1, d: '-0.1' },
    [{ a: null, d: '1.0' }, { d: '1.0' }],
  ],
}

function avroRecords(): Sent[] {
  const encode = encoder(
    'AVRO',
    record(Object.fromEntries(Object.entries(AVRO).map(([name, [type]]) => [name, ['null', type]]))),
  )
  const nulls = Object.fromEntries(Object.keys(AVRO).map((name) => [name, null]))
  return Object.entries(AVRO).flatMap(([name, [, ...values]]) =>
    values.map((value): Sent => {
      const [sent, read] = Array.isArray(value) ? value : [value, value]
      return [encode({ ...nulls, [name]: sent }), { [name]: read }]
    }),
  )
}

const HEADERS = [{ key: 'h', value: 'v' }]
const OTHER_FORMATS: readonly Sent[] = [
  [
    proto(
      'uint64 u64 = 1; fixed32 u32 = 2; repeated sint64 longs = 3; map<int32, bytes> blobs = 4; google.protobuf.Timestamp at = 5;',
      {
        u64: 2n ** 64n - 1n,
        u32: 2 ** 32 - 1,
        longs: [-1n],
        blobs: { 7: Buffer.of(7) },
        at: '1970-01-01T00:00:00.000001002Z',
      },
    ),
    {
      u64: '18446744073709551615',
      u32: 2n ** 32n - 1n,
      longs: [-1n],
      blobs: new Map([['7', Buffer.of(7)]]),
      at: 1n,
      at_string: '1970-01-01T00:00:00.000001002Z',
    },
  ],
  [encoder('JSON', { type: 'object', properties: { price: { type: 'number' } } })({ price: 3 }), { price: 3 }],
  [
    '{"huge":12345678901234567890123,"exact":0.12345678901234567891,"mixed":[1,"a"],"objects":[{"a":true},null,{}]}',
    {
      huge: '12345678901234567890123',
      exact: '0.12345678901234567891',
      mixed: ['1', '"a"'],
      objects: [{ a: true }, null, {}],
    },
  ],
  [
    '{"a b":1,"a.b":2,"A B":3,"名前":{"1st-é":4},"_file":5,"_timestamp_day":6}',
    { 'a b': 1n, a_b: 2n, 'A B_1': 3n, 名前: { '1st-é': 4n }, _file_1: 5n, _timestamp_day_1: 6n },
  ],
  [
    { key: Buffer.of(255), value: null, headers: HEADERS },
    { _key: '0xff', _key_bytes: Buffer.of(255), _tombstone: true, _headers: HEADERS },
  ],
]

/** Each record is a commit. The rows are those after the last one. */
const CHANGES: readonly Sent[] = [
  [
    avro(
      { n: 'int', f: 'float', d: decimal(4, 1), old: 'int', gone: 'int' },
      { n: 1, f: 0.5, d: '-0.1', old: 1, gone: 1 },
    ),
    { n: 1, n_old: 1n, f: 0.5, d: '-0.1', renamed: 1, gone: 1 },
  ],
  [
    avro({ n: 'long', f: 'double', d: decimal(30, 1) }, { n: 2n ** 40n, f: 0.1, d: `${'9'.repeat(29)}.9` }),
    { n: 2 ** 40, n_old: 2n ** 40n, f: 0.1, d: `${'9'.repeat(29)}.9` },
  ],
  [
    encoder('AVRO', { ...record({}), fields: [{ name: 'renamed', type: 'int', aliases: ['old'] }] })({ renamed: 2 }),
    { renamed: 2 },
  ],
  [avro({ n: 'double' }, { n: 0.5 }), { n: 0.5 }],
  ['{"s":{"a":1},"l":[{"a":1}],"e":[]}', { s: { a: 1n }, l: [{ a: 1n }], e_empty: [] }],
  ['{"s":{"b":"new"},"l":[{"b":"new"}],"e":[1]}', { s: { b: 'new' }, l: [{ b: 'new' }], e: [1n] }],
  [proto('message I { int32 x = 1; } repeated I p = 1;', { p: [{ x: 1 }] }), { p: [{ y: 1n }] }],
  [proto('message I { int64 y = 1; } repeated I p = 1;', { p: [{ y: 2n ** 40n }] }), { p: [{ y: 2n ** 40n }] }],
]

/** Two records share a day, and so a file. Neighbours differ only beyond the lengths at which bounds are truncated. */
function filterRecords(): Sent[] {
  const texts = [
    ...[null, null, '', 'a', `${'x'.repeat(16)}a`, `${'x'.repeat(16)}b`, `${'я'.repeat(200)}а`, `${'я'.repeat(200)}б`],
    ...['\uffff', '😀', '\u{10ffff}'.repeat(40), `a${'\u{10ffff}'.repeat(40)}`, '\ud7ff'.repeat(60), null],
  ]
  const numbers = [null, Number.NaN, 1, Number.NaN, Number.NaN, Number.NaN, -Infinity, -2.5, Infinity, 1e300]
  const types = {
    text: 'string',
    blob: 'bytes',
    number: 'double',
    long: 'long',
    money: decimal(20, 2),
    inner: record({ text: ['null', 'string'] }, 'I'),
  }
  const encode = encoder(
    'AVRO',
    record(Object.fromEntries(Object.entries(types).map(([name, type]) => [name, ['null', type]]))),
  )
  return texts.map((text, i) => {
    const blob = i % 3 === 0 ? null : Buffer.concat([Buffer.alloc(i * 20, i % 2 === 0 ? 255 : 127), Buffer.of(i)])
    const row = {
      text,
      blob,
      number: numbers[i] ?? null,
      long: BigInt((i % 7) - 3) * 2n ** 61n,
      money: `${(i % 5) * 64 - 129}.00`,
      inner: i === 0 ? null : { text },
    }
    return [{ value: encode(row), timestampMs: Math.floor(i / 2) * DAY_MS }, row]
  })
}

function printed(value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value)
  if (Buffer.isBuffer(value)) return `0x${value.toString('hex')}`
  if (Array.isArray(value) || value instanceof Map) return Array.from(value as Iterable<unknown>, printed)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, member]) => (member === null ? [] : [[name, printed(member)]])),
  )
}

const everyType = [...avroRecords(), ...OTHER_FORMATS]
/** The commits of each table. */
const TABLES: Readonly<Record<string, readonly (readonly Sent[])[]>> = {
  types: [everyType],
  changes: CHANGES.map((one) => [one]),
  merged_types: Array(MERGED_COMMITS).fill(everyType),
  merged_changes: Array.from({ length: MERGED_COMMITS + 1 }, (_, i) => [CHANGES[i] ?? ['{}', {}]]),
  filters: [filterRecords()],
}

const { python, classPath } = await icebergOracles()
using lake = new TempDirectory('table-types')
await using cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 })
await using client = await openClient({ bootstrap: cluster.bootstrap })
await using producer = new Producer(client)
await using server = createServer(async (request, response) => {
  const { status, body } = await registry.respond('GET', request.url!.split('?')[0]!)
  response.writeHead(status).end(JSON.stringify(body))
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const ottla = ottlaAt(cluster.bootstrap)
const registryUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
const timestampMs = Date.now()
for (const [name, commits] of Object.entries(TABLES)) {
  await createTopics(client, [{ name, partitions: 1, configs: { 'retention.ms': '-1' } }])
  for (const commit of commits) {
    const records = commit.map(([one]) => (typeof one === 'string' || Buffer.isBuffer(one) ? { value: one } : one))
    await Promise.all(records.map((one) => producer.send(name, { timestampMs, ...one })))
    await ottla(['table', 'sync', name, '-w', lake.path, '--until', 'caught-up', '--registry', registryUrl])
  }
  const [{ dataFiles, rejectedRows }] = JSON.parse(await ottla(['table', 'status', name, '-w', lake.path, '--json']))
  assert.deepEqual([rejectedRows, !name.startsWith('merged') || dataFiles === 1], [0, true], name)
}

const readers = {
  pyiceberg: [python, join(import.meta.dirname, 'read-values.py')],
  Java: ['java', ...TOOL_JVM, '-cp', classPath, join(import.meta.dirname, 'ReadValues.java')],
}
for (const [reader, [command, ...args]] of Object.entries(readers)) {
  const { output } = await succeed(command!, [...args, lake.path, ...Object.keys(TABLES)], { timeoutMs: READ_MS_MAX })
  const results = output
    .toString()
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
  for (const [index, [name, commits]] of Object.entries(TABLES).entries()) {
    const { rows, filters } = results[index]
    const expected = commits.flat().map(([, row]) => printed(row) as object)
    const own = (row: object, i: number) =>
      Object.entries(row).filter(([column]) => !RECORD_COLUMNS.includes(column) || column in expected[i]!)
    assert.deepEqual(
      rows.map((row: object, i: number) => Object.fromEntries(own(row, i))),
      expected,
      `${reader}: ${name}`,
    )
    console.log(`${reader} reads the ${rows.length} rows of ${name} as they were sent`)
    if (filters === null) continue
    assert.deepEqual(filters.wrong, [], reader)
    assert.ok(filters.pruning > filters.count / 2, 'The bounds must let readers skip files')
    console.log(
      `${reader}: ${filters.count} filters return the rows of the full scan, and ${filters.pruning} of them skip files`,
    )
  }
}
