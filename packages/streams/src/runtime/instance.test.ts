import assert from 'node:assert/strict'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { listOffsets } from '@ottla/client'
import { createPartitions, createTopics, deleteRecords, describeGroups } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { type RunningStreams, StreamsApp, tumbling } from '../index.ts'
import { textTopic } from '../testing/app-fixture.ts'
import { COUNTS, counting, openClientOn, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'
import { progressLine } from './run.ts'

const until = 'end'
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

function statusesOf(running: RunningStreams): string[] {
  return running.metrics().tasks.map(({ status }) => status)
}

test('a restarted instance resumes from its state directory, and restores an empty directory from the changelog', () =>
  RuntimeFixture.run(async (fixture) => {
    const restored: number[] = []
    for (const directory of ['first', 'first', 'second']) {
      await fixture.send(['a', 'a'])
      restored.push((await counting().app.run({ ...fixture.options(directory), until })).restoredRecords)
    }
    assert.deepEqual(await fixture.output(), ['a=1', 'a=2', 'a=3', 'a=4', 'a=5', 'a=6'])
    assert.deepEqual(restored, [0, 0, 2])
    assert.ok(fixture.events.some(({ type }) => type === 'restored'))
  }))

test('rebuilds local state that is older than the changelog’s tombstone retention', () =>
  RuntimeFixture.run(async (fixture) => {
    for (const directory of ['first', 'second']) {
      await fixture.send(['a'])
      await counting().app.run({ ...fixture.options(directory), until })
    }
    fixture.broker.time.jumpWall(25 * 60 * 60 * 1000)
    const discardsOf = async (directory: string): Promise<number> => {
      await counting().app.run({ ...fixture.options(directory), until })
      return fixture.events.splice(0).filter(({ type }) => type === 'copy-discarded').length
    }
    assert.deepEqual([await discardsOf('second'), await discardsOf('first')], [0, 1])
  }))

test("a restore includes the commits that follow a zombie's open transaction", () =>
  RuntimeFixture.run(async (fixture) => {
    const { app } = counting()
    await using first = await app.start(fixture.options('first'))
    await fixture.until(() => statusesOf(first).every((status) => status === 'running'))
    await using zombie = new Producer(fixture.client, { transactionalId: 'zombie' })
    const written = deferred<void>()
    const aborting = zombie.transaction(async (transaction) => {
      const records = [0, 1].map((partition) => ({ partition, key: 'zombie', value: 'uncommitted' }))
      await transaction.sendBatch(app.compile().stores[0]!.changelogTopic, records)
      written.resolve()
      await fixture.broker.time.sleep(3_000)
      throw new Error('The zombie is fenced')
    })
    const aborted = assert.rejects(aborting, /fenced/)
    await written.promise
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    await first.close()
    await fixture.send(['a'])
    await app.run({ ...fixture.options('second'), until })
    await aborted
    assert.deepEqual(await fixture.output(), ['a=1', 'a=2'])
  }))

test('produces the same results when the state does not fit into the cache', () =>
  RuntimeFixture.run(async (fixture) => {
    const keys = Array.from({ length: 1500 }, (_, index) => `key ${index}`)
    await fixture.send([...keys, ...keys])
    const { cacheBytes } = await counting().app.run({ ...fixture.options(), until, cacheBytesMax: 10_000 })
    assert.ok(cacheBytes <= 10_000)
    assert.deepEqual(await fixture.output(), keys.flatMap((key) => [`${key}=1`, `${key}=2`]).sort())
  }))

test('each instance serves queries of all partitions, and a standby takes over without a restore', () =>
  RuntimeFixture.run(async (fixture) => {
    const [first, second] = [counting(), counting()]
    await using leaving = await first.app.start({ ...fixture.options('first'), standbys: 1 })
    await using staying = await second.app.start({ ...fixture.options('second'), standbys: 1 })
    await fixture.send(KEYS)
    await fixture.untilOutput(KEYS.length)
    assert.deepEqual(statusesOf(staying), ['running', 'standby'])
    for (const reader of [leaving.query(first.totals), staying.query(second.totals)]) {
      assert.deepEqual(await Promise.all([...KEYS, 'z'].map((key) => reader.get(key))), [...KEYS.map(() => 1), null])
    }
    await leaving.close()
    const { restoredRecords } = staying.metrics()
    await fixture.send(KEYS)
    assert.deepEqual(
      await fixture.untilOutput(2 * KEYS.length),
      KEYS.flatMap((key) => [`${key}=1`, `${key}=2`]),
    )
    assert.ok(restoredRecords > 0)
    assert.equal(staying.metrics().restoredRecords, restoredRecords)
  }))

test('a query does not see uncommitted state', () =>
  RuntimeFixture.run(async (fixture) => {
    const { app, totals } = counting()
    await using running = await app.start({ ...fixture.options(), commitIntervalMs: 2_000 })
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    await fixture.send(['a'])
    await fixture.until(() => running.metrics().processedRecords === 2)
    assert.equal(await running.query(totals).get('a'), 1)
  }))

test('a query reflects all committed output, even if the commit response is delayed', () =>
  RuntimeFixture.run(async (fixture) => {
    const { app, totals } = counting()
    await using client = await openClientOn(fixture.broker, 'instance')
    await using running = await app.start({ ...fixture.options(), kafka: { client: async () => client } })
    fixture.broker.network.delay('broker', 'instance', () => 300)
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    assert.equal(await running.query(totals).get('a'), 1)
  }))

test('an instance that cannot reach the coordinator stops serving queries when its session may have expired', () =>
  RuntimeFixture.run(async (fixture) => {
    const { app, totals } = counting()
    const { network, time } = fixture.broker
    await using running = await app.start({ ...fixture.options(), sessionTimeoutMs: 6_000, queryTimeoutMs: 5_000 })
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    network.cut('client')
    assert.equal(await running.query(totals).get('a'), 1)
    await time.sleep(6_000)
    await assert.rejects(running.query(totals).get('a'), /no instance responded/)
    network.heal('client')
    await fixture.until(
      async () =>
        (await running
          .query(totals)
          .get('a')
          .catch(() => null)) === 1,
    )
  }))

test('a graceful shutdown waits for the handlers in flight, commits their results, and leaves the group', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    const begun = deferred<void>()
    const slow = async (word: string): Promise<string> => {
      begun.resolve()
      await fixture.broker.time.sleep(300)
      return word
    }
    app.stream(WORDS).map(slow).to(COUNTS)
    const running = await app.start(fixture.options())
    await fixture.send(['a'])
    await begun.promise
    await running.close()
    await running.closed
    assert.deepEqual(await fixture.output(), ['a=a'])
    assert.deepEqual((await describeGroups(fixture.client, ['app']))[0]!.members, [])
  }))

