/** Tests the expiry of state, list and map state, headers, and the bounds of calendar windows. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIsoTime } from '@ottla/base/time'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { keyId } from '../encoding/keys.ts'
import { calendar, StreamsApp, sum } from '../index.ts'
import { AppFixture, LEFT, OUT, pair, RIGHT } from '../testing/app-fixture.ts'
import { ROWS, type Row } from './tables.ts'

test('a count expires when its key has had no record for the ttl, and emits a tombstone', async () => {
  const fixture = new AppFixture((app) => app.stream(LEFT).groupByKey().count('counts', { ttl: 10 }).updates())
  assert.equal(await fixture.send('l:a:x:0 l:a:x:9 l:b:x:18'), 'a=1@0 a=2@9 b=1@18')
  await fixture.driver.restart()
  assert.equal(await fixture.send('l:b:x:19 l:a:x:20'), 'a=null@19 b=2@19 a=1@20')
  assert.equal(await fixture.end(), '')
})

test('a join does not see an expired row of a table that has had no records since', async () => {
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).leftJoin('join', app.table('rows', RIGHT, { ttl: 10 }), { combine: pair }),
  )
  assert.equal(await fixture.send('r:a:A:0 l:a:x:9 l:a:y:10'), 'a=x+A@9 a=y+null@10')
})

test('a ttl that is added later expires the existing rows, and leaves nothing of expired keys in the stores', async () => {
  const [before, after] = [{}, { ttl: 10 }].map((options) => {
    const app = new StreamsApp({ id: 'test' })
    const records = app.stream(LEFT)
    records.toTable('rows', options)
    records.distinct('firsts', options)
    records.process('lists', {
      ttl: 10,
      onRecord: (value, { list, map }) => void [list('l').push(value), map('m').set(1, 2)],
    })
    return new MemoryCluster(app.compile(), () => 1)
  }) as [MemoryCluster, MemoryCluster]
  for (let index = 0; index < 1500; index++) before.append('l', { key: `old ${index}`, value: 'x', timestampMs: 0 })
  await before.settle()
  Object.assign(after.tasks[0]!, { stores: before.tasks[0]!.stores })
  after.append('l', { key: 'new', value: 'x', timestampMs: 10 })
  await after.settle()
  for (const [name, store] of after.tasks[0]!.stores) {
    const keys = store.range({ from: '\x00', to: '\xff', limit: 10_000 }).map(([key]) => key)
    assert.deepEqual(
      [keys.some((key) => key.includes('old')), keys.some((key) => key.includes('new'))],
      [false, true],
      name,
    )
  }
})

test('the state of process expires after its last record, and its timers remain', async () => {
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).process<number, string>('counts', {
      ttl: 10,
      onRecord(value, { state, timers, list, emit }) {
        state.set((state.get() ?? 0) + 1)
        list('all').push(value)
        if (value === 'timer') timers.after(15)
        emit(`${state.get()} ${list('all').length}`)
      },
      onTimer: ({ state, emit }) => emit(`timer ${state.get()}`),
    }),
  )
  assert.equal(
    await fixture.send('l:a:x:0 l:a:timer:9 l:a:x:30 l:a:x:39'),
    'a=1 1@0 a=2 2@9 a=timer null@24 a=1 1@30 a=2 2@39',
  )
})

test('distinct keeps the key of a record, and remembers an identity for the ttl after its first record', async () => {
  const fixture = new AppFixture((app) => app.stream(LEFT).distinct('ids', { by: (id) => id, ttl: 10 }), {
    partitions: 3,
  })
  assert.equal(await fixture.send('l:a:x:0 l:b:x:9 l:-:y:9 l:c:x:10'), 'a=x@0 null=y@9 c=x@10')
})

test('lists and maps behave like arrays and maps across restarts', async () => {
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).process<never, string>('both', {
      onRecord(value, context) {
        const [list, map] = [context.list<string>('list'), context.map<{ id: string }, number>('map')]
        if (value === 'clear') for (const one of [list, map]) one.clear()
        else if (value === 'shift') map.delete({ id: list.shift()! })
        else {
          list.push(value)
          map.set({ id: value }, (map.get({ id: value }) ?? 0) + 1)
        }
        const entries = map.entries().map(([{ id }, count]) => id + count)
        context.emit(`${[...list.values()]}/${list.at(-1)}/${list.length}/${entries}/${map.size}`)
      },
    }),
  )
  assert.equal(await fixture.send('l:a:x:0 l:b:z:0 l:a:y:0'), 'a=x/x/1/x1/1@0 b=z/z/1/z1/1@0 a=x,y/y/2/x1,y1/2@0')
  await fixture.driver.restart()
  assert.equal(await fixture.send('l:a:y:0 l:a:shift:0'), 'a=x,y,y/y/3/x1,y2/2@0 a=y,y/y/2/y2/1@0')
  assert.equal(await fixture.send('l:a:clear:0 l:b:z:0'), 'a=/undefined/0//0@0 b=z,z/z/2/z2/1@0')
})

test('adding to a long list or a large map writes only the element and the length', async () => {
  const app = new StreamsApp({ id: 'test' })
  app
    .stream(LEFT)
    .process('both', { onRecord: (value, { list, map }) => void [list('l').push(value), map('m').set(value, 1)] })
  const cluster = new MemoryCluster(app.compile(), () => 1)
  for (let index = 0; index < 500; index++) cluster.append('l', { key: 'a', value: `${index}` })
  await cluster.settle()
  cluster.append('l', { key: 'a', value: 'last' })
  cluster.process(cluster.tasks[0]!, 1)
  const values = cluster.tasks[0]!.stores.get('both')!
    .takeChanges()
    .map(({ value }) => String(value))
  assert.deepEqual(values, ['["last"]', '[0,501]', '501', '[1]'])
})

test('the sum of an emptied group has no rounding error', async () => {
  const fixture = new AppFixture((app) =>
    app
      .table('rows', LEFT)
      .groupBy(() => 'g')
      .aggregate('sums', sum(Number))
      .updates(),
  )
  assert.match(await fixture.send('l:a:0.1:1 l:b:0.2:2 l:a:-:3 l:b:-:4'), / g=0@4$/)
})

test('a group keeps its sum if an earlier release has added rows without counting them', async () => {
  const app = new StreamsApp({ id: 'test' })
  const groups = app.table('rows', LEFT).groupBy(() => 'g')
  groups.aggregate('sums', sum(Number)).updates().map(String).to(OUT)
  const cluster = new MemoryCluster(app.compile(), () => 1)
  const send = async (key: string, value: string | null): Promise<void> => {
    cluster.append('l', { key, value })
    await cluster.settle()
  }
  await send('a', '100.5')
  await send('b', '0.25')
  const store = cluster.tasks.at(-1)!.stores.get('sums')!
  store.put(ROWS + keyId('g'), [100.75, 0, 1] satisfies Row)
  await send('a', null)
  assert.equal(String(cluster.records('out').at(-1)!.value), '0.25')
})

test('an emptied group keeps what its aggregator has not subtracted', async () => {
  const additions = { start: () => 0, add: (total: number) => total + 1, subtract: (total: number) => total }
  const fixture = new AppFixture((app) =>
    app
      .table('rows', LEFT)
      .groupBy(() => 'g')
      .aggregate('additions', additions)
      .updates(),
  )
  assert.equal(await fixture.send('l:a:x:1 l:a:y:2 l:a:-:3'), 'g=1@1 g=2@2 g=2@3')
})

for (const operator of ['count', 'process']) {
  test(`a record far in the future neither expires nor prolongs the state of ${operator}`, async () => {
    const fixture = new AppFixture(
      (app) => {
        if (operator === 'count') return app.stream(LEFT).groupByKey().count('counts', { ttl: '1s' }).updates()
        return app.stream(LEFT).process<number, number>('counts', {
          ttl: '1s',
          onRecord(_value, { state, emit }) {
            state.set((state.get() ?? 0) + 1)
            emit(state.get()!)
          },
        })
      },
      { nowMs: 1000 },
    )
    assert.match(await fixture.send(`l:a:x:1 l:a:x:${365 * 86_400_000} l:a:x:2`), /^a=1@1 a=2@\d+ a=3@2$/)
    assert.match(await fixture.send('l:a:x:3000'), /a=1@3000$/)
  })
}

test('setHeaders replaces and removes headers, and keeps the others', async () => {
  const app = new StreamsApp({ id: 'test' })
  app
    .stream(LEFT)
    .setHeaders({ removed: null })
    .setHeaders((value) => ({ changed: value }))
    .to(OUT)
  const driver = app.test()
  await driver.send(LEFT, {
    value: 'new',
    headers: ['kept', 'removed', 'changed'].map((key) => ({ key, value: 'old' })),
  })
  const [record] = await driver.read(OUT)
  assert.deepEqual(
    record!.headers.map(({ key, value }) => `${key}=${value}`),
    ['kept=old', 'changed=new'],
  )
})

for (const [unit, timeZone, time, start, end] of [
  ['day', 'Europe/Berlin', '2026-03-29T12:00Z', '2026-03-28T23:00Z', '2026-03-29T22:00Z'],
  ['day', 'America/Sao_Paulo', '2018-11-04T12:00Z', '2018-11-04T03:00Z', '2018-11-05T02:00Z'],
  ['day', 'America/Havana', '2025-11-02T05:30Z', '2025-11-02T04:00Z', '2025-11-03T05:00Z'],
  ['day', 'Pacific/Apia', '2011-12-30T09:00Z', '2011-12-29T10:00Z', '2011-12-30T10:00Z'],
  ['week', 'Asia/Kolkata', '2026-01-04T18:30Z', '2026-01-04T18:30Z', '2026-01-11T18:30Z'],
  ['month', 'UTC', '2024-02-29T23:59Z', '2024-02-01T00:00Z', '2024-03-01T00:00Z'],
] as const) {
  test(`the calendar ${unit} of ${time} in ${timeZone} closes at ${end}`, async () => {
    const fixture = new AppFixture((app) =>
      app
        .stream(LEFT)
        .groupByKey()
        .window(calendar(unit, { timeZone, grace: 0 }))
        .count('n')
        .final()
        .map((window) => `${window.start} ${window.end}`),
    )
    const [timeMs, startMs, endMs] = [time, start, end].map((text) => parseIsoTime(text.replace('Z', ':00Z'))) as [
      number,
      number,
      number,
    ]
    assert.equal(await fixture.send(`l:a:x:${timeMs} l:a:x:${endMs - 1}`), '')
    assert.equal(await fixture.send(`l:a:x:${endMs}`), `a=${startMs} ${endMs}@${endMs - 1}`)
  })
}
