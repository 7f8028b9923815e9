import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import {
  BrokerFixture,
  batchOf,
  type FetchInput,
  fetchOne,
  produceOne,
  produceRequest,
} from '../../testing/broker-fixture.ts'
import { FetchFixture, responseOf, SHARE_BYTES } from '../../testing/fetch-fixture.ts'
import { LEADER } from '../../testing/partition-fixture.ts'
import type { RawClient } from '../../testing/raw-client.ts'

type Position = readonly [partition: number, fetchOffset: number]

function fetchAt(client: RawClient, positions: readonly Position[], rest: Partial<FetchInput> = {}) {
  const partitions = positions.map(([partition, fetchOffset]) => ({ partition, fetchOffset, partitionMaxBytes: 1e6 }))
  return client.request(Fetch, 12, { maxWaitMs: 0, minBytes: 1, topics: [{ topic: 't', partitions }], ...rest })
}

async function transactionsOf(fixture: BrokerFixture, client: RawClient) {
  const transactionalId = 'app'
  await client.request(FindCoordinator, 4, { keyType: 1, coordinatorKeys: [transactionalId] })
  await fixture.time.run(100)
  const first = await client.request(InitProducerId, 5, { transactionalId, transactionTimeoutMs: 600_000 })
  assert.equal(errorName(first.errorCode), 'NONE')
  let { producerId, producerEpoch } = first
  let sequences = new Map<number, number>()
  return {
    async write(partition: number) {
      const baseSequence = sequences.get(partition) ?? 0
      sequences.set(partition, baseSequence + 1)
      const records = batchOf({ producerId, producerEpoch, baseSequence, transactional: true })
      const reply = await client.request(Produce, 12, { ...produceRequest(records, { partition }), transactionalId })
      assert.equal(errorName(reply.responses[0]!.partitionResponses[0]!.errorCode), 'NONE')
    },
    async end(committed: boolean) {
      if (sequences.size === 0) return
      const reply = await client.request(EndTxn, 5, { transactionalId, producerId, producerEpoch, committed })
      assert.equal(errorName(reply.errorCode), 'NONE')
      ;({ producerId, producerEpoch } = reply)
      sequences = new Map()
      await fixture.time.run(100)
    },
  }
}

test('a repeated sessionless fetch reads no idle partition, however many it lists, and responds for all of them', async () => {
  for (const partitions of [1, 10, 1000]) {
    const fixture = await FetchFixture.open()
    await fixture.fetch({ partitions })
    assert.equal(fixture.checks, partitions)
    const waiting = fixture.begin({ partitions, maxWaitMs: 500 })
    await fixture.log.time.run(500)
    assert.equal(waiting.response!.responses[0]!.partitions.length, partitions)
    assert.equal(fixture.checks, partitions)
  }
})

test('a client that requests a new session with every fetch gets an implicit session until it uses a real one', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  const ids = []
  for (let count = 0; count < 20; count++) ids.push((await fetchAt(client, [[0, 0]], { sessionEpoch: 0 })).sessionId)
  assert.equal(ids.filter((id) => id !== 0).length, 8)
  assert.equal((await fetchAt(client, [], { sessionId: ids[0]!, sessionEpoch: 1 })).errorCode, 0)
  assert.notEqual((await fetchAt(client, [[0, 0]], { sessionEpoch: 0 })).sessionId, 0)
})

test('an idle partition is rejected once the ACLs deny it', async () => {
  const authorizer = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'
  const settings = { 'authorizer.class.name': authorizer, 'allow.everyone.if.no.acl.found': 'true' }
  await using fixture = await BrokerFixture.start({ settings })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  assert.equal(errorName((await fetchOne(client)).errorCode), 'NONE')
  const topic = { resourceType: 2, resourceName: 't', resourcePatternType: 3 }
  const onlyOthers = { ...topic, principal: 'User:other', host: '*', operation: 3, permissionType: 3 }
  await client.request(CreateAcls, 3, { creations: [onlyOthers] })
  assert.equal(errorName((await fetchOne(client)).errorCode), 'TOPIC_AUTHORIZATION_FAILED')
})

test('an idle partition is fenced by a new leader epoch, also while the fetch waits', async () => {
  const fixture = await FetchFixture.open()
  assert.equal(await fixture.errorOf({ currentLeaderEpoch: 0 }), 'NONE')
  assert.equal(await fixture.errorOf({ currentLeaderEpoch: 1 }), 'UNKNOWN_LEADER_EPOCH')
  assert.equal(await fixture.errorOf({ currentLeaderEpoch: 0 }), 'NONE')
  await fixture.publish({ ...LEADER, leaderEpoch: 1, partitionEpoch: 1 })
  assert.equal(await fixture.errorOf({ currentLeaderEpoch: 0 }), 'FENCED_LEADER_EPOCH')
  assert.equal(await fixture.errorOf({ currentLeaderEpoch: 1 }), 'NONE')
  const waiting = fixture.begin({ currentLeaderEpoch: 1, maxWaitMs: 500 })
  await fixture.publish({ ...LEADER, leaderEpoch: 2, partitionEpoch: 2 })
  assert.equal(errorName(responseOf(waiting)!.errorCode), 'FENCED_LEADER_EPOCH')
})

