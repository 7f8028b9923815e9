/** Tests retention on a broker whose tiered partitions are blocked by an object store outage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { tieredFixture } from './testing/tiered-fixture.ts'

test('an object store outage does not delay retention for a non-tiered topic', async () => {
  await using fixture = await tieredFixture({ replicas: [1, 2] })
  const { cluster, client } = fixture
  const { time } = cluster
  const configs = { 'retention.ms': '3000' }
  await time.until(createTopics(client, [{ name: 'local', assignments: [[2]], configs }]))
  // The follower needs the manifest before it deletes a segment of the tiered topic.
  await time.run(6_000)
  cluster.objects.isDown = true
  await fixture.put(3)
  const producer = new Producer(client)
  await time.until(producer.send('local', { partition: 0, value: 'expires' }))
  await time.until(producer[Symbol.asyncDispose]())
  await time.run(6_000)
  const local = Array.from(cluster.broker(2).partitions()).find(({ topicName }) => topicName === 'local')!
  assert.deepEqual([local.logStartOffset, fixture.held(2).log.logStartOffset], [1, 0])
})
