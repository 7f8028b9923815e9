/** Tests `ottla table` against an in-process broker and a directory. DuckDB reads the data files. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { fakeStreams } from '@ottla/cli/testing/cli-fixture.ts'
import { runCommand } from '@ottla/cli/testing/internals.ts'
import { openClient } from '@ottla/client'
import {
  alterPartitionReassignments,
  createPartitions,
  createTopics,
  deleteRecords,
  deleteTopics,
  electLeaders,
} from '@ottla/client/admin'
import { Producer, type ProducerRecord } from '@ottla/client/producer'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { encoderOf } from '@ottla/tables/testing/record-fixture.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const cluster = await LocalCluster.start({
  brokers: 1,
  storage: 'memory',
  port: 0,
  settings: { 'log.cleaner.backoff.ms': '50' },
})
const client = await openClient({ bootstrap: cluster.bootstrap })
const producer = new Producer(client)
const registry = new FakeRegistry()
const server = createServer(async (request, response) => {
  const isKnown = request.headers.authorization === `Basic ${btoa('user:secret')}`
  const { status, body } = isKnown
    ? await registry.respond('GET', request.url!.split('?')[0]!)
    : { status: 401, body: {} }
  response.writeHead(status).end(JSON.stringify(body))
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const REGISTRY = ['--registry', `http://user:secret@127.0.0.1:${(server.address() as AddressInfo).port}`]
const ottla = ottlaAt(cluster.bootstrap)
const lake = new TempDirectory('tables')
const WAREHOUSE = ['--warehouse', lake.path]
after(async () => {
  server.close()
  await producer[Symbol.asyncDispose]()
  await client[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

type Given = string | Buffer | ProducerRecord

async function send(topic: string, records: readonly Given[]): Promise<void> {
  const whole = records.map((value) => (typeof value === 'string' || Buffer.isBuffer(value) ? { value } : value))
  await Promise.all(whole.map((record) => producer.send(topic, record)))
}

async function fill(name: string, records: readonly Given[], partitions = 1): Promise<void> {
  await createTopics(client, [{ name, partitions, configs: { 'retention.ms': '-1' } }])
  await send(name, records)
}

function sync(args: string, expected = {}): Promise<string> {
  return ottla(['table', 'sync', ...WAREHOUSE, '--until', 'caught-up', ...REGISTRY, ...args.split(' ')], expected)
}

async function statusOf(
  table: string,
): Promise<{ lag: number | null; rows: number; rejectedRows: number; problem: string | null }> {
  const [{ lag, rows, rejectedRows, problem }] = JSON.parse(
    await ottla(['table', 'status', table, ...WAREHOUSE, '--json']),
  )
  return { lag, rows, rejectedRows, problem }
}

async function csv(query: string): Promise<string[]> {
  return (await ottla(['sql', query, '--format', 'csv', ...REGISTRY])).trimEnd().split('\n').slice(1)
}

/** Without a merge or a race, the folder has exactly those of the table. */
function filesOf(table: string): string {
  return `read_parquet('${lake.of(table)}/data/**/*.parquet', union_by_name = true, hive_partitioning = false)`
}

/** Starts a sync that runs until it is stopped. */
function follow(args: string) {
  const stopping = new AbortController()
  let text = ''
  const write = (more: string | Uint8Array): null => {
    text += String(more)
    return null
  }
  const context = {
    streams: fakeStreams({ write, writeError: write }),
    clock: systemClock,
    disk: new MemoryDisk(),
    signal: stopping.signal,
    openClient: (bootstrap: string) => openClient({ bootstrap }),
  }
  const options = [
    ...WAREHOUSE,
    ...REGISTRY,
    '-b',
    cluster.bootstrap,
    '--commit-every',
    '100',
    '--listen',
    '127.0.0.1:0',
  ]
  const exited = runCommand(['table', 'sync', ...options, ...args.split(' ')], context)
  const get = async (path: string): Promise<string> => {
    await waitUntil('the endpoint', () => text.includes('ready http'))
    const response = await fetch(/http:\S+/.exec(text) + path)
    return `${response.status} ${await response.text()}`
  }
  const shows = (path: string, part: string) => waitUntil(part, async () => (await get(path)).includes(part))
  const stop = (): Promise<number> => {
    stopping.abort(new Error('Interrupted'))
    return exited
  }
  return { exited, get, shows, stop, text: () => text, [Symbol.asyncDispose]: async () => void (await stop()) }
}

const numbered = (count: number, from = 0): string[] => Array.from({ length: count }, (_, i) => `{"n":${from + i}}`)

