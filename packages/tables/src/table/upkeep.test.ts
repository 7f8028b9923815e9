import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource } from '@ottla/base/objects'
import { DAY_MS } from '@ottla/base/time'
import { writtenName } from '../format/avro-file.ts'
import { listedFile } from '../format/manifests.ts'
import { currentSnapshot, DAY_FIELD_ID } from '../format/metadata.ts'
import { dataFile, KINDS, Lake, mergeFiles, OPEN, range } from '../testing/lake.ts'
import { simulateWeek } from '../testing/week.ts'
import { PENDING_COMMITS_MAX } from './file-names.ts'
import type { MergeFiles, TopicTable } from './topic-table.ts'

const MINUTE_MS = 60_000
const NOTHING = { mergedFiles: 0, mergedManifests: 0, expiredSnapshots: 0, deletedFiles: 0 }

async function filled(commits: number, kind?: (typeof KINDS)[number]): Promise<{ lake: Lake; table: TopicTable }> {
  const lake = new Lake(kind)
  const table = await lake.open()
  await lake.add(table, commits)
  return { lake, table }
}

/** A merge during which something else happens. */
function after(event: () => Promise<unknown>): MergeFiles {
  return async (merge) => {
    const outputs = await mergeFiles(merge)
    await event()
    return outputs
  }
}

for (const kind of KINDS) {
  test(`small files are merged, and deleted when their snapshots expire, in a ${kind}`, async () => {
    const { lake, table } = await filled(9, kind)
    assert.deepEqual(await table.maintain(mergeFiles), NOTHING)
    await lake.add(table, 1)
    assert.deepEqual(await table.maintain(mergeFiles), { ...NOTHING, mergedFiles: 10, mergedManifests: 10 })
    const { summary } = currentSnapshot(await lake.metadata())!
    const totals = ['operation', 'deleted-records', 'total-records', 'total-data-files', 'total-files-size'].map(
      (name) => summary![name],
    )
    assert.deepEqual(totals, ['replace', '10', '10', '1', '21'])
    assert.equal((await lake.keys('orders/data')).length, 11)
    lake.nowMs += DAY_MS + 1
    assert.deepEqual(await table.maintain(mergeFiles), { ...NOTHING, expiredSnapshots: 10, deletedFiles: 30 })
    assert.deepEqual([(await lake.keys('orders/data')).length, await lake.rows()], [1, range(0, 10)])
  })
}

test('a past day is merged completely once it is quiet', async () => {
  const { lake, table } = await filled(0)
  lake.nowMs += DAY_MS - MINUTE_MS
  await lake.add(table, 3)
  lake.nowMs += 59 * MINUTE_MS
  assert.equal((await table.maintain(mergeFiles)).mergedFiles, 0)
  lake.nowMs += MINUTE_MS
  assert.equal((await table.maintain(mergeFiles)).mergedFiles, 3)
})

test('manifests are merged although their files are large, and keep their sequence numbers', async () => {
  const { lake, table } = await filled(30)
  await lake.setProperties({ 'write.target-file-size-bytes': '8' })
  assert.deepEqual(await table.maintain(mergeFiles), { ...NOTHING, mergedManifests: 30 })
  const entries = await lake.entries(await lake.table())
  const numbers = range(1, 31).reverse()
  assert.deepEqual(
    entries.map((one) => [one.status, one.sequence_number, one.file_sequence_number]),
    numbers.map((one) => [0, one, one]),
  )
})

