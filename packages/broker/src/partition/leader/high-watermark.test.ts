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