test('a handler error stops the instance, and the next instance processes the uncommitted records exactly once', () =>
  RuntimeFixture.run(async (fixture) => {
    const { app, words } = counting()
    let count = 0
    words.forEach(() => void assert.ok(++count < 2, 'The handler has a bug'))
    await fixture.send(['a', 'a'])
    await assert.rejects(app.run(fixture.options()), /offset 1 of "words-\d": The handler has a bug/)
    await counting().app.run({ ...fixture.options(), until })
    assert.deepEqual(await fixture.output(), ['a=1', 'a=2'])
  }))

for (const [what, handler, message] of [
  ['a rejection without a reason', () => Promise.reject(), /key 'a' at offset 0 of "words-\d": undefined was thrown/],
  ['a rejection with a plain object', () => Promise.reject({ status: 500 }), /status: 500/],
  [
    'an error of its own SQLite database',
    async () => new DatabaseSync(':memory:').exec('nonsense'),
    /: near "nonsense"/,
  ],
] as const) {
  test(`the instance fails if an asynchronous handler ends with ${what}`, () =>
    RuntimeFixture.run(async (fixture) => {
      const { app, words } = counting()
      words.forEach(handler)
      await fixture.send(['a'])
      await assert.rejects(app.run(fixture.options()), { message })
    }))
}

for (const place of ['handler', 'time', 'onEvent']) {
  test(`the failure shows a plain object that is thrown synchronously by ${place}`, () =>
    RuntimeFixture.run(async (fixture) => {
      const callback = (name: string) => (): number => {
        if (name === place) throw Object.assign(Object.create(null), { status: 500 })
        return 0
      }
      const app = new StreamsApp({ id: 'app' })
      app.stream(WORDS, { time: callback('time') }).forEach(callback('handler'))
      await fixture.send(['a'])
      await assert.rejects(app.run({ ...fixture.options(), until, onEvent: callback('onEvent') }), /status: 500/)
    }))
}

