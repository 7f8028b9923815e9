import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { taskFields } from '@ottla/base/logging'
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
import { copyAfter, HOLD } from '../../testing/metadata-copies.ts'
import { readCopies } from './copy-files.ts'
import { byAge, type Copy, copyOf, findCopy, HistoryBroken, MetadataCopy } from './metadata-copy.ts'

const DIRECTORIES = ['/a', '/b']

function fixture({ seed = 0, syncMs = 0, directories = DIRECTORIES, delayMs = () => syncMs } = {}) {
  const timers = new FakeTime({ isAlone: true })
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

const ORDERS: [rule: string, older: Copy, newer: Copy][] = [
  ['timeline', copyAfter('a a a a'), copyAfter('a r1')],
  ['counter', copyAfter('a r1', { revision: 900 }), copyAfter('a r1 r1')],
  ['revision', copyAfter('a r1'), copyAfter('a r1', { revision: 900 })],
]

for (const [rule, older, newer] of ORDERS) {
  test(`copies are ordered by their ${rule}`, () =>
    assert.deepEqual([byAge(older, newer), byAge(newer, newer), byAge(newer, older)].map(Math.sign), [-1, 0, 1]))
}

const CONTINUATIONS: [rule: string, known: string, next: Copy, broken: RegExp | null][] = [
  ['the same position', 'a a', copyAfter('a a'), null],
  ['a later term', 'a r1', copyAfter('a r1 s1'), null],
  ['the first position', '', copyAfter('a'), null],
  ['a hold', 'a a', copyAfter('a a', { hold: HOLD }), /on hold/],
  ['a new timeline', 'a a', copyAfter('a a r1'), /new timeline/],
  ['an earlier position, even with a higher revision', 'a a', copyAfter('a', { revision: 900 }), /back in time/],
  ['another history with a higher counter', 'a a', copyAfter('a x x'), /back in time/],
]

for (const [rule, known, { snapshot, history }, broken] of CONTINUATIONS) {
  for (const method of ['replace', 'append'] as const) {
    test(`${method} ${broken ? 'rejects' : 'stores'} ${rule}`, async () => {
      const { disk, timers, logger } = fixture()
      const start = { directories: DIRECTORIES, found: null, history: copyAfter(known).history }
      await using copy = new MetadataCopy({ disk, timers, logger, ...start })
      const stored = method === 'replace' ? copy.replace(snapshot) : copy.append(snapshot.revision, snapshot.entries)
      await (broken ? assert.rejects(stored, { name: 'HistoryBroken', message: broken }) : stored)
      const found = findCopy(disk, { directories: DIRECTORIES, clusterId: 'ours' })
      assert.deepEqual(found && [found.history, found.snapshot], broken ? null : [history, snapshot])
    })
  }
}

/** Starts a broker on these directories of the disk, and stores a snapshot. */
async function restart({ disk, timers, logger }: ReturnType<typeof fixture>, next: Copy, directories = DIRECTORIES) {
  const found = findCopy(disk, { directories, clusterId: next.clusterId })
  await using copy = new MetadataCopy({ disk, timers, logger, directories, found, history: next.history })
  await copy.replace(next.snapshot)
}

test('a restart never overwrites the file with the newest copy', async () => {
  const one = fixture()
  for (const [path, sequence] of [
    [0, 1],
    [1, 2],
    [0, 3],
  ]) {
    await restart(one, copyAfter('a'))
    const found = findCopy(one.disk, { directories: DIRECTORIES, clusterId: 'ours' })!
    assert.deepEqual([found.path, found.sequence], [`/a/.ottla_metadata_${path}`, sequence])
  }
})

test('the newest copy of this cluster is found in any directory, regardless of sequence numbers', async () => {
  const one = fixture()
  await restart(one, copyAfter('a a a'), ['/a'])
  for (const commits of ['a', 'a a']) await restart(one, copyAfter(commits), ['/b'])
  const counterOf = (clusterId: string) => findCopy(one.disk, { directories: DIRECTORIES, clusterId })?.history.counter
  assert.deepEqual([counterOf('ours'), counterOf('theirs')], [3, undefined])
})

test('an empty store belongs to no cluster', () => {
  const snapshot = { revision: 1, entries: [] }
  assert.deepEqual(copyOf(snapshot), { clusterId: '', history: NO_HISTORY, snapshot })
})

test('nothing is written for sessions, or before the history begins', async () => {
  const { disk, copy, append, found } = fixture()
  await copy.append(1, [{ key: 'early', value: '1', revision: 1 }])
  assert.deepEqual([copy.hasPosition, disk.list('/a')], [false, []])
  await append()
  const { operations } = disk
  await copy.append(2, [{ key: 'alive/1', value: '{}', revision: 2 }])
  assert.deepEqual([copy.hasPosition, disk.operations, found()!.snapshot.entries[0]!.key], [true, operations, 'early'])
})

test('a change is appended to the current file, and a deleted document stays deleted in the next file', async () => {
  const { disk, timers, logger, copy, append, found } = fixture()
  const state = () => [found()!.sequence, found()!.snapshot.entries.some(({ key }) => key === 'gone')]
  await copy.append(1, [{ key: 'gone', value: '1', revision: 1 }])
  await append()
  await copy.append(2, [{ key: 'gone', value: null, revision: 2 }])
  assert.deepEqual(state(), [1, false])
  await append(200_000)
  assert.deepEqual(state(), [2, false])
  assert.ok(!disk.readFile(found()!.path).includes('gone'))
  assert.deepEqual([timers.pendingTimers, logger.lines, disk.list('/b')], [0, [], []])
})

test('a snapshot replaces all documents', async () => {
  const { disk, copy } = fixture()
  await copy.replace(copyAfter('a', { others: { gone: '1' } }).snapshot)
  await copy.replace(copyAfter('a a').snapshot)
  assert.deepEqual(findCopy(disk, { directories: DIRECTORIES, clusterId: 'ours' })!.snapshot, copyAfter('a a').snapshot)
})

for (const [stored, path] of [
  [0, '/b/.ottla_metadata_0'],
  [1, '/a/.ottla_metadata_1'],
] as const) {
  test(`a write that fails after ${stored} changes is repeated in another file`, async () => {
    const { disk, logger, append, found } = fixture()
    if (stored > 0) await append()
    disk.failNext({ operation: 'sync', path: '/a/.ottla_metadata_0', code: 'EIO' })
    await append()
    await append()
    assert.deepEqual([found()!.path, found()!.history.counter, logger.lines], [path, stored + 2, []])
  })
}

test('an error that is no disk error stops the broker', async (t) => {
  const { disk, append } = fixture()
  t.mock.method(disk, 'syncNames', () => Promise.reject(new TypeError('a bug')))
  await assert.rejects(append(), TypeError)
})

test('each file is closed, and disposal waits for an abandoned write', async (t) => {
  const { disk, timers, copy, append } = fixture()
  const open = t.mock.method(disk, 'open')
  await append()
  disk.failNext({ operation: 'sync', code: 'EIO' })
  await append()
  await append(200_000)
  disk.holdSyncs('/a')
  await append()
  let isDisposed = false
  void copy[Symbol.asyncDispose]().then(() => (isDisposed = true))
  await timers.run(60_000)
  assert.equal(isDisposed, false)
  disk.releaseSyncs()
  await timers.settle()
  assert.equal(isDisposed, true)
  for (const { result } of open.mock.calls) assert.throws(() => result!.size())
})

test('a stalled write is awaited in the last directory, if the others have failed', async () => {
  const { disk, logger, append, found } = fixture({ syncMs: 6_000 })
  disk.failNext({ operation: 'write', path: '/a/.ottla_metadata_0', code: 'EIO' })
  await append()
  assert.equal(found()!.path, '/b/.ottla_metadata_0')
  assert.deepEqual(logger.lines.at(-1)!.fields, { event: 'metadata-copy.written', ...taskFields('metadata-copy') })
})

test('a stalled write is awaited if the only other directory still has an abandoned write', async () => {
  const { disk, timers, copy, next, append } = fixture()
  disk.holdSyncs('/a')
  await append()
  disk.holdSyncs()
  const stored = copy.append(2, next())
  await timers.run(60_000)
  disk.releaseSyncs()
  await timers.until(stored)
  assert.deepEqual(
    readCopies(disk, '/b').map(({ sequence, snapshot }) => [sequence, snapshot.revision]),
    [[1, 2]],
  )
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
  copy.onStalled = () => {
    stalls++
    assert.deepEqual(copy.progress, { started: 1, ended: 0 })
  }
  await append()
  assert.equal(stalls, 2)
  assert.deepEqual(copy.progress, { started: 1, ended: 1 })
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

test('after a power failure at any disk operation, the copy is whole and has every stored change', async () => {
  for (let operation = 1; operation <= 50; operation++) {
    const { disk, append, found } = fixture({ seed: operation })
    let [stored, isLost] = [0, false]
    disk.crashAtOperation(disk.operations + operation, () => {
      isLost = true
    })
    // Every few changes fill a file. In the first runs, the first change needs two frames.
    for (let count = 0; !isLost; count++) {
      assert.ok(count < operation, 'each change takes at least one disk operation')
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
