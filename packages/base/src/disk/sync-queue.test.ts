import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { type Deferred, deferred } from '../deferred.ts'
import { seededRandom } from '../random.ts'
import { FakeTime } from '../testing/fake-time.ts'
import { DiskError, type DiskFile } from './disk.ts'
import { MemoryDisk } from './memory-disk.ts'
import { SyncQueue } from './sync-queue.ts'

/** Creates fake files that record the order of their fsyncs. The test completes each fsync manually. */
function manualFiles(names: Iterable<string>) {
  const started: string[] = []
  const running = new Map<string, Deferred<void>>()
  const disk = new MemoryDisk()
  const files = new Map<string, DiskFile>()
  for (const directory of ['/one', '/two']) disk.makeDirectory(directory)
  for (const name of names) {
    const file = disk.open(`/${name}`, { create: true })
    file.sync = () => {
      assert.equal(running.has(name), false, `Two syncs of "${name}" must not run concurrently`)
      started.push(name)
      const sync = deferred<void>()
      running.set(name, sync)
      return sync.promise
    }
    files.set(name, file)
  }
  const take = (name: string) => {
    const sync = running.get(name)
    assert.ok(sync, `No sync of "${name}" is running`)
    running.delete(name)
    return sync
  }
  return { disk, started, running, file: (name: string) => files.get(name)!, take }
}

/** Used only to flush pending promise callbacks. */
const time = new FakeTime()

