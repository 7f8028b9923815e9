/** Tests when crash recovery starts at a recovery checkpoint, and when it scans the whole active segment instead. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { batchBaseOffset, batchLeaderEpoch } from '@ottla/protocol/records'
import type { Log } from '../log.ts'
import { LogFiles } from '../segment/log-files.ts'
import { DIRECTORY, LogFixture, NOW_MS, readBatches, type TestBatch } from '../testing/log-fixture.ts'
import { RECOVERY_CHECKPOINT_NAME, type RecoveryCheckpoint, readRecoveryCheckpoint } from './recovery-checkpoint.ts'

const SETTINGS = { indexIntervalBytes: 100 }
const MARKS = { bytesMin: 1000, bytesMax: 1000, intervalMs: 60_000, bytesPerProducer: 0 }
const PRODUCER = { producerId: 7, producerEpoch: 0 }
const BATCHES = 60
const PATH = `${DIRECTORY}/${RECOVERY_CHECKPOINT_NAME}`

/** Fills the log with single-record batches from one producer, with increasing timestamps. */
async function fill(fixture: LogFixture, log: Log, fields: TestBatch = {}): Promise<void> {
  for (let i = 0; i < BATCHES; i++) {
    const offset = log.logEndOffset
    fixture.append(log, { ...PRODUCER, baseSequence: offset, timestampsMs: [NOW_MS + offset], ...fields })
    if (i % 10 === 0) await fixture.finished(log.whenSynced())
  }
  await fixture.finished(log.whenSynced())
}

async function filled(fixture: LogFixture): Promise<Log> {
  const log = await fixture.finished(fixture.open({ marks: MARKS }))
  await fill(fixture, log)
  return log
}

function markIn({ disk, openSegments, syncs }: LogFixture): RecoveryCheckpoint | null {
  return readRecoveryCheckpoint(new LogFiles({ disk, directory: DIRECTORY, openSegments, syncs }))
}

/**
 * Opens the log as after kill -9, and compares its observable state with what `fill` has written. Returns the bytes
 * read.
 */
async function recover(fixture: LogFixture, { recoveryPoint = 10, end = BATCHES } = {}): Promise<number> {
  let checked = 0
  const onChecked = (bytes: number) => {
    checked += bytes
  }
  const log = await fixture.finished(fixture.open({ marks: MARKS, recoveryPoint, onChecked }))
  log.verify()
  assert.equal(log.logEndOffset, end)
  for (let offset = 0; offset < end; offset += 7) {
    const [first] = await fixture.finished(readBatches(log, offset))
    assert.equal(batchBaseOffset(first!, 0), offset)
    const found = await fixture.finished(log.offsetForTimestamp(NOW_MS + offset))
    assert.deepEqual(found, { offset, timestamp: NOW_MS + offset })
  }
  const latest = await fixture.finished(log.maxTimestampOffset())
  assert.deepEqual(latest, { offset: end - 1, timestamp: NOW_MS + end - 1 })
  const [last] = await fixture.finished(readBatches(log, end - 1))
  assert.equal(log.checkSequence(last!, 0).kind, 'duplicate')
  assert.equal(log.leaderEpochs.epochAt(end - 1), last!.readInt32BE(12))
  return checked
}

test('recovery after kill -9 scans only the batches after the recovery checkpoint', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture)
  const mark = markIn(fixture)!
  assert.ok(mark.offset > BATCHES / 2 && log.bytes > 2 * MARKS.bytesMin)
  assert.equal(await recover(fixture), log.bytes - mark.position)
  assert.equal(
    await recover(fixture),
    log.bytes - mark.position,
    'a second recovery without new writes also starts at the checkpoint',
  )
})

test('a recovery checkpoint remains valid after a power failure', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const fixture = new LogFixture({ settings: SETTINGS, random: seededRandom(seed) })
    const log = await filled(fixture)
    fixture.disk.crash()
    assert.ok((await recover(fixture)) < log.bytes)
  }
})

