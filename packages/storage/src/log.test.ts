import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import type { Log } from './log.ts'
import { LogOfflineError } from './log-errors.ts'
import { UNWRITTEN_BYTES_MAX } from './log-writer.ts'
import type { ReadLease } from './read-lease.ts'
import { DEFAULT_CHECKPOINT_RULE } from './recovery/recovery-checkpoint.ts'
import { Segment } from './segment/segment.ts'
import { DIRECTORY, LogFixture, NOW_MS, readBatches, testBatch } from './testing/log-fixture.ts'

const everything = (log: Log, offset: number) =>
  ({ offset, maxOffset: log.logEndOffset, maxBytes: 1 << 20, minOneBatch: true }) as const

function readTail(log: Log, offset: number): ReadLease {
  const lease = log.read(everything(log, offset))
  assert.ok(!(lease instanceof Promise), 'a read from the tail cache returns synchronously')
  return lease
}

test('an appended batch gets the next offset and the leader epoch, and is readable before it is written to the file', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  assert.equal(fixture.append(log, { count: 3 }), 0)
  assert.equal(fixture.append(log, { count: 2, leaderEpoch: 7 }), 3)
  assert.deepEqual([log.logEndOffset, log.writtenOffset, log.syncedOffset], [5, 0, 0])
  const lease = readTail(log, 4)
  assert.equal(batchBaseOffset(lease.parts[0]!, 0), 3, 'a read in the middle of a batch begins at the batch')
  assert.equal(lease.parts[0]!.readInt32BE(12), 7)
  lease.release()
})

test('appends in the same event loop iteration are coalesced into one write and share one promise', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const before = fixture.disk.operations
  for (let i = 0; i < 10; i++) fixture.append(log)
  const written = log.whenWritten()
  assert.equal(log.whenWritten(), written)
  await fixture.finished(written)
  assert.equal(fixture.disk.operations - before, 1)
  assert.deepEqual([log.writtenOffset, log.syncedOffset], [10, 0])
})

test('callers that request an fsync while one is already in flight share the next fsync', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.whenSynced())
  fixture.disk.holdSyncs()
  fixture.append(log)
  const first = log.whenSynced()
  await fixture.time.settle()
  fixture.append(log)
  const second = log.whenSynced()
  fixture.append(log)
  assert.equal(log.whenSynced(), second)
  await fixture.time.settle()
  assert.deepEqual([log.writtenOffset, log.syncedOffset, fixture.syncedOffsets], [4, 1, [1]])
  const syncsBefore = fixture.syncs.syncs.value
  fixture.disk.releaseSyncs()
  await fixture.finished(Promise.all([first, second]))
  assert.deepEqual(fixture.syncedOffsets, [1, 2, 4])
  assert.equal(fixture.syncs.syncs.value - syncsBefore, 2)
})

test('with flush.messages=1, whenWritten waits for the fsync', async () => {
  for (const valueBytes of [1, UNWRITTEN_BYTES_MAX + 1]) {
    const fixture = new LogFixture({ settings: { flushMessages: 1 } })
    const log = await fixture.finished(fixture.open())
    fixture.disk.holdSyncs()
    fixture.append(log, { valueBytes })
    let isWritten = false
    const written = log.whenWritten().then(() => {
      isWritten = true
    })
    await fixture.time.settle()
    assert.deepEqual([log.writtenOffset, isWritten], [1, false])
    fixture.disk.releaseSyncs()
    await fixture.finished(written)
    assert.equal(log.syncedOffset, 1)
  }
})

for (const operation of ['write', 'sync'] as const) {
  test(`a failed ${operation} takes the log offline, is reported once, and loses no durable data`, async () => {
    const fixture = new LogFixture()
    const log = await fixture.finished(fixture.open())
    fixture.append(log)
    await fixture.finished(log.whenSynced())
    fixture.disk.failNext({ operation, code: operation === 'write' ? 'ENOSPC' : 'EIO' })
    fixture.append(log)
    const [written, synced] = [log.whenWritten(), log.whenSynced()]
    if (operation === 'write') await assert.rejects(fixture.finished(written), LogOfflineError)
    await assert.rejects(fixture.finished(synced), LogOfflineError)
    assert.equal(log.isOffline, true)
    assert.throws(() => fixture.append(log), LogOfflineError)
    assert.throws(() => log.read(everything(log, 0)), LogOfflineError)
    await assert.rejects(log.whenWritten(), LogOfflineError)
    await assert.rejects(log.whenSynced(), LogOfflineError)
    assert.equal(fixture.failures.length, 1)
    await fixture.finished(log[Symbol.asyncDispose]())
    const again = await fixture.finished(fixture.open())
    assert.ok(again.logEndOffset >= 1)
  })
}

