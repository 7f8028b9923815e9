import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { batchBaseOffset, batchesIn } from '@ottla/protocol/records'
import { fileName } from '../files/file-names.ts'
import type { LogOptions } from '../log-opening.ts'
import { DIRECTORY, LogFixture, NOW_MS, readBatches, testBatch } from '../testing/log-fixture.ts'
import { ProcessDisk } from '../testing/process-disk.ts'
import { batchesAt, type Files, SegmentFiles } from '../testing/segment-files.ts'

const joined = (...parts: Buffer[]) => Buffer.concat(parts)
const corruptAt = (offset: number) => batchesAt(offset).fill(0xff, 70)
const TORN = batchesAt(14).subarray(0, -1)
const TWO = { '10.log': batchesAt(10, 11), '12.log': batchesAt(12, 13) }
const GAP = { '10.log': batchesAt(10, 11), '15.log': batchesAt(15, 16) }
const CORRUPT = { '10.log': joined(batchesAt(10), corruptAt(11)), '12.log': batchesAt(12, 13) }
const AFTER_ONE = batchesAt(10).length
/** Ends 4 bytes before the end of a sector, if it follows one small batch. */
const TO_SECTOR_END = testBatch({
  baseOffset: 19,
  valueBytes: 508 - AFTER_ONE - testBatch({ valueBytes: 300 }).length + 300,
})