test('copies each record once, continues from the table, and reports its lag and rejected records', async () => {
  await fill('orders', [...numbered(30), 'not JSON'], 3)
  assert.match(await sync('orders'), /orders_rejected.*not a JSON object.*\nTABLE .*\norders +30 +1 +caught up\n$/s)
  await send('orders', numbered(5, 30))
  const times = () =>
    readdirSync(lake.path, { recursive: true, encoding: 'utf8' }).map((path) => [path, statSync(lake.of(path)).mtimeMs])
  const before = times()
  assert.deepEqual(await statusOf('orders'), { lag: 5, rows: 30, rejectedRows: 1, problem: null })
  assert.match(await ottla(['table', 'status', ...WAREHOUSE]), /^TABLE .*\norders +orders +5 +30 +1 +1 +20\S+Z\n$/)
  assert.deepEqual(times(), before)
  assert.match(await sync('orders'), /orders +5 +0 +caught up/)
  assert.match(await sync('orders'), /orders +0 +0 +caught up/)
  assert.deepEqual(await csv(`select count(*), count(distinct n) from ${filesOf('orders')}`), ['35,35'])
  assert.deepEqual(await csv(`select decode(_value) from ${filesOf('orders_rejected')}`), ['not JSON'])
})

test('DuckDB finds the types and values in the table that ottla sql finds in the topic', async () => {
  const types = {
    b: 'boolean',
    i: 'int',
    l: 'long',
    f: 'float',
    d: 'double',
    s: 'string',
    y: 'bytes',
    money: { type: 'bytes', logicalType: 'decimal', precision: 20, scale: 2 },
    day: { type: 'int', logicalType: 'date' },
    local: { type: 'long', logicalType: 'local-timestamp-micros' },
    instant: { type: 'long', logicalType: 'timestamp-micros' },
    m: { type: 'map', values: { type: 'array', items: ['null', 'int'] } },
  }
  const fields = Object.entries(types).map(([name, type]) => ({ name, type }))
  const avro = encoderOf(registry, {
    subject: 'avro-value',
    type: 'AVRO',
    schema: { type: 'record', name: 'R', fields },
  })
  const schema = 'syntax = "proto3"; message M { uint32 u = 1; repeated M children = 2; map<int32, string> m = 3; }'
  const topics = {
    avro: avro({
      b: true,
      i: -1,
      l: 2n ** 63n - 1n,
      f: 0.5,
      d: Number.NaN,
      s: '日本😀',
      y: Buffer.of(0, 255),
      money: '-0.01',
      day: '1900-01-01',
      local: '2026-05-01T00:00:00.000001',
      instant: '1969-12-31T23:59:59.999999Z',
      m: { a: [1, null], b: [] },
    }),
    proto: encoderOf(registry, { subject: 'proto-value', type: 'PROTOBUF', schema })({ u: 2 ** 32 - 1, m: { 1: 'a' } }),
    json: '{"a":{"b":[{"c":1.5}]},"big":9007199254740993,"exact":0.12345678901234567891,"t":true}',
  }
  for (const [topic, value] of Object.entries(topics)) {
    await fill(topic, [
      { key: 'k', value, headers: [{ key: 'h', value: 'v' }] },
      { key: Buffer.of(255), value: null },
    ])
    await sync(topic)
    const ofTable = `select * exclude (_key_bytes, _tombstone) rename (_kafka_partition as _partition) from ${filesOf(topic)}`
    const typesOf = async (query: string) =>
      (await csv(`select column_name, column_type from (describe ${query})`)).map((line) =>
        line.replace('JSON', 'VARCHAR'),
      )
    assert.deepEqual(await typesOf(ofTable), await typesOf(`from ${topic}`))
    assert.deepEqual(await csv(`${ofTable} order by _offset`), await csv(`from ${topic} order by _offset`))
  }
})

test('catches up behind an aborted transaction, and stops before an open one', async () => {
  await fill('ledger', [])
  await using writer = new Producer(client, { transactionalId: 'ledger' })
  await writer.transaction((transaction) => transaction.send('ledger', { value: '{"n":1}' }))
  const aborted = writer.transaction(async (transaction) => {
    await transaction.send('ledger', { value: '{"n":2}' })
    throw new Error('abort')
  })
  await assert.rejects(aborted)
  await sync('ledger')
  assert.deepEqual(await statusOf('ledger'), { lag: 0, rows: 1, rejectedRows: 0, problem: null })
  await writer.transaction(async (transaction) => {
    await transaction.send('ledger', { value: '{"n":4}' })
    assert.match(await sync('ledger'), /An open transaction holds back.*ledger +0 +0 +caught up/s)
  })
  await sync('ledger')
  assert.deepEqual(await csv(`select sum(n) from ${filesOf('ledger')}`), ['5'])
})