test('a segment rolls when it reaches its size or time limit, or when its index is full', async () => {
  const size = testBatch().length
  const bySize = new LogFixture({ settings: { segmentBytes: size * 2 } })
  const log = await bySize.finished(bySize.open())
  for (let i = 0; i < 5; i++) bySize.append(log)
  assert.equal(log.segmentCount, 3, 'two batches fill a segment exactly')

  const byTime = new LogFixture({ settings: { segmentMs: 1000, segmentJitterMs: 100 } })
  const timed = await byTime.finished(byTime.open())
  for (const ms of [0, 900, 901]) byTime.append(timed, { timestampsMs: [NOW_MS + ms] })
  assert.equal(timed.segmentCount, 2)

  const byIndex = new LogFixture({ settings: { indexIntervalBytes: 0, segmentIndexBytes: 24 } })
  const indexed = await byIndex.finished(byIndex.open())
  for (let i = 0; i < 3; i++) byIndex.append(indexed, { timestampsMs: [NOW_MS + i] })
  assert.equal(indexed.segmentCount, 2, 'the time index is considered full one entry early')
})

test('a new log accepts appends but does not roll until the directory entry of its first segment is durable', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 1 } })
  fixture.disk.holdSyncs(DIRECTORY)
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 3; i++) fixture.append(log)
  log.roll()
  assert.deepEqual([log.segmentCount, log.logEndOffset], [1, 3])
  // This offset is too far from the base offset to be stored in the segment's index.
  const far = testBatch({ baseOffset: 2 ** 32 })
  log.appendAsFollower(far, 0)
  assert.equal(log.segmentCount, 2)
  fixture.disk.releaseSyncs()
  await fixture.time.settle()
  fixture.append(log)
  assert.equal(log.segmentCount, 3)
  log.verify()
})

test('a read returns a whole batch even if the batch is larger than a chunk or than maxBytes', async () => {
  const fixture = new LogFixture({ tailBytesMax: 64 * 1024 })
  const log = await fixture.finished(fixture.open())
  const large = testBatch({ valueBytes: 1_500_000 })
  log.append(large, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
  fixture.append(log)
  await fixture.finished(log.whenWritten())
  const first = await log.read({ offset: 0, maxOffset: 2, maxBytes: 10, minOneBatch: true })
  assert.equal(first.bytes, large.length)
  first.release()
  const none = await log.read({ offset: 0, maxOffset: 2, maxBytes: 10, minOneBatch: false })
  assert.equal(none.bytes, 0)
  assert.equal((await fixture.finished(readBatches(log))).length, 2)
})

test('a read returns the same batches from memory and from files', async () => {
  const inMemory = new LogFixture({ settings: { segmentBytes: 2000, indexIntervalBytes: 200 } })
  const log = await inMemory.open()
  for (let i = 0; i < 100; i++) inMemory.append(log, { count: 1 + (i % 3), valueBytes: (i * 37) % 150 })
  await inMemory.finished(log.whenSynced())
  inMemory.disk.syncAll()
  const file = new LogFixture({ settings: inMemory.settings })
  Object.assign(file, { disk: inMemory.disk, syncs: inMemory.syncs })
  const reopened = await file.finished(file.open())
  assert.equal(reopened.logEndOffset, log.logEndOffset)
  for (let offset = 0; offset < log.logEndOffset; offset += 3) {
    for (const maxBytes of [1, 100, 500]) {
      const request = { offset, maxOffset: log.logEndOffset - 5, maxBytes, minOneBatch: offset % 2 === 0 }
      const [tail, history] = [readTailRequest(log, request), await reopened.read(request)]
      // A read from a file stops at the segment boundary.
      const bytes = Buffer.concat(history.parts)
      assert.deepEqual(bytes, Buffer.concat(tail.parts).subarray(0, bytes.length))
      assert.equal(bytes.length === 0, tail.bytes === 0)
      tail.release()
      history.release()
    }
  }
})

function readTailRequest(log: Log, request: Parameters<Log['read']>[0]): ReadLease {
  const lease = log.read(request)
  assert.ok(!(lease instanceof Promise))
  return lease
}

test('a buffer held by a reader is not overwritten by a truncation followed by an append', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 4; i++) fixture.append(log)
  const lease = readTail(log, 0)
  const held = Buffer.concat(lease.parts)
  await fixture.finished(log.changes.truncateTo(1))
  for (let i = 0; i < 200; i++) fixture.append(log, { leaderEpoch: 1, valueBytes: 500 })
  assert.deepEqual(Buffer.concat(lease.parts), held)
  lease.release()
  log.verify()
})

