import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../random.ts'
import { FakeTime } from '../testing/fake-time.ts'
import { MemoryDisk } from './memory-disk.ts'
import { SyncQueue } from './sync-queue.ts'

const ANCHOR = '/a/anchor'
const SYNC_MS = 5
const BURST = 20
const LIMITS = { pendingMin: 4, burstMin: 8, groupMin: 1, waitMsMax: 2000 }

class Fixture {
  readonly time = new FakeTime()
  readonly disk = new MemoryDisk({
    random: seededRandom('shared'),
    syncDelay: { timers: this.time, delayMs: () => SYNC_MS },
  })
  syncs!: SyncQueue
  sharing!: Disposable

  constructor() {
    for (const path of ['/a/serving', '/b']) this.disk.makeDirectory(path)
    for (let index = 0; index < BURST; index++) this.write(`/a/${index}`, '')
    for (const path of ['/a/x', '/a/y', '/a/serving/x', '/b/x']) this.write(path, 'old')
    this.disk.syncAll()
    this.start()
  }

  start(limits = LIMITS): void {
    const { disk, time } = this
    disk.killProcess()
    this.syncs = new SyncQueue(disk, { directories: ['/a', '/b'] })
    this.sharing = this.syncs.allowSharing('/a')
    this.syncs.shareBursts('/a', { fileSystem: disk.openFileSystemSync(ANCHOR), clock: time, timers: time, limits })
  }

  write(path: string, text: string): void {
    this.disk.open(path, { create: true }).write(Buffer.from(text), 0)
  }

  durable(path: string): string {
    return `${this.disk.durableCopy().readFile(path)}`
  }

  /** Resolves to what a power failure would leave at the moment of the success, or to the error's code. */
  sync(path: string): Promise<string> {
    const open = () => ({ file: this.disk.open(path), release: () => {} })
    return this.syncs.syncUnopened(path, open).then(
      () => this.durable(path),
      ({ code }) => code,
    )
  }

  store(path: string, text: string): Promise<string> {
    this.write(path, text)
    return this.sync(path)
  }

  /** Resolves to the number of syncs that the files needed. */
  async burst(count = BURST): Promise<number> {
    const before = this.syncs.syncs.value
    const paths = Array.from({ length: count }, (_, index) => `/a/${index}`)
    const text = `${before}`.padStart(9)
    for (const path of paths) this.write(path, text)
    await this.time.until(Promise.all(paths.map((path) => this.syncs.sync(this.disk.open(path)))))
    const copy = this.disk.durableCopy()
    for (const path of paths) assert.equal(`${copy.readFile(path)}`, text)
    return this.syncs.syncs.value - before
  }

  all(...outcomes: Promise<string>[]): Promise<string[]> {
    return this.time.until(Promise.all(outcomes))
  }
}

test('only a large burst shares a sync, and only until it has ended', async () => {
  const w = new Fixture()
  for (let round = 0; round < 20; round++) assert.equal(await w.burst(3), 3)
  assert.equal(await w.burst(), 11)
  assert.equal(await w.burst(), 1)
  await w.time.run(1001)
  assert.equal(await w.burst(10), 10)
})

test('a log shares only while it allows that', async () => {
  const w = new Fixture()
  await w.burst()
  w.syncs.allowSharing('/a')[Symbol.dispose]()
  assert.equal(await w.burst(), 1)
  w.sharing[Symbol.dispose]()
  assert.equal(await w.burst(), BURST)
})

test('a small group within a burst gets fsyncs', async () => {
  const w = new Fixture()
  w.start({ ...LIMITS, groupMin: 3 })
  await w.burst()
  assert.deepEqual([await w.burst(2), await w.burst(3)], [2, 1])
})

test('a request during a sync waits for the next one', async () => {
  const w = new Fixture()
  await w.burst()
  const first = w.store('/a/x', 'one')
  await w.time.run(SYNC_MS - 2)
  assert.deepEqual(await w.all(first, w.store('/a/x', 'two'), w.store('/a/y', 'two')), ['one', 'two', 'two'])
})