test('continues within a gap that compaction has left', async () => {
  const configs = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0', 'segment.ms': '1000' }
  await createTopics(client, [{ name: 'compacted', partitions: 1, configs }])
  // Each record is in a segment of its own, because of its time.
  const startMs = systemClock.wallMs() - 60_000
  const put = (n: number) => send('compacted', [{ key: 'k', value: `{"n":${n}}`, timestampMs: startMs + 2_000 * n }])
  await put(0)
  await sync('compacted')
  for (const n of [1, 2, 3]) await put(n)
  await waitUntil('the cleaner', async () => (await csv('from compacted where n = 1')).length === 0)
  await sync('compacted')
  assert.equal((await statusOf('compacted')).lag, 0)
  assert.deepEqual(await csv(`select n from ${filesOf('compacted')} where n <> 2 order by n`), ['0', '3'])
})

test('lost records stop their table and no other, until they are skipped', async () => {
  await fill('short', numbered(3))
  await deleteRecords(client, [{ topic: 'short', partition: 0, beforeOffset: 1 }])
  await sync('short')
  await send('short', numbered(3, 3))
  await deleteRecords(client, [{ topic: 'short', partition: 0, beforeOffset: 5 }])
  await fill('long', numbered(1))
  const problem = /Offsets 3 to 4 of partition 0 of "short" were deleted.*--skip-lost/
  assert.match(await sync('short long', { code: 1 }), problem)
  assert.match((await statusOf('short')).problem!, problem)
  assert.equal((await statusOf('long')).rows, 1)
  assert.match(await sync('short --skip-lost'), /Skipped deleted records/)
  assert.deepEqual(await csv(`select n from ${filesOf('short')} order by n`), ['1', '2', '5'])
  await sync('short')
})

test('a recreated topic stops its table, and both remedies work', async () => {
  await fill('again', numbered(1))
  await sync('again')
  await deleteTopics(client, ['again'])
  assert.match((await statusOf('again')).problem!, /again/)
  await createTopics(client, [{ name: 'again', partitions: 1 }])
  await using fresh = new Producer(client)
  for (const value of numbered(2)) await fresh.send('again', { value })
  assert.match(await sync('again', { code: 1 }), /it was recreated.*--table NAME/)
  await using running = follow('again')
  assert.equal(await running.exited, 1)
  assert.match(await sync('again --table again_2'), /again_2 +2 +0/)
  rmSync(lake.of('again'), { recursive: true })
  assert.match(await sync('again'), /again +2 +0/)
})

test('an unclean election stops its table even if the log has grown again, and a clean one does not', async () => {
  await using two = await LocalCluster.start({ brokers: 2, storage: 'memory', port: 0 })
  const { bootstrap } = two.brokers[0]!
  await using admin = await openClient({ bootstrap })
  const run = (args: string, expected = {}) => ottlaAt(bootstrap)(['table', ...args.split(' '), ...WAREHOUSE], expected)
  const append = async (count: number): Promise<void> => {
    await using writer = new Producer(admin)
    for (const topic of ['clean', 'unclean']) for (const value of numbered(count)) await writer.send(topic, { value })
  }
  await createTopics(admin, [
    { name: 'clean', assignments: [[2, 1]], configs: { 'min.insync.replicas': '1' } },
    { name: 'unclean', assignments: [[2]], configs: { 'min.insync.replicas': '1' } },
  ])
  await append(2)
  await run('sync clean unclean --until caught-up')
  await two.brokers[1]![Symbol.asyncDispose]()
  const partition = { topic: 'unclean', partition: 0 }
  await alterPartitionReassignments(admin, [{ ...partition, replicas: [2, 1] }])
  await waitUntil('the election', async () => {
    await electLeaders(admin, 'unclean', { partitions: [partition] })
    await admin.metadata.refresh()
    return admin.metadata.leader('unclean', 0)?.leaderId === 1
  })
  await append(3)
  assert.match(await run('sync clean --until caught-up'), /clean +3 +0 +caught up/)
  const problem = /Partition 0 of "unclean" was truncated to offset 0.*--table NAME/
  assert.match(await run('sync unclean --until caught-up', { code: 1 }), problem)
  assert.match(await run('status unclean'), problem)
  assert.match(await run('sync unclean --table unclean_2 --until caught-up'), /unclean_2 +3 +0 +caught up/)
})