test('a read that races with a truncation sees the log either before or after the truncation', async () => {
  const fixture = new LogFixture({ tailBytesMax: 16 * 1024, settings: { segmentBytes: 10_000 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 40; i++) fixture.append(log, { valueBytes: 1000 })
  await fixture.finished(log.whenSynced())
  const before = await readBatches(log)
  let isTruncated = false
  const truncated = log.changes.truncateTo(5).then(() => {
    isTruncated = true
  })
  const reads: Promise<Buffer[]>[] = []
  while (!isTruncated) {
    reads.push(readBatches(log, 3))
    await fixture.time.settle()
  }
  await truncated
  for (const found of await fixture.finished(Promise.all(reads))) {
    assert.deepEqual(found, before.slice(3, 3 + found.length))
  }
  assert.equal((await readBatches(log, 3)).length, 2)
})

test('a deleted segment’s file is removed only after its last reader has finished', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 1000 }, tailBytesMax: 16 * 1024 })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 60; i++) fixture.append(log, { valueBytes: 400 })
  await fixture.finished(log.whenSynced())
  const read = log.read(everything(log, 0))
  log.changes.advanceLogStartOffset(20)
  const before = log.segmentCount
  assert.equal((await log.changes.removeOldest(20))?.baseOffset, 0)
  assert.equal(log.segmentCount, before - 1)
  while ((await log.changes.removeOldest(20)) !== null);
  assert.ok(log.activeBaseOffset > 20 && log.retainedSegments[0]!.baseOffset <= 20)
  const lease = await read
  assert.ok(lease.bytes > 0)
  assert.equal(log.logStartOffset, 20)
  lease.release()
  log.changes.advanceLogStartOffset(log.logEndOffset)
  while ((await log.changes.removeOldest(log.logEndOffset)) !== null);
  assert.equal(log.segmentCount, 1, 'the active segment stays')
})

test('skips an early segment roll on a full disk instead of taking the log offline', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.whenSynced())
  fixture.disk.capacityBytes = 0
  log.roll()
  assert.deepEqual([log.segmentCount, log.isUsable, log.canRoll], [1, true, false])
  fixture.disk.capacityBytes = Number.MAX_SAFE_INTEGER
  log.roll()
  assert.equal(log.segmentCount, 2)
})

test('a new leader can delete its last sealed segments on a full disk without going offline', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 2; i++) {
    fixture.append(log)
    log.roll()
  }
  await fixture.finished(log.whenSynced())
  log.leaderEpochs.assign(1, log.logEndOffset)
  fixture.disk.capacityBytes = 0
  for (let i = 0; i < 2; i++) await fixture.finished(log.changes.removeOldest(2))
  assert.deepEqual([log.segmentCount, log.isUsable], [1, true])
})

test('failing to save the leader epochs on a full disk takes the log offline during a roll, checkpoint or close', async () => {
  for (const cause of ['roll', 'mark', 'close'] as const) {
    const fixture = new LogFixture()
    const marks = { ...DEFAULT_CHECKPOINT_RULE, bytesMin: 1, bytesMax: 1 }
    const log = await fixture.finished(fixture.open(cause === 'mark' ? { marks } : {}))
    fixture.disk.failNext({ operation: 'write', path: `${DIRECTORY}/leader-epoch-checkpoint.tmp`, code: 'ENOSPC' })
    fixture.append(log)
    if (cause === 'roll') log.roll()
    await fixture.finished((cause === 'close' ? log[Symbol.asyncDispose]() : log.whenSynced()).catch(() => {}))
    assert.equal(fixture.failures.length, 1, cause)
  }
})

