import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { assignOffset, buildEndTransactionBatch } from '@ottla/protocol/records'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { PromiseWaiter } from '../../partition/leader/acknowledgements.ts'
import { NOW_MS, PartitionsFixture } from '../../testing/partitions-fixture.ts'
import { appendMarkers, type MarkingParts } from './write-markers.ts'

const PRODUCER = { producerId: 7, producerEpoch: 1 }

test('WriteTxnMarkers returns NOT_LEADER_OR_FOLLOWER while a newly elected leader is still truncating its log', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', replicas: [2, 1], isr: [2] }])
  const partition = one.find('T')
  const opening = testBatch({ ...PRODUCER, baseSequence: 0, transactional: true })
  await one.until(partition.followerRole.appendFetched([opening], { highWatermark: 0, logStartOffset: 0 }))
  one.disk.holdSyncs()
  const cutting = partition.followerRole.truncateToShared({ epoch: 0, endOffset: 0 })
  one.publish([{ id: 'T', leaderEpoch: 1 }])
  const image = () => ({ topicsByName: new Map([['t', { id: partition.topicId }]]) })
  const parts = { image, partitions: one.partitions } as unknown as MarkingParts
  const marker = { ...PRODUCER, coordinatorEpoch: 0, transactionResult: true, transactionVersion: 2 }
  const topics = [{ name: 't', partitionIndexes: [0] }]
  const { markers } = await one.until(appendMarkers(parts, { markers: [{ ...marker, topics }] }))
  assert.equal(errorName(markers[0]!.topics[0]!.partitions[0]!.errorCode), 'NOT_LEADER_OR_FOLLOWER')
  one.disk.releaseSyncs()
  await one.until(cutting)
})

/** Sends a marker of transaction version 2 to the fixture's topic. The outcome is null until the response arrives. */
function sendMarker(one: PartitionsFixture, producerEpoch: number): { outcome: string | null } {
  const image = () => ({ topicsByName: new Map([['t', { id: one.find('T').topicId }]]) })
  const parts = { image, partitions: one.partitions } as unknown as MarkingParts
  const topics = [{ name: 't', partitionIndexes: [0] }]
  const marker = { ...PRODUCER, producerEpoch, coordinatorEpoch: 0, transactionResult: true, transactionVersion: 2 }
  const sent = { outcome: null as string | null }
  void appendMarkers(parts, { markers: [{ ...marker, topics }] }).then(({ markers }) => {
    const { errorCode, hasNextBegun } = markers[0]!.topics[0]!.partitions[0]!
    sent.outcome = `${errorName(errorCode)}${hasNextBegun ? ', next has begun' : ''}`
  })
  return sent
}

test('rejects a marker with a stale producer epoch only after the newer epoch is committed', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  one.disk.holdSyncs()
  const [newer, older] = [sendMarker(one, 2), sendMarker(one, 1)]
  await one.time.run(100)
  assert.deepEqual([newer.outcome, older.outcome], [null, null])
  one.disk.releaseSyncs()
  await one.time.run(100)
  assert.deepEqual([newer.outcome, older.outcome], ['NONE', 'INVALID_PRODUCER_EPOCH'])
})

test('WriteTxnMarkers reports the producer’s next transaction only after that transaction’s first batch is committed', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  one.disk.holdSyncs()
  const buffer = testBatch({ ...PRODUCER, baseSequence: 0, transactional: true })
  one.find('T').append({ buffer, at: 0, end: buffer.length, acks: 'internal', timeoutMs: 0, guard: 'none needed' })
  const sent = sendMarker(one, PRODUCER.producerEpoch)
  await one.time.run(100)
  assert.equal(sent.outcome, null)
  one.disk.releaseSyncs()
  await one.time.run(100)
  assert.equal(sent.outcome, 'INVALID_PRODUCER_EPOCH, next has begun')
})

test('with write.caching, a follower fsyncs a transaction marker before acknowledging it, but not ordinary records', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', replicas: [2, 1], configs: { 'write.caching': 'true' } }])
  const { followerRole } = one.find('T')
  const leader = { highWatermark: 0, logStartOffset: 0 }
  one.disk.holdSyncs()
  await one.until(
    followerRole.appendFetched([testBatch({ ...PRODUCER, baseSequence: 0, transactional: true })], leader),
  )
  assert.equal(followerRole.isSettled, true)
  const marker = buildEndTransactionBatch({ ...PRODUCER, commit: true, coordinatorEpoch: 0, timestampMs: NOW_MS })
  assignOffset(marker, 0, 1, 0)
  const appended = followerRole.appendFetched([marker], leader)
  await one.time.run(100)
  assert.equal(followerRole.isSettled, false)
  one.disk.releaseSyncs()
  await one.until(appended)
  assert.equal(followerRole.isSettled, true)
})

test('a duplicate batch with acks=1 is not acknowledged before the original batch is written', async () => {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T' }])
  const buffer = testBatch({ ...PRODUCER, baseSequence: 0 })
  const partition = one.find('T')
  const waiter = new PromiseWaiter()
  const request = { buffer, at: 0, end: buffer.length, acks: 1, timeoutMs: 0 } as const
  partition.append(request)
  partition.append({ ...request, waiter })
  const writtenOffset = waiter.whenAcknowledged!.then(() => partition.log.writtenOffset)
  assert.equal(await one.until(writtenOffset), partition.logEndOffset)
})
