import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndTransactionBatch } from '@ottla/protocol/records'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { HighWatermark } from './high-watermark.ts'

test('discards the state of a transaction once its marker is committed, even if no consumer reads the partition', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  const highWatermark = new HighWatermark(log, 0)
  const marker = { commit: true, producerId: 1, producerEpoch: 0, coordinatorEpoch: 0, timestampMs: 1 }
  for (let baseSequence = 0; baseSequence < 3; baseSequence++) {
    fixture.append(log, { producerId: 1, producerEpoch: 0, baseSequence, transactional: true })
    log.append(buildEndTransactionBatch(marker), 0, { leaderEpoch: 0, appendTimeMs: 1 })
  }
  assert.equal(log.producers.endingCount, 3)
  highWatermark.advance(3)
  assert.deepEqual([log.producers.endingCount, log.lastStableOffset(3, { isExact: true })], [2, 2])
  highWatermark.advance(6)
  assert.deepEqual([log.producers.endingCount, log.lastStableOffset(6, { isExact: true })], [0, 6])
})

/** The high watermark is 14, in a log with the offsets 10 to 19. */
async function at14() {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 10; i++) fixture.append(log, { count: 2 })
  await fixture.finished(log.whenSynced())
  log.changes.advanceLogStartOffset(10)
  return { fixture, log, highWatermark: new HighWatermark(log, 14) }
}

for (const [rule, next, hasMoved, offset] of [
  ['ignores an unknown offset', -1, false, 14],
  ['never decreases', 13, false, 14],
  ['does not report its own offset as progress', 14, false, 14],
  ['advances by one record', 15, true, 15],
  ['advances to the log end offset', 20, true, 20],
] as const) {
  test(`the high watermark ${rule}`, async () => {
    const { highWatermark } = await at14()
    assert.deepEqual([highWatermark.advance(next), highWatermark.offset], [hasMoved, offset])
  })
}

for (const [rule, change, to, offset] of [
  ['a truncation above the high watermark leaves it', 'truncateTo', 16, 14],
  ['a truncation below the high watermark lowers it', 'truncateTo', 12, 12],
  ['a reset to a later offset raises the high watermark', 'truncateFullyAndStartAt', 50, 50],
  ['a reset to an earlier offset lowers the high watermark', 'truncateFullyAndStartAt', 4, 4],
] as const) {
  test(rule, async () => {
    const { fixture, log, highWatermark } = await at14()
    await fixture.finished(log.changes[change](to))
    highWatermark.truncated()
    assert.equal(highWatermark.offset, offset)
  })
}

test('the high watermark must lie between the log start offset and the log end offset', async () => {
  const { log, highWatermark } = await at14()
  assert.deepEqual([new HighWatermark(log, 10).offset, new HighWatermark(log, 20).offset], [10, 20])
  assert.throws(() => new HighWatermark(log, 9), /below the log start offset/)
  assert.throws(() => new HighWatermark(log, 21), /exceed the log end offset/)
  assert.throws(() => highWatermark.advance(21), /exceed the log end offset/)
})
