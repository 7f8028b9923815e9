import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectStoreError } from '@ottla/base/objects'
import { currentSnapshot } from '../format/metadata.ts'
import { intercepted, KINDS } from '../testing/lake.ts'
import { SyncFixture } from '../testing/sync-fixture.ts'

const FIX = { columns: ['x=long'], retriesRejected: true }

/** The table has offset 0. The numbers at the offsets 1 and 3 and the text at 2 are rejected. */
async function withRejected(kind?: (typeof KINDS)[number]): Promise<SyncFixture> {
  const fixture = await SyncFixture.start(kind && { kind })
  await fixture.commit([{ x: 'n/a' }], [{ x: 1 }, 'text'], [{ x: 3 }])
  return fixture
}

async function offsetsOf(fixture: SyncFixture): Promise<number[][]> {
  const columns = [await fixture.column('_offset'), await fixture.column('_offset', 'orders_rejected')]
  return columns.map((offsets) => offsets.map(Number))
}

for (const kind of KINDS) {
  test(`records that now fit move into the table once, also if the topic has lost them, in a ${kind}`, async () => {
    await using fixture = await withRejected(kind)
    fixture.log.start = 4
    assert.partialDeepStrictEqual(await fixture.sync(FIX), { rows: 2, rejected: 1 })
    assert.partialDeepStrictEqual(await fixture.sync(FIX), { rows: 0, rejected: 1 })
    assert.deepEqual(
      [await offsetsOf(fixture), await fixture.column('x')],
      [
        [[0, 1, 3], [2]],
        [undefined, 1n, 3n],
      ],
    )
    await fixture.sync({ format: 'text', skipsDecodingCheck: true, retriesRejected: true })
    assert.deepEqual(await offsetsOf(fixture), [[0, 1, 2, 3], []])
    assert.partialDeepStrictEqual(await fixture.sync(FIX), { commits: 0 })
  })
}

test('a record comes back with its key, headers and time, and one whose time is out of range stays rejected', async () => {
  await using fixture = await SyncFixture.start()
  const headers = [
    { key: 'h', value: Buffer.from('v') },
    { key: 'none', value: null },
  ]
  fixture.log.append([''], { key: Buffer.of(255), timestampMs: 86_400_001, headers })
  fixture.log.append(['timeless'], { timestampMs: -1 })
  fixture.log.append([{}], { timestampMs: 8_700_000_000_000_000 })
  await fixture.sync()
  await fixture.sync({ format: 'text', retriesRejected: true })
  const own = { _kafka_partition: 0, _tombstone: false }
  assert.deepEqual(await fixture.rows(), [
    {
      ...own,
      _value: '',
      _key: '0xff',
      _key_bytes: Buffer.of(255),
      _timestamp: 86_400_001_000n,
      _offset: 0n,
      _headers: [{ key: 'h', value: 'v' }, { key: 'none' }],
    },
    { ...own, _value: 'timeless', _offset: 1n, _headers: [] },
  ])
  assert.deepEqual(await fixture.column('_offset', 'orders_rejected'), [2n])
})

test('a kill at any write leaves each record in one table once, after the next run', async () => {
  for (let writesMax = 0, isKilled = true; isKilled; writesMax++) {
    await using fixture = await withRejected()
    await fixture.sync({ columns: FIX.columns })
    let writes = 0
    const store = intercepted(fixture.lake.store, async (call, what) => {
      if (what.startsWith('put')) writes++
      if (writes > writesMax) throw new ObjectStoreError('Killed', 'denied')
      return await call()
    })
    await fixture
      .sync({ ...FIX, tables: await fixture.lake.tables({ store }) })
      .catch((error) => assert.match(error.message, /Killed/))
    isKilled = writes > writesMax
    await fixture.sync()
    assert.deepEqual((await offsetsOf(fixture)).flat().sort(), [0, 1, 2, 3], `after ${writesMax} writes`)
    await fixture.sync(FIX)
    assert.deepEqual(await offsetsOf(fixture), [[0, 1, 3], [2]])
  }
})

test('racing retries write each record once', async () => {
  await using fixture = await withRejected()
  const syncs = [await fixture.tableSync(FIX), await fixture.tableSync(FIX), await fixture.tableSync(FIX)]
  await fixture.until(Promise.all(syncs.map((sync) => sync.run())))
  assert.deepEqual(
    syncs.map(({ progress }) => progress[0]!.failure),
    [null, null, null],
  )
  assert.deepEqual(await offsetsOf(fixture), [[0, 1, 3], [2]])
})

test('a record that a replay has rejected again, or has written, is not written a second time', async () => {
  for (const columns of [[], FIX.columns]) {
    await using fixture = await withRejected()
    await fixture.lake.rollBackTo((await fixture.lake.metadata()).snapshots[0]!)
    await fixture.sync({ afterRollback: 'replay', columns })
    await fixture.sync(FIX)
    assert.deepEqual(await offsetsOf(fixture), [[0, 1, 3], [2]])
  }
})

test('a rejected record that another engine has deleted does not come back, even if that happens during the retry', async () => {
  await using fixture = await withRejected()
  await fixture.sync({ columns: FIX.columns })
  let isDeleted = false
  const store = intercepted(fixture.lake.store, async (call, what) => {
    if (!isDeleted && what.startsWith('put orders/data')) {
      isDeleted = true
      await fixture.lake.rewrite({ name: 'orders_rejected', keeps: (entry) => entry.sequence_number === 1 })
    }
    return await call()
  })
  await fixture.sync({ ...FIX, tables: await fixture.lake.tables({ store }) })
  assert.deepEqual(await offsetsOf(fixture), [[0, 1], [2]])
})

test('a deletion after a retry that was killed is not undone by the delivery of its batch, and a merge does not keep it back', async () => {
  for (const isDeleted of [true, false]) {
    await using fixture = await withRejected()
    const store = intercepted(fixture.lake.store, async (call, what) => {
      if (/^put orders_rejected.*json$/.test(what)) throw new ObjectStoreError('Killed', 'denied')
      return await call()
    })
    await assert.rejects(fixture.sync({ ...FIX, tables: await fixture.lake.tables({ store }) }), /Killed/)
    await fixture.lake.rewrite({ name: 'orders_rejected', keeps: (entry) => !isDeleted || entry.sequence_number > 1 })
    await fixture.sync()
    assert.deepEqual(await offsetsOf(fixture), [[0, 1, 3], isDeleted ? [3] : [2]])
    await fixture.sync(FIX)
    assert.deepEqual(await offsetsOf(fixture), [[0, 1, 3], isDeleted ? [] : [2]])
  }
})

test('delete files in the table of rejected records stop a retry', async () => {
  await using fixture = await withRejected()
  await fixture.lake.addDeletes(0, 'orders_rejected')
  await assert.rejects(fixture.sync(FIX), /it has delete files/)
})

test('a rollback of a retry says that its records are in neither table', async () => {
  await using fixture = await SyncFixture.start()
  await fixture.commit([{ x: 1 }], [{ x: '2' }])
  await fixture.sync({ columns: ['x=long'] })
  const kept = currentSnapshot(await fixture.lake.metadata())!
  await fixture.sync({ retriesRejected: true })
  await fixture.lake.rollBackTo(kept)
  await assert.rejects(fixture.sync(), /are in neither table/)
  await fixture.sync({ afterRollback: 'replay' })
  assert.ok(fixture.events().includes('table.retry-rolled-back'))
})