test('manifests that call the partition field `day`, as those of 0.5.0, are rewritten once, in both tables', async () => {
  const { lake, table } = await filled(1)
  await table.rejected()
  const names = ['orders', 'orders_rejected']
  const dayNames = async (name: string) => {
    const stored = await lake.table(name)
    const paths = (await stored.manifests(currentSnapshot(stored.metadata))).map((one) => one.manifest_path)
    return await Promise.all(
      paths.map(async (path) => writtenName(await stored.ports.storage.read(path), { id: DAY_FIELD_ID, path })),
    )
  }
  for (const name of names) {
    const old = await lake.table(name)
    const file = listedFile(await dataFile(old.dataFiles(), [7], 5))
    await old.commit(async (base) => {
      const draft = old.draft(base)
      const spec = { ...draft.spec, fields: [{ ...draft.spec.fields[0]!, name: 'day' }] }
      return { snapshot: await old.appendSnapshot({ ...draft, spec }, [file]) }
    })
  }
  assert.deepEqual(await Promise.all(names.map(dayNames)), [['day', 'time_day'], ['day']])
  assert.deepEqual(await table.maintain(mergeFiles), { ...NOTHING, mergedManifests: 2 })
  assert.deepEqual(await Promise.all(names.map(dayNames)), [['time_day', 'time_day'], ['time_day']])
  const [repaired] = await lake.entries(await lake.table())
  assert.deepEqual([repaired!.data_file.partition.day, repaired!.sequence_number, await lake.rows()], [5, 2, [0, 7]])
  assert.deepEqual(await (await lake.open()).maintain(mergeFiles), NOTHING)
})

test('a merge survives a rewrite of its manifests, and an append', async () => {
  const { lake, table } = await filled(10)
  assert.equal((await table.maintain(after(() => lake.rewrite().then(() => lake.add(table, 1))))).mergedFiles, 10)
  assert.deepEqual(await lake.rows(), range(0, 11))
})

test('a merge never brings deleted rows back', async () => {
  const events: Record<string, (lake: Lake) => Promise<unknown>> = {
    'a file is removed': (lake) => lake.rewrite({ keeps: (entry) => entry.sequence_number !== 4 }),
    'a delete file is added': (lake) => lake.addDeletes(lake.nowMs / DAY_MS),
    'another writer merges': async (lake) => (await lake.open()).maintain(mergeFiles),
    'the new file is too old': (lake) => lake.edit(() => ({ 'last-sequence-number': 10 + PENDING_COMMITS_MAX })),
  }
  for (const [name, event] of Object.entries(events)) {
    const { lake, table } = await filled(10)
    let rows: number[] = []
    const merge = after(async () => {
      await event(lake)
      rows = await lake.rows()
    })
    assert.deepEqual(await table.maintain(merge), NOTHING, name)
    assert.deepEqual(await lake.rows(), rows, name)
  }
})

test("delete files stay in the table, and keep only earlier files from a merge; others' files are never merged", async () => {
  const { lake, table } = await filled(2)
  await lake.rewrite({ isCopied: true })
  await lake.add(table, 5)
  await lake.addDeletes(lake.nowMs / DAY_MS)
  await lake.add(table, 10)
  assert.equal((await table.maintain(mergeFiles)).mergedFiles, 10)
  assert.equal(currentSnapshot(await lake.metadata())!.summary!['total-delete-files'], '1')
  assert.deepEqual(await lake.rows(), range(0, 17))
})

test('a merge that loses rows is not committed', async () => {
  const { lake, table } = await filled(10)
  await assert.rejects(
    table.maintain((merge) => mergeFiles({ ...merge, inputs: merge.inputs.slice(1) })),
    /10 rows has written 9/,
  )
  assert.deepEqual([(await lake.keys('orders/data')).length, await lake.rows()], [10, range(0, 10)])
})

test("the sweep deletes a killed writer's files, but neither pending nor foreign ones", async () => {
  const { lake, table } = await filled(1)
  const killed = await lake.prepare(await lake.open(), 2, (offset) => offset === 1)
  const foreign = ['orders/data/theirs.parquet', `orders/data/ottla-12345678-0-${'0'.repeat(20)}.parquet`]
  for (const key of foreign) await lake.store.put(key, bytesSource(Buffer.alloc(1)))
  await lake.edit(() => ({ 'last-sequence-number': PENDING_COMMITS_MAX }))
  const racer = await lake.open()
  const pending = await lake.prepare(racer, 2, (offset) => offset === 1)
  lake.nowMs += 365 * DAY_MS
  assert.equal((await table.maintain(mergeFiles)).deletedFiles, 0)
  await lake.rewrite()
  lake.nowMs += DAY_MS / 4
  await table.maintain(mergeFiles)
  const keys = [...(await lake.keys('orders/data')), ...(await lake.keys('orders_rejected/data'))]
  for (const { path } of [...killed.files, ...killed.rejectedFiles!]) assert.ok(!keys.some((key) => path.endsWith(key)))
  for (const key of foreign) assert.ok(keys.includes(key))
  assert.equal(await racer.append(pending), 'committed')
  assert.deepEqual([await lake.rows(), await lake.rows('orders_rejected')], [[0, 2], [1]])
})