test('files that are replaced in a burst are durable, with their names', async () => {
  const w = new Fixture()
  await w.burst()
  const before = w.syncs.syncs.value
  const paths = ['/a/x', '/a/y', '/a/new']
  const replace = (path: string) => w.syncs.replaceFile(path, Buffer.from(path)).then(() => w.durable(path))
  assert.deepEqual(await w.all(...paths.map(replace)), paths)
  assert.equal(w.syncs.syncs.value - before, 2)
})

test('a failed writeback fails only its file, and ends the sharing', async () => {
  const w = new Fixture()
  await w.burst()
  w.disk.failNext({ operation: 'sync', path: '/a/x', code: 'ENOSPC' })
  assert.deepEqual(await w.all(w.store('/a/x', 'new'), w.store('/a/y', 'new')), ['ENOSPC', 'new'])
  assert.equal(await w.burst(), BURST)
})

test('the files get their fsyncs if the sync itself fails', async () => {
  const w = new Fixture()
  w.disk.failNext({ operation: 'syncFileSystem', code: 'EIO' })
  assert.equal(await w.burst(), BURST)
})

test('a writeback that failed in the previous process fails its file', async () => {
  const w = new Fixture()
  w.write('/a/x', 'new')
  w.disk.failNext({ operation: 'sync', path: '/a/x', code: 'EIO' })
  await w.burst()
  w.start()
  await w.burst()
  assert.deepEqual(await w.all(w.sync('/a/x'), w.store('/a/y', 'new')), ['EIO', 'new'])
  assert.equal(w.syncs.failures.value, 1)
})

test('a missing directory fails as it does without a burst', async () => {
  const w = new Fixture()
  await w.burst()
  await assert.rejects(w.time.until(w.syncs.syncNames('/a/missing')), { code: 'ENOENT' })
})

test('a slow sync delays its group by two seconds, and no other request, and pauses the sharing', async () => {
  const w = new Fixture()
  await w.burst()
  w.disk.holdSyncs(ANCHOR)
  const startMs = w.time.monotonicMs()
  const seconds = (): number => Math.round((w.time.monotonicMs() - startMs) / 1000)
  const waiting = w.store('/a/x', 'new')
  assert.deepEqual(await w.all(w.store('/a/serving/x', 'new'), w.store('/b/x', 'new')), ['new', 'new'])
  assert.equal(seconds(), 0)
  assert.deepEqual([await w.all(waiting), seconds()], [['new'], 2])
  assert.deepEqual([await w.burst(), seconds()], [BURST, 2])
  w.disk.releaseSyncs()
  await w.time.run(50_000)
  assert.equal(await w.burst(), BURST)
  await w.time.run(10_000)
  assert.equal(await w.burst(), 11)
  const { started, ended } = w.syncs.progressOf('/a')
  assert.equal(started, ended)
})

test('syncs that are each just in time delay a burst by two seconds in all', async () => {
  for (const syncMs of [500, 1900]) {
    const w = new Fixture()
    await w.burst()
    const startMs = w.time.monotonicMs()
    for (let round = 0; round < 20; round++) {
      w.disk.holdSyncs(ANCHOR)
      w.time.after(syncMs, () => w.disk.releaseSyncs())
      await w.burst()
    }
    const elapsedMs = w.time.monotonicMs() - startMs
    assert.ok(elapsedMs > 2000 && elapsedMs < 3500, `${elapsedMs} ms`)
  }
})

test('the delays of a busy event loop do not end the sharing', async () => {
  const w = new Fixture()
  await w.burst()
  for (let round = 0; round < 50; round++) {
    w.disk.holdSyncs(ANCHOR)
    w.time.after(90, () => w.disk.releaseSyncs())
    assert.equal(await w.burst(), 1)
  }
})
