import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import type { PartitionImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { rejectBatch } from '../../partition/leader/batch-validation.ts'
import type { AppendResult } from '../../partition/leader/partition-requests.ts'
import { call } from '../../testing/admin-fixture.ts'
import { broker, FetchFixture, TOPIC_ID } from '../../testing/fetch-fixture.ts'
import { produce } from '../00-produce.ts'
import { listOffsets } from '../02-list-offsets.ts'

const LED_HERE: PartitionImage = {
  index: 0,
  replicas: [1, 2],
  isr: [1, 2],
  leader: 1,
  leaderEpoch: 4,
  partitionEpoch: 4,
}
const NOT_LEADER_ERRORS: PartitionImage = { ...LED_HERE, leader: 2, leaderEpoch: 5, partitionEpoch: 5 }
const HINT = { leaderId: 2, leaderEpoch: 5 }
const ENDPOINT = { nodeId: 2, host: 'b2', port: 9092, rack: null }
const NO_HINT = { leaderId: -1, leaderEpoch: -1 }

async function produceAt(fixture: FetchFixture, version: number) {
  const topic = version >= 13 ? { topicId: TOPIC_ID } : { name: 't' }
  const topicData = [{ ...topic, partitionData: [{ index: 0, records: testBatch() }] }]
  const request = { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }
  const pending = call(produce(fixture.parts), { version, request })
  return async () => {
    const { responses, nodeEndpoints } = await fixture.log.finished(pending)
    const { errorCode, currentLeader } = responses[0]!.partitionResponses[0]!
    return [errorName(errorCode), currentLeader, nodeEndpoints]
  }
}

test('a produce to a non-leader returns the current leader and its endpoint for the client’s listener (KIP-951)', async () => {
  const fixture = await FetchFixture.open({ image: NOT_LEADER_ERRORS, brokers: [broker(1), broker(2)] })
  for (const version of [10, 12, 13]) {
    assert.deepEqual(await (await produceAt(fixture, version))(), ['NOT_LEADER_OR_FOLLOWER', HINT, [ENDPOINT]])
  }
  assert.deepEqual(await (await produceAt(fixture, 9))(), ['NOT_LEADER_OR_FOLLOWER', NO_HINT, []])
})

test('Produce returns the current leader even if this broker has no replica of the partition, or its replica was just removed', async () => {
  const fixture = await FetchFixture.open({ image: LED_HERE, brokers: [broker(1), broker(2)] })
  const waiting = await produceAt(fixture, 13)
  await fixture.publish(NOT_LEADER_ERRORS)
  assert.deepEqual(await waiting(), ['NOT_LEADER_OR_FOLLOWER', HINT, [ENDPOINT]])
  fixture.isHere = false
  assert.deepEqual(await (await produceAt(fixture, 13))(), ['NOT_LEADER_OR_FOLLOWER', HINT, [ENDPOINT]])
})

test('a produce returns the new leader if leadership changed during the upload of a diskless batch', async (t) => {
  const fixture = await FetchFixture.open({ image: LED_HERE, brokers: [broker(1), broker(2)] })
  const upload = deferred<AppendResult>()
  t.mock.method(fixture.partition, 'append', () => ({ kind: 'storing', result: upload.promise, whenWritable: null }))
  const waiting = await produceAt(fixture, 13)
  await fixture.publish(NOT_LEADER_ERRORS)
  upload.resolve(rejectBatch('NOT_LEADER_OR_FOLLOWER'))
  assert.deepEqual(await waiting(), ['NOT_LEADER_OR_FOLLOWER', HINT, [ENDPOINT]])
})

test('the leader hint omits the endpoint if the leader is fenced or lacks the client’s listener', async () => {
  const other = { name: 'OTHER', host: 'x', port: 1, securityProtocol: 'PLAINTEXT' } as const
  for (const fields of [{ listeners: [other] }, { fenced: true }]) {
    const fixture = await FetchFixture.open({ image: NOT_LEADER_ERRORS, brokers: [broker(1), broker(2, fields)] })
    assert.deepEqual(await (await produceAt(fixture, 13))(), ['NOT_LEADER_OR_FOLLOWER', HINT, []])
  }
})

test('a consumer immediately receives the leader hint with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH', async () => {
  const fixture = await FetchFixture.open({ image: NOT_LEADER_ERRORS, brokers: [broker(1), broker(2)] })
  const fenced = await fixture.fetch({ version: 16, currentLeaderEpoch: 4, maxWaitMs: 1000 })
  assert.deepEqual(
    [errorName(fenced.partition.errorCode), fenced.partition.currentLeader, fenced.response!.nodeEndpoints],
    ['FENCED_LEADER_EPOCH', HINT, [ENDPOINT]],
  )
  fixture.isHere = false
  const gone = await fixture.fetch({ version: 16, maxWaitMs: 1000 })
  assert.deepEqual(
    [errorName(gone.partition.errorCode), gone.partition.currentLeader],
    ['NOT_LEADER_OR_FOLLOWER', HINT],
  )
  fixture.isHere = true
  for (const requested of [{ version: 15 }, { version: 16, currentLeaderEpoch: 6 }]) {
    const { partition, response } = await fixture.fetch(requested)
    assert.deepEqual([partition.currentLeader, response!.nodeEndpoints], [undefined, undefined])
  }
})

async function offsetOf(fixture: FetchFixture, timestamp: number, { version = 10, replicaId = -1 } = {}) {
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp }] }]
  const request = { replicaId, isolationLevel: 0, topics }
  const result = await fixture.log.finished(call(listOffsets(fixture.parts), { version, request }))
  const { errorCode, offset } = result.topics[0]!.partitions[0]!
  return errorCode === 0 ? offset : errorName(errorCode)
}

test('a new leader does not return an end offset that could be lower than the previous leader’s end offset (KIP-207)', async () => {
  const [LATEST, EARLIEST, MAX_TIMESTAMP] = [-1, -2, -3]
  const fixture = await FetchFixture.open({ image: NOT_LEADER_ERRORS })
  await fixture.follow(3, 1)
  await fixture.publish({ ...LED_HERE, leaderEpoch: 6, partitionEpoch: 6 })
  assert.equal(await offsetOf(fixture, LATEST), 'OFFSET_NOT_AVAILABLE')
  assert.equal(await offsetOf(fixture, LATEST, { version: 4 }), 'LEADER_NOT_AVAILABLE')
  assert.deepEqual([await offsetOf(fixture, EARLIEST), await offsetOf(fixture, 0)], [0, 0])
  assert.equal(await offsetOf(fixture, 1e15), 'OFFSET_NOT_AVAILABLE', 'the offset may be among the uncommitted records')
  assert.notEqual(await offsetOf(fixture, MAX_TIMESTAMP), -1)
  assert.equal(await offsetOf(fixture, LATEST, { replicaId: 2 }), 3)
  await fixture.fetch({ version: 18, follower: 2, offset: 3 })
  assert.deepEqual([await offsetOf(fixture, LATEST), await offsetOf(fixture, 1e15)], [3, -1])
})
