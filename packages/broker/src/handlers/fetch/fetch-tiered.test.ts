/** Tests how the byte limit and the remote fetch quota apply to partitions whose records are in the object store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BrokerFixture, batchOf, fetchOne, produceError } from '../../testing/broker-fixture.ts'
import { openTieredBroker, TIERED_BROKER } from '../../testing/tiered-broker.ts'

const PARTITIONS = [0, 1, 2, 3, 4, 5]
const TIERED = { 'remote.storage.enable': 'true', 'segment.ms': '2000', 'local.retention.ms': '1000' }

test('the downloads that do not fit into a response are served by the next fetches', async () => {
  await using fixture = await BrokerFixture.start({ settings: TIERED_BROKER })
  const { time, objects } = fixture
  await fixture.createTopic(await fixture.connect(), 't', { partitions: PARTITIONS.length, configs: TIERED })
  const client = await fixture.connect({ allowsDelay: true })
  const batch = batchOf({ records: [{ value: 'v'.repeat(100_000) }] })
  for (const partition of PARTITIONS) assert.equal(await time.until(produceError(client, batch, { partition })), 'NONE')
  await time.run(20_000)
  const downloaded = [] as string[]
  const get = objects.get.bind(objects)
  objects.get = (key, range) => {
    if (key.endsWith('segment')) downloaded.push(key)
    return get(key, range)
  }
  const served = async (indexes: number[]) => {
    const partitions = indexes.map((partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 1_000_000 }))
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 250_000, topics: [{ topic: 't', partitions }] }
    const { responses } = await time.until(client.request(Fetch, 12, request))
    return responses[0]!.partitions.filter(({ records }) => records?.length).map((one) => one.partitionIndex)
  }

  assert.deepEqual(await served(PARTITIONS), [0, 1])
  assert.deepEqual(await served([2, 3, 4, 5, 0, 1]), [2, 3])
  assert.deepEqual(await served([4, 5, 0, 1, 2, 3]), [4, 5])
  assert.equal(downloaded.length, PARTITIONS.length)
})

test('a throttled fetch returns its records as soon as the quota permits their download', async () => {
  const settings = { 'remote.log.manager.fetch.max.bytes.per.second': '1000' }
  await using opened = await openTieredBroker({ configs: TIERED, settings })
  const { fixture, client: producer } = opened
  const { time } = fixture
  const batch = batchOf({ records: [{ value: 'v'.repeat(2000) }] })
  for (const _ of [0, 1]) {
    assert.equal(await produceError(producer, batch), 'NONE')
    await time.run(20_000)
  }
  const consumer = await fixture.connect({ allowsDelay: true })
  const fetchedBytes = async (offset: number, maxWaitMs: number) =>
    (await time.until(fetchOne(consumer, { offset, maxWaitMs }))).records?.length
  assert.equal(await fetchedBytes(0, 0), batch.length)
  assert.equal(await fetchedBytes(1, 0), 0)
  const startMs = time.monotonicMs()
  assert.equal(await fetchedBytes(1, 30_000), batch.length)
  assert.ok(time.monotonicMs() - startMs <= 2000)
})

test('a consumer at the end of the log is rejected once the leader begins to recover', async () => {
  await using opened = await openTieredBroker({ configs: TIERED })
  const { fixture, client } = opened
  assert.equal(await produceError(client, batchOf()), 'NONE')
  const error = async () => errorName((await fetchOne(client, { offset: 1 })).errorCode)
  assert.equal(await error(), 'NONE')
  for (const partition of fixture.broker.partitions())
    if (partition.topicName === 't') partition.tiering.recovery.begin()
  assert.equal(await error(), 'NOT_LEADER_OR_FOLLOWER')
})

test('a batch that is corrupt in the object store is withheld, and the batches around it are served', async () => {
  await using opened = await openTieredBroker({ configs: TIERED, allowsDelay: true })
  const { fixture, client } = opened
  const { time, objects } = fixture
  const batches = ['first', 'amount=1000', 'last'].map((value) => batchOf({ records: [{ value }] }))
  for (const batch of batches) assert.equal(await time.until(produceError(client, batch)), 'NONE')
  await time.run(20_000)
  const get = objects.get.bind(objects)
  objects.get = async (key, range) => {
    const part = await get(key, range)
    const content = Buffer.from(Buffer.from(part.content).toString('latin1').replace('=1000', '=9000'), 'latin1')
    return { ...part, content }
  }
  const outcomes = []
  for (const offset of [0, 1, 2]) {
    const { errorCode, records } = await time.until(fetchOne(client, { offset }))
    outcomes.push(errorCode === 0 ? records?.length : errorName(errorCode))
  }
  assert.deepEqual(outcomes, [batches[0]!.length, 'REPLICA_NOT_AVAILABLE', batches[2]!.length])
})
