/** The search for registered copies, beside the commits of a sync. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { SyncFixture } from '../testing/sync-fixture.ts'
import type { SyncOptions } from './topic-sync.ts'

const SLOW_MS = 60_000

/** The next cleaning can delete the manifest list of the second commit. A copy needs that of the first. */
async function withGarbage(fixture: SyncFixture) {
  const { lake, cluster } = fixture
  await fixture.commit([{ n: 1 }])
  lake.server.tables.set('copy', lake.server.tables.get('orders')!)
  await fixture.commit([{ n: 2 }], [{ n: 3 }])
  const lists = (await lake.metadata()).snapshots.slice(0, 2).map((one) => one['manifest-list'])
  lake.nowMs += 2 * DAY_MS
  return {
    async keptLists(): Promise<boolean[]> {
      const keys = await lake.keys('orders/metadata')
      return lists.map((list) => keys.some((key) => list.endsWith(key)))
    },
    tablesWith: (delayMs: number): Promise<SyncOptions['tables']> =>
      lake.tables({
        async http(request) {
          if (request.url.searchParams.has('snapshots')) await cluster.time.sleep(delayMs)
          return await lake.server.http(request)
        },
      }),
  }
}

test('a table commits during a slow search, and is swept after it', async () => {
  await using fixture = await SyncFixture.start({ kind: 'REST catalog' })
  const { time } = fixture.cluster
  const { keptLists, tablesWith } = await withGarbage(fixture)
  const sync = await fixture.tableSync({
    tables: await tablesWith(SLOW_MS),
    endsCaughtUp: false,
    commitIntervalMs: 1_000,
  })
  const running = sync.run()
  for (const n of [4, 5]) {
    fixture.log.append([{ n }])
    await time.run(2_000)
    assert.equal((await fixture.rows()).length, n)
  }
  assert.deepEqual(await keptLists(), [true, true])
  await time.run(SLOW_MS)
  assert.deepEqual(await keptLists(), [true, false])
  fixture.stopping.abort()
  await fixture.until(running)
})

test('a run with --until commits its rows before a slow search, and deletes old files after it', async () => {
  await using fixture = await SyncFixture.start({ kind: 'REST catalog' })
  const { keptLists, tablesWith } = await withGarbage(fixture)
  fixture.log.append([{ n: 4 }])
  const running = (await fixture.tableSync({ tables: await tablesWith(SLOW_MS), endsCaughtUp: true })).run()
  await fixture.cluster.time.run(2_000)
  assert.equal((await fixture.rows()).length, 4)
  await fixture.cluster.time.until(running, { withinMs: 2 * SLOW_MS })
  assert.deepEqual(await keptLists(), [true, false])
})

for (const endsCaughtUp of [false, true]) {
  test(`a signal ends a ${endsCaughtUp ? 'run with --until' : 'continuous sync'} during a slow search, and the next run deletes what it has left`, async () => {
    await using fixture = await SyncFixture.start({ kind: 'REST catalog' })
    const { time } = fixture.cluster
    const { keptLists, tablesWith } = await withGarbage(fixture)
    const stopping = new AbortController()
    const running = (
      await fixture.tableSync({ tables: await tablesWith(SLOW_MS), endsCaughtUp, signal: stopping.signal })
    ).run()
    await time.run(1_000)
    stopping.abort()
    await time.until(running, { withinMs: 100 })
    assert.deepEqual(await keptLists(), [true, true])
    await fixture.sync({ tables: await tablesWith(500) })
    assert.deepEqual(await keptLists(), [true, false])
  })
}
