import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { StreamsApp } from '../index.ts'
import { AppFixture, LEFT, pair, RIGHT } from '../testing/app-fixture.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

test('a global table is loaded before the first record, may exceed the cache, and follows its topic on each instance', () =>
  RuntimeFixture.run(async (fixture) => {
    const names = new TypedTopic('names', { value: formats.text })
    await createTopics(fixture.client, [{ name: names.name, partitions: 3 }])
    await using producer = new Producer(fixture.client)
    await producer.sendBatch(
      names.name,
      Array.from({ length: 2000 }, (_, id) => ({ key: `id ${id}`, value: `name ${id}` })),
    )
    await fixture.send(['0', '1999', 'unknown'])
    const app = new StreamsApp({ id: 'app' })
    const table = app.globalTable('names', names)
    app
      .stream(WORDS)
      .join('named', table, { on: (id) => `id ${id}`, combine: (_, name) => name })
      .to(COUNTS)
    await using first = await app.start({ ...fixture.options(), cacheBytesMax: 10_000 })
    assert.deepEqual(await fixture.untilOutput(2), ['0=name 0', '1999=name 1999'])
    await using second = await app.start(fixture.options('second'))
    await producer.send(names.name, { key: 'id 0', value: null })
    await fixture.broker.time.sleep(500)
    for (const reader of [first.query(table), second.query(table)]) {
      assert.deepEqual([await reader.get('id 0'), await reader.get('id 1')], [null, 'name 1'])
      assert.equal((await Array.fromAsync(reader.entries())).length, 1999)
    }
    assert.match(first.prometheus(), /^ottla_streams_processed_records_total{application="app"} 3$/m)
    assert.match(
      first.prometheus(),
      /^ottla_streams_lag_records{application="app",topic="words",partition="\d",status="running"} 0$/m,
    )
  }))

test('a global table has the newest row of a key that has moved to another partition', () =>
  RuntimeFixture.run(async (fixture) => {
    const names = new TypedTopic('names', { value: formats.text })
    await createTopics(fixture.client, [{ name: names.name, partitions: 2 }])
    await using producer = new Producer(fixture.client)
    const writes = [
      ['a', 'old', 1],
      ['b', 'old', 1],
      ['c', 'old', 0],
      ['a', 'new', 0],
      ['b', null, 0],
      ['c', 'new', 1],
    ] as const
    for (const [timestampMs, [key, value, partition]] of writes.entries())
      await producer.send(names.name, { key, value, partition, timestampMs })
    const app = new StreamsApp({ id: 'app' })
    const table = app.globalTable('names', names)
    app.stream(WORDS).to(COUNTS)
    await using running = await app.start(fixture.options())
    await fixture.send(['loaded'])
    await fixture.untilOutput(1)
    assert.deepEqual(await Promise.all(['a', 'b', 'c'].map((key) => running.query(table).get(key))), [
      'new',
      null,
      'new',
    ])
  }))

test('a left join with a global table keeps the key of the record, whatever the partition of the row', async () => {
  const fixture = new AppFixture(
    (app) => app.stream(LEFT).leftJoin('join', app.globalTable('rows', RIGHT), { on: String, combine: pair }),
    { partitions: { l: 2, r: 5 } },
  )
  assert.equal(await fixture.send('l:k:a:1 r:a:A:9 l:k:a:2 r:a:-:9 l:k:a:3'), 'k=a+null@1 k=a+A@2 k=a+null@3')
})

test('an undecodable row of a global table is an error that names it, unless it may be skipped', async () => {
  const send = (undecodable: 'fail' | 'skip') => {
    const app = new StreamsApp({ id: 'app' })
    app.stream(LEFT)
    app.globalTable('rows', new TypedTopic('r', { value: formats.json() }), { undecodable })
    return app.test().send(RIGHT, { key: 'a', value: '{' })
  }
  await assert.rejects(send('fail'), { name: 'ProcessingError', topic: 'r', offset: 0, key: 'a' })
  await send('skip')
})
