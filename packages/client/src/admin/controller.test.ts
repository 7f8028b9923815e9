import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { ListPartitionReassignments } from '@ottla/protocol/apis/46-list-partition-reassignments.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled } from '../testing/fake-broker.ts'
import { listPartitionReassignments } from './reassignments.ts'
import { createTopics } from './topics.ts'

/**
 * Two brokers that do not forward requests, as with ZooKeeper. The client's metadata still lists the first broker as
 * the controller.
 */
async function fixture(controllerId: number) {
  const { time, network, broker, open } = await fakeCluster()
  const brokers = [broker, await FakeBroker.start(network.join('b2'), 9092)]
  const response = metadataResponse({ names: [], partitions: 0 })
  const listed = [...response.brokers, { nodeId: 2, host: 'b2', port: 9092 }]
  for (const [index, one] of brokers.entries()) {
    const code = errorCode(index + 1 === controllerId ? 'NONE' : 'NOT_CONTROLLER')
    one.on(Metadata, () => ({ ...response, brokers: listed }))
    one.on(CreateTopics, ({ topics }) => ({ topics: topics.map(({ name }) => ({ name, errorCode: code })) }))
    one.on(ListPartitionReassignments, () => ({ errorCode: code, topics: [] }))
  }
  const client = await open()
  for (const one of brokers) one.on(Metadata, () => ({ ...response, brokers: listed, controllerId: 2 }))
  return { time, client, brokers }
}

test('retries a controller request on the active controller if the first broker is not the controller', async () => {
  const { time, client } = await fixture(2)
  const [created] = await settled(time, createTopics(client, [{ name: 'n' }]), 1000)
  assert.equal(created?.error, null)
  assert.deepEqual(await settled(time, listPartitionReassignments(client), 1000), [])
})

test('reports an error from the active controller without retrying', async () => {
  const { time, client, brokers } = await fixture(-1)
  const [created] = await settled(time, createTopics(client, [{ name: 'n' }]), 1000)
  assert.equal(created?.error?.error, 'NOT_CONTROLLER')
  assert.deepEqual(
    brokers.map((one) => one.count(CreateTopics)),
    [1, 1],
  )
})