test('a topic of text is copied whole after the advice of its first run is followed', async () => {
  await fill('lines', ['one', 'two'])
  assert.match(await sync('lines'), /pass --format and --retry-rejected/)
  assert.match(await sync('lines --format text --retry-rejected'), /lines +2 +0 +caught up/)
  assert.deepEqual(await statusOf('lines'), { lag: 0, rows: 2, rejectedRows: 0, problem: null })
})

async function latest(table: string): Promise<string[]> {
  return await rowsOfView(await viewOf(table))
}

function viewOf(table: string): Promise<string> {
  return ottla(['table', 'view', table, ...WAREHOUSE, '--engine', 'duckdb'])
}

/** DuckDB's extension for Iceberg is not built in, so the view reads the files of the tables. */
async function rowsOfView(sql: string): Promise<string[]> {
  const [, query] = /^CREATE OR REPLACE VIEW "\w+_latest" AS\n(.*);\n$/s.exec(sql)!
  const onFiles = query!.replaceAll(/iceberg_scan\('.*?([^/]*)'\)/g, (_, table) => filesOf(table))
  return await csv(`from (${onFiles}) order by all`)
}

test('the view omits a key while its newest record is rejected, also if it was printed before', async () => {
  const account = (key: string | Buffer, zip: number | string, partition = 0) => ({
    key,
    value: JSON.stringify({ zip }),
    partition,
  })
  await fill('accounts', [account('a', 1), account('b', 2), account('c', 3), account(Buffer.of(255), 4)], 2)
  await sync('accounts')
  const view = await viewOf('accounts')
  assert.deepEqual(await rowsOfView(view), ['0xff,4', 'a,1', 'b,2', 'c,3'])
  const later = [account('a', 'SW1A'), account('b', 'N1'), account('b', 5), account('c', 'E2', 1)]
  await producer.sendBatch('accounts', [...later, { key: Buffer.of(255), value: 'broken', partition: 0 }])
  await sync('accounts')
  assert.deepEqual(await rowsOfView(view), ['b,5'])
})

test('the view has the newest row of each key, also of one that has moved to another partition', async () => {
  const record = (key: string | Buffer | null, value: number | null, more = {}) => ({
    key,
    value: value === null ? null : `{"the \\"n\\"":${value},"_rank":0}`,
    partition: 0,
    timestampMs: 5,
    ...more,
  })
  const records = [
    ...[record('clock', 1), record('clock', 2, { timestampMs: 1 })],
    ...[record('deleted', 1), record('deleted', null)],
    ...[record('moved', 1), record('moved', 2, { partition: 1, timestampMs: 6 })],
    ...[record(null, 1), record('0xff', 1), record(Buffer.of(255), 2)],
  ]
  await fill('keyed', records, 2)
  await sync('keyed')
  assert.deepEqual(await latest('keyed'), ['0xff,1,0', '0xff,2,0', 'clock,2,0', 'moved,2,0'])
})

test("the view of Debezium's events has the rows of the database, also without tombstones", async () => {
  const rows = [
    ['c', 1, 10],
    ['c', 2, 20],
    ['u', 1, 11],
    ['d', 2, 20],
  ] as const
  const forms = {
    'cdc.events': (op: string, row: object) => ({ op, ...(op === 'd' ? { before: row } : { after: row }) }),
    'cdc.flat': (op: string, row: object) => ({ ...row, __deleted: String(op === 'd') }),
  }
  for (const [topic, form] of Object.entries(forms)) {
    await fill(
      topic,
      rows.map(([op, id, total]) => ({ key: `k${id}`, value: JSON.stringify(form(op, { id, total })) })),
    )
    await sync(topic)
  }
  assert.deepEqual([await latest('cdc.events'), await latest('cdc.flat')], [['1,11'], ['k1,1,11']])
  const viewFor = (engine: string) =>
    ottla(['table', 'view', 'cdc.events', ...WAREHOUSE, '--engine', engine, '--engine-catalog', 'lake'])
  assert.match(
    await viewFor('spark'),
    /^CREATE OR REPLACE TEMPORARY VIEW `cdc_events_latest` AS.*FROM `lake`.`cdc.events` a\n/s,
  )
  assert.match(
    await viewFor('trino'),
    /^CREATE OR REPLACE VIEW "lake"."cdc_events_latest" AS.*FROM "lake"."cdc.events" a\n/s,
  )
})