test('a tag keeps the files of its snapshot', async () => {
  const { lake, table } = await filled(10)
  const tagged = (await lake.metadata()).snapshots[2]!
  await lake.edit(({ refs }) => ({ refs: { ...refs, audit: { 'snapshot-id': tagged['snapshot-id'], type: 'tag' } } }))
  await table.maintain(mergeFiles)
  lake.nowMs += 30 * DAY_MS
  assert.equal((await table.maintain(mergeFiles)).expiredSnapshots, 9)
  assert.deepEqual([(await lake.keys('orders/data')).length, await lake.rows('orders', tagged)], [4, [0, 1, 2]])
})

test('nothing is deleted while a kept snapshot cannot be read', async () => {
  const { lake, table } = await filled(10)
  const { 'snapshot-id': id, 'manifest-list': list } = (await lake.metadata()).snapshots[2]!
  await lake.edit(({ refs }) => ({ refs: { ...refs, audit: { 'snapshot-id': id, type: 'tag' } } }))
  await lake.store.delete([list.replace('s3://lake/', '')])
  lake.nowMs += 30 * DAY_MS
  await assert.rejects(table.maintain(mergeFiles), { failure: 'absent' })
  assert.equal((await lake.keys('orders/data')).length, 11)
  lake.nowMs += DAY_MS / 4
  await assert.rejects(table.maintain(mergeFiles), { failure: 'absent' })
})

test('a query of a table that was idle for days survives the next commit and its upkeep', async () => {
  const { lake, table } = await filled(3)
  lake.nowMs += 2 * DAY_MS
  const queried = currentSnapshot(await lake.metadata())!
  await lake.add(table, 1)
  assert.equal((await table.maintain(mergeFiles)).mergedFiles, 3)
  assert.deepEqual(await lake.rows('orders', queried), [0, 1, 2])
  lake.nowMs += DAY_MS / 4
  assert.equal((await table.maintain(mergeFiles)).expiredSnapshots, 1)
})

test('a table is not written under a second name, until its property has that name', async () => {
  const { lake } = await filled(1, 'REST catalog')
  lake.server.tables.set('copy', lake.server.tables.get('orders')!)
  const tables = await lake.tables()
  const message = /belong to the table "([\w.]+)\.orders".* set the table property ottla\.name to "\1\.copy"/
  await assert.rejects(tables.open('copy', OPEN), { failure: 'unusable', message })
  assert.match((await tables.status('copy'))!.problem!, message)

  await lake.edit(({ properties }) => ({
    properties: { ...properties, 'ottla.name': properties['ottla.name']!.replace('orders', 'copy') },
  }))
  lake.server.tables.set('copy', lake.server.tables.get('orders')!)
  await lake.add(await tables.open('copy', OPEN), 1)
  assert.deepEqual(await lake.rows('copy'), [0, 1])
})

/** Merges the table's files, and sweeps those that were merged. */
async function maintainForDays(lake: Lake, table: TopicTable): Promise<void> {
  for (let round = 0; round < 2; round++) {
    lake.nowMs += 2 * DAY_MS
    await table.maintain(mergeFiles)
  }
}

