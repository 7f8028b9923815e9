import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { gatewayFixture } from '../testing/gateway-fixture.ts'
import { resumeAfter, startFrom } from './start-position.ts'

test('a read continues at its cursor in each partition, and reports each gap', async (t) => {
  await using fixture = await gatewayFixture()
  const client = fixture.admin
  await fixture.create({ name: 't', partitions: 2, configs: { 'retention.ms': '-1' } })
  await using producer = new Producer(client)
  const send = (partition: number) =>
    producer.send('t', { partition, value: 'v', timestampMs: 1000 + partition * 2000 })
  await Promise.all([0, 0, 0, 1, 1, 1].map(send))
  await deleteRecords(client, [{ topic: 't', partition: 1, beforeOffset: 2 }])
  const topic = client.metadata.topic('t')!
  const { topicId } = topic
  const resume = (offsets: readonly (number | null)[], partition: number | null = null) =>
    resumeAfter({ client, topic, partition }, { topicId, offsets })

  const deleted = { reason: 'deleted', partition: 1, from: 0, to: 2 }
  assert.deepEqual(await resume([3, 2]), { topicId, offsets: [3, 2], gaps: [] })
  assert.deepEqual(await resume([1]), { topicId, offsets: [1, 2], gaps: [deleted] })
  assert.deepEqual(await resume([1, 3], 1), { topicId, offsets: [null, 3], gaps: [] })
  await assert.rejects(resume([null, 3]), { status: 400 })
  await assert.rejects(resume([0, 2, 0]), { status: 503 })
  assert.deepEqual((await startFrom({ client, topic, partition: null }, '1970-01-01T00:00:02Z')).offsets, [3, 2])
  await assert.rejects(startFrom({ client, topic, partition: 1 }, '4'), /ends at offset 3/)

  // The end of partition 1 reaches the cursor before it is checked again, as after the response of a stale leader.
  const { timers } = client.ports
  const sleep = timers.sleep.bind(timers)
  t.mock.method(timers, 'sleep', (...args: Parameters<typeof sleep>) => (args[0] === 3000 ? send(1) : sleep(...args)))
  assert.deepEqual(await resume([3, 4]), { topicId, offsets: [3, 4], gaps: [] })
  const truncated = { reason: 'truncated', partition: 0, from: 9, to: 3 }
  assert.deepEqual(await resume([9, 0]), { topicId, offsets: [3, 2], gaps: [truncated, deleted] })
})