test('a bounded run closes its windows after a repartition, and purges the repartition topic', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    const windows = app
      .stream(WORDS)
      .groupBy(() => 'all')
      .window(tumbling('1d', { grace: 0 }))
      .count('daily')
    windows
      .final()
      .map(({ value }) => String(value))
      .to(COUNTS)
    await fixture.send(KEYS)
    const metrics = await app.run({ ...fixture.options(), until })
    assert.deepEqual(await fixture.output(), ['all=6'])
    const topology = app.compile()
    assert.equal(progressLine(metrics, { topology, elapsedMs: 2_000 }), `[${'#'.repeat(24)}] 100%  6 records in 2 s`)
    const queries = (['beginning', 'end'] as const).map((at) => ({
      topic: topology.repartitionTopics[0]!,
      partition: 0,
      at,
    }))
    const [start, end] = await listOffsets(fixture.client, queries)
    assert.ok(end!.offset > 0)
    assert.equal(start!.offset, end!.offset)
  }))

test('records whose output the broker rejects are neither committed nor purged from their repartition topic', () =>
  RuntimeFixture.run(async (fixture) => {
    await createTopics(fixture.client, [{ name: 'compacted', configs: { 'cleanup.policy': 'compact' } }])
    const run = (key: string | null) => {
      const app = new StreamsApp({ id: 'app' })
      const counts = app
        .stream(WORDS)
        .groupBy((word) => word)
        .count('n')
        .updates()
        .map(String)
      counts.to(COUNTS)
      counts.keyBy(() => key).to(textTopic('compacted'))
      return app.run({ ...fixture.options(), until })
    }
    await fixture.send(KEYS)
    await assert.rejects(run(null), { error: 'INVALID_RECORD' })
    assert.deepEqual(await fixture.output(), [])
    await run('valid')
    assert.deepEqual(
      await fixture.output(),
      KEYS.map((key) => `${key}=1`),
    )
  }))

test('a bounded run is rejected while the application is running', () =>
  RuntimeFixture.run(async (fixture) => {
    await using _ = await counting().app.start(fixture.options())
    await assert.rejects(counting().app.run({ ...fixture.options('second'), until }), { code: 'application-running' })
  }))

test('skips input that was deleted before it was processed only if onOutOfRange allows it', () =>
  RuntimeFixture.run(async (fixture) => {
    await fixture.send(['a'])
    await counting().app.run({ ...fixture.options(), until })
    await fixture.send(['a'])
    await deleteRecords(
      fixture.client,
      [0, 1].map((partition) => ({ topic: WORDS.name, partition, beforeOffset: 'end' })),
    )
    await fixture.send(['a'])
    await assert.rejects(counting().app.run({ ...fixture.options(), until }), { code: 'input-out-of-range' })
    await counting().app.run({ ...fixture.options(), until, onOutOfRange: 'beginning' })
    assert.deepEqual(await fixture.output(), ['a=1', 'a=2'])
  }))

test('processes new partitions of a repartitioned input topic without a restart', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    app
      .stream(WORDS)
      .groupBy((word) => word)
      .count('totals')
      .updates()
      .map(String)
      .to(COUNTS)
    await using running = await app.start(fixture.options())
    await fixture.send(KEYS)
    await createPartitions(fixture.client, [{ name: WORDS.name, total: 5 }])
    await fixture.until(() => running.metrics().tasks.length === 7)
    await fixture.send(KEYS)
    assert.deepEqual(
      await fixture.untilOutput(2 * KEYS.length),
      KEYS.flatMap((key) => [`${key}=1`, `${key}=2`]),
    )
  }))

test('accepts an odd transaction timeout', () =>
  RuntimeFixture.run(async (fixture) => {
    await fixture.send(['a'])
    await counting().app.run({ ...fixture.options(), until, transactionTimeoutMs: 9_999 })
    assert.deepEqual(await fixture.output(), ['a=1'])
  }))

test('rejects an invalid option before creating anything', () =>
  RuntimeFixture.run(async (fixture) => {
    const start = (options: object) => counting().app.start({ ...fixture.options(), ...options })
    await assert.rejects(start({ standby: 1 }), /has no option "standby": did you mean "standbys"/)
    await assert.rejects(start({ commitIntervalMs: '1s' }), /commitIntervalMs must be a non-negative integer/)
    await assert.rejects(start({ confirmChange: ['totals'] }), /confirmChange must be a string/)
    await assert.rejects(start({ stateDirectory: undefined }), /stateDirectory must be the path/)
  }))

