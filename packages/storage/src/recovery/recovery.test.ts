import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { batchBaseOffset } from '@ottla/protocol/records'
import { fileName } from '../files/file-names.ts'
import { DIRECTORY, LogFixture, NOW_MS, readBatches, testBatch } from '../testing/log-fixture.ts'
import { ProcessDisk } from '../testing/process-disk.ts'

test('rebuilds the possibly stale index of a segment that ends at the recovery point', async () => {
  const fixture = new LogFixture({ settings: { indexIntervalBytes: 100, segmentBytes: 10_000 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 10; i++) fixture.append(log, { count: 2, valueBytes: 50 })
  await fixture.finished(log.whenSynced())
  const recoveryPoint = log.syncedOffset
  log.roll()
  // The machine crashes before the new index is fsynced, which brings back a stale index whose batches were
  // lost.
  const stale = Buffer.alloc(8)
  stale.writeInt32BE(15, 0)
  stale.writeInt32BE(777, 4)
  fixture.disk.replaceFile(`${DIRECTORY}/00000000000000000000.index`, stale)
  const recovered = await fixture.finished(fixture.open({ recoveryPoint }))
  for (let offset = 0; offset < 20; offset += 2) {
    const [first] = await fixture.finished(readBatches(recovered, offset))
    assert.equal(batchBaseOffset(first!, 0), offset)
  }
})

test('recovery within the active segment preserves leader epochs, and needs only one file fsync and one directory fsync', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log, { leaderEpoch: 1 })
  await fixture.finished(log.whenSynced())
  const recoveryPoint = log.syncedOffset
  fixture.append(log, { leaderEpoch: 2 })
  await fixture.finished(log.whenWritten())
  for (let kills = 0; kills < 2; kills++) {
    const operations = fixture.disk.operations
    const recovered = await fixture.finished(fixture.open({ recoveryPoint }))
    assert.equal(fixture.disk.operations, operations + 2)
    assert.deepEqual([recovered.logEndOffset, recovered.leaderEpochs.epochAt(1)], [2, 2])
  }
  fixture.disk.crash()
  const recovered = await fixture.finished(fixture.open({ recoveryPoint }))
  assert.deepEqual(
    [recovered.logEndOffset, recovered.leaderEpochs.epochAt(1)],
    [2, 2],
    'the recovered state is durable',
  )
})

test('a small log without producers writes no snapshot on close, and reopens with empty producer state', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  fixture.append(log)
  await fixture.finished(log[Symbol.asyncDispose]())
  assert.ok(fixture.disk.list(DIRECTORY).every(({ name }) => !name.endsWith('.snapshot')))
  const again = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: 1 }))
  assert.deepEqual([again.logEndOffset, again.producers.count, fixture.logger.lines], [1, 0, []])
})

test('recovery persists a leader epoch that began in a segment that the next recovery will not scan', async () => {
  const fixture = new LogFixture()
  const batches = [1, 2, 2, 2].map((leaderEpoch, baseOffset) => testBatch({ leaderEpoch, baseOffset }))
  fixture.disk.makeDirectory(DIRECTORY)
  fixture.disk.replaceFile(`${DIRECTORY}/${fileName(0, '.log')}`, Buffer.concat(batches.slice(0, 2)))
  fixture.disk.replaceFile(`${DIRECTORY}/${fileName(2, '.log')}`, Buffer.concat(batches.slice(2)))
  fixture.disk.replaceFile(`${DIRECTORY}/leader-epoch-checkpoint`, Buffer.from('0\n1\n1 0\n'))
  for (const recoveryPoint of [1, 4]) {
    const log = await fixture.finished(fixture.open({ recoveryPoint }))
    assert.deepEqual([log.leaderEpochs.epochAt(0), log.leaderEpochs.epochAt(1), log.leaderEpochs.epochAt(3)], [1, 2, 2])
  }
})

test('records survive a power failure after the process is killed right after a segment roll', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const fixture = new LogFixture({ random: seededRandom(seed) })
    // Use separate timers, so that they stop when the simulated process is killed.
    const timers = new FakeTime({ wallMs: NOW_MS })
    const log = await fixture.open({ timers })
    fixture.writeOwner()
    fixture.append(log)
    const synced = log.whenSynced()
    await timers.settle()
    await synced
    log.roll()
    const recovered = await fixture.finished(fixture.open({ recoveryPoint: 1 }))
    assert.equal(recovered.segmentCount, 2)
    fixture.append(recovered)
    await fixture.finished(recovered.whenSynced())
    fixture.disk.crash()
    const again = await fixture.finished(fixture.open({ recoveryPoint: 1 }))
    assert.equal(again.logEndOffset, 2)
  }
})

test('a segment deletion completed by recovery survives a power failure', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const fixture = new LogFixture({ random: seededRandom(seed) })
    const timers = new FakeTime({ wallMs: NOW_MS })
    const log = await fixture.open({ timers })
    fixture.writeOwner()
    for (let i = 0; i < 2; i++) {
      log.roll()
      fixture.append(log)
      const synced = log.whenSynced()
      await timers.settle()
      await synced
    }
    fixture.disk.holdSyncs()
    void log.changes.removeOldest(1).catch(() => {})
    await timers.settle()
    fixture.disk.killProcess()
    const recovered = await fixture.finished(fixture.open({ recoveryPoint: 2 }))
    assert.equal(recovered.logStartOffset, 1)
    fixture.disk.crash()
    const again = await fixture.finished(fixture.open({ recoveryPoint: 2 }))
    assert.equal(again.logStartOffset, 1)
  }
})

