import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { currentSnapshot, type TableMetadata } from '../format/metadata.ts'
import { openTables } from '../table/open-tables.ts'
import { intercepted, Lake, mergeFiles, OPEN, range } from '../testing/lake.ts'

const HINT = 'orders/metadata/version-hint.text'

async function textOf(lake: Lake, key: string): Promise<string> {
  return String((await lake.store.get(key, { position: 0, bytesMax: 1e6 })).content)
}

test('old versions are deleted, and a hint that lags, is ahead or is missing is repaired', async () => {
  const lake = new Lake()
  const table = await lake.open()
  await lake.add(table, 29)
  assert.deepEqual([await textOf(lake, HINT), (await lake.keys('orders/metadata/v')).length], ['30', 22])
  assert.equal(
    (await lake.metadata())['metadata-log']![0]!['metadata-file'],
    's3://lake/orders/metadata/v10.metadata.json',
  )
  for (const hint of ['3', '99', 'text', null]) {
    await (hint === null ? lake.store.delete([HINT]) : lake.store.put(HINT, bytesSource(Buffer.from(hint))))
    assert.deepEqual([...(await lake.open()).state.offsets], [[0, 29]])
    assert.equal(await textOf(lake, HINT), '30')
  }
})

for (const [step, outcome] of [
  ['v2.metadata.json', 'superseded'],
  ['version-hint.text', 'committed'],
] as const) {
  test(`a writer that stalls at ${step} until its version is deleted changes nothing`, async () => {
    const lake = new Lake()
    const other = await lake.open()
    const [reached, released] = [deferred<void>(), deferred<void>()]
    const store = intercepted(lake.store, async (call, what) => {
      if (what === `put orders/metadata/${step}`) await Promise.all([reached.resolve(), released.promise])
      return await call()
    })
    const stalled = await (await lake.tables({ store })).open('orders', OPEN)
    const append = stalled.append(await lake.prepare(stalled, 1))
    await reached.promise
    await other.refresh()
    await lake.add(other, 30)
    const [hint, rows] = [await textOf(lake, HINT), await lake.rows()]
    released.resolve()
    assert.equal(await append, outcome)
    assert.deepEqual(
      [await textOf(lake, HINT), await lake.rows(), stalled.state.offsets],
      [hint, rows, other.state.offsets],
    )
  })
}

for (const isRecreated of [false, true]) {
  test(`a commit in flight does not bring back a table that was ${isRecreated ? 'recreated' : 'deleted'}`, async () => {
    const lake = new Lake()
    const store = intercepted(lake.store, async (call, what) => {
      if (what === 'put orders/metadata/v5.metadata.json') {
        await lake.store.delete(await lake.keys('orders'))
        if (isRecreated) await lake.add(await lake.open(), 1)
      }
      return await call()
    })
    const table = await (await lake.tables({ store })).open('orders', OPEN)
    await assert.rejects(lake.add(table, 4), { failure: 'unusable', message: /it was dropped/ })
    if (isRecreated) assert.equal(await textOf(lake, HINT), '2')
    await lake.add(await lake.open(), 1)
    assert.deepEqual(await lake.rows(), isRecreated ? [0, 1] : [0])
  })
}

test('a commit stays if only the version before it is deleted', async () => {
  const lake = new Lake()
  const store = intercepted(lake.store, async (call, what) => {
    const result = await call()
    if (what === 'put orders/metadata/v3.metadata.json') await lake.store.delete(['orders/metadata/v2.metadata.json'])
    return result
  })
  await lake.add(await (await lake.tables({ store })).open('orders', OPEN), 2)
  assert.deepEqual([await textOf(lake, HINT), await lake.rows()], ['3', [0, 1]])
})

