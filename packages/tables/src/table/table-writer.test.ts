import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { changed, currentSchema, currentSnapshot, type Snapshot } from '../format/metadata.ts'
import type { StructType } from '../format/schema.ts'
import { intercepted, KINDS, LAYOUT, Lake, mergeFiles, OPEN, range } from '../testing/lake.ts'
import { PENDING_COMMITS_MAX } from './file-names.ts'
import type { TopicTable } from './topic-table.ts'

const isOdd = (offset: number): boolean => offset % 2 === 1

function withColumn(name: string): StructType {
  return { type: 'struct', fields: [...LAYOUT.schema.fields, { id: 2, name, required: false, type: 'long' }] }
}

async function drop(lake: Lake, name: string): Promise<void> {
  lake.server.tables.delete(name)
  await lake.store.delete([...(await lake.keys(`${name}/data`)), ...(await lake.keys(`${name}/metadata`))])
}

for (const kind of KINDS) {
  /** A table with the rows 0 to 2, and its three snapshots. */
  const filled = async (): Promise<{ lake: Lake; table: TopicTable; snapshots: readonly Snapshot[] }> => {
    const lake = new Lake(kind)
    const table = await lake.open()
    await lake.add(table, 3)
    return { lake, table, snapshots: (await lake.metadata()).snapshots }
  }

  describe(`in a ${kind}`, () => {
    test('one commit has the files, the offsets, the schema and the properties', async () => {
      const { lake, table } = await filled()
      const append = {
        ...(await lake.prepare(table, 4, isOdd)),
        schema: withColumn('total'),
        properties: { mine: 'x' },
      }
      assert.equal(await table.append(append), 'committed')
      const { state } = await lake.open()
      assert.deepEqual(state, table.state)
      assert.deepEqual(
        [state.topicId, [...state.offsets], state.lastColumnId, state.properties['mine']],
        ['topic', [[0, 7]], 2, 'x'],
      )
      assert.deepEqual(state.schema, { ...withColumn('total'), 'schema-id': 1 })
      assert.deepEqual(
        [await lake.rows(), await lake.rows('orders_rejected')],
        [
          [0, 1, 2, 4, 6],
          [3, 5],
        ],
      )
      const tables = await lake.tables()
      assert.deepEqual(await tables.list(), ['orders', 'orders_rejected'])
      const { properties, ...status } = (await tables.status('orders'))!
      assert.equal(properties['ottla.topic'], 'orders')
      assert.deepEqual(status, {
        name: 'orders',
        location: 's3://lake/orders',
        topic: 'orders',
        topicId: 'topic',
        offsets: new Map([[0, 7]]),
        rows: 5,
        rejectedRows: 2,
        dataFiles: 4,
        manifests: 4,
        snapshots: 4,
        committedMs: lake.nowMs,
        problem: null,
      })
      assert.deepEqual([await tables.status('orders_rejected'), await tables.status('missing')], [null, null])
    })

    test('the loser of a race is superseded, and deletes the files that it has never offered', async () => {
      const { lake, table } = await filled()
      const late = await lake.prepare(table, 4, isOdd)
      await lake.add(await lake.open(), 1)
      assert.equal(await table.append(late), 'superseded')
      assert.deepEqual([...table.state.offsets], [[0, 4]])
      assert.deepEqual([(await lake.keys('orders/data')).length, await lake.keys('orders_rejected/data')], [4, []])
    })

    test('a repeated append adds nothing, and keeps its committed files', async () => {
      const { lake, table } = await filled()
      const append = await lake.prepare(table, 2, isOdd)
      assert.deepEqual([await table.append(append), await table.append(append)], ['committed', 'superseded'])
      assert.deepEqual([await lake.rows(), await lake.rows('orders_rejected')], [[0, 1, 2, 4], [3]])
    })

    test('a commit whose response is lost is found in the table', async () => {
      const { lake } = await filled()
      const lose = async <Result>(call: () => Promise<Result>, isCommit: boolean): Promise<Result> => {
        const result = await call()
        if (isCommit) throw new ObjectStoreError('No response', 'unavailable')
        return result
      }
      const tables = await lake.tables({
        store: intercepted(lake.store, (call, what) => lose(call, /^put .*json$/.test(what))),
        http: (request) => lose(() => lake.server.http(request), request.body !== undefined),
      })
      const table = await tables.open('orders', OPEN)
      assert.equal(await table.append(await lake.prepare(table, 1)), 'committed')
      assert.deepEqual(await lake.rows(), range(0, 4))
    })

    test("another engine's commits supersede no append, unless both change the schema", async () => {
      const { lake, table } = await filled()
      const [evolving, plain] = [await lake.prepare(table, 1), await lake.prepare(table, 1)]
      await lake.rewrite({ isCopied: true })
      await lake.edit((metadata) => changed(metadata, { schema: { ...withColumn('theirs'), 'schema-id': 1 } }, 0))
      assert.equal(await table.append({ ...evolving, schema: withColumn('ours') }), 'superseded')
      assert.equal(await table.append(plain), 'committed')
      assert.equal(currentSchema(await lake.metadata()).fields[1]!.name, 'theirs')
      assert.deepEqual(await lake.rows(), range(0, 4))
    })

    test('a column that gets its old name back returns the table to the earlier schema', async () => {
      const { lake, table } = await filled()
      for (const name of ['total', 'sum', 'total'])
        assert.equal(await table.append({ ...(await lake.prepare(table, 1)), schema: withColumn(name) }), 'committed')
      const metadata = await lake.metadata()
      assert.deepEqual(currentSchema(metadata), { ...withColumn('total'), 'schema-id': 1 })
      assert.deepEqual([metadata.schemas.length, currentSnapshot(metadata)!['schema-id']], [3, 1])
    })

    test('a commit that lands after its timeout, or never, leaves each record in the table once', async () => {
      for (const isOvertaken of [false, true]) {
        const { lake } = await filled()
        let late: (() => Promise<unknown>) | undefined
        const delay = async <Result>(call: () => Promise<Result>, isCommit: boolean): Promise<Result> => {
          if (!isCommit || late !== undefined) return await call()
          late = call
          throw new ObjectStoreError('Timed out', 'unavailable')
        }
        const tables = await lake.tables({
          store: intercepted(lake.store, (call, what) => delay(call, /^put orders\/.*json$/.test(what))),
          http: (request) => delay(() => lake.server.http(request), /ottla\.offsets/.test(String(request.body))),
        })
        const table = await tables.open('orders', OPEN)
        await assert.rejects(table.append(await lake.prepare(table, 2, isOdd)), /Timed out/)
        await table.refresh()
        const again = await lake.prepare(table, 4, isOdd)
        if (isOvertaken) await table.append(again)
        await Promise.allSettled([late!()])
        assert.equal(await table.append(again), 'superseded')
        const rows = [...(await lake.rows()), ...(await lake.rows('orders_rejected'))]
        assert.deepEqual(rows.sort(), range(0, isOvertaken ? 7 : 5))
      }
    })

    test('files may be committed until the sweep may delete them', async () => {
      for (const [commits, outcome] of [
        [PENDING_COMMITS_MAX - 1, 'committed'],
        [PENDING_COMMITS_MAX, 'superseded'],
      ] as const) {
        for (const isRejected of [false, true]) {
          const { lake, table } = await filled()
          const append = await lake.prepare(table, 1, () => isRejected)
          await lake.edit((metadata) => ({ 'last-sequence-number': metadata['last-sequence-number'] + commits }))
          assert.equal(await table.append(append), outcome)
        }
      }
    })

    test('rejected records whose delivery has failed are counted, and are delivered once by the next writer', async () => {
      const { lake } = await filled()
      const store = intercepted(lake.store, async (call, what) => {
        if (/^get orders_rejected.*avro$/.test(what)) throw new ObjectStoreError('Killed', 'unavailable')
        return await call()
      })
      const table = await (await lake.tables({ store })).open('orders', OPEN)
      await assert.rejects(table.append(await lake.prepare(table, 1, isOdd)), /Killed/)
      assert.deepEqual(await lake.rows('orders_rejected'), [])
      assert.equal((await (await lake.tables()).status('orders'))!.rejectedRows, 1)
      await Promise.all([lake.open(), lake.open()])
      assert.deepEqual(await lake.rows('orders_rejected'), [3])
      assert.equal((await (await lake.tables()).status('orders'))!.rejectedRows, 1)
    })

    test('the table of rejected records may be dropped at any time', async () => {
      const { lake, table } = await filled()
      await table.append(await lake.prepare(table, 1, isOdd))
      const pending = await lake.prepare(table, 2, isOdd)
      await drop(lake, 'orders_rejected')
      await lake.open()
      assert.equal(await table.append(pending), 'superseded')
      assert.equal(await table.append(await lake.prepare(table, 2, isOdd)), 'committed')
      assert.deepEqual(await lake.rows('orders_rejected'), [5])
    })

    test('a table that is dropped, foreign or upgraded is refused with the remedy', async () => {
      const { lake, table } = await filled()
      await assert.rejects(lake.open({ topic: 'other' }), {
        failure: 'unusable',
        message: /table of the topic "orders"/,
      })
      await table.rejected()
      await assert.rejects((await lake.tables()).open('orders_rejected', OPEN), /not created as the table of a topic/)
      await lake.edit(() => ({ 'format-version': 3 }))
      await assert.rejects(table.refresh(), { failure: 'unusable', message: /format version 3/ })
      assert.match((await (await lake.tables()).status('orders'))!.problem!, /format version 3/)
      await drop(lake, 'orders')
      const successor = await lake.open()
      await assert.rejects(table.refresh(), { failure: 'unusable', message: /it was dropped/ })
      await assert.rejects(successor.rejected(), /belongs to an earlier table "orders". Drop or rename it/)
    })

    test('a rollback stops commits and maintenance, until it is undone', async () => {
      const { lake, table, snapshots } = await filled()
      const append = await lake.prepare(table, 1)
      await lake.rollBackTo(snapshots[0]!)
      const stop = {
        failure: 'rolled-back',
        message: new RegExp(`skip.*replay.*snapshot ${snapshots[2]!['snapshot-id']}`),
      }
      for (const act of [() => table.append(append), () => table.maintain(mergeFiles), () => lake.open()])
        await assert.rejects(act, stop)
      assert.match((await (await lake.tables()).status('orders'))!.problem!, stop.message)
      await lake.rollBackTo(snapshots[2]!)
      assert.equal(await table.append(append), 'committed')
    })

    for (const [afterRollback, rows] of [
      ['replay', [0, 1]],
      ['skip', [0, 3]],
    ] as const) {
      test(`a rollback is accepted with ${afterRollback}`, async () => {
        const { lake, table, snapshots } = await filled()
        const stale = await lake.prepare(table, 1)
        await lake.rollBackTo(snapshots[0]!)
        await lake.rewrite()
        const accepting = await lake.open({ afterRollback })
        assert.equal(await table.append(stale), 'superseded')
        await lake.add(accepting, 1)
        assert.deepEqual(await lake.rows(), rows)
      })
    }

    test('a rollback to a snapshot of another engine is found after its ancestors have expired, and can only be skipped', async () => {
      const { lake, table } = await filled()
      await lake.rewrite()
      await lake.expire()
      const theirs = currentSnapshot(await lake.metadata())!
      await lake.add(table, 1)
      await lake.rollBackTo(theirs)
      await assert.rejects(lake.open({ afterRollback: 'replay' }), { message: /^(?!.*replay).*rolled back.*skip/ })
      assert.deepEqual([...(await lake.open({ afterRollback: 'skip' })).state.offsets], [[0, 4]])
    })

    test('a replay is rejected if it could bring back deleted rows', async () => {
      type Step = (lake: Lake, table: TopicTable, first: Snapshot) => Promise<unknown>
      const add: Step = (lake, table) => lake.add(table, 1)
      const erase: Step = (lake) => lake.addDeletes(0)
      const rollBack: Step = (lake, _, first) => lake.rollBackTo(first)
      const expire: Step = (lake) => lake.expire()
      const cases: readonly (readonly [steps: Step[], remedies: string])[] = [
        [[erase, add, rollBack], 'skip replay again'],
        [[add, rollBack, expire], 'skip replay'],
        [[add, erase, rollBack], 'skip again'],
        [[add, rollBack, erase], 'skip'],
        [[add, add, add, rollBack, expire], 'skip replay'],
        [[add, erase, rollBack, expire], 'skip'],
        [[add, erase, add, add, rollBack, expire], 'skip'],
      ]
      for (const [steps, remedies] of cases) {
        const { lake, table, snapshots } = await filled()
        for (const step of steps) await step(lake, table, snapshots[2]!)
        const { problem } = (await (await lake.tables()).status('orders'))!
        assert.equal(problem!.match(/(?<=rollback )(?:skip|replay)|again/g)!.join(' '), remedies)
        const [replay] = await Promise.allSettled([lake.open({ afterRollback: 'replay' })])
        assert.equal(replay.status === 'fulfilled', remedies.includes('replay'), remedies)
        assert.equal(problem!.includes('force-replay'), replay.status === 'rejected')
        if (replay.status === 'rejected') await lake.open({ afterRollback: 'force-replay' })
      }
    })

    test('a skip is rejected if the current snapshot has more than the offsets say', async () => {
      const { lake, snapshots } = await filled()
      await lake.rollBackTo(snapshots[0]!)
      await lake.open({ afterRollback: 'replay' })
      await lake.rollBackTo(snapshots[2]!)
      await assert.rejects(lake.open({ afterRollback: 'skip' }), { message: /^(?!.*skip).*abandoned snapshot/ })
      assert.deepEqual([...(await lake.open({ afterRollback: 'replay' })).state.offsets], [[0, 3]])
    })

    test('a table without a current snapshot is never replayed from the beginning', async () => {
      const { lake } = await filled()
      await lake.edit(() => ({ 'current-snapshot-id': -1, refs: {} }))
      await assert.rejects(lake.open({ afterRollback: 'replay' }), { message: /^(?!.*replay).*skip/ })
    })

    test('a rollback is found and replayed among snapshots of 0.5.0, which have the offsets in their summaries', async () => {
      const { lake } = await filled()
      const snapshots = (await lake.metadata()).snapshots.map((snapshot, index) => {
        const { 'ottla.progress': _, ...summary } = snapshot.summary!
        return {
          ...snapshot,
          summary: { ...summary, 'ottla.topic-id': 'topic', 'ottla.offsets': `{"0":${index + 1}}` },
        }
      })
      await lake.edit(() => ({ snapshots }))
      await lake.add(await lake.open(), 1)
      await lake.rollBackTo(snapshots[1]!)
      await assert.rejects(lake.open(), { failure: 'rolled-back' })
      assert.deepEqual([...(await lake.open({ afterRollback: 'replay' })).state.offsets], [[0, 2]])
    })

    test('rewrites, deletions and expiry are no rollback', async () => {
      const histories: Record<string, (lake: Lake, table: TopicTable) => Promise<unknown>> = {
        'all files are rewritten': (lake) => lake.rewrite({ isCopied: true }).then(() => lake.rewrite()),
        'old rows are deleted': (lake) =>
          lake.rewrite({ keeps: (entry) => entry.sequence_number > 1 }).then(() => lake.rewrite()),
        'the newest rows are erased': (lake) =>
          lake.rewrite({ keeps: (entry) => entry.sequence_number < 3 }).then(() => lake.rewrite({ isCopied: true })),
        'all rows are deleted': (lake) => lake.rewrite({ keeps: () => false }),
        'new rows are deleted while the writer is idle': async (lake, table) => {
          await lake.rewrite({ keeps: (entry) => entry.sequence_number < 3 })
          await table.maintain(mergeFiles)
          for (const _ of [1, 2]) await lake.rewrite({ isCopied: true })
        },
        'a deletion is undone': async (lake, table) => {
          await lake.rewrite()
          const before = currentSnapshot(await lake.metadata())!
          await lake.rewrite({ keeps: () => false })
          await table.maintain(mergeFiles)
          await lake.rollBackTo(before)
        },
      }
      for (const [name, history] of Object.entries(histories)) {
        const { lake, table } = await filled()
        await history(lake, table)
        await lake.expire()
        assert.equal(await table.append(await lake.prepare(table, 1)), 'committed', name)
      }
    })

    test('offsets that were edited or removed stop the table', async () => {
      const { lake, table } = await filled()
      await lake.setProperties({ 'ottla.offsets': '{"0":1}' })
      await assert.rejects(table.refresh(), { failure: 'rolled-back' })
      await lake.edit(() => ({ properties: { 'ottla.topic': 'orders' } }))
      await assert.rejects(table.refresh(), { failure: 'rolled-back' })
      assert.deepEqual([...(await lake.open({ afterRollback: 'replay' })).state.offsets], [[0, 3]])
      await lake.setProperties({ 'ottla.offsets': '{"0":' })
      await assert.rejects(lake.open(), { failure: 'unusable', message: /"ottla.offsets"/ })
    })

    test('a damaged manifest list stops the table, and is not replaced', async () => {
      const { lake, snapshots } = await filled()
      const key = snapshots[2]!['manifest-list'].replace('s3://lake/', '')
      const { content } = await lake.store.get(key, { position: 0, bytesMax: 1e6 })
      // The header alone is a valid file without manifests.
      await lake.store.put(key, bytesSource(content.subarray(0, content.indexOf(content.subarray(-16)) + 16)))
      await assert.rejects(lake.add(await lake.open(), 1), { failure: 'unusable', message: /it has 0 of 3 files/ })
    })
  })
}