test('crash recovery scans the log from the position of the last clean close', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const marks = { ...MARKS, bytesMax: Number.POSITIVE_INFINITY, intervalMs: Number.POSITIVE_INFINITY }
  const log = await fixture.finished(fixture.open({ marks }))
  await fill(fixture, log)
  assert.equal(markIn(fixture), null)
  await fixture.finished(log[Symbol.asyncDispose]())
  const again = await fixture.finished(fixture.open({ cleanShutdown: true, remembered: log.summary! }))
  const one = { ...PRODUCER, baseSequence: BATCHES, timestampsMs: [NOW_MS + BATCHES] }
  fixture.append(again, one)
  await fixture.finished(again.whenWritten())
  assert.equal(await recover(fixture, { recoveryPoint: BATCHES, end: BATCHES + 1 }), again.bytes - log.bytes)
})

test('a log with many producers postpones its recovery checkpoint until enough records have been appended', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await fixture.finished(fixture.open({ marks: { ...MARKS, bytesPerProducer: 200 } }))
  for (let producerId = 0; producerId < 50; producerId++) {
    fixture.append(log, { producerId, producerEpoch: 0, baseSequence: 0 })
    await fixture.finished(log.whenSynced())
  }
  assert.ok(log.bytes > 3 * MARKS.bytesMin && log.bytes < 50 * 200)
  assert.equal(markIn(fixture), null)
  fixture.append(log, { valueBytes: 50 * 200 })
  await fixture.finished(log.whenSynced())
  assert.equal(markIn(fixture)?.offset, 51)
})

test('truncation permanently invalidates a recovery checkpoint beyond the new log end offset', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture)
  await fixture.finished(log.changes.truncateTo(5))
  assert.equal(markIn(fixture), null)
  for (let i = 0; i < 30; i++) fixture.append(log)
  await fixture.finished(log.whenSynced())
  assert.equal(markIn(fixture)?.offset, 35, 'the next checkpoint follows once enough was written')
  await fixture.finished(log.changes.truncateFullyAndStartAt(0))
  await fill(fixture, log)
  assert.ok(markIn(fixture) !== null)
  await fixture.finished(log.changes.truncateFullyAndStartAt(0))
  assert.equal(markIn(fixture), null)
})

test('a crash at any point during a truncation leaves no recovery checkpoint beyond a gap in the log', async () => {
  for (let seed = 0; seed < 60; seed++) {
    const fixture = new LogFixture({ settings: { ...SETTINGS, segmentBytes: 1800 }, random: seededRandom(seed) })
    const log = await filled(fixture)
    assert.ok(log.segmentCount > 2 && markIn(fixture)?.baseOffset === log.activeBaseOffset)
    fixture.disk.crashAtOperation(fixture.disk.operations + 1 + (seed % 24))
    await fixture.finished(log.changes.truncateTo(5)).catch(() => {})
    fixture.disk.crash()
    const again = await fixture.finished(fixture.open({ marks: MARKS, recoveryPoint: 5 }))
    const offsets = (await fixture.finished(readBatches(again))).map((batch) => batchBaseOffset(batch, 0))
    assert.deepEqual(
      offsets,
      Array.from({ length: again.logEndOffset }, (_, offset) => offset),
      `seed ${seed}`,
    )
  }
})

test('a recovery checkpoint is ignored if it is inconsistent with the files of the log, or if the recovery point is 0', async () => {
  const spoilers: readonly ((fixture: LogFixture) => void)[] = [
    ({ disk }) => disk.replaceFile(PATH, disk.readFile(PATH).fill(' ', 40, 41)),
    ({ disk }) => disk.remove(`${DIRECTORY}/${'0'.repeat(20)}.index`),
    ({ disk }) => disk.replaceFile(`${DIRECTORY}/${'0'.repeat(20)}.timeindex`, Buffer.alloc(480, 1)),
    (fixture) => fixture.disk.remove(`${DIRECTORY}/${String(markIn(fixture)!.offset).padStart(20, '0')}.snapshot`),
    ({ disk }) => disk.remove(`${DIRECTORY}/leader-epoch-checkpoint`),
  ]
  for (const [index, spoil] of spoilers.entries()) {
    const fixture = new LogFixture({ settings: SETTINGS })
    const log = await filled(fixture)
    spoil(fixture)
    assert.equal(await recover(fixture), log.bytes, `corruption case ${index}`)
  }
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture)
  assert.equal(await recover(fixture, { recoveryPoint: 0 }), log.bytes)
  assert.equal(markIn(fixture), null, 'the checkpoint is removed, because the indexes are rebuilt')
})

