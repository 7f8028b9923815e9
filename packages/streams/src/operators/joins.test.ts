import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { StreamsApp, sum } from '../index.ts'
import { AppFixture, LEFT, pair, RIGHT } from '../testing/app-fixture.ts'

test('a stream-stream join has inclusive bounds, and emits an unmatched record only after both streams pass its window', async () => {
  const fixture = new AppFixture((app) => {
    const joined = app.stream(LEFT).leftJoin('join', app.stream(RIGHT), { within: 10, grace: 5, combine: pair })
    return joined.merge(joined.late().map((value) => `late ${value}`))
  })
  assert.equal(await fixture.send('l:a:A:100 r:a:1:110 r:a:2:111 l:b:B:111'), 'a=A+1@110')
  assert.equal(await fixture.send('l:-:N:200 r:z:z:126'), 'null=N+null@200')
  assert.equal(await fixture.send('r:z:z:127 r:b:3:121'), 'b=B+null@111 b=late 3@121')
})

test('an outer join supports asymmetric bounds, and finds all matches for a hot key', async () => {
  const within = { before: 0, after: 50 }
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).outerJoin('join', app.stream(RIGHT), { within, grace: 0, combine: pair }),
  )
  const times = Array.from({ length: 40 }, (_, index) => 30 + index)
  await fixture.send(`r:a:early:29 ${times.map((time) => `l:a:${time}:${time}`).join(' ')}`)
  assert.equal(await fixture.send('r:b:B:30'), 'a=null+early@29')
  const pairs = times.slice(1).map((time) => `a=${time}+R@81`)
  assert.equal(await fixture.send('r:a:R:81'), ['b=null+B@30', ...pairs].join(' '))
  assert.equal(await fixture.end(), 'a=30+null@30')
})

test('a stream-table join uses the latest value of a plain table, and the value at event time of a versioned table', async () => {
  const joining = (options: { history?: number }) =>
    new AppFixture((app) => app.stream(LEFT).leftJoin('join', app.table('rows', RIGHT, options), { combine: pair }))
  const input = 'r:a:old:10 r:a:new:30 l:a:A:20 r:a:stale:5 l:a:B:40 r:a:-:50 l:a:C:45 l:a:D:50'
  assert.equal(await joining({}).send(input), 'a=A+new@20 a=B+stale@40 a=C+null@45 a=D+null@50')
  assert.equal(await joining({ history: 1000 }).send(input), 'a=A+old@20 a=B+new@40 a=C+new@45 a=D+null@50')
})

test('a versioned table retains the version in effect at the start of its history retention', async () => {
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).leftJoin('join', app.table('rows', RIGHT, { history: 100 }), { combine: pair }),
  )
  await fixture.send('r:a:1:10 r:a:2:20 r:a:3:150 r:b:1:200 r:a:late:99')
  assert.equal(await fixture.send('l:a:A:100 l:a:B:15'), 'a=A+late@100 a=B+null@15')
  // A version that was replaced before the history begins must not stand in for an expired one.
  assert.equal(await fixture.send('r:a:obsolete:5 l:a:C:15'), 'a=C+null@15')
})

test('a stream-table join repartitions the stream with the table’s key format', async () => {
  const users = new TypedTopic('users', { key: formats.json<string>(), value: formats.text })
  const fixture = new AppFixture(
    (app) => app.stream(LEFT).join('join', app.table('users', users), { on: (value) => value, combine: pair }),
    { partitions: { l: 2, users: 7 } },
  )
  await fixture.driver.send(
    users,
    ['u', 'v', 'w'].map((key) => ({ key, value: key.toUpperCase() })),
  )
  assert.equal(await fixture.send('l:a:u:1 l:b:v:2 l:c:w:3 l:d:x:4'), 'u=u+U@1 v=v+V@2 w=w+W@3')
})

test('co-partitions and joins two tables whose key formats differ', async () => {
  const users = new TypedTopic('users', { key: formats.json<string>(), value: formats.text })
  const fixture = new AppFixture(
    (app) => app.table('l', LEFT).join('join', app.table('users', users), { combine: pair }).updates(),
    {
      partitions: 7,
    },
  )
  await fixture.driver.send(
    users,
    ['u', 'v', 'w'].map((key) => ({ key, value: key.toUpperCase() })),
  )
  assert.equal(await fixture.send('l:u:1:1 l:v:2:2 l:w:3:3'), 'u=1+U@1 v=2+V@2 w=3+W@3')
})

