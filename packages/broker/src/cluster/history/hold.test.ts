import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { encodeController, encodeHold, HOLD_KEY, type Hold, type Snapshot, StoreBroken } from '@ottla/metadata'
import { copyAfter, documentsAfter, HOLD } from '../../testing/metadata-copies.ts'
import { type Documents, ScriptedStore } from '../../testing/scripted-store.ts'
import { placeHold, readHistory, reportsIn, writeReport } from './hold.ts'

const OTHER_HOLD = { id: 'other', reason: 'earlier', isOverwritten: true }

const HOLDS: [rule: string, meanwhile: Documents, hold: Hold | null, hasController: boolean][] = [
  ['a hold ends the controller’s term', {}, HOLD, false],
  ['a hold is not placed if the history has advanced since it was read', documentsAfter('a a a'), null, true],
  ['a hold does not replace another hold', { [HOLD_KEY]: encodeHold(OTHER_HOLD) }, OTHER_HOLD, true],
]

for (const [rule, meanwhile, hold, hasController] of HOLDS) {
  test(rule, async () => {
    const store = new ScriptedStore()
    await store.write({ ...documentsAfter('a a'), controller: encodeController(1) })
    const history = await readHistory(store)
    await store.write(meanwhile)
    await placeHold(store, { history, id: HOLD.id, reason: HOLD.reason })
    assert.deepEqual(
      [(await readHistory(store)).hold, 'controller' in (await store.documents())],
      [hold, hasController],
    )
  })
}

test('a hold fails with its commit', async () => {
  const store = new ScriptedStore()
  store.beforeCommit = () => Promise.reject(new StoreBroken())
  await assert.rejects(placeHold(store, { ...HOLD, history: await readHistory(store) }), StoreBroken)
})

async function report(store: ScriptedStore, fields: { brokerId: number; snapshot: Snapshot | null; holdId?: string }) {
  const lease = await store.lease(9_000)
  return { lease, isWritten: await writeReport(store, { holdId: HOLD.id, lease, ...fields }) }
}

const reported = async (store: ScriptedStore) => reportsIn((await store.read('')).entries, HOLD.id)

test('only the reports for this hold count, and only while their brokers are waiting', async () => {
  const [store, copy] = [new ScriptedStore(), copyAfter('a b')]
  await store.write({ ...documentsAfter('a'), 'brokers/8': JSON.stringify({ hold: HOLD.id }) })
  await report(store, { brokerId: 12, snapshot: copy.snapshot })
  await report(store, { brokerId: 2, snapshot: null })
  await report(store, { brokerId: 3, snapshot: copy.snapshot, holdId: 'earlier' })
  await (await report(store, { brokerId: 4, snapshot: copy.snapshot })).lease.release()
  assert.deepEqual(Object.fromEntries(await reported(store)), { 2: null, 12: copy })
})

test('a report that exceeds a commit is split, and is read whole', async () => {
  const store = new ScriptedStore()
  const large = Buffer.from(seededRandom('report').bytes(420_000)).toString('base64')
  const copy = copyAfter('a', { others: { large } })
  assert.equal((await report(store, { brokerId: 2, snapshot: copy.snapshot })).isWritten, true)
  const { 'reports/2': head, ...parts } = await store.documents()
  assert.deepEqual(JSON.parse(head!), { v: 1, hold: HOLD.id, token: 1, parts: 2 })
  assert.deepEqual([Object.keys(parts), parts['reports/2/1/0']!.length], [['reports/2/1/0', 'reports/2/1/1'], 524_288])
  assert.ok((await reported(store)).get(2)!.snapshot.entries.some(({ value }) => value === large))
})

for (const type of ['conflict', 'unknown'] as const) {
  for (const failing of [0, 1]) {
    test(`a report whose commit ${failing} has the outcome ${type} leaves the earlier report intact`, async () => {
      const [store, earlier] = [new ScriptedStore(), copyAfter('a')]
      await report(store, { brokerId: 2, snapshot: earlier.snapshot })
      store.beforeCommit = async (index) => (index === 2 + failing ? { type } : undefined)
      const { isWritten } = await report(store, { brokerId: 2, snapshot: copyAfter('a b').snapshot })
      assert.deepEqual([isWritten, await reported(store)], [false, new Map([[2, earlier]])])
    })
  }
}