test('a truncation or close waits until a concurrent segment deletion is durable', async () => {
  for (const end of ['truncate', 'close', 'abandon'] as const) {
    const fixture = new LogFixture({ settings: { segmentBytes: 500 } })
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < 6; i++) fixture.append(log, { valueBytes: 400 })
    await fixture.finished(log.whenSynced())
    const disk = deferred<void>()
    const { syncNames } = fixture.disk
    fixture.disk.syncNames = () => disk.promise
    const removed = log.changes.removeOldest(1)
    assert.equal(log.logStartOffset, 0, 'the deletion is not durable yet')
    const lease = await log.read({ ...everything(log, 0), maxOffset: 1 })
    lease.release()
    const ended = {
      truncate: () => log.changes.truncateTo(0),
      close: () => log[Symbol.asyncDispose](),
      abandon: () => log.abandon(),
    }
    let hasEnded = false
    const ending = ended[end]().then(() => (hasEnded = true))
    await fixture.time.settle()
    assert.equal(hasEnded, false, `${end} must wait for the removal, because another log may then take the paths`)
    fixture.disk.syncNames = syncNames
    disk.resolve()
    assert.equal((await fixture.finished(removed))?.baseOffset, end === 'abandon' ? undefined : 0)
    await fixture.finished(ending)
    if (end === 'truncate') assert.deepEqual([log.logStartOffset, log.logEndOffset, log.segmentCount], [0, 0, 1])
    if (end === 'close') assert.deepEqual([log.summary?.logStartOffset, log.summary?.segments.length], [1, 5])
    if (end === 'truncate') log.verify()
    assert.deepEqual(fixture.failures, [])
  }
})

test('a cleanly closed log reopens without a scan, and its indexes and producer snapshot have Kafka’s format', async () => {
  const fixture = new LogFixture({ settings: { indexIntervalBytes: 100 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 10; i++) {
    fixture.append(log, { producerId: 5, producerEpoch: 0, baseSequence: i, timestampsMs: [NOW_MS + i] })
  }
  await fixture.finished(log[Symbol.asyncDispose]())
  const names = fixture.disk.list(DIRECTORY).map(({ name }) => name)
  const base = '0'.repeat(20)
  assert.deepEqual(names.sort(), [
    `${base}.checksums`,
    `${base}.index`,
    `${base}.log`,
    `${base}.timeindex`,
    '00000000000000000010.snapshot',
    'leader-epoch-checkpoint',
  ])
  const index = fixture.disk.readFile(`${DIRECTORY}/${base}.index`)
  const timeIndex = fixture.disk.readFile(`${DIRECTORY}/${base}.timeindex`)
  const size = testBatch().length
  assert.deepEqual(
    [index.readInt32BE(0), index.readInt32BE(4)],
    [2, 2 * size],
    'the entry has the last offset and the position of the batch',
  )
  assert.equal(
    Number(timeIndex.readBigInt64BE(timeIndex.length - 12)),
    NOW_MS + 9,
    'the last entry has the largest timestamp of the segment',
  )
  // Flip one bit. If the log were scanned, it would be truncated here.
  const file = fixture.disk.open(`${DIRECTORY}/${base}.log`)
  file.write(Buffer.from([0xff]), 65)
  const again = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: 10 }))
  assert.equal(again.logEndOffset, 10)
  const retry = testBatch({ producerId: 5, producerEpoch: 0, baseSequence: 9, baseOffset: 9 })
  assert.equal(again.producers.check(retry, 0).kind, 'duplicate')
  again.verify()
})

test('the state of a producer with old timestamps is restored after a crash and after a clean shutdown', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const batch = { producerId: 5, producerEpoch: 0, baseSequence: 0, timestampsMs: [NOW_MS - 1000 * 86_400_000] }
  fixture.append(log, batch)
  await fixture.finished(log.whenSynced())
  const again = await fixture.finished(fixture.open())
  assert.equal(again.producers.check(testBatch(batch), 0).kind, 'duplicate')
  await fixture.finished(again[Symbol.asyncDispose]())
  const { summary } = again
  for (const options of [{ cleanShutdown: true, recoveryPoint: 1 }, { remembered: summary }]) {
    const after = await fixture.finished(fixture.open(options))
    assert.equal(after.producers.check(testBatch(batch), 0).kind, 'duplicate')
    after.producers.removeExpired(NOW_MS + 86_400_000)
    assert.equal(after.producers.check(testBatch(batch), 0).kind, 'append', 'the producer has expired a day later')
  }
})

