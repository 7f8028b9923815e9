import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import type { Probes } from '@ottla/base/probes'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import {
  type ChangeSet,
  CONTROLLER_KEY,
  encodeController,
  encodePartitions,
  encodeProducerIds,
  encodeTopic,
  MetadataWatcher,
  PRODUCER_IDS_KEY,
  partitionsKey,
  StoreUnavailable,
  topicKey,
} from '@ottla/metadata'
import { FlakyStore } from '../../testing/flaky-store.ts'
import { clusterImage, partitionIn, TOPIC_ID } from '../../testing/plan-image.ts'
import { MetadataWriter } from './metadata-writer.ts'

const put = (key: string, value: string): ChangeSet => ({ ifRevision: [], puts: [{ key, value }], deletes: [] })
const CHANGE = put(PRODUCER_IDS_KEY, encodeProducerIds(7000))

async function elected(probes?: Probes) {
  const [store, timers, stop] = [new FlakyStore(), new FakeTime(), new AbortController()]
  await store.write({ [PRODUCER_IDS_KEY]: encodeProducerIds(1000) })
  const epoch = await store.write({ [CONTROLLER_KEY]: encodeController(1) })
  const watcher = await MetadataWatcher.open({ store, onImage: () => undefined, onFailure: assert.ifError })
  const writer = new MetadataWriter({
    store,
    watcher,
    timers,
    random: seededRandom('terms'),
    stopping: stop.signal,
    probes,
  })
  /** Returns the result or the name of the error, or `pending` if there is none after this time. */
  const within = async (work: Promise<unknown>, forMs = 0) => {
    let result: unknown = 'pending'
    work.then(
      (value) => (result = value),
      (error: Error) => (result = error.name),
    )
    await timers.run(forMs)
    return result
  }
  return { store, timers, stop, epoch, watcher, writer, within }
}

const ifRevision = (revision: number) => ({ ...CHANGE, ifRevision: [{ key: PRODUCER_IDS_KEY, revision }] })
const COMMITS: readonly [rule: string, ChangeSet, (store: FlakyStore) => unknown, outcome: string, next: number][] = [
  ['the controller commits a change', ifRevision(1), () => {}, 'committed', 7000],
  ['a document that has changed is not overwritten', ifRevision(0), () => {}, 'conflict', 1000],
  [
    'a controller whose term was revoked commits nothing',
    CHANGE,
    (store) => store.write({ [CONTROLLER_KEY]: null }),
    'conflict',
    1000,
  ],
  [
    'a controller commits nothing of an earlier term',
    CHANGE,
    (store) => store.write({ [CONTROLLER_KEY]: encodeController(1) }),
    'conflict',
    1000,
  ],
  [
    'a commit with an unknown outcome is not repeated',
    CHANGE,
    ({ faults }) => (faults.nextCommit = 'unknown, lost'),
    'unknown',
    1000,
  ],
  [
    'a commit with an unknown outcome may be applied',
    CHANGE,
    ({ faults }) => (faults.nextCommit = 'unknown, applied'),
    'unknown',
    7000,
  ],
]
for (const [rule, set, prepare, outcome, next] of COMMITS) {
  test(rule, async () => {
    const { store, epoch, watcher, writer, within } = await elected()
    await prepare(store)
    assert.equal(await within(writer.commit(set, epoch).then(({ type }) => type)), outcome)
    assert.deepEqual([writer.isStale, watcher.image.producerIds.next], [outcome !== 'committed', next])
  })
}

test('a commit returns only when the image reflects it, or fails when the broker stops', async () => {
  const { store, stop, epoch, writer, within } = await elected()
  const resume = store.pauseWatch()
  const first = writer.commit(CHANGE, epoch)
  assert.equal(await within(first), 'pending')
  resume()
  assert.deepEqual(await within(first), { type: 'committed', revision: 3 })
  store.pauseWatch()
  const second = writer.commit(CHANGE, epoch)
  stop.abort()
  assert.equal(await within(second), 'WatcherClosed')
})

const CATCH_UPS: readonly [rule: string, (store: FlakyStore) => unknown, forMs: number, result: unknown][] = [
  ['a writer that has caught up is no longer stale', () => {}, 0, true],
  ['a writer waits for a lagging watch', (store) => store.pauseWatch(), 4999, 'pending'],
  ['a writer gives up a lagging watch after five seconds', (store) => store.pauseWatch(), 5000, false],
  ['a writer stays stale while the store is unavailable', (store) => (store.error = new StoreUnavailable()), 0, false],
  ['a writer gives up a silent store after five seconds', (store) => (store.isSilent = true), 5000, false],
  ['any other error of the store is thrown', (store) => (store.error = new RangeError()), 0, 'RangeError'],
]
for (const [rule, prepare, forMs, result] of CATCH_UPS) {
  test(rule, async () => {
    const { store, timers, epoch, writer, within } = await elected()
    prepare(store)
    store.faults.nextCommit = 'unknown, applied'
    await within(writer.commit(CHANGE, epoch))
    assert.equal(await within(writer.catchUpInTime(), forMs), result)
    assert.deepEqual([writer.isStale, timers.pendingTimers], [result !== true, result === 'pending' ? 1 : 0])
  })
}

