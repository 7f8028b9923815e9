/** Tests the producer state of logs that were closed cleanly and are reopened without reading their files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileName } from '../files/file-names.ts'
import type { Log } from '../log.ts'
import { DIRECTORY, LogFixture, NOW_MS, testBatch } from '../testing/log-fixture.ts'

const PRODUCER = { producerId: 7, producerEpoch: 0 }
const WRITTEN = 3

/** Writes single-record batches from one producer, closes the log, and reopens it from its shutdown summary. */
async function resumed(fixture: LogFixture): Promise<Log> {
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < WRITTEN; i++) fixture.append(log, { ...PRODUCER, baseSequence: i })
  await fixture.finished(log[Symbol.asyncDispose]())
  return fixture.finished(fixture.open({ cleanShutdown: true, remembered: log.summary! }))
}

const replicate = (log: Log, fields: Parameters<typeof testBatch>[0]): void => {
  log.appendAsFollower(testBatch({ baseOffset: log.logEndOffset, ...fields }), 0)
}

/** The result of the sequence check for the producer's batch with this sequence. */
const checkResult = (log: Log, baseSequence: number): string => {
  return log.checkSequence(testBatch({ ...PRODUCER, baseSequence }), 0).kind
}

test('a reopened follower log accepts batches from a producer whose state has not been loaded from the snapshot yet', async () => {
  const fixture = new LogFixture()
  const log = await resumed(fixture)
  replicate(log, { ...PRODUCER, baseSequence: WRITTEN })
  await fixture.finished(log.whenSynced())
  assert.deepEqual(fixture.failures, [])
  assert.deepEqual([checkResult(log, WRITTEN), checkResult(log, WRITTEN + 1)], ['duplicate', 'append'])
  log.verify()
})

test('appending batches without a producer id as leader or follower preserves the snapshotted producer state', async () => {
  for (const append of [replicate, (log: Log) => void new LogFixture().append(log)]) {
    const fixture = new LogFixture()
    const log = await resumed(fixture)
    append(log, {})
    await fixture.finished(log.whenSynced())
    assert.deepEqual([checkResult(log, WRITTEN - 1), checkResult(log, WRITTEN)], ['duplicate', 'append'])
    await fixture.finished(log[Symbol.asyncDispose]())
    const again = await fixture.finished(fixture.open({ cleanShutdown: true, remembered: log.summary! }))
    assert.deepEqual([checkResult(again, WRITTEN - 1), fixture.failures], ['duplicate', []])
  }
})

test('a log truncated below its snapshot rebuilds the producer state as of the truncation offset', async () => {
  const fixture = new LogFixture()
  const log = await resumed(fixture)
  await fixture.finished(log.changes.truncateTo(WRITTEN - 1))
  assert.deepEqual([checkResult(log, WRITTEN - 2), checkResult(log, WRITTEN - 1)], ['duplicate', 'append'])
  await fixture.finished(log[Symbol.asyncDispose]())
  const again = await resumed(new LogFixture())
  await fixture.finished(again.changes.truncateFullyAndStartAt(10))
  assert.equal(checkResult(again, 0), 'append')
  assert.deepEqual(fixture.failures, [])
})

test('closing a reopened log does not rewrite files that have not changed', async () => {
  const fixture = new LogFixture()
  const log = await resumed(fixture)
  const changes = (suffix: string) => fixture.disk.stat(`${DIRECTORY}/${fileName(0, suffix)}`)!.modifiedNs
  const before = [changes('.index'), changes('.timeindex')]
  fixture.append(log, { timestampsMs: [NOW_MS + 1] })
  await fixture.finished(log[Symbol.asyncDispose]())
  assert.deepEqual([changes('.index') === before[0], changes('.timeindex') === before[1]], [true, false])
})
