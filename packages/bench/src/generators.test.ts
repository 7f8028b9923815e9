import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { after, before, describe, type TestContext, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Broker } from '@ottla/broker'
import { listOffsets, openClient } from '@ottla/client'
import { createTopics, listGroupOffsets, listGroups } from '@ottla/client/admin'
import { compileC } from '../../../tests/support/c-compiler.ts'
import { waitUntil } from '../../../tests/support/wait-until.ts'
import { numberOf } from './child.ts'
import { fetchErrorAt, fetchFrame, fetchOffsetAt, fetchRecordsAt, produceErrorAt, produceFrame } from './frames.ts'
import { GeneratorSession } from './generator-session.ts'
import { prepareProduce } from './loads/replay.ts'
import { produceSteadily } from './loads/steady.ts'
import { connectCallers } from './loads/waits.ts'
import { loadDirectory } from './paths.ts'
import { Workbench } from './workbench.ts'

const LOAD = { partitions: 2, records: 10, valueBytes: 1000, connections: 3, requests: 7 }
const RDKAFKA = 'librdkafka/rdkafka.h'
const OPENSSL = 'openssl/ssl.h'
/** The tests do not install these. */
const OPTIONAL_HEADERS: Record<string, string> = { 'replay.c': OPENSSL, 'volume.c': 'fuse3/fuse.h' }

/**
 * Skips the test without a compiler or the header. CI must have them, except OpenSSL's, which the tests do not install.
 */
function lacks(context: TestContext, header = 'stdio.h'): boolean {
  if (existsSync('/usr/bin/cc') && existsSync(`/usr/include/${header}`)) return false
  assert.ok(process.env['CI'] !== 'true' || header === OPENSSL, `cc or ${header} is missing`)
  context.skip(`cc or ${header} is missing`)
  return true
}

