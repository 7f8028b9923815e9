/** Tests when a log fsyncs, and when its batches count as durable. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Log } from './log.ts'
import { LogOfflineError } from './log-errors.ts'
import { JournalFixture, segmentOf } from './testing/journal-fixture.ts'
import { DIRECTORY, LogFixture, testBatch } from './testing/log-fixture.ts'

test('flush.ms triggers an fsync even if no caller is waiting, and does not leak a timer', async () => {
  const fixture = new LogFixture({ settings: { flushMs: 500 } })
  const log = await fixture.open()
  fixture.append(log)
  await fixture.time.run(499)
  assert.equal(log.syncedOffset, 0)
  await fixture.time.run(1)
  assert.equal(log.syncedOffset, 1)
  await fixture.finished(log[Symbol.asyncDispose]())
  assert.equal(fixture.time.pendingTimers, 0)
})

test('a failed log cancels the timer of flush.ms', async () => {
  const fixture = new LogFixture({ settings: { flushMs: 500 } })
  const log = await fixture.open()
  fixture.append(log)
  await fixture.time.settle()
  const before = fixture.time.pendingTimers
  log.takeOffline(new Error('The disk has failed'))
  assert.equal(fixture.time.pendingTimers, before - 1)
})

test('flush.messages requires no fsync on behalf of truncated records', async () => {
  const fixture = new LogFixture({ settings: { flushMessages: 3 } })
  const log = await fixture.open()
  for (const count of [1, 4]) fixture.append(log, { count })
  await fixture.finished(log.whenWritten())
  await fixture.finished(log.changes.truncateTo(1))
  fixture.append(log)
  await fixture.finished(log.whenWritten())
  assert.deepEqual([log.releasedOffset, log.syncedOffset], [2, 1])
})

test('batches written with write.caching are fsynced when the setting is disabled', async () => {
  const fixture = new LogFixture({ settings: { writeCaching: true } })
  const log = await fixture.open()
  fixture.append(log)
  await fixture.time.settle()
  assert.equal(log.syncedOffset, 0)
  log.configure({ ...log.settings, writeCaching: false })
  await fixture.time.settle()
  assert.equal(log.syncedOffset, 1)
  await fixture.finished(log[Symbol.asyncDispose]())
})

const SYNC_MS = 10
const offsetsOf = (log: Log) => [log.flushedOffset, log.syncedOffset, log.writtenOffset]

/** A log with two durable records, on a disk whose fsyncs take time. */
async function slowLog(settings = {}) {
  const fixture = new LogFixture({ settings, syncMs: () => SYNC_MS })
  const log = await fixture.finished(fixture.open())
  fixture.append(log, { count: 2 })
  await fixture.finished(log.whenSynced())
  fixture.syncedOffsets = []
  return { fixture, log }
}

/** Records how a promise settles, so that a test never waits for it. */
function watched(promise: Promise<void>): { state: string } {
  const outcome = { state: 'pending' }
  promise.then(
    () => (outcome.state = 'resolved'),
    (error) => (outcome.state = error instanceof LogOfflineError ? 'offline' : String(error)),
  )
  return outcome
}

test('an fsync covers only the batches that were written before it began', async () => {
  const { fixture, log } = await slowLog()
  fixture.append(log)
  const first = watched(log.whenSynced())
  await fixture.time.run(1)
  fixture.append(log)
  const second = watched(log.whenSynced())
  // biome-ignore format: a table
  const rows: [laterMs: number, offsets: number[], first: string, second: string, reported: number[]][] = [
    [SYNC_MS - 2, [2, 2, 4], 'pending', 'pending', []],
    [1, [3, 3, 4], 'resolved', 'pending', [3]],
    [SYNC_MS - 1, [3, 3, 4], 'resolved', 'pending', [3]],
    [1, [4, 4, 4], 'resolved', 'resolved', [3, 4]],
  ]
  for (const [laterMs, ...expected] of rows) {
    await fixture.time.run(laterMs)
    assert.deepEqual([offsetsOf(log), first.state, second.state, fixture.syncedOffsets], expected)
  }
})

test('a batch is released after its write, or after its fsync once flush.messages are unsynced', async () => {
  // biome-ignore format: a table
  const rows: [count: number, before: [string, number], syncedOffset: number][] = [
    [2, ['resolved', 4], 2],
    [3, ['pending', 2], 5],
  ]
  for (const [count, before, syncedOffset] of rows) {
    const { fixture, log } = await slowLog({ flushMessages: 3 })
    let reports = 0
    fixture.observer.written = () => void reports++
    fixture.append(log, { count })
    log.reportWrite()
    const early = watched(log.whenWritten())
    await fixture.time.run(1)
    const late = watched(log.whenWritten())
    await fixture.time.run(1)
    assert.deepEqual(
      [early.state, log.releasedOffset, late.state, reports],
      [...before, before[0], count === 2 ? 1 : 0],
    )
    await fixture.time.run(3 * SYNC_MS)
    assert.deepEqual(
      [early.state, late.state, log.releasedOffset, log.syncedOffset],
      ['resolved', 'resolved', 2 + count, syncedOffset],
    )
  }
})

