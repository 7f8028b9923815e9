/** Tests that idle logs release their resources, and reload them transparently on the next use. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { batchBaseOffset } from '@ottla/protocol/records'
import { fileName } from './files/file-names.ts'
import { IDLE_MS, IdleLogUnloader } from './idle-log-unloader.ts'
import { LARGE_BLOCK_BYTES, OpenSegments } from './segment/open-segments.ts'
import { DIRECTORY, LogFixture, NOW_MS, readBatches } from './testing/log-fixture.ts'

const SETTINGS = { indexIntervalBytes: 100 }
const index = `${DIRECTORY}/${fileName(0, '.index')}`

function rest({ openSegments, tail }: LogFixture): void {
  for (let i = 0; i < 2; i++) {
    openSegments.unloadIdle()
    tail.giveBackIdle()
  }
}

async function filled(fixture: LogFixture, batches: number) {
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < batches; i++) fixture.append(log, { timestampsMs: [NOW_MS + i] })
  await fixture.finished(log.whenSynced())
  return log
}

test('a log closes its files and frees its indexes and tail cache after two idle check intervals', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture, 20)
  using idle = new IdleLogUnloader({ ...fixture, timers: fixture.time })
  assert.deepEqual([fixture.openSegments.fileCount, fixture.tail.liveBytes > 0], [1, true])
  await fixture.time.run(IDLE_MS)
  assert.equal(fixture.openSegments.fileCount, 1, 'the log was used one tick ago')
  await fixture.time.run(IDLE_MS)
  const { openSegments, tail } = fixture
  assert.deepEqual([openSegments.fileCount, openSegments.indexBytes, tail.liveBytes], [0, 0, 0])
  log.verify()
  fixture.openSegments.verify()
  idle[Symbol.dispose]()
  assert.equal(fixture.time.pendingTimers, 0)
})

test('pooled read buffers are freed after an idle period', () => {
  const { openSegments } = new LogFixture()
  const blocks = Array.from({ length: 5 }, () => openSegments.takeBlock(LARGE_BLOCK_BYTES, 'exceed'))
  for (const block of blocks) openSegments.giveBlock(block)
  openSegments.unloadIdle()
  openSegments.giveBlock(openSegments.takeBlock(LARGE_BLOCK_BYTES, 'exceed'))
  openSegments.unloadIdle()
  assert.equal(blocks.filter(({ length }) => length > 0).length, 1)
})

test('an append to an unloaded log opens only one file, and both old and new batches are readable', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture, 30)
  for (let round = 0; round < 3; round++) {
    rest(fixture)
    for (let i = 0; i < 5; i++) fixture.append(log, { timestampsMs: [NOW_MS + log.logEndOffset] })
    await fixture.finished(log.whenSynced())
    assert.equal(fixture.openSegments.fileCount, 1)
    assert.equal(fixture.openSegments.indexBytes < 2000, true, 'the append does not load the index')
  }
  rest(fixture)
  for (let offset = 0; offset < 45; offset++) {
    const [first] = await fixture.finished(readBatches(log, offset))
    assert.equal(batchBaseOffset(first!, 0), offset)
    assert.deepEqual(await fixture.finished(log.offsetForTimestamp(NOW_MS + offset)), {
      offset,
      timestamp: NOW_MS + offset,
    })
    if (offset % 10 === 0) rest(fixture)
  }
  log.verify()
  fixture.openSegments.verify()
  await fixture.finished(log[Symbol.asyncDispose]())
  const again = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: 45 }))
  assert.equal((await fixture.finished(readBatches(again))).length, 45)
})

test('a torn index of an unloaded log is rebuilt, including the entries that were added after the unload', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture, 30)
  rest(fixture)
  const good = fixture.disk.readFile(index)
  for (const bytes of [good.subarray(0, 11), Buffer.alloc(good.length, 1)]) {
    fixture.disk.replaceFile(index, bytes)
    const offset = log.logEndOffset
    for (let i = 0; i < 10; i++) fixture.append(log)
    await fixture.finished(log.whenSynced())
    fixture.tail.giveBackIdle()
    fixture.tail.giveBackIdle()
    for (const wanted of [3, 25, offset + 5]) {
      const [first] = await fixture.finished(readBatches(log, wanted))
      assert.equal(batchBaseOffset(first!, 0), wanted)
    }
    log.verify()
    fixture.openSegments.verify()
    rest(fixture)
    assert.ok(fixture.disk.readFile(index).length > good.length)
  }
})

test('batches that were written before a log was unloaded are made durable by the next fsync', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.whenWritten())
  rest(fixture)
  assert.deepEqual([fixture.openSegments.fileCount, log.syncedOffset], [0, 0])
  await fixture.finished(log.whenSynced())
  fixture.disk.crash()
  assert.equal((await fixture.finished(fixture.open())).logEndOffset, 1)
})

test('active and sealed segments share the open file limit, and the least recently used segments are closed first', async () => {
  const fixture = new LogFixture()
  const names = [0, 1, 2, 3].map((index) => `/data/many-${index}`)
  const logs = await Promise.all(names.map((directory) => fixture.finished(fixture.open({ directory }))))
  for (let round = 0; round < 5; round++) {
    for (const log of logs) {
      fixture.append(log)
      await fixture.finished(log.whenSynced())
      assert.ok(fixture.openSegments.fileCount <= 2)
    }
  }
  for (const log of logs) assert.equal((await fixture.finished(readBatches(log))).length, 5)
})

test('closes unused segments and continues when the process runs out of file descriptors', async () => {
  const fixture = new LogFixture()
  Object.assign(fixture, { openSegments: new OpenSegments({ filesMax: 100 }) })
  const names = [0, 1, 2].map((index) => `/data/many-${index}`)
  const logs = await Promise.all(names.map((directory) => fixture.finished(fixture.open({ directory }))))
  for (const log of logs) fixture.append(log)
  for (const log of logs) await fixture.finished(log.whenSynced())
  assert.equal(fixture.openSegments.fileCount, 3)
  fixture.disk.failNext({ operation: 'open', code: 'EMFILE' })
  const another = await fixture.finished(fixture.open())
  assert.equal(fixture.openSegments.fileCount, 0, 'a new log stays unloaded until it is written to')
  fixture.append(another)
  for (const log of logs) fixture.append(log)
  for (const log of [...logs, another]) await fixture.finished(log.whenSynced())
  assert.deepEqual([fixture.failures, another.syncedOffset], [[], 1])
})

test('a log that cannot be reloaded goes offline and reports the failure', async () => {
  const fixture = new LogFixture()
  const log = await filled(fixture, 1)
  rest(fixture)
  for (let i = 0; i < 2; i++) fixture.disk.failNext({ operation: 'open', code: 'EMFILE' })
  fixture.append(log)
  await assert.rejects(fixture.finished(log.whenWritten()), /offline/)
  assert.deepEqual([log.isOffline, fixture.failures.length], [true, 1])
})