test("other engines' fields and 64-bit ids survive commits, also in compressed metadata", async () => {
  const lake = new Lake()
  const table = await lake.open()
  await lake.add(table, 1)
  await lake.rewrite()
  const id = currentSnapshot(await lake.metadata())!['snapshot-id']
  const foreign = {
    future: [2n ** 60n + 1n, 1.5, '12345678901234567890'],
    statistics: [{ 'snapshot-id': id, path: 'x' }],
  }
  await lake.edit(({ refs }) => ({ ...foreign, refs: { main: { ...refs['main']!, 'min-snapshots-to-keep': 7 } } }))
  await lake.setProperties({ 'write.metadata.compression-codec': 'gzip' })
  await lake.add(table, 1)
  const metadata = (await lake.metadata()) as TableMetadata & typeof foreign
  assert.deepEqual({ future: metadata.future, statistics: metadata.statistics }, foreign)
  assert.deepEqual(
    [currentSnapshot(metadata)!['parent-snapshot-id'], metadata.refs['main']!['min-snapshots-to-keep']],
    [id, 7],
  )
  assert.deepEqual(await lake.keys('orders/metadata/v6'), ['orders/metadata/v6.gz.metadata.json'])
})

test('damaged metadata stops the table, and is not taken for a missing one', async () => {
  const lake = new Lake()
  await lake.add(await lake.open(), 1)
  for (const text of ['', '{', 'null', '{}']) {
    await lake.store.put('orders/metadata/v2.metadata.json', bytesSource(Buffer.from(text)))
    await assert.rejects(lake.open(), { failure: 'unusable', message: /Cannot read s3:.*v2.metadata.json/ })
  }
})

test('a copy of a table is refused, and another spelling of its location is not', async () => {
  const lake = new Lake()
  const table = await lake.open()
  await lake.edit(() => ({ location: 's3a://lake/orders/' }))
  await lake.add(table, 10)
  await table.maintain(mergeFiles)
  assert.deepEqual(await lake.rows(), range(0, 10))
  await lake.edit(() => ({ location: 's3://original/orders' }))
  await assert.rejects(lake.open(), { failure: 'unusable', message: /names its files in s3:\/\/original\/orders/ })
})

test('tables are listed, however many files they have', async () => {
  const lake = new Lake()
  const tables = await lake.tables()
  for (const name of ['a', 'a-b', 'a.b', 'a0']) await tables.open(name, OPEN)
  for (const index of range(0, 2_500))
    await lake.store.put(`${index % 2 ? 'a' : 'Z'}/data/${index}`, bytesSource(Buffer.alloc(0)))
  assert.deepEqual(await tables.list(), ['a', 'a-b', 'a.b', 'a0'])
  for (const name of ['..', 'a/b', 'x'.repeat(201)])
    await assert.rejects(tables.open(name, OPEN), /Cannot use the table name/)
})

test('each store has the URIs that readers know', async () => {
  const cases = [
    ['s3://bucket/lake/?region=eu-1', 's3://bucket/lake/orders', 's3://bucket/lake?region=eu-1'],
    ['gs://bucket', 'gs://bucket/orders', 'gs://bucket'],
    [
      'azblob://box/lake?account=shop',
      'abfss://box@shop.dfs.core.windows.net/lake/orders',
      'azblob://box/lake?account=shop',
    ],
  ]
  for (const [warehouse, location, url] of cases) {
    const { store, clock } = new Lake()
    const opened: string[] = []
    const openStore = async (one: string) => {
      opened.push(one)
      return store
    }
    const tables = await openTables({
      warehouse,
      openStore,
      clock,
      timers: { sleep: async () => {} },
      random: seededRandom(1),
    })
    assert.deepEqual([(await tables.open('orders', OPEN)).location, opened], [location, [url]])
  }
})

test('a commit whose base version still exists stays, even if the manifest list of that version is gone', async () => {
  const lake = new Lake()
  await lake.add(await lake.open(), 1)
  const list = currentSnapshot(await lake.metadata())!['manifest-list']
  await lake.store.delete([list.slice('s3://lake/'.length)])
  await lake.setProperties({ a: 'b' })
  assert.equal((await lake.metadata()).properties['a'], 'b')
})
