import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  advanceHistory,
  applyToHistory,
  type Change,
  CLUSTER_KEY,
  encodeCluster,
  MetadataWatcher,
  NO_HISTORY,
} from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { findCopy, HistoryBroken, MetadataCopy } from './metadata-copy.ts'

const DIRECTORIES = ['/a', '/b']

function fixture({ seed = 0, syncMs = 0, directories = DIRECTORIES, delayMs = () => syncMs } = {}) {
  const timers = new FakeTime()
  const syncDelay = { timers, delayMs }
  const disk = new MemoryDisk({ random: seededRandom(`copy ${seed}`), ...(syncMs > 0 && { syncDelay }) })
  for (const path of DIRECTORIES) disk.makeDirectory(path)
  disk.syncAll()
  const logger = new MemoryLogger()
  const copy = new MetadataCopy({ disk, timers, logger, directories, found: null, history: NO_HISTORY })
  let history = NO_HISTORY
  /** Returns the changes of the next commit. */
  const next = (bytes = 10): Change[] => {
    const revision = history.counter + 1
    const { puts } = advanceHistory(history, { id: 'term', timeline: 0 })
    const own = [
      { key: CLUSTER_KEY, value: encodeCluster('c') },
      { key: 'x', value: `${revision}`.padEnd(bytes) },
    ]
    const changes = [...puts, ...own].map((put) => ({ ...put, revision }))
    history = applyToHistory(history, changes)
    return changes
  }
  const append = (bytes?: number) => timers.until(copy.append(history.counter + 1, next(bytes)))
  const found = () => findCopy(disk, { directories: DIRECTORIES, clusterId: 'c' })
  return { timers, disk, logger, copy, next, append, found }
}

test('after a power failure at any disk operation, the copy is whole and has every stored change', async () => {
  for (let operation = 1; operation <= 50; operation++) {
    const { disk, append, found } = fixture({ seed: operation })
    let [stored, isLost] = [0, false]
    disk.crashAtOperation(disk.operations + operation, () => {
      isLost = true
    })
    // Every few changes fill a file. In the first runs, the first change needs two frames.
    while (!isLost) {
      await append(stored === 0 && operation <= 6 ? 1_100_000 : 70_000).catch(() => {})
      if (!isLost) stored++
    }
    disk.crash()
    const copy = found()
    assert.ok((copy?.history.counter ?? 0) >= stored, `operation ${operation}`)
    if (copy !== null)
      assert.equal(Number(copy.snapshot.entries.find(({ key }) => key === 'x')!.value), copy.history.counter)
  }
})

test('a full disk does not prevent changes from being stored', async () => {
  const { disk, logger, append, found } = fixture()
  await append()
  const { totalBytes, usableBytes } = disk.space('/')
  disk.capacityBytes = totalBytes - usableBytes
  for (let count = 0; count < 100; count++) await append(10_000)
  assert.deepEqual([found()!.history.counter, logger.lines], [101, []])
})

test('a copy that cannot be written is reported once, and is written again when there is space', async () => {
  const { disk, logger, append, found } = fixture()
  disk.capacityBytes = 0
  await append()
  await append()
  disk.capacityBytes = Number.MAX_SAFE_INTEGER
  await append()
  assert.equal(found()!.history.counter, 3)
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields['event']),
    ['metadata-copy.write-failed', 'metadata-copy.written'],
  )
})

test('metadata that does not continue the stored history is rejected, and leaves the copy unchanged', async () => {
  const { copy, next, append, found } = fixture()
  const entries = next().map((change) => ({ ...change, value: change.value! }))
  await copy.replace({ revision: 1, entries })
  await append()
  await assert.rejects(copy.replace({ revision: 1_000_000, entries }), HistoryBroken)
  assert.equal(found()!.history.counter, 2)
})

test('a stalled write is reported until it completes', async () => {
  const { copy, logger, append } = fixture({ syncMs: 6_000, directories: ['/a'] })
  let stalls = 0
  copy.onStalled = () => stalls++
  await append()
  assert.equal(stalls, 2)
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields['event']),
    ['metadata-copy.write-stalled', 'metadata-copy.written'],
  )
})

for (const stored of [0, 2]) {
  test(`a write that hangs after ${stored} changes is repeated in another directory`, async () => {
    const delaysMs: number[] = []
    const { timers, copy, append, found } = fixture({ syncMs: 1, delayMs: () => delaysMs.pop() ?? 1 })
    for (let count = 0; count < stored; count++) await append()
    delaysMs.push(600_000)
    const startMs = timers.monotonicMs()
    // These changes fill several files.
    for (let count = 0; count < 10; count++) await append(70_000)
    assert.ok(timers.monotonicMs() - startMs < 6_000)
    assert.deepEqual([found()!.history.counter, found()!.path.slice(0, 2)], [stored + 10, '/b'])
    await timers.run(600_000)
    assert.equal(found()!.history.counter, stored + 10)
    for (let count = 0; count < 10; count++) await append(70_000)
    assert.deepEqual([found()!.history.counter, found()!.path.slice(0, 2)], [stored + 20, '/a'])
    await copy[Symbol.asyncDispose]()
  })
}

test('if all directories are slow, each change is still stored before it is published', async () => {
  const { append, found } = fixture({ syncMs: 7_000 })
  for (let count = 1; count <= 2; count++) {
    await append()
    assert.equal(found()!.history.counter, count)
  }
})

test('an image is published after its fsync, and the changes that arrive meanwhile share the next one', async () => {
  const { timers, copy, next, found } = fixture({ syncMs: 10 })
  const store = new MemoryStore()
  const commit = () =>
    store.commit({ ifRevision: [], puts: next().map(({ key, value }) => ({ key, value: value! })), deletes: [] })
  await commit()
  const published = new Map<number, number>()
  const onImage = ({ revision }: { revision: number }) => published.set(revision, timers.monotonicMs())
  await using watcher = await timers.until(
    MetadataWatcher.open({ store, keeper: copy, onImage, onFailure: assert.ifError }),
  )
  const startMs = timers.monotonicMs()
  for (let count = 0; count < 50; count++) await commit()
  await timers.until(watcher.reached(51))
  assert.deepEqual([published.size, published.get(2)! - startMs, published.get(51)! - startMs], [51, 10, 20])
  assert.equal(found()!.history.counter, 51)
})
