import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { type History, type MetadataImage, NO_HISTORY } from '@ottla/metadata'
import { readOwner, writeOwner } from '@ottla/storage/remote'
import { BucketOwnership, NotOwnerError } from './bucket-ownership.ts'

/** The metadata of one cluster. The first registered process is its controller. */
interface Metadata {
  history: History
  registered: string[]
  isReachable: boolean
}

/** Returns the metadata after a cold start from `from`, which is null below level 5. */
function started(registered: string[], from: History | null = NO_HISTORY): Metadata {
  if (from === null) return { history: NO_HISTORY, registered, isReachable: true }
  const term = { id: registered[0]!.padEnd(22, '_'), timeline: 0, first: from.counter + 1 }
  return { history: { ...from, terms: [...from.terms, term], counter: term.first }, registered, isReachable: true }
}

function fixture() {
  const [store, time, logger] = [new MemoryObjectStore(), new FakeTime(), new MemoryLogger()]
  const state = { isFull: false, writes: 0 }
  const put: MemoryObjectStore['put'] = async (...request) => {
    if (state.isFull) throw new ObjectStoreError('No room', 'full')
    state.writes++
    return await store.put(...request)
  }
  const start = (metadata: Metadata, incarnation = metadata.registered[0]!): BucketOwnership => {
    const brokers = () => new Map(metadata.registered.map((one, id) => [id, { incarnation: one }]))
    return new BucketOwnership({
      ...{ store: { get: store.get.bind(store), put }, clock: time, logger, incarnation, intervalMs: () => 30_000 },
      image: () => ({ clusterId: 'c', brokers: brokers(), history: metadata.history }) as unknown as MetadataImage,
      session: { isLive: () => metadata.isReachable, confirm: async () => metadata.isReachable },
      isController: () => metadata.registered[0] === incarnation,
      advanceHistory: async () => {
        metadata.history = { ...metadata.history, counter: metadata.history.counter + 1 }
      },
    })
  }
  const run = async (seconds: number, processes: readonly BucketOwnership[]): Promise<boolean[]> => {
    for (let second = 0; second < seconds; second++) {
      for (const one of processes) await one.refreshIfDue()
      await time.run(1000)
    }
    return processes.map(({ isOwner }) => isOwner)
  }
  return { store, logger, state, start, run }
}

for (const level of [4, 5]) {
  test(`at level ${level}, a new process joins within seconds, and only the controller renews the object`, async () => {
    const { start, run, state, store } = fixture()
    const metadata = started(['first'], level === 5 ? NO_HISTORY : null)
    const first = start(metadata)
    await first.assertOwner()
    metadata.registered.push('second-secret')
    const second = start(metadata, 'second-secret')
    assert.deepEqual(await run(3, [second, first]), [true, true])
    state.writes = 0
    await run(3600, [first, second])
    assert.equal(state.writes, 120)
    assert.doesNotMatch(JSON.stringify(await readOwner(store, 'c')), /secret/)
  })

  test(`at level ${level}, a clone does not take over when the original stops, but when the bucket is claimed`, async () => {
    const { start, run, logger, store } = fixture()
    const metadata = started(['original'], level === 5 ? NO_HISTORY : null)
    const copied = started(['copy', 'original'], level === 5 ? metadata.history : null)
    const [original, copy] = [start(metadata), start(copied)]
    await run(31, [original])
    assert.deepEqual(await run(100, [original, copy]), [true, false])
    assert.deepEqual(await run(600, [copy]), [false])
    await assert.rejects(copy.assertOwner({ mayBeWaiting: true }), /ottla bucket claim STORE --cluster c/)
    assert.equal(logger.lines.filter(({ level }) => level === 'error').length, 1)
    const position = level === 5 ? { timeline: 0, term: copied.history.terms[1]!.id, counter: 2 } : null
    const owner = { write: 'claim.1', durationMs: 1000, members: [], position }
    await writeOwner(store, { clusterId: 'c', owner, before: await readOwner(store, 'c') })
    assert.deepEqual(await run(3, [copy]), [true])
  })
}

test('after a crash of all brokers, a cluster with a history owns the bucket at once', async () => {
  const { start } = fixture()
  const metadata = started(['before'])
  await start(metadata).assertOwner()
  await start(started(['after'], metadata.history)).assertOwner()
})

test('after a crash of all brokers below level 5, a new process waits until the object has expired', async () => {
  const { start, run, logger } = fixture()
  await start(started(['before'], null)).assertOwner()
  const restarted = start(started(['after'], null))
  await assert.rejects(restarted.assertOwner(), NotOwnerError)
  await restarted.assertOwner({ mayBeWaiting: true })
  assert.deepEqual([await run(89, [restarted]), await run(2, [restarted])], [[false], [true]])
  assert.ok(logger.lines.every(({ level }) => level === 'info'))
})

test('a clone that has raised its level does not take the bucket from a running cluster below level 5', async () => {
  const { start, run } = fixture()
  assert.deepEqual(await run(200, [start(started(['original'], null)), start(started(['copy']))]), [true, false])
})

test('a backup from before level 5 never takes an object with a position', async () => {
  const { start, run } = fixture()
  await start(started(['original'])).assertOwner()
  assert.deepEqual(await run(200, [start(started(['restored'], null))]), [false])
})

test('of two clusters that start from the same metadata, only the first owns the bucket', async () => {
  const { start, run } = fixture()
  const metadata = started(['stopped'])
  await start(metadata).assertOwner()
  const twins = ['first', 'second'].map((name) => start(started([name], metadata.history)))
  assert.deepEqual(await run(1, twins), [true, false])
})

test('a process that cannot reach the metadata pauses once the object is ahead of it, and reports no clone', async () => {
  const { start, run, logger } = fixture()
  const metadata = started(['controller', 'isolated'])
  const view = { ...metadata }
  const isolated = start(view, 'isolated')
  await isolated.assertOwner()
  view.isReachable = false
  assert.deepEqual(await run(40, [isolated]), [true])
  assert.deepEqual(await run(31, [start(metadata), isolated]), [true, false])
  isolated.assertNotForeign()
  assert.ok(logger.lines.every(({ level }) => level === 'info'))
})

test('a corrupt object expires, and a full store does not block the deletions that free space', async () => {
  const { start, run, store, state } = fixture()
  await store.put('leases/c', bytesSource(Buffer.from('{')))
  state.isFull = true
  const only = start(started(['only']))
  assert.deepEqual([await run(80, [only]), await run(20, [only])], [[false], [true]])
})
