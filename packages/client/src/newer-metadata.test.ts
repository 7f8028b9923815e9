/** Tests that offset lookups and admin calls detect changes made after a topic's metadata was cached. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { endOffsets } from './admin/group-offsets.ts'
import { deleteRecords } from './admin/records.ts'
import { listOffsets } from './offsets.ts'
import { FakeBroker, fakeCluster, metadataResponse, settled } from './testing/fake-broker.ts'

/**
 * Creates a client that has cached `t` with one partition, led by the first broker. The topic now has two partitions.
 */
async function grownTopic() {
  const { time, broker, open } = await fakeCluster()
  broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: 0, offset: 5 })),
    })),
  }))
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 2 }))
  return { time, client }
}

test("finds the offsets of a partition that was added after the topic's metadata was cached", async () => {
  const { time, client } = await grownTopic()
  const [found] = await settled(time, listOffsets(client, [{ topic: 't', partition: 1, at: 'end' }]), 1000)
  assert.equal(found?.offset, 5)
  const missing = settled(time, listOffsets(client, [{ topic: 't', partition: 2, at: 'end' }]), 1000)
  await assert.rejects(missing, /has no partition 2: it has 2/)
})

test("a group's lag includes a partition that was added after the topic's metadata was cached", async () => {
  const { time, client } = await grownTopic()
  const ends = await settled(time, endOffsets(client, [{ topic: 't', partition: 1 }]), 1000)
  assert.deepEqual([...ends.values()], [5])
})

test('a DeleteRecords request is sent to the current leader, even if the cached leader is stale', async () => {
  const { time, network, broker, open } = await fakeCluster()
  const other = await FakeBroker.start(network.join('b2'), 9092)
  let leaderId = 1
  for (const [index, one] of [broker, other].entries()) {
    one.on(Metadata, () => ledBy(leaderId))
    one.on(DeleteRecords, () => {
      const code = errorCode(leaderId === index + 1 ? 'NONE' : 'NOT_LEADER_OR_FOLLOWER')
      return { topics: [{ name: 't', partitions: [{ partitionIndex: 0, lowWatermark: 3, errorCode: code }] }] }
    })
  }
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  leaderId = 2
  const deletions = [{ topic: 't', partition: 0, beforeOffset: 3 }]
  const outcomes = await settled(time, deleteRecords(client, deletions), 1000)
  assert.deepEqual(outcomes, [{ topic: 't', partition: 0, logStartOffset: 3, error: null }])
})

function ledBy(leaderId: number) {
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  const topics = response.topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((row) => ({ ...row, leaderId, leaderEpoch: leaderId })),
  }))
  return { ...response, topics, brokers: [...response.brokers, { nodeId: 2, host: 'b2', port: 9092 }] }
}