describe('SyncQueue', () => {
  test('a sync request is resolved only by an fsync that started after the request', async () => {
    const { disk, started, file, take } = manualFiles('a')
    const queue = new SyncQueue(disk)
    const done: string[] = []
    void queue.sync(file('a')).then(() => done.push('first'))
    void queue.sync(file('a')).then(() => done.push('second'))
    void queue.sync(file('a')).then(() => done.push('third'))
    take('a').resolve()
    await time.settle()
    assert.deepEqual(done, ['first'])
    assert.deepEqual(started, ['a', 'a'])
    take('a').resolve()
    await time.settle()
    assert.deepEqual(done, ['first', 'second', 'third'])
    assert.deepEqual(started, ['a', 'a'])
    assert.deepEqual([queue.requests.value, queue.syncs.value], [3, 2])
  })

  test('background syncs run one at a time, and only while no other sync is waiting', async () => {
    const { disk, started, file, take } = manualFiles('ab')
    const names: string[] = []
    const syncing: Deferred<void>[] = []
    disk.syncNames = (path) => {
      names.push(path)
      syncing.push(deferred<void>())
      return syncing.at(-1)!.promise
    }
    const queue = new SyncQueue(disk, { concurrency: 2 })
    let isNeeded = true
    const later = ['/one', '/two', '/three'].map((path) => queue.syncNamesLater(path, () => isNeeded))
    const others = [queue.sync(file('a')), queue.sync(file('b'))]
    assert.deepEqual([names, started], [['/one'], ['a']])
    syncing[0]!.reject(new DiskError('It is broken', 'EIO'))
    await assert.rejects(later[0]!, { code: 'EIO' })
    assert.deepEqual([names, started], [['/one'], ['a', 'b']])
    take('a').resolve()
    await others[0]
    assert.deepEqual(names, ['/one', '/two'])
    isNeeded = false
    syncing[1]!.resolve()
    await Promise.all(later.slice(1))
    assert.deepEqual(names, ['/one', '/two'])
    take('b').resolve()
    await others[1]
    assert.deepEqual([queue.runningSyncs, queue.waitingFiles], [0, 0])
  })

  test('slow syncs in one directory do not delay another directory', async () => {
    const { disk, started, file, take } = manualFiles(['one/a', 'one/b', 'one/c', 'two/a'])
    const queue = new SyncQueue(disk, { concurrency: 4, directories: ['/one', '/two'] })
    for (const name of ['one/a', 'one/b', 'one/c', 'two/a']) void queue.sync(file(name))
    assert.deepEqual(started, ['one/a', 'one/b', 'two/a'])
    assert.deepEqual([queue.runningSyncs, queue.waitingFiles], [3, 1])
    take('two/a').resolve()
    await time.settle()
    assert.deepEqual(
      started,
      ['one/a', 'one/b', 'two/a'],
      'unused slots of one directory are not available to the other',
    )
    take('one/b').resolve()
    await time.settle()
    assert.equal(started.at(-1), 'one/c')
  })

  test('limits the number of concurrent fsyncs', async () => {
    const { disk, running, file, take } = manualFiles('abcd')
    const queue = new SyncQueue(disk, { concurrency: 2 })
    for (const name of 'abcd') void queue.sync(file(name))
    assert.deepEqual([...running.keys()], ['a', 'b'])
    assert.deepEqual([queue.runningSyncs, queue.waitingFiles], [2, 2])
    take('b').resolve()
    await time.settle()
    assert.deepEqual([...running.keys()], ['a', 'c'])
  })

  test('a frequently synced file is requeued for each fsync, so it does not starve other files', async () => {
    const { disk, started, file, take } = manualFiles('abc')
    const queue = new SyncQueue(disk, { concurrency: 1 })
    for (const name of 'abc') void queue.sync(file(name))
    void queue.sync(file('a'))
    for (const name of 'abca') {
      take(name).resolve()
      await time.settle()
    }
    assert.deepEqual(started.join(''), 'abca')
    assert.deepEqual([queue.runningSyncs, queue.waitingFiles], [0, 0])
  })

  test('coalesces queued requests for the same file into one fsync', async () => {
    const { disk, started, file, take } = manualFiles('ab')
    const queue = new SyncQueue(disk, { concurrency: 1 })
    void queue.sync(file('a'))
    const waiting = [queue.sync(file('b')), queue.sync(file('b'))]
    assert.equal(waiting[0], waiting[1])
    take('a').resolve()
    await time.settle()
    take('b').resolve()
    await Promise.all(waiting)
    assert.deepEqual(started, ['a', 'b'])
  })

  test('a failed fsync rejects only the requests that were coalesced into it', async () => {
    const { disk, file, take } = manualFiles('ab')
    const queue = new SyncQueue(disk, { concurrency: 2 })
    const error = new DiskError('Cannot sync', 'EIO')
    const failing = queue.sync(file('a'))
    const later = queue.sync(file('a'))
    const other = queue.sync(file('b'))
    take('a').reject(error)
    await assert.rejects(failing, error)
    take('a').resolve()
    take('b').resolve()
    await Promise.all([later, other])
    assert.deepEqual([queue.failures.value, queue.syncs.value], [1, 2])
  })

  test('syncAtOnce bypasses the queue and the concurrency limit', async () => {
    const { disk, started, file, take } = manualFiles('abj')
    const queue = new SyncQueue(disk, { concurrency: 1 })
    const waiting = [queue.sync(file('a')), queue.sync(file('b'))]
    const first = queue.syncAtOnce(file('j'))
    assert.deepEqual(started, ['a', 'j'])
    take('j').resolve()
    await first
    for (const name of 'ab') {
      take(name).resolve()
      await time.settle()
    }
    await Promise.all(waiting)
    assert.deepEqual([queue.requests.value, queue.syncs.value], [3, 3])
  })

  test('a file can be closed once its sync has completed', async () => {
    const disk = new MemoryDisk()
    const file = disk.open('/a', { create: true })
    const queue = new SyncQueue(disk)
    await queue.sync(file)
    file.close()
    await assert.rejects(queue.sync(file), { code: 'EBADF' })
  })

  test('slow directory syncs and file replacements in one directory do not delay another directory', async () => {
    const disk = new MemoryDisk()
    for (const path of ['/one', '/two']) disk.makeDirectory(path)
    const queue = new SyncQueue(disk, { concurrency: 2, directories: ['/one', '/two'] })
    disk.holdSyncs('/one')
    const waiting = [queue.syncNames('/one'), queue.replaceFile('/one/a', Buffer.from('new'))]
    await queue.syncNames('/two')
    await queue.replaceFile('/two/a', Buffer.from('new'))
    assert.deepEqual([queue.runningSyncs, queue.waitingFiles, disk.exists('/one/a')], [1, 1, false])
    disk.releaseSyncs()
    await Promise.all(waiting)
    assert.equal(disk.readFile('/one/a').toString(), 'new')
  })

  test('counts the started and ended fsyncs of each directory, including failed ones and those that bypass the queue', async () => {
    const disk = new MemoryDisk()
    for (const path of ['/one', '/two']) disk.makeDirectory(path)
    const queue = new SyncQueue(disk, { directories: ['/one', '/two'] })
    const [one, two] = [queue.progressOf('/one'), queue.progressOf('/two')]
    const file = disk.open('/two/a', { create: true })
    disk.holdSyncs('/two')
    const waiting = [queue.syncNames('/two'), queue.syncAtOnce(file)]
    await queue.syncNames('/one')
    assert.deepEqual(
      [one, two],
      [
        { started: 1, ended: 1 },
        { started: 2, ended: 0 },
      ],
    )
    disk.releaseSyncs()
    await Promise.all(waiting)
    disk.failNext({ operation: 'sync', code: 'EIO' })
    await assert.rejects(queue.syncAtOnce(file), { code: 'EIO' })
    assert.deepEqual(two, { started: 3, ended: 3 })
  })

  test('coalesces concurrent sync requests for a directory into one fsync', async () => {
    const disk = new MemoryDisk()
    const queue = new SyncQueue(disk)
    disk.holdSyncs()
    const waiting = Array.from({ length: 5 }, () => queue.syncNames('/'))
    disk.releaseSyncs()
    await Promise.all(waiting)
    assert.deepEqual([queue.requests.value, queue.syncs.value], [5, 2])
  })

  test('a crash at any point of a file replacement leaves the old or the new content', async () => {
    const outcomes = new Set<string>()
    for (let seed = 0; seed < 200; seed++) {
      const disk = new MemoryDisk({ random: seededRandom(seed) })
      disk.replaceFile('/a', Buffer.from('old'))
      const queue = new SyncQueue(disk)
      disk.crashAtOperation(disk.operations + 1 + (seed % 5))
      const error = await queue.replaceFile('/a', Buffer.from('new')).catch((failure: unknown) => failure)
      disk.crash()
      const content = disk.readFile('/a').toString()
      outcomes.add(`${error === undefined ? 'replaced' : 'crashed'}: ${content}`)
    }
    assert.deepEqual([...outcomes].sort(), ['crashed: new', 'crashed: old'])
  })

  test('a failed file replacement keeps the old content, leaves no temporary file, and can be retried', async () => {
    for (const operation of ['create', 'write', 'sync', 'rename'] as const) {
      const disk = new MemoryDisk()
      disk.replaceFile('/a', Buffer.from('old'))
      const queue = new SyncQueue(disk)
      disk.failNext({ operation, code: 'EIO' })
      await assert.rejects(queue.replaceFile('/a', Buffer.from('new')), { code: 'EIO' })
      assert.deepEqual([disk.readFile('/a').toString(), disk.list('/').length], ['old', 1], operation)
      await queue.replaceFile('/a', Buffer.from('new'))
      assert.equal(disk.readFile('/a').toString(), 'new')
    }
  })
})
