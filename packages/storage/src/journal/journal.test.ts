import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Log } from '../log.ts'
import { JournalFixture, segmentOf } from '../testing/journal-fixture.ts'
import { testBatch } from '../testing/log-fixture.ts'
import type { JournalOptions } from './journal.ts'
import { journalFilesIn } from './journal-files.ts'
import { readGroups } from './journal-reading.ts'

/** Long enough for the journal to remove its spare file. */
const REUSE_MS = 11_000

async function started(count: number, options: Partial<JournalOptions> = {}) {
  const fixture = new JournalFixture()
  await fixture.start(options)
  return { fixture, logs: await fixture.openLogs(count) }
}

const isJournaled = (log: Log): boolean => log.flushedOffset < log.syncedOffset

test('a single journal fsync makes the batches of all logs durable', async () => {
  const { fixture, logs } = await started(20)
  const before = fixture.shared.syncs.syncs.value
  await fixture.append(logs)
  assert.equal(fixture.shared.syncs.syncs.value - before, 1)
  fixture.losePower(logs)
  await fixture.start()
  for (const index of logs.keys()) assert.equal((await fixture.open(`t-${index}`)).logEndOffset, 2)
  assert.deepEqual([fixture.files, fixture.messages], [[], []])
})

test('small appends are made durable through the journal, and large appends bypass it', async () => {
  const { fixture, logs } = await started(1)
  const outcomes = []
  for (const valueBytes of [10, 90_000, 100_000, 10]) {
    await fixture.append(logs, testBatch({ valueBytes }))
    outcomes.push(isJournaled(logs[0]!))
  }
  assert.deepEqual(outcomes, [true, true, false, true])
  const { large, metadata, error } = fixture.journal.fallbacks
  assert.deepEqual([large.value, metadata.value, error.value], [1, 1, 0])
})

test('batches appended during a journal fsync share the next group commit', async () => {
  const { fixture, logs } = await started(3)
  await fixture.append(logs)
  fixture.syncMs = () => 10
  const before = fixture.shared.syncs.syncs.value
  const sent = []
  for (const log of [...logs, ...logs]) {
    sent.push(fixture.send(log))
    await fixture.time.run(1)
  }
  await fixture.until(Promise.all(sent))
  assert.equal(fixture.shared.syncs.syncs.value - before, 2)
})

test('a checkpoint flushes the logs that have entries in a full journal file, and then removes the file', async () => {
  const { fixture, logs } = await started(2, { fileBytesMax: 8192 })
  await fixture.append(logs)
  await fixture.append(logs.slice(1))
  await fixture.time.run(10)
  assert.deepEqual([logs.map(isJournaled), fixture.journal.bytes], [[false, false], 0])
  await fixture.time.run(REUSE_MS)
  assert.equal(fixture.files.length, 1)
  assert.match(fixture.files[0]!, /_2_/)
})

test('a reused file replays its new groups, and none of those that remain from its earlier use', async () => {
  const { fixture, logs } = await started(1, { fileBytesMax: 4 * 4096 })
  for (let i = 0; i < 9; i++) {
    await fixture.append(logs)
    await fixture.time.run(1)
  }
  fixture.losePower(logs)
  const files = journalFilesIn(fixture.disk, '/data')
  const groups = await Array.fromAsync(readGroups(fixture.disk, files))
  assert.deepEqual(
    [files.map(({ path }) => fixture.disk.readFile(path).includes('OJG1', 4096)), groups.map(({ number }) => number)],
    [[true, true], [8]],
  )
  await fixture.start()
  assert.deepEqual([logs[0]!.flushedOffset, (await fixture.open('t-0')).logEndOffset], [9, 10])
  assert.deepEqual([fixture.files, fixture.messages], [[], []])
})

test('a journal file is removed after a minute, even on an idle broker', async () => {
  const { fixture, logs } = await started(1)
  await fixture.append(logs)
  await fixture.time.run(59_000)
  assert.equal(fixture.journal.bytes, 4096)
  await fixture.time.run(3_000)
  assert.deepEqual([fixture.journal.bytes, isJournaled(logs[0]!)], [0, false])
})

test('appends are acknowledged while a checkpoint is flushing their log', async () => {
  const { fixture, logs } = await started(1, { fileBytesMax: 4096 })
  fixture.syncMs = (path) => (path.endsWith('.log') ? 5_000 : 1)
  const startedMs = fixture.time.monotonicMs()
  for (let i = 0; i < 20; i++) await fixture.append(logs)
  assert.ok(fixture.time.monotonicMs() - startedMs < 50)
})