test('a recovery checkpoint is ignored if another leader has replaced the batches with different batches of the same size', async () => {
  const fixture = new LogFixture({ settings: SETTINGS })
  const log = await filled(fixture)
  const stale = fixture.disk.readFile(PATH)
  await fixture.finished(log.changes.truncateFullyAndStartAt(0))
  await fill(fixture, log, { leaderEpoch: 1 })
  fixture.disk.replaceFile(PATH, stale)
  assert.equal(await recover(fixture), log.bytes)
})

test('leader epochs survive a power failure after the process is killed right after renaming the epoch checkpoint', async () => {
  for (let seed = 0; seed < 20; seed++) {
    const fixture = new LogFixture({ settings: SETTINGS, random: seededRandom(seed) })
    const log = await filled(fixture)
    fixture.writeOwner()
    fixture.append(log, { leaderEpoch: 1 })
    await fixture.finished(log.whenWritten())
    const epochs = fixture.disk.open(`${DIRECTORY}/leader-epoch-checkpoint.tmp`, { create: true })
    epochs.write(Buffer.from(`0\n2\n0 0\n1 ${BATCHES}\n`), 0)
    epochs.syncNow()
    fixture.disk.rename(epochs.path, `${DIRECTORY}/leader-epoch-checkpoint`)
    const recovered = await fixture.finished(fixture.open({ marks: MARKS, recoveryPoint: BATCHES }))
    await fill(fixture, recovered, { leaderEpoch: 1 })
    const end = recovered.logEndOffset
    fixture.disk.crash()
    const again = await fixture.finished(fixture.open({ marks: MARKS, recoveryPoint: end }))
    assert.deepEqual([again.logEndOffset, again.leaderEpochs.epochAt(BATCHES)], [end, 1])
  }
})

test('a recovery checkpoint does not hide a gap left by a crash during concurrent truncation and segment deletion', async () => {
  for (let seed = 0; seed < 80; seed++) {
    const fixture = new LogFixture({ random: seededRandom(seed) })
    const marks = { bytesMin: 1, bytesMax: 1, intervalMs: 0, bytesPerProducer: 0 }
    const log = await fixture.finished(fixture.open({ marks }))
    for (let leaderEpoch = 0; leaderEpoch < 6; leaderEpoch++) {
      log.roll()
      for (let i = 0; i < 2; i++) {
        fixture.append(log, { leaderEpoch })
        await fixture.finished(log.whenSynced())
      }
    }
    fixture.disk.syncAll()
    fixture.disk.holdSyncs()
    const removed = log.changes.removeOldest(2)
    await fixture.time.settle()
    const truncated = log.changes.truncateTo(1)
    fixture.disk.crashAtOperation(fixture.disk.operations + 1 + (seed % 20))
    fixture.disk.releaseSyncs()
    await fixture.finished(Promise.all([removed, truncated])).catch(() => {})
    fixture.disk.crash()
    const recovered = await fixture.finished(fixture.open({ recoveryPoint: 1 }))
    for (const [index, batch] of (await fixture.finished(readBatches(recovered))).entries()) {
      const offset = recovered.logStartOffset + index
      assert.equal(batchBaseOffset(batch, 0), offset, `seed ${seed}: nothing is missing in between`)
      assert.equal(
        recovered.leaderEpochs.epochAt(offset),
        batchLeaderEpoch(batch, 0),
        `seed ${seed}: the leader epochs match the batches`,
      )
    }
  }
})