// `expected` has the offset range, and then the offsets of the batches in each segment and `.damaged` file.
// biome-ignore format: a table
const ROWS: [name: string, files: Files, options: Partial<LogOptions>, expected: string][] = [
  ['an intact log is retained', TWO, {}, '10-14 10.log:10,11 12.log:12,13'],
  ['an intact log is retained after a clean shutdown', TWO, { cleanShutdown: true, recoveryPoint: 14 }, '10-14 10.log:10,11 12.log:12,13'],
  ['a torn write is truncated', { '10.log': joined(batchesAt(10), TORN) }, { recoveryPoint: 11 }, '10-11 10.log:10'],
  ['a torn write is truncated despite a clean shutdown', { '10.log': joined(batchesAt(10), TORN) }, { cleanShutdown: true, recoveryPoint: 11 }, '10-11 10.log:10'],
  ['a torn write ends the log even if the next segment is adjacent', { ...TWO, '10.log': joined(batchesAt(10, 11), TORN) }, {}, '10-12 10.log:10,11 12-at-0.damaged:12,13'],
  ['a repeated offset ends the log', { '10.log': batchesAt(10, 10) }, {}, `10-11 10-at-${AFTER_ONE}.damaged:10 10.log:10`],
  ['a misplaced batch ends the log', { '10.log': batchesAt(10, 19, 12) }, {}, `10-11 10-at-${AFTER_ONE}.damaged:19,12 10.log:10`],
  ['a batch after a gap ends the log if it overlaps the next one at all', { '10.log': batchesAt(10, 19, 13) }, {}, `10-11 10-at-${AFTER_ONE}.damaged:19,13 10.log:10`],
  ['a batch after a gap ends the log if it overlaps the next segment', { '10.log': joined(batchesAt(10), TO_SECTOR_END), '13.log': batchesAt(13) }, {}, `10-11 10-at-${AFTER_ONE}.damaged:19 10.log:10 13-at-0.damaged:13`],
  ['a batch without a gap is retained even if the next one overlaps it', { '10.log': joined(testBatch({ baseOffset: 10, count: 3 }), batchesAt(11).subarray(0, -1)) }, {}, '10-13 10.log:10'],
  ['a batch after a gap is retained before a torn header', { '0.log': joined(batchesAt(5), TORN.subarray(0, 9)) }, {}, '0-6 0.log:5'],
  ['a torn write is truncated in a clean log without a recovery point', { '10.log': joined(batchesAt(10), TORN) }, { cleanShutdown: true }, '10-11 10.log:10'],
  ['a gap within a segment is retained', { '10.log': batchesAt(10, 15, 16) }, {}, '10-17 10.log:10,15,16'],
  ['a gap between segments ends the log', GAP, { recoveryPoint: 12 }, '10-12 10.log:10,11 15-at-0.damaged:15,16'],
  ['a gap up to the recovery point is retained', GAP, { recoveryPoint: 15 }, '10-17 10.log:10,11 15.log:15,16'],
  ['a gap in the compacted section is retained', GAP, { compactedOffset: 15 }, '10-17 10.log:10,11 15.log:15,16'],
  ['an overlapping segment ends the log', { ...TWO, '10.log': batchesAt(10, 11, 12) }, {}, '10-13 10.log:10,11,12 12-at-0.damaged:12,13'],
  ['a wrong checksum at the recovery point ends the log', CORRUPT, { recoveryPoint: 11 }, '10-11 10.log:10 12-at-0.damaged:12,13'],
  ['a sole replica retains an fsynced batch with a wrong checksum', CORRUPT, { recoveryPoint: 12 }, '10-14 10.log:10,11 12.log:12,13'],
  ['a replicated log ends at an fsynced batch with a wrong checksum', CORRUPT, { recoveryPoint: 12, isReplicated: true }, `10-11 10-at-${AFTER_ONE}.damaged:11 10.log:10 12-at-0.damaged:12,13`],
  ['a log that ends below its recovery point is verified completely', CORRUPT, { recoveryPoint: 15 }, `10-11 10-at-${AFTER_ONE}.damaged:11 10.log:10 12-at-0.damaged:12,13`],
  ['a clean log that ends below its recovery point is verified completely', CORRUPT, { recoveryPoint: 15, cleanShutdown: true }, `10-11 10-at-${AFTER_ONE}.damaged:11 10.log:10 12-at-0.damaged:12,13`],
  ['a segment that contains the log start offset is retained', TWO, { logStartOffset: 11 }, '11-14 10.log:10,11 12.log:12,13'],
  ['a segment that ends at the log start offset is deleted', TWO, { logStartOffset: 12 }, '12-14 12.log:12,13'],
  ['a log that ends at its start offset keeps its last segment', TWO, { logStartOffset: 14 }, '14-14 12.log:12,13'],
  ['a log that ends below its start offset restarts there', TWO, { logStartOffset: 15 }, '15-15 15.log:'],
  ['a log without segments restarts at its start offset', { 'partition.metadata': joined() }, { logStartOffset: 7, recoveryPoint: 9 }, '7-7 7.log:'],
  ['an empty first segment is deleted after a clean shutdown', { '0.log': joined(), ...TWO }, { cleanShutdown: true }, '10-14 10.log:10,11 12.log:12,13'],
  ['an empty first segment ends the log after a crash', { '0.log': joined(), '12.log': batchesAt(12) }, {}, '0-0 0.log: 12-at-0.damaged:12'],
  ['the segments after a lost one are moved aside', GAP, { lostSegment: 12, recoveryPoint: 17 }, '10-12 10.log:10,11 15-at-0.damaged:15,16'],
  ['all segments are moved aside if the first one is lost', TWO, { lostSegment: 0, recoveryPoint: 14 }, '0-0 0.log: 10-at-0.damaged:10,11 12-at-0.damaged:12,13'],
]

for (const [name, files, options, expected] of ROWS) {
  test(name, async () => {
    const fixture = new SegmentFiles(files)
    const log = await fixture.finished(fixture.open(options))
    log.verify()
    fixture.disk.crash()
    const contents = Object.entries(fixture.files)
      .filter(([file]) => /\.(log|damaged)$/.test(file))
      .map(([file, bytes]) => `${file}:${Array.from(batchesIn(bytes), (batch) => batchBaseOffset(batch, 0))}`)
    assert.equal([`${log.logStartOffset}-${log.logEndOffset}`, ...contents].join(' '), expected)
  })
}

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
    // The process is killed during the fsync that follows the renames of the segment's files.
    const rename = fixture.disk.rename.bind(fixture.disk)
    fixture.disk.rename = (from, to) => {
      if (to.endsWith('.log.deleted')) fixture.disk.holdSyncs()
      rename(from, to)
    }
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
    // After a crash, the empty segment may have lost its records, so recovery truncates the log at the gap that follows
    // it.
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