test('a checkpoint waits for the group commit in flight, and flushes its batches before it removes the file', async () => {
  const { fixture, logs } = await started(1, { fileMsMax: 500 })
  await fixture.append(logs)
  const [first] = fixture.files
  fixture.syncMs = (path) => (path === first ? 5_000 : 1)
  await fixture.append(logs)
  await fixture.time.run(100)
  assert.deepEqual([fixture.files.includes(first!), logs[0]!.flushedOffset, fixture.messages], [false, 3, []])
})

test('a segment with journaled batches stays open until it is flushed', async () => {
  const { fixture, logs } = await started(1)
  const { openSegments } = fixture.shared
  const openAfterIdle = (): number => {
    for (let i = 0; i < 2; i++) openSegments.unloadIdle()
    return openSegments.fileCount
  }
  await fixture.append(logs)
  assert.equal(openAfterIdle(), 1)
  await fixture.time.run(62_000)
  assert.equal(openAfterIdle(), 0)
})

test('appends block while the journal is full, and the stall is logged and recorded in a metric', async () => {
  const { fixture, logs } = await started(16, { capacityBytes: 128 * 1024 })
  fixture.syncMs = (path) => (path.endsWith('.log') ? 100 : 1)
  for (let i = 0; i < 100; i++) {
    await fixture.append(logs)
    assert.ok(fixture.journal.bytes <= 140 * 1024)
  }
  assert.equal(fixture.journal.fallbacks.error.value, 0)
  assert.ok(fixture.journal.fullMs.value > 500)
  assert.equal(fixture.messages.length, 1)
  assert.match(fixture.messages[0]!, /^The journal is full/)
})

test('the journal capacity is 10% of the disk size, clamped to a minimum and a maximum', async () => {
  const mebibytes = []
  for (const diskMebibytes of [100, 10_000, 1_000_000]) {
    const fixture = new JournalFixture()
    fixture.disk.capacityBytes = diskMebibytes * 2 ** 20
    await fixture.start()
    mebibytes.push(fixture.journal.limits.capacityBytes / 2 ** 20)
  }
  assert.deepEqual(mebibytes, [64, 1_000, 4_096])
})

test('batches that were evicted from the tail cache are copied to the journal from the segment file', async () => {
  const fixture = new JournalFixture()
  fixture.tailBytes = 32 * 1024
  await fixture.start()
  const logs = await fixture.openLogs(40)
  await fixture.append(logs)
  fixture.syncMs = () => 100
  const sent = []
  for (const log of logs) {
    sent.push(fixture.send(log))
    await fixture.time.run(1)
  }
  await fixture.until(Promise.all(sent))
  assert.ok(logs.every((log) => log.flushedOffset === 1))
  fixture.losePower(logs)
  await fixture.start()
  for (const index of logs.keys()) assert.equal((await fixture.open(`t-${index}`)).logEndOffset, 3)
})

for (const [operation, code] of [
  ['write', 'EIO'],
  ['sync', 'EIO'],
  ['sync', 'ENOSPC'],
] as const) {
  test(`after ${code} in a journal ${operation}, logs fsync their segments directly and the journal rolls to a new file`, async () => {
    const { fixture, logs } = await started(2)
    await fixture.append(logs)
    fixture.disk.failNext({ operation, path: fixture.files[0]!, code })
    await fixture.append(logs.slice(1))
    assert.deepEqual(logs.map(isJournaled), [true, false])
    await fixture.append(logs)
    assert.deepEqual(logs.map(isJournaled), [true, true])
    assert.deepEqual([fixture.journal.failures.value, fixture.journal.fallbacks.error.value], [1, 1])
    fixture.losePower(logs)
    await fixture.start()
    const ends = [(await fixture.open('t-0')).logEndOffset, (await fixture.open('t-1')).logEndOffset]
    assert.deepEqual([ends, fixture.files, fixture.messages.length], [[3, 4], [], 1])
  })
}