test('a join of two views of the same table deletes its result when the row is deleted', async () => {
  const fixture = new AppFixture((app) => {
    const rows = app.table('rows', LEFT)
    return rows
      .join(
        'join',
        rows.map((value) => value.length),
        { combine: pair },
      )
      .updates({ coalesce: true })
  })
  assert.equal(await fixture.send('l:a:xy:1 l:a:-:2 l:a:-:3'), 'a=xy+2@1 a=null@2')
})

test('a foreign-key join updates its result when either table changes', async () => {
  const on = (value: string) => (value === 'none' ? null : value)
  const fixture = new AppFixture(
    (app) => app.table('l', LEFT).join('join', app.table('r', RIGHT), { on, combine: pair }).updates(),
    {
      partitions: { l: 1, r: 3 },
    },
  )
  assert.equal(await fixture.send('l:o1:c1:1 r:c1:Ann:2 l:o2:c1:3'), 'o1=c1+Ann@2 o2=c1+Ann@3')
  assert.equal(await fixture.send('r:c1:Bea:4 l:o1:c2:5 r:c1:-:6'), 'o1=c1+Bea@4 o2=c1+Bea@4 o1=null@5 o2=null@6')
  assert.equal(
    await fixture.send('r:c2:Cy:7 l:o1:none:8 r:c2:Di:9 l:o1:c2:9 l:o1:-:10'),
    'o1=c2+Cy@7 o1=null@8 o1=c2+Di@9 o1=null@10',
  )
})

test('a right-table update propagates to left rows whose JSON keys have unsorted properties', async () => {
  type Key = { order: number; line: number }
  const key = { ...formats.json<Key>(), encode: (one: Key) => JSON.stringify(one, ['order', 'line']) }
  const lines = new TypedTopic('lines', { key, value: formats.text })
  const books = new TypedTopic('books', { value: formats.text })
  const titles = new TypedTopic('titles', { key, value: formats.text })
  const app = new StreamsApp({ id: 'app' })
  app
    .table('lines', lines)
    .join('join', app.table('books', books), { on: (book) => book, combine: (_, title) => title })
    .updates()
    .to(titles)
  const driver = app.test({ partitions: 4 })
  const rows = Array.from({ length: 12 }, (_, order) => ({ key: { order, line: 1 }, value: 'b1' }))
  await driver.send(lines, rows)
  await driver.restart()
  await driver.send(books, { key: 'b1', value: 'Emma' })
  assert.deepEqual(
    (await driver.read(titles)).map((record) => JSON.stringify(record.key)).sort(),
    rows.map((row) => JSON.stringify(row.key)).sort(),
  )
})

test('regrouping a table subtracts the old value, and emits a single update if the row stays in its group', async () => {
  const fixture = new AppFixture((app) =>
    app
      .table('rows', LEFT)
      .groupBy((value) => value[0])
      .aggregate(
        'sums',
        sum((value) => Number(value[1])),
      )
      .updates(),
  )
  assert.equal(await fixture.send('l:o:a1:1 l:o:a2:2 l:o:b3:3 l:o:-:4'), 'a=1@1 a=2@2 a=0@3 b=3@3 b=0@4')
})

test('regrouping subtracts the old value of an accumulator that is modified in place', async () => {
  const add = (list: string[], value: string): string[] => (list.push(value) > 0 ? list : [])
  const fixture = new AppFixture((app) => {
    const lists = app
      .stream(LEFT)
      .groupByKey()
      .aggregate('lists', { start: (): string[] => [], add })
    return lists
      .groupBy(() => 'all')
      .aggregate(
        'total',
        sum((list) => list.length),
      )
      .updates()
  })
  await fixture.driver.send(
    LEFT,
    ['x', 'y', 'z'].map((value) => ({ key: 'a', value })),
  )
  assert.equal(await fixture.output(), 'all=1@0 all=2@0 all=3@0')
})

test('rejects joining topics with different partition counts', () => {
  const app = new StreamsApp({ id: 'test' })
  app.stream(LEFT).join('join', app.table('rows', RIGHT), { combine: pair })
  assert.throws(() => app.test({ partitions: { l: 2, r: 3 } }), /same number of partitions, but "l" has 2, "r" has 3/)
})
