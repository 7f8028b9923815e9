/** Tests that a slow request does not block a client's other concurrent requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { createTopics } from './admin.ts'
import { openClient } from './client.ts'
import { Producer } from './producer/producer.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled, TOPIC_ID } from './testing/fake-broker.ts'
import { transactionFixture } from './testing/transaction-fixture.ts'

test('records are acknowledged during a slow topic creation', async () => {
  const { time, broker, open } = await fakeCluster()
  const created = Promise.withResolvers<void>()
  const partitionResponses = [{ index: 0, errorCode: 0, baseOffset: 0 }]
  broker.on(Produce, () => ({ responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }))
  broker.on(CreateTopics, async ({ topics }) => {
    await created.promise
    return { topics: topics.map(({ name }) => ({ name, errorCode: 0, errorMessage: null })) }
  })
  const client = await open()
  const creating = createTopics(client, [{ name: 'slow' }])
  await settled(time, new Producer(client).send('t', { value: 'x' }))
  assert.equal(broker.count(CreateTopics), 1)
  created.resolve()
  assert.equal((await settled(time, creating))[0]?.error, null)
})

test('a transactional Produce that waits for the coordinator does not block other records', async () => {
  const { time, broker, client, producer } = await transactionFixture(2)
  const partitionResponses = [{ index: 0, errorCode: 0, baseOffset: 0 }]
  broker.on(Produce, async ({ transactionalId }) => {
    if (transactionalId !== null) await Promise.withResolvers<void>().promise
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  producer.transaction((tx) => tx.send('t', { partition: 0, value: 'x' })).catch(() => {})
  await time.run(100)
  assert.equal(broker.count(Produce), 1)
  await settled(time, new Producer(client).send('t', { partition: 0, value: 'y' }), 100)
})

test('commits and heartbeats on the main connection are not blocked by a Produce that waits for replicas', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(Produce, () => Promise.withResolvers<null>().promise)
  const client = await open()
  new Producer(client).send('t', { value: 'x' }).catch(() => {})
  await time.run(100)
  assert.equal(broker.count(Produce), 1)
  const connection = await settled(time, client.connections.to(1, 'main'))
  await settled(time, connection.request(Metadata, { topics: [] }))
})

for (const version of [1, 2] as const) {
  test(`version ${version}: closing a producer aborts its transaction even if a Produce request is still waiting for replication`, async () => {
    const { time, broker, client, producer } = await transactionFixture(version)
    broker.on(Produce, () => Promise.withResolvers<null>().promise)
    const before = client.connections.openCount
    producer.transaction((tx) => tx.send('t', { partition: 0, value: 'x' })).catch(() => {})
    await time.run(100)
    assert.equal(broker.count(Produce), 1)
    await settled(time, Promise.all([producer.close(), producer.close()]), 100)
    assert.equal(broker.count(EndTxn), 1)
    assert.equal(client.connections.openCount, before)
  })
}

test('sends a mutating admin request to a broker that is already connected', async () => {
  const { time, network, broker, ports } = await fakeCluster()
  const second = await FakeBroker.start(network.join('second'), 9092)
  const brokers = ['broker', 'second'].map((host, i) => ({ nodeId: i + 1, host, port: 9092 }))
  for (const one of [broker, second]) {
    one.on(Metadata, () => ({ ...metadataResponse({ names: ['t'], partitions: 1 }), brokers }))
    one.on(CreateTopics, ({ topics }) => ({ topics: topics.map(({ name }) => ({ name, errorCode: 0 })) }))
  }
  for (let i = 0; i < 10; i++) {
    const client = await settled(time, openClient({ bootstrap: 'second:9092', ports }))
    await settled(time, createTopics(client, [{ name: 'new' }]))
  }
  assert.deepEqual([broker.count(CreateTopics), second.count(CreateTopics)], [0, 10])
})

test('a slow admin request succeeds even if the advertised host differs from the bootstrap address', async () => {
  const { time, network, broker: service, open } = await fakeCluster()
  const listed = await FakeBroker.start(network.join('listed'), 9092)
  const brokers = [{ nodeId: 1, host: 'listed', port: 9092 }]
  for (const name of [service, listed]) {
    name.on(Metadata, () => ({ ...metadataResponse({ names: ['t'], partitions: 1 }), brokers }))
    name.on(CreateTopics, async ({ topics }) => {
      await time.sleep(10_000)
      return { topics: topics.map(({ name }) => ({ name, errorCode: 0, errorMessage: null })) }
    })
  }
  const client = await open()
  const [created] = await settled(time, createTopics(client, [{ name: 'many partitions' }]), 11_000)
  assert.equal(created?.error, null)
})

test('closing a connection lane while it is connecting does not leak the connection', async () => {
  const { time, network, open } = await fakeCluster()
  const client = await open()
  const before = network.openEnds
  network.cut('client', 'broker')
  const connecting = assert.rejects(client.connections.to(1, 'member x'), /the connection is no longer needed/)
  await time.run(1000)
  client.connections.closeLane('member x')
  await time.settle()
  network.heal('client', 'broker')
  await settled(time, connecting, 1000)
  assert.equal(network.openEnds, before)
})

test('closing a client waits until a closed producer has finished aborting its transaction', async () => {
  const { time, broker, client, producer } = await transactionFixture(2)
  for (const api of [Produce, EndTxn]) broker.on(api, () => Promise.withResolvers<null>().promise)
  producer.transaction((tx) => tx.send('t', { partition: 0, value: 'x' })).catch(() => {})
  await time.run(100)
  const closing = producer.close()
  await time.run(100)
  assert.deepEqual([broker.count(EndTxn), client.parts.has(producer)], [1, true])
  await settled(time, closing, 60_000)
  assert.equal(client.parts.has(producer), false)
})
