/** Tests that a producer's second batch does not overtake the first, whatever has rejected the first. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { BrokerFixture, batchOf, produceError } from '../testing/broker-fixture.ts'
import { ProduceFixture } from '../testing/produce-fixture.ts'

const HELD_BACK = 'NOT_LEADER_OR_FOLLOWER'

function batch(baseSequence: number, rest = {}): Buffer {
  return batchOf({ producerId: 7, producerEpoch: 0, baseSequence, ...rest })
}

for (const version of [12, 13]) {
  test(`a follower that becomes the leader waits for the batch that it has rejected (version ${version})`, async () => {
    const fixture = await ProduceFixture.open({ 't-0': {}, 't-1': {} })
    const send = (name: string, records: Buffer) => fixture.outcomes([[name, records]], { version })
    await fixture.outcomes([
      ['t-0', batchOf()],
      ['t-1', batchOf()],
    ])
    fixture.elect('t-0', 2)
    assert.deepEqual(await send('t-0', batch(0)), ['NOT_LEADER_OR_FOLLOWER'])
    fixture.elect('t-0', 1)
    assert.deepEqual(await send('t-0', batch(1)), [HELD_BACK])
    assert.deepEqual(await send('t-1', batch(1)), [1], 'Another partition is not affected')
    assert.deepEqual([await send('t-0', batch(0)), await send('t-0', batch(1))], [[1], [2]])
  })
}

test('a topic that another producer has reached first waits for the batch that found no topic', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'auto.create.topics.enable': 'false' } })
  const [first, second] = [await fixture.connect(), await fixture.connect()]
  assert.equal(await produceError(first, batch(0)), 'UNKNOWN_TOPIC_OR_PARTITION')
  assert.equal(await produceError(first, batch(0, { producerId: 8 })), 'UNKNOWN_TOPIC_OR_PARTITION')
  await fixture.createTopic(second, 't')
  assert.equal(await produceError(second, batchOf()), 'NONE')
  const errors = []
  for (const sequence of [1, 2, 0, 1]) errors.push(await produceError(first, batch(sequence)))
  assert.deepEqual(errors, [HELD_BACK, HELD_BACK, 'NONE', 'NONE'])
  const afterGivingUp = batch(0, { producerId: 8, producerEpoch: 1 })
  assert.equal(await produceError(first, afterGivingUp), 'NONE', 'A producer that gives up continues in a new epoch')
})

test('a disk that is freed again waits for the batch that its reserve has rejected', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'log.disk.reserve.bytes': '100000000' } })
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  const errors = [await produceError(client, batchOf())]
  for (const [capacityBytes, ...sequences] of [
    [90_000_000, 0],
    [900_000_000, 1, 0, 1],
  ]) {
    fixture.disk.capacityBytes = capacityBytes!
    await fixture.time.run(2_000)
    for (const sequence of sequences) errors.push(await produceError(client, batch(sequence)))
  }
  assert.deepEqual(errors, ['NONE', 'KAFKA_STORAGE_ERROR', HELD_BACK, 'NONE', 'NONE'])
})

test('the parts of a batch that was too large are stored before the next batch', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { configs: { 'max.message.bytes': '1000' } })
  await produceError(client, batchOf())
  const half = { value: Buffer.alloc(600) }
  const parts = [0, 1].map((sequence) => batch(sequence, { records: [half] }))
  const errors = [await produceError(client, batch(0, { records: [half, half] }))]
  // The response takes this long to reach the producer.
  await fixture.time.run(200)
  for (const one of [batch(2), ...parts, batch(2)]) errors.push(await produceError(client, one))
  assert.deepEqual(errors, ['MESSAGE_TOO_LARGE', HELD_BACK, 'NONE', 'NONE', 'NONE'])
})

test('a producer that abandons a batch that was too large continues after one retry', async () => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't', { configs: { 'max.message.bytes': '1000' } })
  const half = { value: Buffer.alloc(600) }
  assert.equal(await produceError(client, batch(0, { records: [half, half] })), 'MESSAGE_TOO_LARGE')
  const errors = []
  for (const sequence of [2, 2, 3]) errors.push(await produceError(client, batch(sequence)))
  assert.deepEqual(errors, [HELD_BACK, 'NONE', 'NONE'])
})

for (const connection of ['same', 'new']) {
  test(`a producer that abandons a batch continues in the same epoch (${connection} connection)`, async () => {
    await using fixture = await BrokerFixture.start({ settings: { 'auto.create.topics.enable': 'false' } })
    const [client, other] = [await fixture.connect(), await fixture.connect()]
    assert.equal(await produceError(client, batch(0)), 'UNKNOWN_TOPIC_OR_PARTITION')
    await fixture.createTopic(other, 't')
    const errors = []
    for (const sequence of [1, 1, 2])
      errors.push(await produceError(connection === 'same' ? client : other, batch(sequence)))
    assert.deepEqual(errors, [HELD_BACK, 'NONE', 'NONE'])
  })
}

test('copies of a batch on several connections do not overtake the rejected one', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'auto.create.topics.enable': 'false' } })
  const clients = [await fixture.connect(), await fixture.connect(), await fixture.connect()] as const
  assert.equal(await produceError(clients[0], batch(0)), 'UNKNOWN_TOPIC_OR_PARTITION')
  await fixture.createTopic(clients[0], 't')
  const errors = []
  for (const client of clients) errors.push(await produceError(client, batch(1)))
  assert.deepEqual(errors, [HELD_BACK, HELD_BACK, HELD_BACK])
})

test('a batch that a stalled producer sends a minute later does not overtake the rejected one', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'auto.create.topics.enable': 'false' } })
  const [client, admin] = [await fixture.connect(), await fixture.connect()]
  assert.equal(await produceError(client, batch(0)), 'UNKNOWN_TOPIC_OR_PARTITION')
  await fixture.createTopic(admin, 't')
  await fixture.time.run(60_000)
  const errors = []
  for (const sequence of [1, 2, 0, 1, 2]) errors.push(await produceError(client, batch(sequence)))
  assert.deepEqual(errors, [HELD_BACK, HELD_BACK, 'NONE', 'NONE', 'NONE'])
})

test('a batch that a quota has delayed for a long time does not overtake the rejected one', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'auto.create.topics.enable': 'false' } })
  const [client, admin] = [await fixture.connect({ allowsDelay: true }), await fixture.connect()]
  const entity = [{ entityType: 'client-id', entityName: null }]
  const ops = [{ key: 'producer_byte_rate', value: 1000, remove: false }]
  await admin.request(AlterClientQuotas, 1, { entries: [{ entity, ops }], validateOnly: false })
  const startMs = fixture.time.monotonicMs()
  const large = batch(0, { records: [{ value: Buffer.alloc(30_000) }] })
  assert.equal(await fixture.time.until(produceError(client, large)), 'UNKNOWN_TOPIC_OR_PARTITION')
  const delayed = produceError(client, batch(1))
  await fixture.createTopic(admin, 't')
  assert.equal(await fixture.time.until(delayed), HELD_BACK)
  assert.ok(fixture.time.monotonicMs() - startMs > 10_000)
})

test('a producer continues its sequence in a recreated topic', async () => {
  await using fixture = await BrokerFixture.start({ settings: { 'auto.create.topics.enable': 'false' } })
  const client = await fixture.connect()
  // In a cluster, another broker may store the retry of this batch, and the next 40.
  assert.equal(await produceError(client, batch(0)), 'UNKNOWN_TOPIC_OR_PARTITION')
  await fixture.createTopic(client, 't')
  await client.request(DeleteTopics, 5, { topicNames: ['t'], timeoutMs: 1000 })
  await fixture.createTopic(client, 't')
  const errors = []
  for (const sequence of [41, 42]) errors.push(await produceError(client, batch(sequence)))
  assert.deepEqual(errors, ['NONE', 'NONE'])
})

test('no batch overtakes one that another broker has rejected', async (t) => {
  await using fixture = await BrokerFixture.start()
  const client = await fixture.connect()
  await fixture.createTopic(client, 't')
  assert.equal(await produceError(client, batchOf()), 'NONE')
  t.todo('The second batch of a producer can overtake its first on a new leader')
  assert.notEqual(await produceError(client, batch(1)), 'NONE')
})