test('a rollback stops its table, until its records are replayed or skipped', async () => {
  for (const [remedy, rows] of [
    ['replay', 2],
    ['skip', 1],
  ] as const) {
    await fill(remedy, numbered(1))
    await sync(remedy)
    await send(remedy, numbered(1, 1))
    await sync(remedy)
    const version = Number(readFileSync(lake.of(remedy, 'metadata', 'version-hint.text'), 'utf8'))
    const pathOf = (number: number): string => lake.of(remedy, 'metadata', `v${number}.metadata.json`)
    const metadata = JSON.parse(readFileSync(pathOf(version), 'utf8'))
    metadata['current-snapshot-id'] = metadata.refs.main['snapshot-id'] = metadata.snapshots[0]['snapshot-id']
    writeFileSync(pathOf(version + 1), JSON.stringify(metadata))
    assert.match(await sync(remedy, { code: 1 }), /--after-rollback replay/)
    await sync(`${remedy} --after-rollback ${remedy}`)
    assert.deepEqual(await statusOf(remedy), { lag: 0, rows, rejectedRows: 0, problem: null })
  }
})

test('a running sync finds new topics and partitions, outlasts its registry, and stops on a signal', async () => {
  const value = encoderOf(registry, { subject: 'live.b-value', type: 'AVRO', schema: '"long"' })(1n)
  await fill('live.a', numbered(1))
  await using running = follow('--match live\\..*')
  const rowsOf = (topic: string, rows: number) =>
    running.shows('/metrics', `rows_total{table="${topic}",topic="${topic}"} ${rows}\n`)
  await rowsOf('live.a', 1)
  registry.intercept = () => ({ status: 403, body: {} })
  await fill('live.b', [value])
  await running.shows('/ready', '503 live.b: Cannot get the schema')
  await createPartitions(client, [{ name: 'live.a', total: 2 }])
  await client.metadata.refresh()
  await send('live.a', [{ partition: 1, value: '{"added":true}' }])
  await rowsOf('live.a', 2)
  registry.intercept = () => null
  await rowsOf('live.b', 1)
  await running.shows('/ready', '200 ready')
  assert.equal(await running.get('/live'), '200 live\n')
  assert.equal(await running.stop(), 0)
  assert.match(running.text(), /added added \(boolean\)/)
  assert.deepEqual(await statusOf('live.b'), { lag: 0, rows: 1, rejectedRows: 0, problem: null })
})

test('racing writers all catch up, and one of them commits', async () => {
  await fill('raced', numbered(20), 2)
  const outputs = await Promise.all([1, 2, 3].map(() => sync('raced')))
  assert.deepEqual(outputs.map((text) => /raced +(\d+) +0 +caught up/.exec(text)![1]).sort(), ['0', '0', '20'])
  assert.equal((await statusOf('raced')).rows, 20)
})

test('a mistake in the arguments is named, and creates no table', async () => {
  const cases: readonly (readonly [args: string, code: number, message: RegExp])[] = [
    ['sync orders', 2, /Pass --warehouse/],
    ['sync -w $', 2, /Name a topic, or pass --match/],
    ['sync a b --table c -w $', 2, /exactly one topic/],
    ['sync a b --column x=long -w $', 2, /--column requires exactly one topic/],
    ['sync typo --column x=number -w $', 2, /Invalid --column "x=number": the types are/],
    ['sync typo --column x=int --column x=long -w $', 2, /names "x" twice/],
    ['view orders -w $', 2, /--engine/],
    ['view typo -w $ --engine spark', 4, /"typo" is not the table of a topic/],
    ['sync --match ( -w $', 2, /not a regular expression/],
    ['sync orders -w $ --namespace a', 2, /requires --catalog/],
    ['sync orders --catalog http://127.0.0.1 --catalog-credential id', 2, /ID:SECRET/],
    ['sync orders -w ftp://host/lake -u caught-up', 2, /Invalid warehouse/],
    ['sync typo -w $', 4, /typo/],
    ['sync --match typo -w $ -u caught-up', 4, /No topic matches/],
    ['status typo -w $', 4, /"typo" is not the table of a topic/],
    ['status -w $/missing', 4, /missing/],
  ]
  for (const [args, code, message] of cases)
    assert.match(
      await ottla(['table', ...args.split(' ').map((arg) => arg.replace('$', lake.path))], { code }),
      message,
    )
  assert.deepEqual(
    ['typo', 'missing'].filter((name) => existsSync(lake.of(name))),
    [],
  )
})