describe('load generators against an in-memory broker', () => {
  const directory = `${tmpdir()}/ottla-bench-test-${process.pid}`
  const bench = new Workbench({ directory, isQuick: false, noteVersion: () => {} })
  let broker: Broker

  before(async () => {
    broker = await Broker.start({ storage: 'memory', port: 0 })
    await using client = await openClient({ bootstrap: broker.bootstrap })
    const partitions = Object.entries({ written: 2, read: 2, narrow: 1, latency: 1, steady: 2, steady2: 2 })
    await createTopics(
      client,
      partitions.map(([name, count]) => ({ name, partitions: count, replicationFactor: 1 })),
    )
  })
  after(async () => {
    await broker[Symbol.asyncDispose]()
    await bench[Symbol.asyncDispose]()
  })

  const produce = (topic: string, address = broker.bootstrap) => prepareProduce(bench, { address, topic }, LOAD)()

  test('replay writes exactly the requests that it counts', async (context) => {
    if (lacks(context, OPENSSL)) return
    assert.equal((await produce('written')).requests, 21)
    await using client = await openClient({ bootstrap: broker.bootstrap })
    const ends = await listOffsets(
      client,
      [0, 1].map((partition) => ({ topic: 'written', partition, at: 'end' })),
    )
    assert.deepEqual(
      ends.map(({ offset }) => offset),
      [210, 210],
    )
  })

  test('replay fails with an error that the broker returns for a later partition', async (context) => {
    if (lacks(context, OPENSSL)) return
    await assert.rejects(produce('narrow'), /responded with error 3/)
  })

  test('replay counts whole batches, and returns to the beginning at the end of a partition', async (context) => {
    if (lacks(context, OPENSSL)) return
    await produce('read')
    const read = async (...more: (string | number)[]) =>
      numberOf(await bench.generate('replay', ['-b', broker.bootstrap, '-t', 'read', '-p', 2, ...more]), 'count')
    assert.equal(await read('-n', 1, '-m', 25_000), 40)
    assert.equal(await read('-n', 421, '-c', 2), 2 * 840)
    assert.equal(await read('-n', 1e9, '-T', 0), 0)
  })

  test('the floor writes every batch, and outlives a connection', async (context) => {
    if (lacks(context, OPENSSL)) return
    if (process.arch !== 'x64') return context.skip('the floor needs x86-64')
    await using floor = await GeneratorSession.start(await bench.program('floor'), ['-d', bench.directory, '-j'])
    for (let i = 0; i < 2; i++) await produce('floor', `127.0.0.1:${numberOf(floor.greeting, 'port')}`)
    for (const partition of [0, 1]) assert.equal(Math.floor(statSync(`${directory}/${partition}.log`).size / 1e4), 42)
  })

  test('each replica of the disk rows appends every record, and none before it is due', async (context) => {
    if (lacks(context)) return
    for (const pace of [
      ['-g', 7],
      ['-r', 1000],
    ]) {
      const files = bench.newPath()
      mkdirSync(files)
      const result = await bench.generate('append', ['-d', files, '-c', 3, '-n', 51, '-s', 100, ...pace])
      assert.deepEqual(
        readdirSync(files).map((name) => statSync(`${files}/${name}`).size),
        [5100, 5100, 5100],
      )
      assert.ok(numberOf(result, 'acknowledged.p50') > 0)
      assert.ok(pace[0] === '-g' || numberOf(result, 'seconds') >= 0.05)
    }
  })

  test('the latency generator receives every record, and excludes the warm-up from its samples', async (context) => {
    if (lacks(context)) return
    const topic = 'latency'
    const frame = produceFrame({ topic, partition: 0, acks: -1, recordCount: 1, valueBytes: 1024, timestampMs: 0 })
    const result = await bench.generate('latency', [
      ...['-b', broker.bootstrap, '-p', bench.write(frame), '-f', bench.write(fetchFrame(topic))],
      ...[
        '-e',
        produceErrorAt(topic),
        '-o',
        fetchOffsetAt(topic),
        '-E',
        fetchErrorAt(topic),
        '-R',
        fetchRecordsAt(topic),
      ],
      ...['-r', 500, '-w', 0.1, '-t', 0.2],
    ])
    assert.equal(numberOf(result, 'records'), 100)
    const times = ['p50', 'p99', 'p999', 'max'].map((name) => numberOf(result, `fetched.${name}`))
    assert.ok(times[0]! > 0)
    assert.deepEqual(
      times,
      times.toSorted((left, right) => left - right),
    )
  })

  test('the steady generator measures every record after its warm-up, in the order of sending', async (context) => {
    if (lacks(context, RDKAFKA)) return
    const path = bench.newPath()
    const load = { topics: ['steady', 'steady2'], partitions: 2, perSecond: 1000, valueBytes: 100, seconds: 0.2 }
    const options = ['-k', 7, '-o', path]
    const result = await produceSteadily(bench, {
      ...load,
      bootstrap: broker.bootstrap,
      uncountedSeconds: 0.1,
      options,
    })
    const times = new Float64Array(new Uint8Array(readFileSync(path)).buffer)
    const [acknowledged, late] = [times.subarray(0, 200), times.subarray(200)]
    assert.deepEqual([numberOf(result, 'records'), late.length], [200, 200])
    assert.ok(acknowledged.every((ms, record) => ms > late[record]! && late[record]! >= 0))
    assert.equal(Math.max(...acknowledged).toFixed(4), numberOf(result, 'acknowledged.max').toFixed(4))
    assert.ok(numberOf(result, 'fetched.p50') > numberOf(result, 'late.p50'))
    await using client = await openClient({ bootstrap: broker.bootstrap })
    const [end] = await listOffsets(client, [{ topic: 'steady2', partition: 1, at: 'end' }])
    assert.equal(end!.offset, 1 + 300 / 4)
  })

  for (const [operation, written] of [
    // A transaction writes a record and a marker to each partition.
    ['transaction', 2],
    ['send', 1],
    ['commit', 0],
  ] as const) {
    test(`the generator of waits completes each ${operation} that it counts`, async (context) => {
      if (lacks(context, RDKAFKA)) return
      const target = { bootstrap: broker.bootstrap, topic: operation, partitions: 2 }
      await using client = await openClient({ bootstrap: broker.bootstrap })
      await createTopics(client, [{ name: operation, partitions: 2, replicationFactor: 1 }])
      const load = { ...target, operation, count: 2, valueBytes: 100, callers: 1 }
      await using callers = await connectCallers(bench, { ...load, client: 'librdkafka' })
      const { operations } = (await callers.repeat(0.1)) as { operations: number }
      const committed = async () => {
        const group = (await listGroups(client)).find(({ groupId }) => groupId.startsWith(`${operation}-`))
        return group === undefined ? [] : (await listGroupOffsets(client, group.groupId)).map(({ offset }) => offset)
      }
      // The first operation is not counted, and the last markers follow the response.
      const total = operations + 1
      const offsets = { transaction: [2 * total], send: [], commit: [total, total] }[operation]
      const places = [0, 1].map((partition) => ({ topic: operation, partition, at: 'end' as const }))
      await waitUntil('all records and offsets', async () => {
        const ends = (await listOffsets(client, places)).map(({ offset }) => offset)
        return isDeepStrictEqual([ends, await committed()], [[written * total, written * total], offsets])
      })
    })
  }

  test('the C code compiles without warnings', async (context) => {
    if (lacks(context, RDKAFKA)) return
    const sources = readdirSync(loadDirectory).filter(
      (name) => name.endsWith('.c') && existsSync(`/usr/include/${OPTIONAL_HEADERS[name] ?? 'stdio.h'}`),
    )
    const flags = ['-fsyntax-only', '-Wall', '-Wextra', '-Wpedantic', '-Werror']
    for (const name of sources) await compileC([...flags, `${loadDirectory}${name}`])
  })
})