test('the sweep keeps the files of registered copies, until they are dropped', async () => {
  const { lake, table } = await filled(0, 'REST catalog')
  const { tables } = lake.server
  for (const name of [...'abcdefgh', 'second']) await (await lake.tables()).open(name, OPEN)
  for (const copy of ['first', 'second']) {
    for (let commit = 0; commit < 2; commit++) await table.append(await lake.prepare(table, 2, (at) => at % 2 === 1))
    tables.set(copy, tables.get('orders')!).set(`${copy}_rejected`, tables.get('orders_rejected')!)
    await maintainForDays(lake, table)
  }
  const rows = ['first', 'first_rejected', 'second', 'second_rejected'].map((name) => lake.rows(name).then(String))
  assert.deepEqual(await Promise.all(rows), ['0,2', '1,3', '0,2,4,6', '1,3,5,7'])

  tables.delete('first')
  tables.delete('second')
  await lake.edit(() => ({ 'last-sequence-number': 2 * PENDING_COMMITS_MAX }))
  await maintainForDays(lake, table)
  assert.equal((await lake.keys('orders/data')).length, (await lake.entries(await lake.table())).length)
})

test('a copy whose files are already gone does not stop the sweep', async () => {
  const { lake, table } = await filled(3, 'REST catalog')
  const old = lake.server.tables.get('orders')!
  await maintainForDays(lake, table)
  lake.server.tables.set('copy', old)
  await lake.add(table, 3)
  await maintainForDays(lake, table)
  assert.equal((await lake.keys('orders/data')).length, 2)
})

test('a denied or broken table of another owner does not stop the sweep, but an outage or an unreadable copy does', async () => {
  const cases = [
    ['tables', 403, 'swept'],
    ['other', 403, 'swept'],
    ['other', 404, 'swept'],
    ['other', 500, 'swept'],
    ['tables', 503, 'kept'],
    ['other', 503, 'kept'],
    ['copy', 403, 'kept'],
    ['copy', 500, 'kept'],
  ] as const
  for (const [path, status, expected] of cases) {
    const lake = new Lake('REST catalog')
    let fails = false
    const tables = await lake.tables({
      http: async (request) =>
        fails && request.url.pathname.endsWith(path) ? { status, body: '{}' } : await lake.server.http(request),
    })
    await tables.open('other', OPEN)
    const table = await tables.open('orders', OPEN)
    lake.server.tables.set('copy', lake.server.tables.get('orders')!)
    await maintainForDays(lake, table)
    await lake.add(table, 3)
    fails = true
    const outcome = await maintainForDays(lake, table).then(
      () => 'swept',
      () => 'kept',
    )
    const files = (await lake.keys('orders/data')).length
    assert.deepEqual([outcome, files], [expected, expected === 'swept' ? 1 : 4], `${path} ${status}`)
  }
})

test('the sweeps of several tables share what they have read of the other tables', async () => {
  const lake = new Lake('REST catalog')
  const tables = await lake.tables()
  const opened = [await tables.open('a', OPEN), await tables.open('b', OPEN), await tables.open('c', OPEN)]
  lake.nowMs += DAY_MS
  for (const table of opened) await table.maintain(mergeFiles)
  assert.equal(lake.server.requests.filter(({ url }) => url.searchParams.has('snapshots')).length, 3)
})

test('the sweep keeps the files of a copy in another catalog', async (t) => {
  const { lake, table } = await filled(3)
  const registered = currentSnapshot(await lake.metadata())!
  await maintainForDays(lake, table)
  t.todo('A copy of a table in another catalog or namespace loses files')
  assert.deepEqual(await lake.rows('orders', registered).catch(String), [0, 1, 2])
})

test('snapshots expire again after a clock that was ahead is corrected', async (t) => {
  const { lake, table } = await filled(0)
  lake.nowMs += 365 * DAY_MS
  await lake.add(table, 1)
  lake.nowMs -= 365 * DAY_MS
  await lake.add(table, 2)
  lake.nowMs += 2 * DAY_MS
  const { expiredSnapshots } = await table.maintain(mergeFiles)
  t.todo('A clock that was ahead delays the expiry of snapshots')
  assert.ok(expiredSnapshots > 0)
})

// `npm run interop -- table-week` does the same with a commit each minute.
test('in a week of commits every 20 minutes, the numbers of files, manifests and snapshots level off', async () => {
  await simulateWeek(72)
})