test('the history has one entry for each term', async () => {
  const { store, epoch, watcher, writer, within } = await elected()
  const positions: [counter: number, terms: number][] = []
  const commit = async (set: ChangeSet, term: number) => {
    await within(writer.commit(set, term))
    positions.push([watcher.image.history.counter, watcher.image.history.terms.length])
  }
  for (const set of [CHANGE, CHANGE]) await commit(set, epoch)
  await commit(CHANGE, await store.write({ [CONTROLLER_KEY]: encodeController(1) }))
  assert.deepEqual(positions, [
    [1, 1],
    [2, 1],
    [3, 2],
  ])
  assert.deepEqual(
    watcher.image.history.terms.map(({ timeline, first }) => [timeline, first]),
    [
      [0, 1],
      [0, 3],
    ],
  )
})

test('controllers keep the revision since which elections are marked, and renew it after the term of an earlier release', async () => {
  const { store, epoch, watcher, writer, within } = await elected()
  const nextTerm = async () => {
    const term = await store.write({ [CONTROLLER_KEY]: encodeController(1) })
    await within(writer.catchUp())
    await within(writer.commit(CHANGE, term))
    return term
  }
  await within(writer.commit(CHANGE, epoch))
  await store.write({
    [partitionsKey(TOPIC_ID, 0)]: encodePartitions([partitionIn(clusterImage([{}]), 0)]),
    [topicKey(TOPIC_ID)]: encodeTopic({ name: 't', partitionCount: 1, configs: new Map() }),
  })
  await nextTerm()
  assert.equal(watcher.image.history.markedSince, 0)
  await store.write({ 'history/terms': '{"v":1,"terms":[["of 0.6.0",0,2]],"revisionOffset":0}' })
  await within(writer.catchUp())
  assert.equal(watcher.image.history.markedSince, null)
  const term = await nextTerm()
  await nextTerm()
  assert.equal(watcher.image.history.markedSince, term)
})

test('a commit from a lagging image conflicts, so that no position of the history is used twice', async () => {
  const { store, epoch, watcher, writer, within } = await elected()
  await within(writer.commit(CHANGE, epoch))
  const resume = store.pauseWatch()
  store.faults.nextCommit = 'unknown, applied'
  await within(writer.commit(CHANGE, epoch))
  const later = writer.commit(put(PRODUCER_IDS_KEY, encodeProducerIds(8000)), epoch)
  assert.equal(await within(later.then(({ type }) => type)), 'conflict')
  resume()
  await within(writer.catchUp())
  assert.deepEqual([watcher.image.history.counter, watcher.image.producerIds.next], [2, 7000])
})

test('the store is compacted every 1000 revisions, and retains the last 1000', async () => {
  const { store, epoch, writer, timers } = await elected()
  const committing = async () => {
    for (let revision = epoch; revision < 2001; revision++) await writer.commit(CHANGE, epoch)
  }
  await timers.until(committing(), { withinMs: 1 })
  assert.deepEqual(store.compactions, [0, 1000])
})

test('a commit that compacts the store returns only after the compaction', async () => {
  const { store, epoch, writer, timers, within } = await elected()
  for (let revision = epoch; revision < 999; revision++) await store.commit(CHANGE)
  store.compact = () => timers.sleep(300)
  const committing = writer.commit(CHANGE, epoch)
  assert.equal(await within(committing, 299), 'pending')
  assert.deepEqual(await within(committing, 1), { type: 'committed', revision: 1000 })
})

test('a committed change of an ISR is counted', async () => {
  const { store, epoch, writer, within } = await elected()
  const withIsr = (isr: number[]) => encodePartitions([partitionIn(clusterImage([{ isr }]))])
  const topic = encodeTopic({ name: 't', partitionCount: 1, configs: new Map() })
  await within(store.write({ [partitionsKey(TOPIC_ID, 0)]: withIsr([1, 2]), [topicKey(TOPIC_ID)]: topic }))
  await within(writer.commit(put(partitionsKey(TOPIC_ID, 0), withIsr([1])), epoch))
  assert.deepEqual([writer.changes.isrShrinks.value, writer.changes.isrExpansions.value], [1, 0])
})

test('the simulator can turn the outcome of a commit into an unknown one', async () => {
  const { epoch, writer, within } = await elected({ reach: () => {}, buggify: () => true, knob: () => undefined })
  assert.deepEqual([await within(writer.commit(CHANGE, epoch)), writer.isStale], [{ type: 'unknown' }, true])
})