test('after an unclean shutdown the log is truncated at the first invalid batch, and the position is logged once', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 500 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 20; i++) fixture.append(log)
  await fixture.finished(log.whenSynced())
  const size = testBatch().length
  fixture.disk.open(`${DIRECTORY}/${'0'.repeat(20)}.log`).write(Buffer.from([0xff]), size + 65)
  const again = await fixture.finished(fixture.open())
  assert.deepEqual([again.logEndOffset, again.segmentCount], [1, 1])
  const lines = fixture.logger.lines.filter(({ fields }) => fields['position'] === size)
  assert.equal(lines.length, 1)
  const trusting = await fixture.finished(fixture.open({ recoveryPoint: 1 }))
  assert.equal(trusting.logEndOffset, 1)
})

test('recovery does not validate batches below the recovery point', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 5; i++) fixture.append(log)
  await fixture.finished(log.whenSynced())
  fixture.disk.open(`${DIRECTORY}/${'0'.repeat(20)}.log`).write(Buffer.from([0xff]), 65)
  const again = await fixture.finished(fixture.open({ recoveryPoint: 5 }))
  assert.equal(again.logEndOffset, 5)
})

test('a timestamp lookup finds records inside compressed and uncompressed batches in any segment', async () => {
  for (const codec of ['none', 'gzip'] as const) {
    const fixture = new LogFixture({ settings: { segmentBytes: 400, indexIntervalBytes: 50 } })
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < 20; i++) {
      fixture.append(log, {
        codec,
        count: 3,
        timestampsMs: [i * 100, i * 100 + 50, i * 100 + 20].map((t) => NOW_MS + t),
      })
    }
    const find = (ms: number) => fixture.finished(log.offsetForTimestamp(NOW_MS + ms))
    assert.deepEqual(await find(0), { offset: 0, timestamp: NOW_MS })
    assert.deepEqual(await find(1021), { offset: 31, timestamp: NOW_MS + 1050 })
    assert.deepEqual(await find(1051), { offset: 33, timestamp: NOW_MS + 1100 })
    assert.equal(await find(1951), null)
    const newest = { offset: 58, timestamp: NOW_MS + 1950 }
    assert.deepEqual(await fixture.finished(log.maxTimestampOffset()), newest)
    log.changes.advanceLogStartOffset(32)
    assert.deepEqual(await find(0), { offset: 32, timestamp: NOW_MS + 1020 })
  }
})

test('a timestamp lookup finds a record at any distance after the last index entry, for batches of all sizes', async () => {
  const fixture = new LogFixture({ settings: { indexIntervalBytes: 1 << 30 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 300; i++) {
    fixture.append(log, { valueBytes: i % 50 === 7 ? 200_000 : 1000, timestampsMs: [NOW_MS + i] })
  }
  for (const i of [0, 6, 7, 8, 30, 57, 151, 299]) {
    const found = await fixture.finished(log.offsetForTimestamp(NOW_MS + i))
    assert.deepEqual(found, { offset: i, timestamp: NOW_MS + i })
  }
})

test('the max timestamp lookup starts at the log start offset, even inside a batch', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log, { count: 3, timestampsMs: [NOW_MS + 90, NOW_MS + 20, NOW_MS + 30] })
  fixture.append(log, { count: 1, timestampsMs: [NOW_MS + 10] })
  await fixture.finished(log.whenWritten())
  log.changes.advanceLogStartOffset(1)
  assert.deepEqual(await fixture.finished(log.maxTimestampOffset()), { offset: 2, timestamp: NOW_MS + 30 })
})

test('a follower preserves the offsets, offset gaps and epochs of its leader’s batches', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  log.appendAsFollower(testBatch({ baseOffset: 10, count: 2, leaderEpoch: 3 }), 0)
  log.appendAsFollower(testBatch({ baseOffset: 20, leaderEpoch: 4 }), 0)
  assert.equal(log.logEndOffset, 21)
  assert.deepEqual(log.leaderEpochs.endOffsetFor(3, log.logEndOffset), { epoch: 3, endOffset: 20 })
  const lease = readTail(log, 15)
  assert.equal(batchBaseOffset(lease.parts[0]!, 0), 20, 'the first batch after the gap')
  lease.release()
  assert.throws(() => log.appendAsFollower(testBatch({ baseOffset: 5 }), 0), /at or after the log end offset/)
  await fixture.finished(log.whenSynced())
  const again = await fixture.finished(fixture.open())
  assert.equal(again.logEndOffset, 21)
})