test("in a catalog without history, other engines' commits stop nothing, and no row comes back", async () => {
  const lake = new Lake('REST catalog')
  lake.server.hasNoHistory = true
  await lake.add(await lake.open(), 3)
  await lake.rewrite({ keeps: (entry) => entry.sequence_number !== 3 })
  await lake.add(await lake.open({ afterRollback: 'replay' }), 1)
  assert.deepEqual(await lake.rows(), [0, 1, 3])
})

test("a reset of the catalog's branch to just before a delivery of rejected records repeats that delivery", async () => {
  const lake = new Lake('REST catalog')
  const table = await lake.open()
  await table.rejected()
  const rejected = lake.server.tables.get('orders_rejected')!
  await table.append(await lake.prepare(table, 2, isOdd))
  const orders = lake.server.tables.get('orders')!
  await lake.add(table, 1)
  lake.server.tables.set('orders', orders).set('orders_rejected', rejected)
  await table.refresh()
  assert.deepEqual([await lake.rows(), await lake.rows('orders_rejected')], [[0], [1]])
})

test("a snapshot adds the same to a table's metadata, however many partitions the topic has", async () => {
  const sizes = [1, 1_000].map(async (partitions) => {
    const lake = new Lake()
    const table = await lake.open()
    const offsets = new Map(range(0, partitions).map((partition) => [partition, 1_000_000]))
    await table.append({ ...(await lake.prepare(table, 1)), offsets })
    return JSON.stringify((await lake.metadata()).snapshots).length
  })
  const [few, many] = await Promise.all(sizes)
  assert.equal(many, few)
})

test('a superseded append fails if its rows or its rejected records cannot be deleted', async () => {
  for (const folder of ['orders/', 'orders_rejected/']) {
    const lake = new Lake()
    const table = await lake.open()
    const superseded = await lake.prepare(table, 4, isOdd)
    await lake.add(await lake.open(), 1)
    const remove = lake.store.delete.bind(lake.store)
    lake.store.delete = async (keys) => {
      if (keys[0]!.startsWith(folder)) throw new ObjectStoreError('Access denied', 'denied')
      await remove(keys)
    }
    await assert.rejects(table.append(superseded), { failure: 'denied' }, folder)
  }
})