test('nothing counts as durable after a failed write or fsync, and the failure is recorded once', async () => {
  // biome-ignore format: a table
  const rows = [
    { operation: 'write', rolls: false, writtenOffset: 2, written: 'offline' },
    { operation: 'sync', rolls: false, writtenOffset: 3, written: 'resolved' },
    { operation: 'sync', rolls: true, writtenOffset: 3, written: 'resolved' },
    { operation: 'syncDirectory', rolls: true, writtenOffset: 3, written: 'resolved' },
  ] as const
  for (const { operation, rolls, writtenOffset, written } of rows) {
    const { fixture, log } = await slowLog()
    if (rolls) log.roll()
    fixture.disk.failNext({ operation, code: 'EIO' })
    fixture.append(log)
    const waiting = [log.whenWritten(), log.whenSynced()].map(watched)
    await fixture.time.run(1)
    waiting.push(watched(log.whenSynced()))
    await fixture.time.run(10 * SYNC_MS)
    waiting.push(watched(log.whenSynced()), watched(log.whenWritten()))
    await fixture.time.run(10 * SYNC_MS)
    assert.deepEqual(
      waiting.map(({ state }) => state),
      [written, 'offline', 'offline', 'offline', 'offline'],
      operation,
    )
    assert.deepEqual(
      [offsetsOf(log), fixture.syncedOffsets, fixture.failures.length],
      [[2, 2, writtenOffset], [], 1],
      operation,
    )
    assert.ok(fixture.disk.exists(`${DIRECTORY}/00000000000000000002.unsure`))
  }
})

test('the first batch of a segment is durable only when the directory and the previous segment are', async () => {
  for (const slow of [DIRECTORY, `${DIRECTORY}/00000000000000000000.log`, `${DIRECTORY}/00000000000000000003.log`]) {
    const { fixture, log } = await slowLog()
    fixture.disk.holdSyncs(slow)
    fixture.append(log)
    log.roll()
    fixture.append(log)
    const synced = watched(log.whenSynced())
    await fixture.time.run(20 * SYNC_MS)
    assert.deepEqual([synced.state, log.syncedOffset < 4], ['pending', true], slow)
    fixture.disk.releaseSyncs()
    await fixture.time.run(20 * SYNC_MS)
    assert.deepEqual([synced.state, offsetsOf(log)], ['resolved', [4, 4, 4]], slow)
  }
})

test('closing a log rejects those who wait for a write or an fsync', async () => {
  const { fixture, log } = await slowLog()
  fixture.append(log)
  const waiting = [log.whenWritten(), log.whenSynced()].map(watched)
  await fixture.finished(log.abandon())
  assert.deepEqual([waiting.map(({ state }) => state), log.syncedOffset], [['offline', 'offline'], 2])
})

test('the journal makes a batch durable, but only an fsync of its segment advances the flushed offset', async () => {
  type Row = [name: string, prepare: (fixture: JournalFixture, log: Log) => void, bytes: number, offsets: number[]]
  const failNext = (fixture: JournalFixture, path: string) =>
    fixture.disk.failNext({ operation: 'sync', code: 'EIO', path })
  const overheadBytes = testBatch({ valueBytes: 30_000 }).length - 30_000
  // biome-ignore format: a table
  const rows: Row[] = [
    ['a batch of 96 KiB', () => {}, 98_304, [1, 3, 3]],
    ['a larger batch', () => {}, 98_305, [3, 3, 3]],
    ['the first batch of a segment', (_, log) => log.roll(), 100, [3, 3, 3]],
    ['write caching', (_, log) => log.configure({ ...log.settings, writeCaching: true }), 100, [3, 3, 3]],
    ['the fsync of the journal fails', (fixture) => failNext(fixture, fixture.files[0]!), 100, [3, 3, 3]],
    ['the fsync of the segment fails too', (fixture, log) => { for (const path of [fixture.files[0]!, segmentOf(log)]) failNext(fixture, path) }, 100, [1, 2, 3]],
  ]
  for (const [name, prepare, bytes, offsets] of rows) {
    const fixture = new JournalFixture()
    await fixture.start()
    const [log] = await fixture.openLogs(1)
    await fixture.append([log!])
    prepare(fixture, log!)
    const synced = watched(fixture.send(log!, testBatch({ valueBytes: bytes - overheadBytes })))
    await fixture.time.run(100)
    assert.deepEqual([offsetsOf(log!), synced.state], [offsets, offsets[1] === 3 ? 'resolved' : 'offline'], name)
  }
})

test('a journal file is removed only after its log has been flushed, which journal rounds do not wait for', async () => {
  const fixture = new JournalFixture()
  await fixture.start()
  const [log] = await fixture.openLogs(1)
  await fixture.append([log!])
  const [file] = fixture.files
  fixture.syncMs = (path) => (path === segmentOf(log!) ? 5000 : 0)
  await fixture.time.run(62_000)
  await fixture.append([log!])
  assert.deepEqual([offsetsOf(log!), fixture.files.includes(file!)], [[1, 3, 3], true])
  await fixture.time.run(5000)
  assert.deepEqual([offsetsOf(log!), fixture.files.includes(file!)], [[2, 3, 3], false])
})

test('a failed flush takes the log offline, and does not advance the flushed offset', async () => {
  const fixture = new JournalFixture()
  await fixture.start()
  const [log] = await fixture.openLogs(1)
  await fixture.append([log!])
  fixture.disk.failNext({ operation: 'sync', code: 'EIO', path: segmentOf(log!) })
  await fixture.time.run(62_000)
  assert.deepEqual([offsetsOf(log!), log!.isOffline], [[1, 2, 2], true])
})
