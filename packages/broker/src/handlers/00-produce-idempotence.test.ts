import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  produceOne,
  produceRequest,
  type Settings,
} from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const SEQUENCE_MAX = 0x7fff_ffff

/** A producer that sends batches with any epoch and sequence, and returns results such as `NONE 3`. */
async function open(options: { configs?: Settings; settings?: Settings } = {}) {
  const fixture = await BrokerFixture.start({ settings: options.settings ?? {} })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { configs: options.configs ?? {} })
  const { producerId } = await client.request(InitProducerId, 4, { transactionalId: null, transactionTimeoutMs: 1000 })
  const send = sender(client, producerId)
  return { fixture, client, producerId, send, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() }
}

function sender(client: RawClient, producerId: number) {
  return async (baseSequence: number, options: { epoch?: number; count?: number } = {}): Promise<string> => {
    const records = Array(options.count ?? 1).fill({})
    const batch = batchOf({ producerId, producerEpoch: options.epoch ?? 0, baseSequence, records })
    const { errorCode, baseOffset } = await produceOne(client, batch)
    return `${errorName(errorCode)} ${baseOffset}`
  }
}

test('a duplicate of one of the last five batches returns its original offset and is not stored again', async () => {
  await using opened = await open()
  const { send, client } = opened
  for (let sequence = 0; sequence < 6; sequence++) assert.equal(await send(sequence), `NONE ${sequence}`)
  for (let sequence = 1; sequence < 6; sequence++) assert.equal(await send(sequence), `NONE ${sequence}`)
  assert.equal(await send(0), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1', 'the sixth batch before the last is no longer cached')
  assert.equal((await fetchOne(client)).highWatermark, 6)
})

test('a batch is treated as a duplicate only if both its first and its last sequence number match a cached batch', async () => {
  await using opened = await open()
  const { send } = opened
  assert.equal(await send(0, { count: 3 }), 'NONE 0')
  assert.equal(await send(0, { count: 3 }), 'NONE 0')
  assert.equal(await send(0, { count: 2 }), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1')
  assert.equal(await send(1, { count: 2 }), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1')
  assert.equal(await send(3), 'NONE 3')
})

test('rejects a batch with an out-of-order sequence number, and then accepts the batch with the expected sequence number', async () => {
  await using opened = await open()
  const { send } = opened
  assert.equal(await send(0), 'NONE 0')
  assert.equal(await send(2), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1')
  assert.equal(await send(1), 'NONE 1')
  assert.equal(await send(2), 'NONE 2')
})

test('a new producer epoch begins at sequence 0, and an old epoch is fenced', async () => {
  await using opened = await open()
  const { send } = opened
  assert.equal(await send(0), 'NONE 0')
  assert.equal(await send(1, { epoch: 1 }), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1')
  assert.equal(await send(0, { epoch: 1 }), 'NONE 1')
  assert.equal(await send(1, { epoch: 0 }), 'INVALID_PRODUCER_EPOCH -1')
  assert.equal(
    await send(0, { epoch: 0 }),
    'INVALID_PRODUCER_EPOCH -1',
    'the old epoch is fenced even for a duplicate batch',
  )
  assert.equal(await send(1, { epoch: 1 }), 'NONE 2')
})

test('accepts any first sequence number from an unknown producer', async () => {
  await using opened = await open()
  const { send } = opened
  assert.equal(await send(41, { epoch: 3 }), 'NONE 0')
  assert.equal(await send(42, { epoch: 3 }), 'NONE 1')
})

test('sequence numbers wrap around to 0, even inside a batch, and duplicates are still detected', async () => {
  await using opened = await open()
  const { send, client } = opened
  assert.equal(await send(SEQUENCE_MAX - 1), 'NONE 0')
  assert.equal(await send(SEQUENCE_MAX, { count: 3 }), 'NONE 1')
  assert.equal(await send(SEQUENCE_MAX, { count: 3 }), 'NONE 1')
  assert.equal(await send(2), 'NONE 4')
  assert.equal(await send(SEQUENCE_MAX - 1), 'NONE 0')
  assert.equal((await fetchOne(client)).highWatermark, 5)
})

test('a batch that is retried across a jump of the wall clock is not stored again', async () => {
  await using opened = await open()
  const { fixture, send } = opened
  assert.equal(await send(0), 'NONE 0')
  fixture.time.jumpWall(8 * 86_400_000)
  assert.equal(await send(0), 'NONE 0')
})

test('the response to a duplicate batch has the log append time of the original batch', async () => {
  await using opened = await open({ configs: { 'message.timestamp.type': 'LogAppendTime' } })
  const { client, fixture, producerId } = opened
  const batch = batchOf({ producerId, producerEpoch: 0, baseSequence: 0 })
  const first = await produceOne(client, batch)
  await fixture.time.run(5000)
  const second = await produceOne(client, batch)
  assert.equal(second.logAppendTimeMs, first.logAppendTimeMs)
})

test('sequence numbers are tracked separately per producer and partition', async () => {
  await using opened = await open()
  const { client, send } = opened
  const { producerId } = await client.request(InitProducerId, 4, { transactionalId: null, transactionTimeoutMs: 1000 })
  assert.notEqual(producerId, opened.producerId)
  const other = sender(client, producerId)
  assert.equal(await send(0), 'NONE 0')
  assert.equal(await other(0), 'NONE 1')
  assert.equal(await send(1), 'NONE 2')
})

test('a broker restores the last batch of each producer after a restart', async () => {
  const opened = await open()
  assert.equal(await opened.send(0), 'NONE 0')
  assert.equal(await opened.send(1), 'NONE 1')
  await using fixture = await opened.fixture.restart()
  const send = sender(await fixture.connect(), opened.producerId)
  assert.equal(await send(1), 'NONE 1')
  assert.equal(await send(3), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1')
  assert.equal(await send(2), 'NONE 2')
})

test('a producer expires after being idle for producer.id.expiration.ms', async () => {
  await using opened = await open({
    settings: { 'producer.id.expiration.ms': '60000', 'log.retention.check.interval.ms': '1000' },
  })
  assert.equal(await opened.send(0), 'NONE 0')
  await opened.fixture.time.run(59_000)
  assert.equal(await opened.send(7), 'OUT_OF_ORDER_SEQUENCE_NUMBER -1')
  await opened.fixture.time.run(2000)
  assert.equal(await opened.send(7), 'NONE 1')
})

for (const isDisabled of [false, true]) {
  const validation = isDisabled ? 'is disabled meanwhile' : 'stays enabled'
  test(`a new producer’s second batch is not appended if its first batch fails in a schema registry outage (validation ${validation})`, async () => {
    const lookup = deferred<null>()
    let isAvailable = false
    const schemaIds = { check: ({ id }: { id: unknown }) => (id === 1 || isAvailable ? null : lookup.promise) }
    const services = { schemaIds, respond: () => assert.fail(), metrics: async () => '' }
    await using fixture = await BrokerFixture.start({ services })
    const [admin, client] = [await fixture.connect(), await fixture.connect({ allowsDelay: true })]
    await fixture.createTopic(admin, 't', { configs: { 'confluent.value.schema.validation': 'true' } })
    const sendBoth = (): Promise<string[]> => {
      for (const [baseSequence, id] of [2, 1].entries()) {
        const records = [{ value: Buffer.from([0, 0, 0, 0, id]) }]
        client.send(Produce, 12, produceRequest(batchOf({ producerId: 5, producerEpoch: 0, baseSequence, records })))
      }
      return Array.fromAsync({ length: 2 }, async () => {
        const { errorCode, baseOffset } = (await client.receive(Produce, 12))!.responses[0]!.partitionResponses[0]!
        return `${errorName(errorCode)} ${baseOffset}`
      })
    }
    const first = sendBoth()
    await fixture.time.run(100)
    const resources = [{ resourceType: 2, resourceName: 't', configs: [] }]
    if (isDisabled) await admin.request(AlterConfigs, 2, { resources, validateOnly: false })
    await fixture.time.run(100)
    lookup.reject(new Error('unavailable'))
    assert.deepEqual(await fixture.time.until(first), ['KAFKA_STORAGE_ERROR -1', 'NOT_LEADER_OR_FOLLOWER -1'])
    isAvailable = true
    assert.deepEqual(await fixture.time.until(sendBoth()), ['NONE 0', 'NONE 1'])
  })
}

test('a new producer’s batches are not reordered if the leader is reelected while they wait for the schema registry', async () => {
  const lookups = [deferred<null>(), deferred<null>()]
  let isAvailable = false
  const schemaIds = { check: ({ id }: { id: unknown }) => (isAvailable ? null : lookups[Number(id) - 1]!.promise) }
  const services = { schemaIds, respond: () => assert.fail(), metrics: async () => '' }
  await using fixture = await BrokerFixture.start({ services })
  const [admin, client] = [await fixture.connect(), await fixture.connect({ allowsDelay: true })]
  await fixture.createTopic(admin, 't', { configs: { 'confluent.value.schema.validation': 'true' } })
  const send = (baseSequence: number): void => {
    const records = [{ value: Buffer.from([0, 0, 0, 0, baseSequence + 1]) }]
    client.send(Produce, 12, produceRequest(batchOf({ producerId: 5, producerEpoch: 0, baseSequence, records })))
  }
  const receive = async (): Promise<string> => {
    const response = await fixture.time.until(client.receive(Produce, 12))
    const { errorCode, baseOffset } = response!.responses[0]!.partitionResponses[0]!
    return `${errorName(errorCode)} ${baseOffset}`
  }
  for (const sequence of [0, 1]) send(sequence)
  await fixture.time.run(100)
  lookups[0]!.reject(new Error('unavailable'))
  await fixture.time.run(100)
  const partition = fixture.broker.partitions().find(({ topicName }) => topicName === 't')!
  const { image } = partition
  partition.update({ ...image, leader: -1, leaderEpoch: image.leaderEpoch + 1 })
  partition.update({ ...image, leaderEpoch: image.leaderEpoch + 2 })
  lookups[1]!.resolve(null)
  assert.deepEqual([await receive(), await receive()], ['KAFKA_STORAGE_ERROR -1', 'NOT_LEADER_OR_FOLLOWER -1'])
  isAvailable = true
  for (const sequence of [2, 0, 1]) send(sequence)
  const retried = [await receive(), await receive(), await receive()]
  assert.deepEqual(retried, ['NOT_LEADER_OR_FOLLOWER -1', 'NONE 0', 'NONE 1'])
})
