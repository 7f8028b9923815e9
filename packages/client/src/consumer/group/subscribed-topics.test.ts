import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { fakeCluster, metadataAnswer, settled } from '../../testing/fake-broker.ts'
import { SubscribedTopics } from './subscribed-topics.ts'

test('the leader of a group does not assign partitions of a topic that was just deleted', async () => {
  const { time, broker, open } = await fakeCluster({ partitions: 2 })
  const topics = new SubscribedTopics(await open(), { topics: ['t'] })
  const { signal } = new AbortController()
  const look = async () => await settled(time, topics.look({ also: ['t'], now: true, signal }), 1000)
  await look()
  assert.deepEqual([...topics.counts(['t'])], [['t', 2]])
  broker.on(Metadata, () => metadataAnswer({ names: ['t'], partitions: 0, error: 'UNKNOWN_TOPIC_OR_PARTITION' }))
  await look()
  assert.deepEqual([...topics.counts(['t'])], [])
})
