import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { fakeCluster, metadataResponse, settled, TOPIC_ID } from '../../testing/fake-broker.ts'
import { PartitionsAtStart } from './partitions-at-start.ts'

const OTHER_ID = 'bbbbbbbbbbbbbbbbbbbbbA'
const topicPartition = (partition: number, topic = 't') => ({ topic, partition })

for (const subscription of [{ topics: ['t', 'later'] }, { pattern: '.*' }])
  test(`partitions and topics created after the join are read from the beginning (subscription by ${Object.keys(subscription)})`, async () => {
    const { time, open } = await fakeCluster({ partitions: 2 })
    const atStart = await settled(time, PartitionsAtStart.load(await open(), subscription), 10_000)
    assert.notEqual(atStart.startOf(topicPartition(1), TOPIC_ID), 'beginning')
    assert.equal(atStart.startOf(topicPartition(2), TOPIC_ID), 'beginning')
    assert.equal(atStart.startOf(topicPartition(0), OTHER_ID), 'beginning', 'the topic was recreated')
    assert.equal(atStart.startOf(topicPartition(0, 'later'), OTHER_ID), 'beginning')
  })

test('partitions are not treated as newly created if their topic could not be described at join time', async () => {
  const { time, open, broker } = await fakeCluster()
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions: 0, error: 'TOPIC_AUTHORIZATION_FAILED' }))
  const atStart = await settled(time, PartitionsAtStart.load(await open(), { topics: ['t'] }), 100)
  assert.notEqual(atStart.startOf(topicPartition(5), TOPIC_ID), 'beginning')
})

test('a leader that does not report its end offsets delays the join only briefly', async () => {
  const { time, open, broker } = await fakeCluster()
  broker.on(ListOffsets, () => null)
  await settled(time, PartitionsAtStart.load(await open(), { topics: ['t'] }), 10_000)
  assert.equal(broker.count(ListOffsets), 1)
})
