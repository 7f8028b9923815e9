import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, errorCode, errorName, ProtocolError } from '@ottla/protocol'
import { assignOffset, buildEndTransactionBatch, readControlRecord } from '@ottla/protocol/records'
import { readBatches, testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { PromiseWaiter } from '../../partition/leader/acknowledgements.ts'
import { NOW_MS, PartitionsFixture } from '../../testing/partitions-fixture.ts'
import { OFFSETS_TOPIC } from '../group/group-coordinator.ts'
import { appendMarkers, type MarkingParts } from './write-markers.ts'

const PRODUCER = { producerId: 7, producerEpoch: 1 }

const MARKER = { producerId: 7, producerEpoch: 2, coordinatorEpoch: 5, transactionResult: true, transactionVersion: 2 }
const rowOf = (partitionIndex: number, error: ErrorName, hasNextBegun = false) => {
  return { partitionIndex, errorCode: errorCode(error), hasNextBegun }
}

/** Producer 7 has an open transaction with this epoch in partition 1 of the topic. */
async function withTransaction(name: string, producerEpoch: number) {
  const one = new PartitionsFixture()
  await one.open([{ id: 'T', name, partitions: 2 }])
  const partition = one.find('T', 1)
  const buffer = testBatch({ producerId: 7, producerEpoch, baseSequence: 0, transactional: true })
  partition.append({ buffer, at: 0, end: buffer.length, acks: 'internal', timeoutMs: 0, guard: 'none needed' })
  await one.time.run(100)
  const send = async (changes: Partial<typeof MARKER>, endTransaction?: (...call: unknown[]) => Promise<null>) => {
    const parts = { image: () => one.image, partitions: one.partitions, groups: { endTransaction } } as MarkingParts
    const markers = [{ ...MARKER, ...changes, topics: [{ name, partitionIndexes: [1] }] }]
    return (await one.until(appendMarkers(parts, { markers }))).markers[0]!.topics[0]!.partitions[0]
  }
  return { one, partition, send }
}

const OUTCOMES: [rule: string, openEpoch: number, marker: Partial<typeof MARKER>, commit: boolean][] = [
  ['a commit marker commits the transaction', 1, {}, true],
  ['an abort marker aborts the transaction', 1, { transactionResult: false }, false],
  ['a commit marker aborts an earlier transaction whose marker was lost', 0, {}, false],
  ['before transaction version 2, a marker has the epoch of its transaction', 2, { transactionVersion: 1 }, true],
]

for (const [rule, openEpoch, marker, commit] of OUTCOMES) {
  test(rule, async () => {
    const { one, partition, send } = await withTransaction('t', openEpoch)
    assert.deepEqual([await send(marker), partition.highWatermark], [rowOf(1, 'NONE'), 2])
    const written = readControlRecord((await one.until(readBatches(partition.log)))[1]!)
    assert.deepEqual(written, { kind: 'end-transaction', offset: 1, commit, coordinatorEpoch: 5 })
  })
}

test('a marker of a fenced coordinator is rejected without waiting for a commit', async () => {
  const { one, partition, send } = await withTransaction('t', 1)
  await send({})
  one.disk.holdSyncs()
  const buffer = testBatch()
  partition.append({ buffer, at: 0, end: buffer.length, acks: 'internal', timeoutMs: 0 })
  const row = await send({ producerEpoch: 3, coordinatorEpoch: 4 })
  assert.deepEqual([row, partition.highWatermark], [rowOf(1, 'TRANSACTION_COORDINATOR_FENCED'), 2])
})

test('each requested partition has a row, and unknown topics and partitions have an error', async () => {
  const { one } = await withTransaction('t', 1)
  const parts = { image: () => one.image, partitions: one.partitions } as unknown as MarkingParts
  const topics = [
    { name: 'gone', partitionIndexes: [0] },
    { name: 't', partitionIndexes: [2, 1] },
  ]
  const rows = [
    { name: 'gone', partitions: [rowOf(0, 'UNKNOWN_TOPIC_OR_PARTITION')] },
    { name: 't', partitions: [rowOf(2, 'UNKNOWN_TOPIC_OR_PARTITION'), rowOf(1, 'NONE')] },
  ]
  const response = await one.until(appendMarkers(parts, { markers: [{ ...MARKER, topics }] }))
  assert.deepEqual(response, { markers: [{ producerId: 7, topics: rows }] })
})

/** The producer's next transaction is already open. Only a final result reports that. */
const GROUP_RESULTS: [failure: ErrorName | 'a failed log' | null, error: ErrorName, hasNextBegun: boolean][] = [
  [null, 'NONE', true],
  ['INVALID_PRODUCER_EPOCH', 'INVALID_PRODUCER_EPOCH', true],
  ['TRANSACTION_COORDINATOR_FENCED', 'TRANSACTION_COORDINATOR_FENCED', false],
  ['NOT_COORDINATOR', 'NOT_LEADER_OR_FOLLOWER', false],
  ['COORDINATOR_NOT_AVAILABLE', 'NOT_LEADER_OR_FOLLOWER', false],
  ['COORDINATOR_LOAD_IN_PROGRESS', 'NOT_LEADER_OR_FOLLOWER', false],
  ['a failed log', 'KAFKA_STORAGE_ERROR', false],
]

for (const [failure, error, hasNextBegun] of GROUP_RESULTS) {
  test(`the group coordinator writes the markers of its topic, and ${failure ?? 'success'} results in ${error}`, async () => {
    const { partition, send } = await withTransaction(OFFSETS_TOPIC, 2)
    const calls: unknown[] = []
    const row = await send({ transactionResult: false }, async (...call) => {
      calls.push(call)
      if (failure === null) return null
      throw failure === 'a failed log' ? new Error(failure) : new ProtocolError(failure)
    })
    const marker = { producerId: 7, epoch: 2, coordinatorEpoch: 5, outcome: 'abort', version: 2 }
    assert.deepEqual([row, calls, partition.logEndOffset], [rowOf(1, error, hasNextBegun), [[1, marker]], 1])
  })
}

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