test('a partition that is removed while the fetch waits for memory does not become idle', async () => {
  const fixture = await FetchFixture.open({ tailBytesMax: 200_000 })
  for (let i = 0; i < 2; i++) await fixture.append(10_000, 30)
  // The first partition needs a file read, and the second is caught up.
  const request = { partitions: 2, offsets: [0, 60] }
  fixture.share.takeNow(SHARE_BYTES)
  const waiting = fixture.begin(request)
  await fixture.log.time.settle()
  assert.equal(responseOf(waiting), undefined)
  fixture.isHere = false
  fixture.partition.resign()
  fixture.share.give(SHARE_BYTES)
  await fixture.log.time.settle()
  waiting.release()
  const { response } = await fixture.fetch(request)
  // The fixture's metadata lists only the first partition.
  assert.deepEqual(
    response!.responses[0]!.partitions.map(({ errorCode }) => errorName(errorCode)),
    ['NOT_LEADER_OR_FOLLOWER', 'UNKNOWN_TOPIC_OR_PARTITION'],
  )
})

test('a sessionless fetch sees the last stable offset move', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  const transactions = await transactionsOf(fixture, client)
  const offsets = async () => {
    const { lastStableOffset, highWatermark, records } = await fetchOne(client, { isolationLevel: 1 })
    return [lastStableOffset, highWatermark, records!.length > 0]
  }
  assert.deepEqual(await offsets(), [0, 0, false])
  await transactions.write(0)
  assert.deepEqual(await offsets(), [0, 1, false])
  await transactions.end(true)
  assert.deepEqual(await offsets(), [2, 2, true])
})

test('a sessionless fetch does not repeat the last stable offset of a log whose producer state could not be read', async () => {
  const first = await BrokerFixture.start()
  const producer = await first.connect()
  await first.createTopic(producer, 't')
  await produceOne(producer, batchOf({ producerId: 7, producerEpoch: 0, baseSequence: 0 }))
  await using fixture = await first.restart()
  const client = await fixture.connect()
  const offsets = async () => {
    const { errorCode, lastStableOffset, highWatermark } = await fetchOne(client, { offset: 1, isolationLevel: 1 })
    return [errorName(errorCode), lastStableOffset, highWatermark]
  }
  // After a clean restart, the first read_committed fetch loads the producer snapshot. If that fails, the log goes
  // offline.
  for (let count = 0; count < 10; count++) fixture.disk.failNext({ operation: 'read', code: 'EIO' })
  assert.deepEqual(await offsets(), ['NONE', 0, 1])
  fixture.disk.forgetFaults()
  assert.deepEqual(await offsets(), ['KAFKA_STORAGE_ERROR', -1, -1])
  await fixture.time.run(10_000)
  assert.deepEqual(await offsets(), ['NONE', 1, 1])
})

test('an idle partition follows its topic through deletion and recreation, and a changed fetch offset is read', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  await produceOne(client, batchOf())
  const seen = async (offset: number) => {
    const { errorCode, highWatermark, records } = await fetchOne(client, { offset })
    return [errorName(errorCode), highWatermark, records!.length > 0]
  }
  assert.deepEqual(await seen(1), ['NONE', 1, false])
  assert.deepEqual(await seen(0), ['NONE', 1, true])
  assert.deepEqual(await seen(1), ['NONE', 1, false])
  await client.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })
  assert.deepEqual(await seen(1), ['UNKNOWN_TOPIC_OR_PARTITION', -1, false])
  await fixture.createTopic(client, 't')
  assert.deepEqual(await seen(1), ['OFFSET_OUT_OF_RANGE', -1, false])
  assert.deepEqual(await seen(0), ['NONE', 0, false])
})

test('after any sequence of changes, a connection with an implicit session gets the same response as a new connection', async () => {
  const PARTITIONS = 5
  const random = seededRandom(78)
  await using fixture = await BrokerFixture.start()
  const [admin, consumer] = [await fixture.connect(), await fixture.connect()]
  await fixture.createTopic(admin, 't', { partitions: PARTITIONS })
  const transactions = await transactionsOf(fixture, admin)
  const offsets = Array(PARTITIONS + 1).fill(0)
  let isolationLevel = 0
  const changes = [
    (partition: number) => produceOne(admin, batchOf(), { partition }),
    (partition: number) => transactions.write(partition),
    () => transactions.end(random.below(2) === 0),
    (partitionIndex: number) =>
      admin.request(DeleteRecords, 2, {
        topics: [{ name: 't', partitions: [{ partitionIndex, offset: offsets[partitionIndex] }] }],
        timeoutMs: 1000,
      }),
    (partition: number) => (offsets[partition] = random.below(offsets[partition] + 2)),
    () => (isolationLevel = 1 - isolationLevel),
  ]
  for (let step = 0; step < 300; step++) {
    await changes[random.below(2 * changes.length)]?.(random.below(PARTITIONS))
    // As librdkafka does, rotate the order and omit some partitions. One partition does not exist, and one may be
    // listed twice.
    const indexes = offsets.map((_, at) => (at + step) % offsets.length).filter(() => random.below(8) > 0)
    const positions = [...indexes, random.below(PARTITIONS)].map((index): Position => [index, offsets[index]])
    const response = await fetchAt(consumer, positions, { isolationLevel })
    await using fresh = await fixture.connect()
    assert.deepEqual(response, await fetchAt(fresh, positions, { isolationLevel }), `step ${step}`)
    const { partitions } = response.responses[0]!
    assert.deepEqual(
      partitions.map(({ partitionIndex }) => partitionIndex),
      [...new Set(positions.map(([index]) => index))],
    )
    for (const { partitionIndex, highWatermark } of partitions) offsets[partitionIndex] = Math.max(0, highWatermark)
  }
})