test('a rebalance rolls back slow handlers instead of evicting the instance from the group', () =>
  RuntimeFixture.run(async (fixture) => {
    const service = deferred<void>()
    const app = new StreamsApp({ id: 'app' })
    let callCount = 0
    app
      .stream(WORDS)
      .map((word) => (callCount++ === 0 ? service.promise.then(() => word) : word))
      .to(COUNTS)
    await fixture.send(KEYS)
    await using first = await app.start(fixture.options('first'))
    await fixture.until(() => callCount > 0)
    await using second = await app.start(fixture.options('second'))
    assert.deepEqual(
      await fixture.untilOutput(KEYS.length),
      KEYS.map((key) => `${key}=${key}`),
    )
    assert.deepEqual([first.metrics().rollbacks, statusesOf(first), statusesOf(second)], [1, ['running'], ['running']])
    service.resolve()
  }))

test('a query lists large rows that are stored on another instance', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    const rows = app
      .stream(WORDS)
      .map((word) => word.repeat(400_000))
      .toTable('rows')
    await using first = await app.start(fixture.options('first'))
    await using second = await app.start(fixture.options('second'))
    await fixture.send(KEYS)
    for (const running of [first, second]) {
      await fixture.until(async () => (await Array.fromAsync(running.query(rows).entries())).length === KEYS.length)
    }
  }))

test('an instance that has lost its tasks rejoins even if the new owner has purged their repartition topic', () =>
  RuntimeFixture.run(async (fixture) => {
    const { network, time } = fixture.broker
    const regrouping = (): StreamsApp => {
      const app = new StreamsApp({ id: 'app' })
      app.stream(WORDS).groupBy(String).count('totals').updates().map(String).to(COUNTS)
      return app
    }
    await using client = await openClientOn(fixture.broker, 'instance')
    const options = { ...fixture.options(), kafka: { client: async () => client }, sessionTimeoutMs: 6_000 }
    await using running = await regrouping().start(options)
    await fixture.send(['a'])
    await fixture.untilOutput(1)
    await time.sleep(500)
    network.cut('instance')
    const successor = await regrouping().start(fixture.options('second'))
    await fixture.send(['a', 'a'])
    await fixture.untilOutput(3)
    await successor.close()
    // The slow link lets a fetch fail before the instance has rejoined.
    network.delay('broker', 'instance', () => 300)
    network.heal('instance')
    await fixture.send(['a'])
    await Promise.race([running.closed, fixture.untilOutput(4)])
    assert.deepEqual(await fixture.output(), ['a=1', 'a=2', 'a=3', 'a=4'])
  }))

for (const role of ['an active task', 'a standby', 'a restarted instance']) {
  test(`${role} does not keep a row whose tombstone was compacted while the instance was cut off`, () =>
    RuntimeFixture.run(async (fixture) => {
      const { network, time } = fixture.broker
      const app = new StreamsApp({ id: 'app' })
      const rows = app.table('rows', WORDS)
      const topicConfigs = { 'delete.retention.ms': '10000', 'segment.ms': '1000', 'min.cleanable.dirty.ratio': '0' }
      const settings = { sessionTimeoutMs: 6_000, standbys: 1, topicConfigs }
      const startOther = () => app.start({ ...fixture.options('second'), ...settings })
      await using producer = new Producer(fixture.client)
      await using client = await openClientOn(fixture.broker, 'instance')
      const options = { ...fixture.options(), ...settings, kafka: { client: async () => client } }
      let other = role === 'a standby' ? await startOther() : null
      let running = await app.start(options)
      await fixture.send(KEYS)
      await time.sleep(2_000)
      network.cut('instance')
      other ??= await startOther()
      await producer.sendBatch(
        WORDS.name,
        KEYS.map((key) => ({ key, value: null })),
      )
      const laterKeys = KEYS.map((key) => `later ${key}`)
      for (let round = 0; round < 8; round++) {
        await time.sleep(10_000)
        await fixture.send(laterKeys)
      }
      await other.close()
      if (role === 'a restarted instance') await running.close()
      network.heal('instance')
      if (role === 'a restarted instance') running = await app.start(options)
      const keys = await Array.fromAsync(running.query(rows).entries(), ([key]) => key)
      await running.close()
      assert.deepEqual(keys.sort(), laterKeys)
    }))
}