test('a truncation completed by recovery survives a power failure', async () => {
  for (let seed = 0; seed < 10; seed++) {
    const fixture = new LogFixture({ random: seededRandom(seed) })
    const disk = new ProcessDisk(fixture.disk)
    const log = await fixture.finished(fixture.open({ disk, syncs: new SyncQueue(disk) }))
    for (let i = 0; i < 4; i++) fixture.append(log)
    await fixture.finished(log.whenSynced())
    fixture.disk.holdSyncs(`${DIRECTORY}/${fileName(0, '.log')}`)
    log.changes.truncateTo(2).catch(() => {})
    await fixture.time.run(10)
    disk.end()
    fixture.disk.killProcess()
    assert.equal((await fixture.finished(fixture.open({ recoveryPoint: 2 }))).logEndOffset, 2)
    fixture.disk.crash()
    assert.equal((await fixture.finished(fixture.open({ recoveryPoint: 2 }))).logEndOffset, 2, `seed ${seed}`)
  }
})

test('a failed fsync is detected after a restart, even if the process was killed while a concurrent fsync was hanging', async () => {
  const fixture = new LogFixture()
  const process = new ProcessDisk(fixture.disk)
  const log = await fixture.finished(fixture.open({ disk: process, syncs: new SyncQueue(process) }))
  fixture.disk.failNext({ operation: 'sync', path: `${DIRECTORY}/${fileName(0, '.log')}`, code: 'EIO' })
  fixture.disk.holdSyncs()
  // The batch is larger than a sector.
  fixture.append(log, { valueBytes: 1000 })
  void log.whenSynced()
  await fixture.time.settle()
  assert.equal(log.isOffline, false, 'the directory fsync is still in flight')
  process.end()
  fixture.disk.killProcess()
  const recovered = await fixture.finished(fixture.open())
  assert.equal(recovered.syncedOffset, 1)
  fixture.disk.crash()
  assert.equal((await fixture.finished(fixture.open())).logEndOffset, 1)
})

test('after a power failure, a partially rebuilt index is not mistaken for a complete index', async () => {
  for (let seed = 0; seed < 40; seed++) {
    const fixture = new LogFixture({ random: seededRandom(seed), settings: { indexIntervalBytes: 100 } })
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < 5; i++) fixture.append(log, { timestampsMs: [NOW_MS + i], valueBytes: 100 })
    log.roll()
    fixture.append(log, { timestampsMs: [NOW_MS + 100] })
    await fixture.finished(log[Symbol.asyncDispose]())
    for (const suffix of ['.index', '.timeindex']) fixture.disk.remove(`${DIRECTORY}/${fileName(0, suffix)}`)
    fixture.disk.syncAll()
    // The lookup rebuilds the indexes.
    const again = await fixture.finished(fixture.open({ cleanShutdown: true, recoveryPoint: 6 }))
    assert.equal((await fixture.finished(again.offsetForTimestamp(NOW_MS + 3)))?.offset, 3)
    fixture.disk.crash()
    const recovered = await fixture.finished(fixture.open({ recoveryPoint: 6 }))
    assert.equal((await fixture.finished(recovered.offsetForTimestamp(NOW_MS + 3)))?.offset, 3, `seed ${seed}`)
  }
})

test('a stray empty segment at offset 0 does not reset the log start offset', async () => {
  for (const cleanShutdown of [true, false]) {
    const fixture = new LogFixture()
    fixture.disk.makeDirectory(DIRECTORY)
    fixture.disk.replaceFile(`${DIRECTORY}/${fileName(0, '.log')}`, Buffer.alloc(0))
    fixture.disk.replaceFile(`${DIRECTORY}/${fileName(27, '.log')}`, testBatch({ baseOffset: 27 }))
    const { logStartOffset, logEndOffset } = await fixture.finished(fixture.open({ cleanShutdown }))
    // After a crash, the empty segment may have lost its records, so recovery truncates the log at the gap that follows it.
    assert.deepEqual([logStartOffset, logEndOffset], cleanShutdown ? [27, 28] : [0, 0])
  }
})

for (const cleanShutdown of [true, false]) {
  test(`a log opens although its segments are evicted at every step (clean shutdown: ${cleanShutdown})`, async () => {
    const fixture = new LogFixture({ settings: { indexIntervalBytes: 100, segmentBytes: 1000 } })
    const log = await fixture.finished(fixture.open())
    for (let i = 0; i < 20; i++) {
      fixture.append(log, { count: 2, valueBytes: 50 })
      await fixture.finished(log.whenSynced())
    }
    await fixture.finished(log[Symbol.asyncDispose]())
    const evict = async (): Promise<void> => {
      for (let step = 0; step < 10_000; step++) {
        fixture.openSegments.unloadIdle()
        fixture.openSegments.unloadIdle()
        await null
      }
    }
    const opening = fixture.open({ cleanShutdown, recoveryPoint: cleanShutdown ? 40 : 0 })
    const [reopened] = await fixture.finished(Promise.all([opening, evict()]))
    assert.equal((await fixture.finished(readBatches(reopened))).length, 20)
  })
}
