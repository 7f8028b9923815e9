import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetadataImage } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { call, errorsOf } from '../../testing/admin-fixture.ts'
import { batchOf } from '../../testing/broker-fixture.ts'
import { broker, FetchFixture } from '../../testing/fetch-fixture.ts'
import { LEADER } from '../../testing/partition-fixture.ts'
import { produce } from '../00-produce.ts'
import { PendingPartitions } from './pending-partitions.ts'

/** Produces a record to the topic. The returned object holds the error once the response has arrived. */
function producing(parts: FetchFixture['parts'], name = 't') {
  const topicData = [{ name, partitionData: [{ index: 0, records: testBatch() }] }]
  const request = { transactionalId: null, acks: 1, timeoutMs: 30_000, topicData }
  const outcome = { error: 'none yet' }
  void call(produce(parts), { version: 10, request }).then(({ responses }) => {
    outcome.error = errorName(responses[0]!.partitionResponses[0]!.errorCode)
  })
  return outcome
}

test('a produce waits at most one second for the log of its partition to open', async () => {
  const fixture = await FetchFixture.open()
  const { time } = fixture.log
  fixture.isHere = false
  const soon = producing(fixture.parts)
  await time.run(50)
  assert.equal(soon.error, 'none yet')
  fixture.isHere = true
  await time.run(50)
  assert.equal(soon.error, 'NONE')
  fixture.isHere = false
  const never = producing(fixture.parts)
  await time.run(1100)
  assert.equal(never.error, 'NOT_LEADER_OR_FOLLOWER')
})

test('a produce does not wait for a partition that another broker leads', async () => {
  const image = { ...LEADER, replicas: [1, 2], isr: [1, 2], leader: 2 }
  const fixture = await FetchFixture.open({ image, brokers: [broker(1), broker(2)] })
  fixture.isHere = false
  const elsewhere = producing(fixture.parts)
  await fixture.log.time.settle()
  assert.equal(elsewhere.error, 'NOT_LEADER_OR_FOLLOWER')
})

test('a produce to an unknown topic refreshes the metadata first, because the local image may be stale', async () => {
  const fixture = await FetchFixture.open({ brokers: [broker(1), broker(2)] })
  const { time } = fixture.log
  const newest = fixture.parts.image()
  let [image, lookups]: [MetadataImage, number] = [{ ...newest, topicsByName: new Map() }, 0]
  const newestImage = async () => {
    lookups++
    await time.sleep(20)
    image = newest
    return image
  }
  const parts = { ...fixture.parts, image: () => image, newestImage }
  const [known, unknown] = [producing(parts), producing(parts, 'none')]
  await time.run(100)
  assert.deepEqual([known.error, unknown.error], ['NONE', 'UNKNOWN_TOPIC_OR_PARTITION'])
  const coming = new PendingPartitions(parts)
  const requested = { name: 'none', topicId: '', byId: false, index: 0, acks: 1 }
  lookups = 0
  const all = Promise.all(Array.from({ length: 50 }, () => coming.whenUsable(requested, 1)))
  await time.run(100)
  await all
  assert.equal(lookups, 2, 'batches that arrive during a query share the next query')
  await time.run(1)
})

test('batches waiting for a metadata refresh use bounded memory, and wait at most one second', async () => {
  const fixture = await FetchFixture.open({ brokers: [broker(1), broker(2)] })
  const { time } = fixture.log
  const coming = new PendingPartitions({ ...fixture.parts, newestImage: () => new Promise(() => {}) })
  const requested = { name: 'none', topicId: '', byId: false, index: 0, acks: 1 }
  const waiting = [coming.whenUsable(requested, 33_000_000), coming.whenUsable(requested, 1000)]
  assert.ok(waiting.every((arrival) => arrival !== null))
  assert.equal(coming.whenUsable(requested, 1_000_000), null)
  await time.run(1000)
  await Promise.all(waiting)
  assert.notEqual(coming.whenUsable(requested, 1_000_000), null)
})

test('a failed batch keeps its own error while another batch of the same request waits for its partition', async () => {
  const fixture = await FetchFixture.open()
  const { time, disk } = fixture.log
  const image = fixture.parts.image()
  const topic = image.topicsByName.get('t')!
  const first = topic.partitions[0]!
  const topicsByName = new Map([['t', { ...topic, partitions: [first, { ...first, index: 1 }] }]])
  const find = (_topicId: string, index: number) => (index === 0 ? fixture.partition : undefined)
  const partitions = Object.assign(Object.create(fixture.parts.partitions), { find })
  disk.holdSyncs()
  const topicData = [{ name: 't', partitionData: [0, 1].map((index) => ({ index, records: testBatch() })) }]
  const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData }
  const produced = call(produce({ ...fixture.parts, image: () => ({ ...image, topicsByName }), partitions }), {
    version: 9,
    request,
  })
  await time.run(50)
  fixture.partition.resign()
  await time.run(1100)
  const { partitionResponses } = (await produced).responses[0]!
  assert.deepEqual(errorsOf(partitionResponses), ['NOT_LEADER_OR_FOLLOWER', 'NOT_LEADER_OR_FOLLOWER'])
})

for (const [what, batch] of Object.entries({
  inspection: { codec: 'gzip', records: [{ value: 'v'.repeat(10_000_000) }] },
  'transaction coordinator': { transactional: true, producerId: 7, producerEpoch: 0, baseSequence: 0 },
} as const)) {
  test(`a move can see that a batch is waiting for its ${what}, until the batch is in the log`, async () => {
    const { parts, partition, log } = await FetchFixture.open()
    const topicData = [{ name: 't', partitionData: [{ index: 0, records: batchOf(batch) }] }]
    const request = { transactionalId: 'x', acks: 1, timeoutMs: 30_000, topicData }
    const produced = call(produce(parts), { version: 10, request })
    assert.deepEqual([partition.batchHold.hasAdmitted, partition.logEndOffset], [true, 0])
    await log.time.until(produced)
    assert.deepEqual([partition.batchHold.hasAdmitted, partition.logEndOffset], [false, 1])
  })
}
