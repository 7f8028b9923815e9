import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { StreamsApp } from '../application.ts'
import { MemoryCluster } from '../driver/memory-cluster.ts'
import { MemoryStateStore } from '../driver/memory-store.ts'
import { decodeValue, encodeValue } from '../encoding/values.ts'
import { LEFT, OUT, pair, RIGHT } from '../testing/app-fixture.ts'
import { DELETED_KEYS_MAX, ReplacedRows } from './replaced-rows.ts'

test('a record gets the row of its time or a first row, or is counted, through changes, deletions and restarts', async () => {
  for (let seed = 0; seed < 16; seed++) {
    const random = seededRandom(`newer rows ${seed}`)
    const [repartitions, deletes, restarts] = [1, 2, 4].map((bit) => (seed & bit) !== 0)
    const app = new StreamsApp({ id: 'app' })
    const stream = repartitions ? app.stream(LEFT).repartition('moved') : app.stream(LEFT)
    stream.leftJoin('j', app.table('t', RIGHT), { combine: pair }).to(OUT)
    const cluster = new MemoryCluster(app.compile(), () => 2)
    const changes: { key: string; value: string | null; timestampMs: number }[] = []
    for (let nowMs = 1; nowMs <= 60; nowMs++) {
      const key = 'abcde'[random.below(5)]!
      const own = changes.filter((change) => change.key === key)
      if (restarts && random.below(8) === 0) for (const task of cluster.tasks) cluster.close(task)
      if (random.below(3) === 0) {
        const isDeleted = deletes && own.at(-1)?.value && random.below(2) === 0
        changes.push({ key, value: isDeleted ? null : `${nowMs}`, timestampMs: nowMs })
        cluster.append('r', changes.at(-1)!)
        await cluster.settle()
        continue
      }
      const timestampMs = random.below(nowMs)
      cluster.missedCount = 0
      cluster.append('l', { key, value: key, timestampMs })
      await cluster.settle()
      const valid = own.findLast((change) => change.timestampMs <= timestampMs) ?? own[0]
      const isReplaced = valid !== own.at(-1)
      // A restart forgets which keys were deleted, so then only a row that the record has lost must be counted.
      if (deletes && restarts && !(isReplaced && valid!.value !== null)) continue
      assert.equal(cluster.missedCount, Number(isReplaced), `seed ${seed} at ${nowMs}`)
    }
  }
})

test('beyond the limit of deleted keys, the records before a forgotten deletion are counted', () => {
  const store = new MemoryStateStore({ encode: encodeValue, decode: (bytes) => decodeValue(String(bytes)) })
  const rows = new ReplacedRows(store, { isRegrouped: false, isRepartitioned: false })
  for (let key = 0; key <= DELETED_KEYS_MAX; key++) rows.noteDeleted({ key, timestampMs: 10 + key })
  assert.deepEqual(
    [9, 10].map((timestampMs) => rows.isReplaced({ key: 0, timestampMs }, undefined)),
    [true, false],
  )
})

/** A change is a key, a value or "-" for a deletion, and a time. Then the key "a" is looked up at the times 1 to 9. */
const CASES: Record<string, [changes: string, counted: string]> = {
  'a file that is loaded twice': ['ax5 ax8', ''],
  'a change that is written twice': ['ax1 ay3 ay8', '12'],
  'the deletion of another key before a restart': ['ax5 bx5 b-6 restart', ''],
  'a deletion before a restart': ['ax1 a-4 restart', '123'],
  'a row that returns after a restart': ['ax1 a-4 restart ay4', '123'],
  'an earlier change that arrives last': ['az3 ax1 restart ay2', '123456789'],
  'a later change after that': ['az3 ax1 ax4', '123'],
  'an equal row that arrives last': ['ax3 ax1', ''],
}

for (const [name, [changes, expected]] of Object.entries(CASES))
  test(`the records that are counted after ${name}`, async () => {
    const app = new StreamsApp({ id: 'app' })
    const table = app.stream(RIGHT, { tombstones: true }).repartition('moved').toTable('t')
    app.stream(LEFT).leftJoin('j', table, { combine: pair }).to(OUT)
    const cluster = new MemoryCluster(app.compile(), () => 1)
    for (const change of changes.split(' ')) {
      const [key, value, time] = change
      if (change === 'restart') for (const task of cluster.tasks) cluster.close(task)
      else cluster.append('r', { key: key!, value: value === '-' ? null : value!, timestampMs: Number(time) })
      await cluster.settle()
    }
    let counted = ''
    for (let timestampMs = 1; timestampMs <= 9; timestampMs++) {
      cluster.append('l', { key: 'a', value: 'a', timestampMs })
      await cluster.settle()
      if (cluster.missedCount > counted.length) counted += timestampMs
    }
    assert.equal(counted, expected)
  })
