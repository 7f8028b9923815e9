/** Tests `ottla sql` against an in-process broker and schema registry. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import { createTopics, deleteRecords } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import { Producer, type ProducerRecord } from '@ottla/client/producer'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { RegistryFixture } from '@ottla/registry/testing/registry-fixture.ts'
import { withId } from '@ottla/schemas'
import { AvroKind } from '@ottla/schemas/avro'
import { ProtobufKind } from '@ottla/schemas/protobuf'
import { SqlSession } from '@ottla/sql'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { outlast } from '../../support/wait-until.ts'

const cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 })
const client = await openClient({ bootstrap: cluster.bootstrap })
const producer = new Producer(client)
const registry = new FakeRegistry()
const server = createServer(async (request, response) => {
  const { status, body } = await registry.respond('GET', request.url!.split('?')[0]!)
  response.writeHead(status).end(JSON.stringify(body))
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const REGISTRY = ['--registry', `http://127.0.0.1:${(server.address() as AddressInfo).port}`]
const ottla = ottlaAt(cluster.bootstrap)
const directory = new TempDirectory('sql')
after(async () => {
  server.close()
  await producer[Symbol.asyncDispose]()
  await client[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

async function fill(
  name: string,
  records: readonly (string | Buffer | ProducerRecord)[],
  partitions = 1,
): Promise<void> {
  await createTopics(client, [{ name, partitions, configs: { 'retention.ms': '-1' } }])
  const whole = records.map((value) => (typeof value === 'string' || Buffer.isBuffer(value) ? { value } : value))
  await Promise.all(whole.map((record) => producer.send(name, record)))
}

async function csv(query: string, ...flags: string[]): Promise<string[]> {
  return (await ottla(['sql', query, '--format', 'csv', ...REGISTRY, ...flags])).trimEnd().split('\n')
}

async function jsonl(query: string, ...flags: string[]): Promise<string[]> {
  return (await ottla(['sql', query, '--format', 'jsonl', ...REGISTRY, ...flags])).trimEnd().split('\n')
}

function encoder(subject: string, type: 'AVRO' | 'PROTOBUF', schema: string | object): (value: unknown) => Buffer {
  const text = typeof schema === 'string' ? schema : JSON.stringify(schema)
  const id = registry.register(subject, { schema: text, schemaType: type })
  const kind = new (type === 'AVRO' ? AvroKind : ProtobufKind)({ wanted: null, longs: 'bigint', message: null })
  const writer = kind.writer({ type, text, references: [] })
  return (value) => withId(id, writer.messageIndexes, writer.encode(value))
}

async function openSession(options: Partial<Parameters<typeof SqlSession.open>[0]>): Promise<SqlSession> {
  const noRegistry = { isAssumed: true, advice: '', requestObject: () => assert.fail('No record has a schema') }
  const quiet = { onProgress: () => {}, onNotice: () => {} }
  return await SqlSession.open({
    client,
    registry: noRegistry,
    memory: '1GB',
    allowsMissing: false,
    isStrict: false,
    infersFromPart: false,
    keepsNanos: false,
    narrows: true,
    ...quiet,
    ...options,
  })
}

async function rowsOf(session: SqlSession, query: string) {
  const result = await session.run(query, { signal })
  assert.ok(typeof result !== 'string')
  return (await Array.fromAsync(result.rows('text', { signal }))).flat()
}

const { signal } = new AbortController()
const VALUES = '* exclude (_key, _timestamp, _partition, _offset, _headers)'
const START_MS = Date.UTC(2020, 0, 1)

await fill('orders', [
  '{"id":1,"country":"DE","total":2.5}',
  '{"id":2,"country":"FR","total":4}',
  '{"id":3,"country":"DE","total":1}',
])
await fill('shop.users-v1', [
  { key: 'k', value: '{"id":1,"name":"Ada"}', timestampMs: START_MS, headers: [{ key: 'h', value: 'x' }] },
])
await fill('shop.Items', ['{"id":7}'])
// Every tenth timestamp is out of order.
await fill(
  'events',
  Array.from({ length: 9_000 }, (_, n) => ({
    partition: n % 3,
    key: `k${n % 50}`,
    value: n === 8_999 ? `{"n":${n},"late":true}` : `{"n":${n}}`,
    timestampMs: START_MS + 1_000 * (n % 10 === 0 ? 9_000 - n : n),
  })),
  3,
)

test('topics can be used as tables in joins, CTEs and subqueries, with case-insensitive names', async () => {
  const table = await ottla(['sql', 'select country, sum(total) as total from orders group by 1 order by 1'])
  assert.equal(table, 'country  total\nDE         3.5\nFR         4.0\n')
  const script = `
    with orders as (select * from ORDERS where id < 3) select name from orders join "shop.users-v1" using (id);
    select (select id from shop.items) as id; -- a comment; with a semicolon
    select _key, _timestamp, _partition, _offset, header(_headers, 'h') as h from "shop.users-v1";
    create view german as from orders where country = 'DE';
    select count(*) as n from german, orders o where o._offset = 0;
    pivot orders on country using count(*) group by total order by total limit 1;
    create table orders as select 5 as id from orders limit 1;
    from orders`
  assert.deepEqual(await csv(script), [
    ...['name', 'Ada', 'id', '7', '_key,_timestamp,_partition,_offset,h', 'k,2020-01-01 00:00:00+00,0,0,x'],
    ...['n', '2', 'total,DE,FR', '1.0,1,0', 'id', '5'],
  ])
  assert.ok((await csv('show tables')).includes('shop.users-v1'))
  assert.match(await ottla(['sql', 'describe orders']), /^total +DOUBLE/m)
  assert.match(await ottla(['sql', 'from ordres'], { code: 4 }), /did you mean "orders"/)
  assert.match(await ottla(['sql', 'from shop.users-v1'], { code: 1 }), /double quotes: "shop.users-v1"/)
  assert.match(await ottla(['sql', 'select nope from orders'], { code: 1 }), /LINE 1: select nope from orders/)
  assert.equal(await ottla(['sql', '--format', 'csv'], { file: '\ufeffselect 1 as a;\r\n\r\n;' }), 'a\n1\n')
})

test('JSON schema inference handles fields that only later records have, mixed types, high-precision numbers and name collisions', async () => {
  await fill('loose', [
    '{"big":9007199254740993,"huge":18446744073709551617,"fine":1.1,"v":1,"o":{"a":[1]},"__proto__":1}',
    '\ufeff {\r\n"fine":0.12345678901234567890123,"v":"x","V":2,"_key":3,"o":{"b":"é"}}\n',
    '{ }',
  ])
  assert.deepEqual(await jsonl(`select ${VALUES} from loose limit 2`), [
    'ottla: The column "v" of "loose" has values of mixed types, so its type is JSON. Read its text with "v"->>\'$\'',
    'ottla: The field "V" of "loose" is mapped to the column "V_1"',
    'ottla: The field "_key" of "loose" is mapped to the column "_key_1"',
    '{"big":9007199254740993,"huge":18446744073709551617,"fine":1.10000000000000000000000,"v":1,"o":{"a":[1],"b":null},"__proto__":1,"V_1":null,"_key_1":null}',
    '{"big":null,"huge":null,"fine":0.12345678901234567890123,"v":"x","o":{"a":null,"b":"é"},"__proto__":null,"V_1":2,"_key_1":3}',
  ])
  assert.deepEqual(await csv('select late from events where _partition = 0 and _offset = 0'), ['late', '""'])
})

test('a number keeps its precision if an exact type holds its column, and numbers never compare as text', async () => {
  await fill('digits', [
    '{"a":9007199254740993,"b":0.10000000000000001,"c":0.10000000000000001,"d":0.1234567890123456789}',
    '{"a":0.5,"b":0.123456789012345678,"c":1.5,"d":1e-07}',
    '{"d":10}',
    '{"d":9}',
  ])
  assert.equal((await csv('select a, b, typeof(c) from digits'))[1], '9007199254740993.0,0.100000000000000010,DOUBLE')
  const [notice, , max] = await csv('select max(d) from digits')
  assert.match(notice!, /"d" of "digits" has numbers that may be rounded/)
  assert.equal(max, '10.0')
})

test('an integer beyond 64 bits is divided as an integer', async () => {
  await fill('hashes', ['{"h":18446744073709551615}', '{"h":1}'])
  assert.deepEqual(await csv('select h // 2 as half from hashes'), ['half', '9223372036854775807', '0'])
})

test('a JSON time has its type, unless the query only prints it or is invalid for times', async () => {
  await fill('visits', [
    '{"seen":"2026-05-01T20:00:00Z","left":"2026-05-01T21:00:00Z","day":"02-05-2026"}',
    '{"seen":"2026-05-01T23:30:00+09:00","left":"2026-05-01T15:00:00Z","day":"01-06-2026"}',
  ])
  const copy = directory.of('visits.csv')
  const answers = {
    'select seen from visits limit 1': '2026-05-01T20:00:00Z',
    'select seen as s from visits order by "left" limit 1': '2026-05-01T23:30:00+09:00',
    'select * exclude ("left", day, _key, _timestamp, _partition, _offset, _headers) from visits limit 1':
      '2026-05-01T20:00:00Z',
    'select seen as s from visits order by s limit 1': '2026-05-01 14:30:00+00',
    'select max(seen) from visits': '2026-05-01 20:00:00+00',
    'select max(seen) from visits where _offset = 0': '2026-05-01 20:00:00+00',
    'select max(hour("left")) from visits': '21',
    'create view v as select _offset as o from visits order by seen limit 1; from v': '1',
    'create table t(o int); insert into t select _offset from visits order by seen limit 1; from t': '1',
    [`copy (select _offset from visits order by (seen) limit 1) to '${copy}'; from '${copy}'`]: '1',
  }
  for (const [query, answer] of Object.entries(answers)) assert.deepEqual((await csv(query)).at(-1), answer, query)
  assert.deepEqual(await csv(`select seen from visits where seen like '%+09:00'`), [
    'seen',
    '2026-05-01T23:30:00+09:00',
  ])
  assert.deepEqual(await csv(`select min("left"[:10]) as d from visits where "left" >= '2026-05'`), ['d', '2026-05-01'])
  for (const query of ['select max(day) from visits', `select max(seen) from visits where seen like '2026%'`])
    assert.match(await ottla(['sql', query], { code: 1 }), /of "visits" has times as text/, query)
  assert.match(await ottla(['sql', 'select hour(seen), nothing from visits'], { code: 1 }), /"nothing" not found/)
})

test('a JSON time column that begins with "infinity" is text', async () => {
  await fill('leases', ['{"ends":"infinity","plan":"infinity"}', '{"ends":"2026-05-01T20:00:00Z","plan":"basic"}'])
  assert.deepEqual(await csv('select min(ends) as first from leases'), ['first', '2026-05-01T20:00:00Z'])
  assert.deepEqual(await csv('select min(plan) as first from leases'), ['first', 'basic'])
})

test('an empty string among times is NULL, and times of several forms are not compared as text', async () => {
  const rows = [
    ['', '2024-03-01T08:00:00Z'],
    ['2024-03-01T08:00:00Z', '2024-03-01 09:00:00'],
    ['2024-03-01T15:00:00Z', 'NA'],
  ]
  await fill(
    'sightings',
    rows.map(([seen, mixed]) => JSON.stringify({ seen, mixed, trip: { stops: [seen] } })),
  )
  using session = await openSession({})
  const answers = {
    [`select count(*) from sightings where seen >= '2024-03-01 12:00'`]: '1',
    [`select count(*) from sightings where trip.stops[1] < '2024-03-01 12:00'`]: '1',
    'select count(seen) from sightings': '2',
    [`select count(*) from sightings where seen = ''`]: '1',
    [`select count(*) from sightings where mixed = '2024-03-01 09:00:00'`]: '1',
    'select hour(max(try_cast(mixed as timestamptz))) from sightings': '9',
  }
  for (const [query, answer] of Object.entries(answers))
    assert.deepEqual(await rowsOf(session, query), [[answer]], query)
  for (const rest of [`where mixed >= '2024-03-01 08:30'`, `where mixed = '2024-03-01 08:00'`, 'order by mixed'])
    await assert.rejects(
      rowsOf(session, `from sightings ${rest}`),
      /"mixed" of "sightings" has times as text.*::timestamptz/,
      rest,
    )
})

test('the numbers of a CSV file keep their order in an export', async () => {
  await createTopics(client, [{ name: 'planes', partitions: 1 }])
  await ottla(['produce', 'planes', '--csv'], { file: 'id,seats,zip\n1,95,01067\n12,450,80331\n13,,10115\n' })
  for (const extension of ['parquet', 'jsonl', 'csv']) {
    const file = directory.of(`planes.${extension}`)
    for (const query of ['from planes', `from planes where id like '1%'`]) {
      await ottla(['sql', query, '--output', file])
      assert.deepEqual(await csv(`select max(seats) as s, min(zip) as z from '${file}'`), ['s,z', '450,01067'], file)
    }
  }
  assert.deepEqual(await jsonl('select id, seats from planes limit 1'), ['{"id":"1","seats":"95"}'])
})

test('a LIMIT does not change the types of a large topic, unless the scan is partial', async () => {
  await createTopics(client, [{ name: 'large', partitions: 1 }])
  const records = Array.from({ length: 10_000 }, () => ({ value: `{"n":1,"pad":"${'x'.repeat(60)}"}` }))
  for (let i = 0; i < 11; i++) await producer.sendBatch('large', records)
  await producer.send('large', { value: '{"n":0.5}' })
  let fetched = 0
  using partial = await openSession({
    infersFromPart: true,
    onProgress: ({ records }) => {
      fetched = records
    },
  })
  assert.deepEqual(await rowsOf(partial, 'select n from large limit 1'), [['1']])
  assert.ok(fetched < 50_000, `${fetched}`)
  using session = await openSession({})
  assert.deepEqual(await rowsOf(session, 'select n from large limit 1'), [['1.0']])
})

test('NaN or a repeated name in a field that the query does not read has no effect', async () => {
  await fill('scores', ['{"total":10,"score":0.5}', '{"total":20,"score":NaN,"a":1,"a":1}'])
  assert.deepEqual(await csv('select sum(total) as t, max(score) as s from scores'), ['t,s', '30,nan'])
  assert.match(await ottla(['sql', 'select a from scores'], { code: 1 }), /two fields with the same name/)
})

test('the columns and their types come from the whole topic, unless --partial-scan is given', async () => {
  await fill(
    'drift',
    [
      { partition: 1, value: '{"n":1}' },
      { partition: 0, value: '{"first":true,"n":0.5}' },
      { partition: 0, value: 'not JSON' },
    ],
    2,
  )
  const query = `select ${VALUES} from drift where _partition = 1`
  assert.deepEqual(await csv(query), ['first,n', ',1.0'])
  assert.deepEqual(await csv(query, '--partial-scan'), ['n', '1'])
})

test('a column name resolves to a field of the topic, even if no record in the scanned range has that field', async () => {
  await fill('sparse', ['{"n":1}', '{"n":2,"user":"ada","id":1,"sparse":1}'])
  const first = '(from sparse where _offset = 0)'
  for (const query of [
    'select count(user) as n from sparse where _offset = 0',
    'select count(user.upper()) as n from sparse where _offset = 0',
    `with recent as ${first} select count(user) as n from recent`,
    'select count(sparse) as n from sparse, range(1) where sparse._offset = 0',
    'select count(*) as n from orders where id in (select id from sparse where _offset = 0)',
    'select count(*) as n from orders where id in (select id from sparse s, range(1) where s._offset = 0)',
    `with recent as ${first} select count(*) as n from orders where id in (select id from recent)`,
    `select count(k) as n from orders, (select id as k from ${first})`,
    'select count(*) as n from (select n as id from sparse where _offset = 0 and id = 1)',
    'select count(k) as n from (select n as id, id + 1 as k from sparse where _offset = 0)',
    `select count(*) as n from ${first} natural join (select 1 as n, 1 as id)`,
    'select count(*) as n from sparse where _offset = 0 and columns(* exclude (_key)) is not null',
  ]) {
    assert.deepEqual(await csv(query), ['n', '0'], query)
  }
})

test('a qualified name resolves to a topic field rather than to a struct named like the topic', async () => {
  await fill('invoices', ['{"id":1,"payer":{"name":"nested"}}'])
  await fill('payer', ['{"id":1}', '{"id":2,"name":"Ada"}'])
  for (const query of [
    'select count(payer.name) as n from invoices join payer using (id) where payer._offset = 0',
    'with payer as (from payer where _offset = 0) select count(payer.name.upper()) as n from invoices, payer',
  ]) {
    assert.deepEqual(await csv(query), ['n', '0'], query)
  }
})

test('warns if a view of a topic shadows another topic', async () => {
  await fill('prices', ['{"n":1}'])
  await fill('raw.prices', ['{"n":2}', '{"n":3}'])
  assert.deepEqual(await csv('select count(*) as n from raw.prices; select count(*) as n from "raw.prices"'), [
    'ottla: raw.prices reads the topic "prices". To read the topic "raw.prices", write its name in double quotes',
    ...['n', '1', 'n', '2'],
  ])
})

test('a field named current_date is not mistaken for the SQL function', async () => {
  const value = '{"current_date":"2001-01-01"}'
  await fill('dated', [{ value, timestampMs: START_MS }, { value }])
  assert.deepEqual(await csv('select count(*) as n from dated where _timestamp > "current_date"::date'), ['n', '2'])
})

test('a filter on one reference to a topic is not pushed down to a table function, macro or view that also reads the topic', async () => {
  const narrowed = 'orders o where o._offset = 0'
  assert.deepEqual(await csv(`select sum(count) as n from histogram(orders, country), ${narrowed}`), ['n', '3'])
  const macro = 'create macro size(t) as (select count(*) from query_table(t))'
  assert.deepEqual(await csv(`${macro}; select size('orders') as n from ${narrowed}`), ['n', '3'])
  const recursive = 'create recursive view r(id) as select id from orders'
  assert.deepEqual(await csv(`${recursive}; select count(*) as n from r`), ['n', '3'])
  const view = 'create view a as from orders; alter view a rename to b'
  assert.deepEqual(await csv(`${view}; select count(*) as n from b`), ['n', '3'])
})

test('undecodable records fail the query unless it allows that, and can be queried as rejected.TOPIC', async () => {
  const unknownId = Buffer.from([0, 0, 0, 9, 9, 1])
  await fill('dirty', ['{"a":1}', '{"a":"x","b":', 'text', unknownId, { value: null }, '{"a":2}'])
  const lines = await csv(`select ${VALUES} from dirty where a > 0`, '--allow-missing')
  assert.match(
    lines.join('\n'),
    /omits 3 records that could not be converted to rows:\n.*offset 1: the value is not valid JSON/,
  )
  assert.deepEqual(lines.slice(-3), ['a', '1', '2'])
  assert.deepEqual(await csv('select _value from rejected.dirty where _offset > 1'), [
    '_value',
    'text',
    '0x000000090901',
  ])
  assert.deepEqual(await csv('select count(*) as n from raw.dirty'), ['n', '6'])
  for (const flags of [[], ['--strict']]) {
    const failure = await ottla(['sql', 'from dirty', ...flags, ...REGISTRY], { code: 1 })
    assert.match(failure, /omits 3 records.*add --allow-missing\n$/s)
  }
  assert.deepEqual(await csv('select a from dirty where _offset > 4'), ['a', '2'])
  assert.match((await csv('describe dirty')).join('\n'), /omits 3 records.*\na,BIGINT/s)
})

test('the empty lines of a file are skipped with a warning', async () => {
  await fill('gaps', ['{"a":1}', '', ' \r', '{"a":2}'])
  const query = 'select count(*) as n from gaps'
  assert.deepEqual(await csv(query), ['ottla: The table "gaps" omits 2 records with an empty value', 'n', '2'])
  await ottla(['sql', query, '--strict'], { code: 1 })
})

test('an Avro table has the columns of all its schema versions, with their logical types', async () => {
  const record = (fields: object) => ({
    type: 'record',
    name: 'R',
    fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
  })
  const first = encoder('avro-value', 'AVRO', record({ id: 'int', _offset: 'string' }))
  const second = encoder(
    'avro-value',
    'AVRO',
    record({
      id: 'long',
      price: { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 2 },
      at: { type: 'long', logicalType: 'timestamp-nanos' },
      day: { type: 'int', logicalType: 'date' },
      blob: 'bytes',
      tags: { type: 'map', values: 'double' },
      next: ['null', 'R'],
    }),
  )
  const key = encoder('avro-key', 'AVRO', '"string"')('ab')
  const value = {
    id: 2n ** 63n - 1n,
    price: '1234567890123456789012345678.91',
    at: '2026-05-01T12:00:00.123456789Z',
    day: '2026-05-01',
    blob: Buffer.from([0, 92, 255]),
    tags: { x: Number.NaN },
    next: null,
  }
  await fill('avro', [{ key, value: first({ id: 1, _offset: 'own' }) }, second(value)])
  const query = 'select _key, id, _offset_1, price, "at", day, hex(blob) as blob, tags, next from avro'
  assert.match((await jsonl('select "at" from avro')).join(), /truncated to microseconds.*12:00:00.123456\+00/)
  assert.deepEqual((await jsonl(query, '--nanoseconds')).slice(1), [
    '{"_key":"ab","id":1,"_offset_1":"own","price":null,"at":null,"day":null,"blob":null,"tags":null,"next":null}',
    '{"_key":null,"id":9223372036854775807,"_offset_1":null,"price":1234567890123456789012345678.91,"at":"2026-05-01 12:00:00.123456789+00","day":"2026-05-01","blob":"005CFF","tags":{"x":"NaN"},"next":null}',
  ])
  await ottla(['sql', 'from avro', '-o', directory.of('avro.parquet'), '--nanoseconds', ...REGISTRY])
  assert.deepEqual(
    await jsonl(query.replace(/avro$/, `'${directory.of('avro.parquet')}'`)),
    (await jsonl(query, '--nanoseconds')).slice(1),
  )

  await fill('unwritten', [])
  encoder('unwritten-value', 'AVRO', record({ total: 'long' }))
  assert.deepEqual(await csv('select count(total) as n from unwritten'), ['n', '0'])
})

test('the aliases and defaults of the latest Avro schema apply to earlier records, also in nested records', async () => {
  const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields })
  const versionOf = (...fields: object[]) =>
    encoder('renamed-value', 'AVRO', record('R', ...fields, { name: 'in', type: ['null', record('N', ...fields)] }))
  const first = versionOf({ name: 'amount', type: 'int' })
  const second = versionOf({ name: 'total', type: 'long', aliases: ['amount'] }, { name: 'n', type: 'int', default: 1 })
  await fill('renamed', [first({ amount: 5, in: { amount: 6 } }), second({ total: 7, n: 2, in: null })])
  assert.deepEqual(await jsonl(`select ${VALUES} from renamed`), [
    '{"amount":5,"total":5,"in":{"amount":6,"total":6,"n":1},"n":1}',
    '{"amount":null,"total":7,"in":null,"n":2}',
  ])
  assert.deepEqual(await csv('select sum(total * n) as s from renamed'), ['s', '19'])
})

test('the defaults of an Avro schema do not apply to the records of another context', async () => {
  await using real = await RegistryFixture.start()
  const versionOf = (...fields: object[]) => ({
    schema: JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'n', type: 'int' }, ...fields] }),
  })
  const currency = (name: string) => versionOf({ name: 'currency', type: 'string', default: name })
  // Each context gets an id that the others lack, so none is ambiguous.
  const first = [['R', 10] as const, [':.us:fares-value', 20] as const]
  for (const [subject, id] of first) {
    await real.ok(`PUT /mode/${subject}`, { mode: 'IMPORT' })
    await real.register(subject, { ...versionOf(), id })
    await real.ok(`DELETE /mode/${subject}`)
  }
  await real.register(':.us:fares-value', currency('USD'))
  await real.register(':.eu:fares-value', currency('EUR'))
  await fill(
    'fares',
    first.map(([, id]) => withId(id, Buffer.alloc(0), Buffer.of(2))),
  )
  const requestObject = ({ path }: { path: string }) => real.ok(`GET ${path}`)
  using session = await openSession({ registry: { isAssumed: false, advice: '', requestObject } })
  assert.deepEqual(await rowsOf(session, 'select currency from fares'), [[null], ['USD']])
})

test('an Avro decimal is a number, whatever its declared precision', async () => {
  const cases = [
    [64, 2, 0x03e8n, 'DECIMAL(38,2)', '10.00'],
    [2, 2, 0x03e8n, 'DECIMAL(4,2)', '10.00'],
    [76, 38, 10n ** 39n, 'DECIMAL(38,18)', '10.000000000000000000'],
    [64, 2, 10n ** 50n, 'DOUBLE', '1e+48'],
  ] as const
  for (const [index, [precision, scale, unscaled, type, max]] of cases.entries()) {
    const fields = [{ name: 'd', type: { type: 'bytes', logicalType: 'decimal', precision, scale } }]
    const schema = JSON.stringify({ type: 'record', name: 'R', fields })
    const id = registry.register(`decimals${index}-value`, { schema })
    const values = [(9n * unscaled) / 10n, unscaled].map((value) =>
      withId(id, Buffer.of(2 * 30), Buffer.from(value.toString(16).padStart(60, '0'), 'hex')),
    )
    await fill(`decimals${index}`, values)
    const lines = await jsonl(`select typeof(max(d)) as type, max(d)::varchar as max from decimals${index}`)
    assert.deepEqual(JSON.parse(lines.at(-1)!), { type, max })
  }
})

test("Debezium's types get their SQL types, from Avro and from the envelopes of JsonConverter", async () => {
  const times = [
    ['int32', 'Date', 20_574, 'DATE', '2026-05-01'],
    ['int32', 'Date', 2_146_033_979, 'DATE', 'infinity'],
    ['int64', 'MicroTime', 86_400_000_000, 'TIME', '24:00:00'],
    ['int64', 'NanoTimestamp', 1_000, 'TIMESTAMP', '1970-01-01 00:00:00.000001'],
    ['int64', 'MicroDuration', 1_500_000, 'INTERVAL', '00:00:01.5'],
    ['string', 'Interval', 'P0Y1M-2DT3H0M0.5S', 'INTERVAL', '1 month -2 days 03:00:00.5'],
    ['string', 'ZonedTime', '10:00:00Z', 'TIME WITH TIME ZONE', '10:00:00+00'],
    ['string', 'ZonedTimestamp', '+12000-01-01T00:00:00Z', 'TIMESTAMP WITH TIME ZONE', '12000-01-01 00:00:00+00'],
    ['string', 'IsoDate', '2026-05-01Z', 'DATE', '2026-05-01'],
    ['string', 'IsoTime', '10:00:00.5Z', 'TIME', '10:00:00.5'],
    ['string', 'IsoTimestamp', '2026-05-01T10:00:00Z', 'TIMESTAMP', '2026-05-01 10:00:00'],
  ] as const
  const fields = times.map(([type, name], i) => ({
    type,
    optional: true,
    name: `io.debezium.time.${name}`,
    field: `c${i}`,
  }))
  const row = Object.fromEntries(times.map(([, , stored], i) => [`c${i}`, stored]))
  const decimal = 'io.debezium.data.VariableScaleDecimal'
  const encode = encoder('changes-value', 'AVRO', {
    type: 'record',
    name: 'Value',
    fields: [
      ...fields.map(({ type, name, field }) => ({
        name: field,
        type: ['null', { type: { int32: 'int', int64: 'long', string: 'string' }[type], 'connect.name': name }],
      })),
      {
        name: 'n',
        type: {
          type: 'record',
          name: decimal,
          fields: [
            { name: 'scale', type: 'int' },
            { name: 'value', type: 'bytes' },
          ],
        },
      },
    ],
  })
  await fill('changes', [encode({ ...row, n: { scale: 3, value: Buffer.from('01e240', 'hex') } })])
  const parts = [
    { type: 'int32', optional: false, field: 'scale' },
    { type: 'bytes', optional: false, field: 'value' },
  ]
  const n = { type: 'struct', fields: parts, optional: false, name: decimal, field: 'n' }
  const schema = { type: 'struct', fields: [...fields, n], optional: false }
  await fill('enveloped', [JSON.stringify({ schema, payload: { ...row, n: { scale: 3, value: 'AeJA' } } })])
  const expected = [...times.map(([, , , type, text]) => `${type}=${text}`), 'DECIMAL(38,3)=123.456']
  for (const table of ['changes', '(select payload.* from enveloped)']) {
    const cells = [...Object.keys(row), 'n'].map((name) => `typeof(${name}) || '=' || ${name}::varchar`)
    assert.deepEqual(JSON.parse((await jsonl(`select [${cells}] as cells from ${table}`))[0]!).cells, expected)
  }
  assert.deepEqual(await csv('select schema.type from enveloped'), ['type', 'struct'])
  for (const topic of ['changes', 'enveloped'])
    assert.match(
      await ottla(['consume', topic, '--decode', ...REGISTRY]),
      /{"c0":"2026-05-01","c1":"infinity".*"n":123.456}/,
    )

  // A payload that does not match its schema is ordinary JSON.
  await fill('lookalike', [JSON.stringify({ schema, payload: { c0: 1, other: 2 } })])
  assert.deepEqual(await jsonl('select payload from lookalike'), ['{"payload":{"c0":1,"other":2}}'])
})

test('Protobuf and JSON Schema produce typed columns, and the query fails if the registry cannot be used', async () => {
  const schema = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message M { uint64 id = 1; enum E { A = 0; B = 1; } E e = 2; map<int32, string> m = 3; repeated sint32 r = 4;
      google.protobuf.Timestamp created_at = 5; }`
  const encode = encoder('proto-value', 'PROTOBUF', schema)
  await fill('proto', [
    encode({ id: 2n ** 64n - 1n, e: 'B', m: { 1: 'x' }, r: [-1], createdAt: '0001-01-01T00:00:00Z' }),
    encode({}),
  ])
  assert.deepEqual(await jsonl(`select ${VALUES} from proto`), [
    '{"id":18446744073709551615,"e":"B","m":{"1":"x"},"r":[-1],"created_at":"0001-01-01 00:00:00+00"}',
    '{"id":0,"e":"A","m":{},"r":[],"created_at":null}',
  ])
  const properties = { total: { type: 'number' }, absent: { $ref: '#/$defs/count' } }
  const id = registry.register('js-value', {
    schemaType: 'JSON',
    schema: JSON.stringify({ type: 'object', properties, $defs: { count: { type: 'integer' } } }),
  })
  await fill('js', [withId(id, Buffer.alloc(0), Buffer.from('{"total":1,"extra":true}'))])
  assert.deepEqual(await jsonl(`select ${VALUES} from js`), ['{"total":1.0,"absent":null,"extra":true}'])
  assert.deepEqual(await csv('select typeof(absent) as type from js'), ['type', 'BIGINT'])

  const { intercept } = registry
  registry.intercept = () => ({ status: 401, body: {} })
  const denied = await ottla(['sql', 'from proto', ...REGISTRY], { code: 1 }).finally(() => {
    registry.intercept = intercept
  })
  assert.match(denied, /Cannot get the schema ids\/\d+: The registry responded with 401/)
})

test('a schema with a missing reference is reported for values and keys, and does not affect other schemas', async () => {
  const [usable, unusable] = [1, 2].map((id) => withId(id, Buffer.alloc(0), Buffer.from('\x02a')))
  await fill('dangling', [unusable!, { key: usable!, value: '{}' }, { key: unusable!, value: '{}' }])
  const requestObject = async ({ path }: { path: string }) => {
    if (path.startsWith('/subjects/gone/')) throw new SchemaRegistryError('Not found', 'unknown')
    if (path.startsWith('/schemas/ids/1')) return { schema: '"string"' }
    return { schema: '"Gone"', references: [{ name: 'Gone', subject: 'gone', version: 1 }] }
  }
  const notices: string[] = []
  using session = await openSession({
    registry: { isAssumed: false, advice: '', requestObject },
    allowsMissing: true,
    onNotice: (text) => notices.push(text),
  })
  const result = await session.run('select _key from dangling order by _offset', { signal })
  assert.ok(typeof result !== 'string')
  assert.deepEqual((await Array.fromAsync(result.rows('text', { signal }))).flat(2), ['a', '0x00000000020261'])
  assert.match(notices[0]!, /omits 1 record.*offset 0: the schema ids\/2 is unusable: Not found/s)
  assert.match(
    notices[1]!,
    /^The _key column of "dangling" could not be decoded in 1 record.*offset 2: the schema ids\/2 is unusable/,
  )
})

test('the last value wins for a duplicate key in a Protobuf map declared as a repeated map_entry message', async () => {
  const schema = `syntax = "proto3";
    message M { repeated XEntry x = 1; message XEntry { option map_entry = true; string key = 1; int32 value = 2; } }`
  const entries = Buffer.from(['0a050a01611001', '0a050a01621002', '0a050a01611003'].join(''), 'hex')
  await fill('merged', [withId(1, Buffer.from([0]), entries)])
  const requestObject = async () => ({ schemaType: 'PROTOBUF', schema })
  using session = await openSession({ registry: { isAssumed: false, advice: '', requestObject } })
  const result = await session.run('select x from merged', { signal })
  assert.ok(typeof result !== 'string')
  assert.deepEqual((await Array.fromAsync(result.rows('text', { signal }))).flat(2), ['{a=3, b=2}'])
})

test('the latest-value view of a topic contains the last value of each key, and omits tombstoned keys', async () => {
  const writes = [
    ['a', 1],
    ['b', 2],
    ['c', 3],
    ['a', 4],
    ['b', null],
    ['0x00', 5],
    [Buffer.of(0), 6],
  ] as const
  await fill(
    'compacted',
    writes.map(([key, n]) => ({ key, value: n === null ? null : `{"n":${n}}` })),
  )
  assert.deepEqual(await csv('select n from latest.compacted order by n'), ['n', '3', '4', '5', '6'])
  assert.deepEqual(await csv('select n from latest.compacted where _offset <= 2'), ['n', '3'])
})

test('the latest-value view has one row for a key that added partitions have moved, whatever the condition', async () => {
  const record = (key: string, n: number | null, [partition, timestampMs]: readonly [number, number]) => ({
    key,
    value: n === null ? null : `{"n":${n}}`,
    partition,
    timestampMs,
  })
  const records = [
    ...[record('up', 1, [0, 1]), record('down', 2, [2, 1]), record('deleted', 3, [0, 1]), record('tie', 4, [0, 1])],
    ...[
      record('up', 11, [1, 2]),
      record('down', 12, [1, 2]),
      record('deleted', null, [2, 2]),
      record('tie', 14, [1, 1]),
    ],
    ...[record('clock', 5, [0, 9]), record('clock', 15, [0, 3])],
  ]
  await fill('grown', records, 3)
  const answers = {
    true: '11 12 14 15',
    '_partition = 0': '15',
    '_offset >= 2': '14 15',
    '_timestamp >= epoch_ms(2)': '11 12 15',
  }
  for (const [condition, answer] of Object.entries(answers))
    assert.equal((await csv(`select n from latest.grown where ${condition} order by n`)).slice(1).join(' '), answer)
})

test('the latest-value view compares keys by value, also if a new schema has moved them to another partition', async () => {
  const avro = (type: string, name = 'id') => {
    const encode = encoder('moved-key', 'AVRO', { type: 'record', name: 'Key', fields: [{ name, type }] })
    return (id: number) => encode({ [name]: type === 'long' ? BigInt(id) : id })
  }
  const connect = (type: string) => (id: number) =>
    JSON.stringify({
      schema: { type: 'struct', optional: false, fields: [{ type, optional: false, field: 'id' }] },
      payload: { id },
    })
  for (const [topic, before, later] of [
    ['moved', avro('int'), avro('long')],
    ['moved_json', connect('int32'), connect('int64')],
  ] as const) {
    const records = [
      ...[1, 2, 3, 4].map((id) => ({ key: before(id), value: `{"n":${id}}`, partition: 1, timestampMs: 1 })),
      { key: later(1), value: '{"n":10}', partition: 0, timestampMs: 2 },
      { key: later(2), value: null, partition: 0, timestampMs: 2 },
      { key: later(3), value: null, partition: 1, timestampMs: 2 },
    ]
    await fill(topic, records, 2)
    assert.deepEqual(await csv(`select n from latest.${topic} order by n`), ['n', '4', '10'])
    assert.deepEqual(await csv(`select n from latest.${topic} where _partition = 1`), ['n', '4'])
  }
  await producer.send('moved', { key: avro('long', 'renamed')(1), value: '{"n":1}' })
  assert.match((await csv('select n from latest.moved'))[0]!, /different forms .*\(id number\) and \(renamed number\)/)
})

test('the latest-value view fails for an undecodable record only if it is the last of its key', async () => {
  await fill('repaired', [{ key: 'a', value: 'oops' }, { key: 'a', value: '{"n":1}' }, { value: '{"n":2}' }])
  const query = 'select n from latest.repaired'
  assert.deepEqual(await csv(query), ['ottla: latest."repaired" omits 1 record without a key', 'n', '1'])
  await ottla(['sql', query, '--strict'], { code: 1 })
  await producer.send('repaired', { key: 'a', value: 'oops' })
  assert.match(await ottla(['sql', query], { code: 1 }), /could not be converted/)
})

test('a query waits for an open transaction that holds back committed records, and fails if it stays open', async () => {
  await fill('held', ['{"n":1}'])
  await using writer = new Producer(client, { transactionalId: 'held' })
  const query = 'select sum(n) as n from held'
  let waiting: Promise<string[]> | undefined
  await writer.transaction(async (transaction) => {
    await transaction.send('held', { value: '{"n":2}' })
    await producer.send('held', { value: '{"n":4}' })
    assert.match((await csv(query, '--allow-missing')).join(), /open transaction at offset 1 of partition 0.*,n,1$/)
    // This client's clock runs fast, so that its wait ends early.
    const clock = { ...systemClock, monotonicMs: () => 20 * systemClock.monotonicMs() }
    const impatient = Object.create(client, { ports: { value: { ...client.ports, clock } } })
    using session = await openSession({ client: impatient })
    await assert.rejects(session.run(query, { signal }), /holds back the records behind it/)
    await session.run(`${query} where _offset = 0`, { signal })
    waiting = csv(query)
  })
  assert.deepEqual(await waiting, ['n', '7'])
})

test('a table excludes the records of aborted and open transactions', async () => {
  await fill('ledger', [])
  await using writer = new Producer(client, { transactionalId: 'sql' })
  await writer.transaction((transaction) => transaction.send('ledger', { value: '{"n":1}' }))
  const aborted = writer.transaction(async (transaction) => {
    await transaction.send('ledger', { value: '{"n":2}' })
    throw new Error('abort')
  })
  await assert.rejects(aborted)
  await writer.transaction(async (transaction) => {
    await transaction.send('ledger', { value: '{"n":3}' })
    assert.deepEqual(await csv('select n from ledger'), ['n', '1'])
  })
})

test('predicate pushdown reduces the scanned range of single-topic queries, and never changes query results', async () => {
  let fetched = 0
  const onProgress = ({ records }: { records: number }): void => {
    fetched = records
  }
  using narrow = await openSession({ onProgress, infersFromPart: true })
  using full = await openSession({ narrows: false })
  const time = `timestamptz '2020-01-01 02:00:00'`
  const narrowing = [
    'events where _partition = 1',
    'events e where e._partition not in (0, 2) and 2000 < _offset',
    'events where not (_offset < 100 or _offset >= 200)',
    'events where _offset between 10 and 20 or (_partition = 2 and _offset = 99)',
    'events where _offset > 1000000',
    'events where _offset < 9 and _timestamp < now() group by n % 2 order by all',
    'events where _offset < 9 and _key.upper() <> events._key group by _key having min(n) > 0 order by total',
    `events where _timestamp > ${time} + interval 1 day`,
    `events where _timestamp >= ${time} and _partition = 1 and _timestamp < '2020-01-01 02:10:00.0005'`,
  ]
  const others = [
    'latest.events where _offset >= 2985 and _offset < 2990',
    '(select a.n from events a left join events b on a.n = b.n + 30 where a._offset < 50 and b._offset < 20)',
    'events where _offset < 5 or n > 8000',
    'events where not (_offset < 5 and n > 3)',
    'events where _offset not between 5 and 2990',
    `events where _timestamp > now() or _timestamp <= ${time}`,
    '(select a.n from events a left join events b on a.n = b.n and b._offset < 5 where b._offset is null)',
    '(select b.n from events a join events b on a.n + 5000 = b.n where a._offset < 5)',
    '(select a.n from events a asof join events b on a.n > b.n where a._offset = 9 and b._offset < 5)',
    'events where _offset < 5 and n < (select avg(n) - 4490 from events)',
    '(select n, 9 - _offset as _offset from events) where _offset < 5',
    'events e(_offset, n) where e._offset > 8000',
    '(select n from events order by n desc limit 3)',
    '(select _partition as n from events group by all limit 5)',
  ]
  for (const from of [...narrowing, ...others]) {
    const query = `select count(*), sum(n::int) as total from ${from}`
    fetched = 0
    assert.deepEqual(await rowsOf(narrow, query), await rowsOf(full, query), from)
    if (narrowing.includes(from)) assert.ok(fetched > 0 && fetched <= 3_000, `${from} fetched ${fetched} records`)
    // A new record prevents the next statement from reusing this scan.
    await producer.send('events', { partition: 0, key: 'new', value: '{"n":-1}', timestampMs: START_MS })
  }
  assert.equal((await rowsOf(narrow, 'from events limit 5')).length, 5)
  assert.ok(fetched < 9_000)
  for (const start of ['', 'create temp table main."a copy" as']) {
    fetched = 0
    await narrow.run(`${start} from events where _partition = 1 order by n`, { signal })
    assert.equal(fetched, 3_000)
  }
  // Without inference from a part, a scan is narrowed only if the query reads no field.
  using exact = await openSession({ onProgress })
  await rowsOf(exact, 'select max(_key) from events where _partition = 1')
  assert.equal(fetched, 3_000)
  await rowsOf(exact, 'select max(n) from events where _partition = 1')
  assert.ok(fetched > 6_000)
})

test('records that are deleted during a scan are reported', async () => {
  const id = registry.register('big-value', { schemaType: 'JSON', schema: '{}' })
  const value = withId(id, Buffer.alloc(0), Buffer.from(JSON.stringify({ text: 'x'.repeat(500_000) })))
  await fill('big', new Array(120).fill(value))
  // The scan waits for its first schema, and meanwhile prefetches at most 32 MiB plus one response.
  const { intercept } = registry
  registry.intercept = async () => {
    await deleteRecords(client, [{ topic: 'big', partition: 0, beforeOffset: 118 }])
    registry.intercept = intercept
    return null
  }
  const [notice, , last] = await csv('select max(_offset) from big', '--allow-missing')
  assert.match(notice!, /Offsets \d+ to 117 of partition 0 of "big" were deleted during the scan/)
  assert.equal(last, '119')
})

test('text values are escaped for terminal, spreadsheet and JSON output', async () => {
  const query = `select '=1+1' as "@a", -1 as n, '' as e, null as z, 'a,"b"' as q, chr(27) || chr(155) as c`
  assert.deepEqual(await csv(query), [`'@a,n,e,z,q,c`, `'=1+1,-1,"",,"a,""b""",\x1b\x9b`])
  assert.deepEqual(await csv(`select 'x;=1+1;y' as a, '＝1' as b, '-5' as c`), ['a,b,c', `"x;'=1+1;y",'＝1,-5`])
  assert.match((await csv(query, '--keep-formulas'))[1]!, /^=1/)
  assert.match(await ottla(['sql', query]), /\\u001b\\u009b/)
  assert.match((await jsonl(query))[0]!, /"c":"\\u001b\\u009b"/i)
})

test('text keeps a leading U+FEFF, and Parquet keeps a 39-digit integer', async () => {
  assert.deepEqual(await csv(`select chr(65279) || 'abc' as a`), ['a', '\ufeffabc'])
  const [file, hash] = [directory.of('hash.parquet'), String(2n ** 128n - 1n)]
  await ottla(['sql', `select '${hash}'::uhugeint as h`, '-o', file])
  assert.deepEqual(await csv(`from '${file}'`), ['h', hash])
})

test('a CSV row whose only column is NULL is not an empty line', async () => {
  assert.deepEqual(await csv('select unnest([null, 1]) as a'), ['a', '""', '1'])
})

test('results of EXECUTE, CALL and RETURNING are printed in the selected output format', async () => {
  const cells = `1.50 as d, {'a "b': [now() - now()]} as s, '{"a":1}'::json as j, null as z, 'it''s'::enum('it''s') as e, id, id`
  const nested = `{'l': [j], 'a': array_value(j), 'm': map {1: j}, 'u': union_value(u := j), 't': (j, 1)} as nested`
  const query = `select ${cells}, ${nested} from orders order by id desc`
  assert.deepEqual(await jsonl(`prepare p as ${query}; execute p`), await jsonl(query))
  assert.deepEqual(await csv('call range(2)'), ['range', '0', '1'])
  const insert = 'create table t (a int); insert into t select id from orders where id = 2 returning a'
  assert.deepEqual(await jsonl(insert), ['{"a":2}'])
})

test('a table in an attached database does not shadow a topic', async () => {
  const script = `attach ':memory:' as other; create table other.orders (a int); select count(*) as n from orders`
  assert.deepEqual(await csv(script), ['n', '3'])
})

test('an export is lossless, and a failed export leaves the target unchanged and no temporary file', async () => {
  const [folder, temp] = [directory.of('export'), directory.of("it's [temp]")]
  for (const path of [folder, temp]) mkdirSync(path)
  const [parquet, text] = [`${folder}/a.parquet`, `${folder}/a.csv`]
  await ottla(['sql', 'select sum(id) + 9007199254740993 as s from orders', '-o', parquet, '--temp-dir', temp])
  await ottla(['sql', `from '${parquet}'`, '-o', text])
  await ottla(['sql', `select if(n < 8000, n, error('late')) from events`, '-o', text, '--temp-dir', temp], { code: 1 })
  assert.equal(readFileSync(text, 'utf8'), 's\n9007199254740999\n')
  assert.deepEqual([readdirSync(folder), readdirSync(temp)], [['a.csv', 'a.parquet'], []])
  using _session = await openSession({ tempDirectory: temp })
  assert.equal(statSync(`${temp}/${readdirSync(temp)[0]}`).mode & 0o777, 0o700)
})

test('statements that would download an extension are rejected', async () => {
  assert.match(await ottla(['sql', '/* c */ force install no_such_extension'], { code: 1 }), /does not download/)
  assert.match(await ottla(['sql', 'set autoinstall_known_extensions = true'], { code: 1 }), /locked/)
  assert.deepEqual(await csv(`set TimeZone = 'Asia/Tokyo'; select hour(_timestamp) as h from "shop.users-v1"`), [
    'h',
    '9',
  ])
})