test('a follower rolls a new segment when an offset gap is too large for the index of the active segment', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  log.appendAsFollower(testBatch({ baseOffset: 3_000_000_000 }), 0)
  assert.equal(log.logEndOffset, 3_000_000_001)
  assert.equal(log.segmentCount, 1)
  log.verify()
  await fixture.finished(log[Symbol.asyncDispose]())
  const again = await fixture.finished(fixture.open({ cleanShutdown: true }))
  assert.equal(again.logEndOffset, 3_000_000_001)
})

test('a log that is closed during a truncation closes cleanly, with its new end offset', async () => {
  for (let turns = 0; turns < 5; turns++) {
    const fixture = new LogFixture()
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < 6; i++) fixture.append(log, { producerId: 1, producerEpoch: 0, baseSequence: i })
    const truncated = log.changes.truncateTo(2)
    for (let i = 0; i < turns; i++) await Promise.resolve(fixture.time.turn())
    await fixture.finished(Promise.all([truncated, log[Symbol.asyncDispose]()]))
    assert.deepEqual([fixture.failures, log.summary?.logEndOffset], [[], 2], `${turns}`)
  }
})

test('truncateFullyAndStartAt removes all previous contents of the log', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 200 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 6; i++) fixture.append(log, { producerId: 1, producerEpoch: 0, baseSequence: i })
  await fixture.finished(log.changes.truncateFullyAndStartAt(100))
  assert.deepEqual([log.logStartOffset, log.logEndOffset, log.syncedOffset, log.bytes], [100, 100, 100, 0])
  assert.equal(log.producers.count, 0)
  assert.equal(fixture.append(log), 100)
  await fixture.finished(log.whenSynced())
  const again = await fixture.finished(fixture.open())
  assert.deepEqual([again.logStartOffset, again.logEndOffset], [100, 101])
})

test('an abandoned log leaks no timer or memory, and rejects further use', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.abandon())
  await fixture.time.settle()
  assert.deepEqual([fixture.failures, fixture.time.pendingTimers, fixture.tail.liveBytes], [[], 0, 0])
  assert.throws(() => fixture.append(log), LogOfflineError)
  await log[Symbol.asyncDispose]()
})

test('a read returns only complete batches', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const size = testBatch().length
  for (let i = 0; i < 5; i++) fixture.append(log)
  const lease = log.read({ offset: 1, maxOffset: 5, maxBytes: size * 2 + 5, minOneBatch: false }) as ReadLease
  assert.equal(lease.bytes, size * 2)
  assert.equal([...batchesIn(lease.parts[0]!)].length, 2)
  lease.release()
  assert.throws(() => lease.release(), /released only once/)
})

test('appends are written immediately once the buffered bytes exceed the limit', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const batch = testBatch({ valueBytes: UNWRITTEN_BYTES_MAX / 8 })
  for (let bytes = 0; bytes <= UNWRITTEN_BYTES_MAX - batch.length; bytes += batch.length) {
    log.append(batch, 0, { leaderEpoch: 0, appendTimeMs: NOW_MS })
  }
  assert.equal(log.writtenOffset, 0, 'the write is deferred while the limit is not exceeded')
  fixture.append(log, { valueBytes: UNWRITTEN_BYTES_MAX / 4 })
  assert.equal(log.writtenOffset, log.logEndOffset)
})

test('a failure to open a log leaks no file descriptor, and a retry succeeds after the disk recovers', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log.whenSynced())
  fixture.disk.failNext({ operation: 'sync', code: 'EIO' })
  await assert.rejects(fixture.finished(fixture.open()), /EIO/)
  assert.equal((await fixture.finished(fixture.open())).logEndOffset, 1)
})

test('recovery does not trust a recovery point that belongs to another log', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 5; i++) fixture.append(log)
  await fixture.finished(log.whenSynced())
  fixture.disk.open(`${DIRECTORY}/${'0'.repeat(20)}.log`).write(Buffer.from([0xff]), 2 * testBatch().length + 65)
  const again = await fixture.finished(fixture.open({ recoveryPoint: 1000 }))
  assert.equal(again.logEndOffset, 2, 'all checksums are verified')
})

