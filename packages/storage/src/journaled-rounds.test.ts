import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { batchCrc } from '@ottla/protocol/records'
import { Journal, type JournalLimits } from './journal/journal.ts'
import { JournaledRounds } from './journaled-rounds.ts'
import type { Log } from './log.ts'
import { LogFiles } from './segment/log-files.ts'
import { Segment } from './segment/segment.ts'
import { Tail } from './tail/tail.ts'
import { DIRECTORY, LogFixture, readBatches, testBatch } from './testing/log-fixture.ts'

function openJournal(fixture: LogFixture, limits: JournalLimits = {}): Promise<Journal> {
  const { disk, syncs, logger, time: timers } = fixture
  const random = seededRandom(1)
  return Journal.open({
    disk,
    syncs,
    logger,
    clock: timers,
    timers,
    random,
    directory: dirname(DIRECTORY),
    isOn: true,
    ...limits,
  })
}

async function newRounds() {
  const fixture = new LogFixture()
  const [segment, next] = [10, 20].map((baseOffset) => new Segment(new LogFiles(fixture.options), baseOffset)) as [
    Segment,
    Segment,
  ]
  const options = { ...fixture.options, journal: await openJournal(fixture), tail: new Tail(fixture.tail), segment }
  return { fixture, segment, next, rounds: new JournaledRounds(options) }
}

test('a clean shutdown records the last batch only if it is in the active segment', async () => {
  const { rounds, segment, next } = await newRounds()
  const nothing = { lastBatch: null, incarnation: null }
  assert.deepEqual([rounds.summary(segment), rounds.lastRound], [nothing, null])
  for (const batch of [testBatch({ valueBytes: 5 }), testBatch({ valueBytes: 6 })]) {
    rounds.appended(segment, Buffer.concat([Buffer.alloc(7), batch]), { from: 7, to: 7 + batch.length })
    const lastBatch = { bytes: batch.length, crc: batchCrc(batch, 0) }
    assert.deepEqual([rounds.summary(segment), rounds.summary(next)], [{ ...nothing, lastBatch }, nothing])
  }
})

test('an error other than a disk error is not taken for a missing incarnation', async (t) => {
  const { fixture, rounds } = await newRounds()
  t.mock.method(fixture.disk, 'open', () => {
    throw new TypeError('A bug')
  })
  assert.throws(() => rounds.beginIncarnation(), TypeError)
})

test('an fsync after a truncation prevents the journal from restoring truncated batches, even without new appends', async () => {
  for (let seed = 0; seed < 20; seed++) await truncateAndCrash(seed)
})

async function truncateAndCrash(seed: number): Promise<void> {
  const fixture = new LogFixture({ random: seededRandom(seed) })
  const log = await fixture.open({ journal: await openJournal(fixture) })
  const append = async (valueBytes: number): Promise<void> => {
    fixture.append(log, { valueBytes })
    await fixture.finished(log.whenSynced())
  }
  fixture.append(log)
  log.roll()
  for (const valueBytes of [10, 20, 30]) await append(valueBytes)
  await fixture.finished(log.changes.truncateTo(3))
  await fixture.finished(log.changes.removeOldest(1))
  await fixture.finished(log.whenSynced())
  for (const valueBytes of [40, 50]) await append(valueBytes)
  assert.ok(log.flushedOffset < log.syncedOffset, 'the last batch is durable only in the journal')
  fixture.disk.crash()
  const again = await fixture.open({ journal: await openJournal(fixture), recoveryPoint: 1 })
  assert.equal(again.logEndOffset, 5)
  assert.equal((await readBatches(again)).length, 4)
}

test('the first appends after a clean restart or a leader change fsync only the journal', async () => {
  const fixture = new LogFixture()
  const sync = async (log: Log, leaderEpoch: number): Promise<boolean> => {
    fixture.append(log, { leaderEpoch })
    await fixture.finished(log.whenSynced())
    return log.flushedOffset < log.syncedOffset
  }
  const journal = await openJournal(fixture)
  const first = await fixture.open({ journal })
  assert.deepEqual([await sync(first, 1), await sync(first, 2)], [false, true])
  await fixture.finished(first[Symbol.asyncDispose]())
  await journal.close()
  const remembered = first.summary!
  const second = await fixture.open({ journal: await openJournal(fixture), remembered, recoveryPoint: 2 })
  assert.deepEqual([await sync(second, 3), await sync(second, 4)], [true, true])
  fixture.disk.crash()
  const third = await fixture.open({ journal: await openJournal(fixture), recoveryPoint: 2 })
  assert.deepEqual(
    [0, 1, 2, 3].map((offset) => third.leaderEpochs.epochAt(offset)),
    [1, 2, 3, 4],
  )
})

test('crash recovery does not fsync files again after journal replay has fsynced them', async () => {
  const fixture = new LogFixture()
  const { syncs } = fixture
  const log = await fixture.open({ journal: await openJournal(fixture) })
  for (let i = 0; i < 4; i++) {
    fixture.append(log)
    await fixture.finished(log.whenSynced())
  }
  assert.ok(log.flushedOffset < log.syncedOffset, 'the last batches are durable only in the journal')
  fixture.disk.crash()
  const journal = await openJournal(fixture)
  const before = syncs.syncs.value
  const again = await fixture.open({ journal })
  assert.equal(again.logEndOffset, 4)
  assert.equal(syncs.syncs.value - before, 1, 'only the log directory itself is fsynced')
  fixture.disk.crash()
  assert.equal((await fixture.open({ journal: await openJournal(fixture) })).logEndOffset, 4)
})

test('a new leader’s log stays online when a journal checkpoint flushes it on a full disk', async () => {
  const fixture = new LogFixture()
  const journal = await openJournal(fixture, { fileMsMax: 0 })
  const log = await fixture.open({ journal })
  for (const leaderEpoch of [1, 2]) {
    fixture.append(log, { leaderEpoch })
    await fixture.finished(log.whenSynced())
  }
  assert.deepEqual([log.flushedOffset, log.syncedOffset], [1, 2], 'only the journal has fsynced the last batch')
  log.leaderEpochs.assign(3, log.logEndOffset)
  fixture.disk.capacityBytes = 0
  journal.checkFiles()
  await fixture.time.run(100)
  assert.deepEqual([fixture.failures, log.flushedOffset], [[], 2])
  fixture.disk.crash()
  const recovered = await fixture.open({ recoveryPoint: 2 })
  assert.deepEqual([recovered.leaderEpochs.epochAt(0), recovered.leaderEpochs.epochAt(1)], [1, 2])
})
