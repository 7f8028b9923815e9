/** Tests retention on a broker whose tiered partitions are blocked by an object store outage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, incrementalAlterConfigs } from '@ottla/client/admin'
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

test('a broker whose shutdown waits for the object store does not apply a retention limit that has since been raised', async () => {
  await using fixture = await tieredFixture({ replicas: [1, 2] })
  const { cluster, client } = fixture
  const { time } = cluster
  await time.until(
    createTopics(client, [{ name: 'local', assignments: [[1, 2]], configs: { 'retention.ms': '1500' } }]),
  )
  await time.run(6_000)
  cluster.objects.isDown = true
  await time.run(1_500)
  const producer = new Producer(client)
  await time.until(producer.send('local', { partition: 0, value: 'retained' }))
  await time.until(producer[Symbol.asyncDispose]())
  const local = Array.from(cluster.broker(2).partitions()).find(({ topicName }) => topicName === 'local')!
  const changes = [{ name: 'retention.ms', operation: 'set', value: '-1' } as const]
  const raising = time
    .sleep(300)
    .then(() => incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: 'local' }, changes }]))
  await cluster.stopBroker(2)
  await time.until(raising)
  assert.equal(local.logStartOffset, 0)
})