test('a journal that cannot create a file retries once a second', async () => {
  const { fixture, logs } = await started(1)
  for (let i = 0; i < 2; i++) fixture.disk.failNext({ operation: 'create', code: 'EMFILE' })
  for (let i = 0; i < 5; i++) await fixture.append(logs)
  assert.deepEqual([isJournaled(logs[0]!), fixture.journal.failures.value], [false, 2])
  await fixture.time.run(1_000)
  await fixture.append(logs)
  assert.equal(isJournaled(logs[0]!), true)
})

test('if the current journal file is removed, its logs are flushed and the journal rolls to a new file', async () => {
  const { fixture, logs } = await started(2)
  await fixture.append(logs)
  fixture.disk.remove(fixture.files[0]!)
  await fixture.time.run(1_100)
  await fixture.append(logs.slice(1))
  assert.deepEqual([logs.map(isJournaled), fixture.files.length, fixture.messages.length], [[false, true], 1, 1])
})

test('an offline log pins only the journal files that contain its entries, so the journal does not fill up', async () => {
  const { fixture, logs } = await started(2, { fileBytesMax: 8192, capacityBytes: 64 * 1024 })
  await fixture.append(logs)
  logs[0]!.takeOffline(new Error('failed'))
  fixture.isUnreadable = (path) => path.includes('t-0')
  for (let i = 0; i < 100; i++) await fixture.append(logs.slice(1))
  await fixture.time.run(REUSE_MS)
  assert.deepEqual([fixture.files.length, fixture.journal.offlineCount, fixture.journal.fullMs.value], [2, 1, 0])
  await fixture.until(fixture.journal.close())
  assert.equal(fixture.journal.isEmpty, false)
})

test('journal space is reclaimed even while logs are offline because the disk is full', async () => {
  const { fixture, logs } = await started(2)
  await fixture.append(logs)
  fixture.disk.capacityBytes = 0
  await assert.rejects(fixture.append(logs, testBatch({ valueBytes: 10_000 })))
  await fixture.time.run(65_000)
  assert.deepEqual([fixture.journal.bytes, fixture.journal.offlineCount], [0, 0])
})

test('a log that continuously fsyncs its segment does not delay a journal checkpoint', async () => {
  const { fixture, logs } = await started(1, { fileMsMax: 500 })
  await fixture.append(logs)
  fixture.syncMs = () => 10
  for (let i = 0; i < 300; i++) {
    void fixture.send(logs[0]!, testBatch({ valueBytes: 100_000 }))
    await fixture.time.run(4)
  }
  assert.equal(fixture.journal.bytes, 0)
})

test('an offline log whose directory is missing pins its journal file until the log is recreated', async () => {
  const { fixture, logs } = await started(1)
  await fixture.append(logs)
  logs[0]!.takeOffline(new Error('failed'))
  await fixture.disk.removeTree(logs[0]!.directory)
  await fixture.time.run(120_000)
  assert.equal(fixture.journal.offlineCount, 1)
  await fixture.open('t-0')
  await fixture.time.run(32_000)
  assert.deepEqual([fixture.journal.bytes, fixture.journal.offlineCount], [0, 0])
})

test('a deleted .incarnation file is replaced after the next journal checkpoint', async () => {
  const { fixture, logs } = await started(1)
  await fixture.append(logs)
  const { name } = fixture.disk.list('/data/t-0').find((file) => file.name.endsWith('.incarnation'))!
  fixture.disk.remove(`/data/t-0/${name}`)
  await fixture.time.run(62_000)
  for (let i = 0; i < 3; i++) await fixture.append(logs)
  assert.equal(isJournaled(logs[0]!), true)
  fixture.losePower(logs)
  await fixture.start()
  assert.equal((await fixture.open('t-0')).logEndOffset, 5)
})

test('the journal preallocates space for small writes but not for large writes', async () => {
  const { fixture, logs } = await started(1)
  const size = (): number => fixture.disk.stat(fixture.files[0]!)!.size
  await fixture.append(logs, testBatch({ valueBytes: 32_690 }))
  assert.equal(size(), 9 * 4096)
  const sizes = new Set<number>()
  for (let i = 0; i < 128; i++) {
    await fixture.append(logs)
    sizes.add(size())
  }
  assert.equal(sizes.size, 2)
})

test('a journal write succeeds even if preallocation fails on a nearly full disk', async () => {
  const { fixture, logs } = await started(1)
  fixture.disk.capacityBytes = 64 * 1024
  await fixture.append(logs)
  assert.deepEqual([isJournaled(logs[0]!), fixture.disk.exists(segmentOf(logs[0]!))], [true, true])
})