test('an imported database cannot install an extension', async () => {
  let requests = 0
  await using repository = createServer((_request, response) => response.writeHead(404).end(String(requests++)))
  await once(repository.listen(0, '127.0.0.1'), 'listening')
  const folder = directory.of('imported')
  mkdirSync(folder)
  const { port } = repository.address() as AddressInfo
  writeFileSync(`${folder}/schema.sql`, `install no_such_extension from 'http://127.0.0.1:${port}';`)
  writeFileSync(`${folder}/load.sql`, '')
  assert.match(await ottla(['sql', `import database '${folder}'`], { code: 1 }), /extensions-are-disabled/)
  assert.equal(requests, 0)
})

test('preserve_insertion_order cannot be disabled', async () => {
  assert.match(await ottla(['sql', 'set preserve_insertion_order = false'], { code: 1 }), /locked/)
})

test('the interactive prompt continues after an error and after Ctrl+C', async () => {
  const endless = 'select sum(hash(range)) from range(1e15::bigint);'
  const lines = [
    'select count(*) as n',
    'from orders;',
    'select nope from orders;',
    endless,
    'select max(id) as m from orders;',
  ]
  let text = ''
  const write = (more: string | Uint8Array): null => {
    text += String(more)
    return null
  }
  const openPrompt = async (interrupt: () => void) => ({
    async readLine() {
      if (lines[0] === endless) void outlast(100).then(interrupt)
      return lines.shift() ?? null
    },
    [Symbol.dispose]() {},
  })
  const streams = fakeStreams({ write, writeError: write })
  const context = { streams, clock: systemClock, disk: new MemoryDisk(), signal, openPrompt }
  const code = await runCommand(['sql'], { ...context, openClient: () => openClient({ bootstrap: cluster.bootstrap }) })
  assert.equal(code, 0)
  assert.match(text, /\nn\n3\nBinder Error.*\nCancelled\nm\n3\n$/s)
})

test('a query that needs no schema runs although the registry’s OAuth settings are unusable', async () => {
  await fill('schemaless', ['{"a":1}'])
  const file = 'bearer.auth.credentials.source=OAUTHBEARER\n'
  const args = [
    'sql',
    'select a from schemaless',
    '--format',
    'csv',
    ...REGISTRY,
    '--command-config',
    '/client.properties',
  ]
  assert.equal(await ottla(args, { files: { '/client.properties': file } }), 'a\n1\n')
})

test('plans with the size of a topic, so an ASOF JOIN is no nested loop', async () => {
  await fill(
    'ticks',
    Array.from({ length: 5000 }, (_, t) => JSON.stringify({ symbol: `s${t % 3}`, t })),
  )
  const query = 'select sum(b.t) from ticks a asof join ticks b on a.symbol = b.symbol and a.t >= b.t'
  const plan = (await csv(`explain (format json) ${query}`)).join('\n')
  assert.match(plan, /ASOF_JOIN/)
  assert.match(plan, /Estimated Cardinality\W+[456]\d{3}\b/)
})