test('abandoning a log whose directory was renamed reports no failure, even with appends and an fsync in flight', async () => {
  const fixture = new LogFixture({ settings: { segmentBytes: 200 } })
  const log = await fixture.finished(fixture.open())
  fixture.disk.holdSyncs()
  fixture.append(log)
  const synced = log.whenSynced()
  await fixture.time.settle()
  for (let i = 0; i < 5; i++) fixture.append(log)
  fixture.disk.rename(DIRECTORY, `${DIRECTORY}.x-delete`)
  const abandoned = log.abandon()
  await fixture.time.settle()
  fixture.disk.releaseSyncs()
  await fixture.finished(abandoned)
  await assert.rejects(synced, LogOfflineError)
  assert.deepEqual(fixture.failures, [])
})

test('a clean close removes a deleted segment whose removal was deferred by a read', async () => {
  const fixture = new LogFixture({ settings: { fileDeleteDelayMs: 10 } })
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  log.roll()
  fixture.append(log)
  await fixture.finished(log.whenSynced())
  const reader = deferred<void>()
  const { learnRetentionTime } = Segment.prototype
  Segment.prototype.learnRetentionTime = async function (this: Segment) {
    await reader.promise
    return learnRetentionTime.call(this)
  }
  const read = log.segmentTimestamps(0)
  await fixture.time.settle()
  assert.ok(await fixture.finished(log.changes.removeOldest(1)))
  await fixture.time.run(20)
  const left = () => fixture.disk.list(DIRECTORY).filter(({ name }) => name.endsWith('.deleted')).length
  assert.ok(left() > 0, 'the reader still holds the segment')
  Segment.prototype.learnRetentionTime = learnRetentionTime
  reader.resolve()
  await fixture.finished(read)
  await fixture.finished(log[Symbol.asyncDispose]())
  await fixture.removals.idle()
  assert.equal(left(), 0)
  assert.ok(log.summary !== null)
})

test('a record with a nanosecond timestamp can be looked up by that timestamp, and does not cause a segment roll', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const timeOf = (offset: number) => 1_700_000_000_000_000_000 + offset * 1_000_000_000
  for (let offset = 0; offset < 20; offset++) fixture.append(log, { timestampsMs: [timeOf(offset)] })
  await fixture.finished(log.whenSynced())
  assert.equal(log.segmentCount, 1)
  assert.deepEqual(await fixture.finished(log.offsetForTimestamp(timeOf(7) - 1000)), {
    offset: 7,
    timestamp: timeOf(7),
  })
  assert.deepEqual(await fixture.finished(log.maxTimestampOffset()), { offset: 19, timestamp: timeOf(19) })
})

test('a log whose first batch is corrupted while it is open goes offline at the next append', async () => {
  const fixture = new LogFixture()
  const before = await fixture.finished(fixture.open())
  fixture.append(before)
  await fixture.finished(before[Symbol.asyncDispose]())
  const { summary } = before
  const segments = summary!.segments.map((segment) => ({ ...segment, firstTimestamp: null }))
  const log = await fixture.finished(fixture.open({ remembered: { ...summary!, segments } }))
  fixture.disk.open(`${DIRECTORY}/00000000000000000000.log`).truncate(0)
  assert.throws(() => fixture.append(log), LogOfflineError)
  assert.equal(fixture.failures.length, 1)
})

test('a read from an offset gap does not skip the next segment if its own segment is deleted meanwhile', async (t) => {
  const fixture = new LogFixture()
  await fixture.finished((await fixture.finished(fixture.open()))[Symbol.asyncDispose]())
  // Compaction has removed all but the first batch of each segment.
  for (const baseOffset of [0, 10, 20]) {
    const file = fixture.disk.open(`${DIRECTORY}/${String(baseOffset).padStart(20, '0')}.log`, { create: true })
    file.write(testBatch({ baseOffset }), 0)
    file.close()
  }
  const log = await fixture.finished(fixture.open({ recoveryPoint: 21 }))
  const takeBlock = fixture.openSegments.takeBlock.bind(fixture.openSegments)
  const slow = async (...parameters: Parameters<typeof takeBlock>) => {
    await log.changes.removeOldest(10)
    return await takeBlock(...parameters)
  }
  t.mock.method(fixture.openSegments, 'takeBlock', slow, { times: 1 })
  const read = log.read({ offset: 5, maxOffset: 21, maxBytes: 1000, minOneBatch: true })
  const { parts } = await fixture.finished(Promise.resolve(read))
  assert.deepEqual(
    parts.map((part) => batchBaseOffset(part, 0)),
    [],
  )
})
