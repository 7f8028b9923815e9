import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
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

test(
  'no start skips the records of an open transaction, and no cursor is rewound to them',
  onTwoBrokers(async ({ client, fill }) => {
    await fill('t')
    const selection = { client, topic: client.metadata.topic('t')!, partition: null }
    await using producer = new Producer(client, { transactionalId: 'open' })
    await producer.transaction(async (transaction) => {
      for (const partition of [0, 1]) await transaction.send('t', { partition, value: 'v', timestampMs: 6_000 })
      for (const from of ['end', '1970-01-01T00:00:05Z'])
        assert.deepEqual((await startFrom(selection, from)).offsets, [4, 4], from)
      const { topicId } = selection.topic
      for (const offsets of [
        [5, 5],
        [5, 9],
      ])
        assert.deepEqual((await resumeAfter(selection, { topicId, offsets })).offsets, [5, 5])
      assert.deepEqual((await startFrom({ ...selection, partition: 1 }, '5')).offsets, [null, 5])
    })
  }),
)

test(
  'a start at a time skips no record that arrives during the search',
  onTwoBrokers(async ({ client, fill, append, faults }) => {
    await fill('t')
    const selection = { client, topic: client.metadata.topic('t')!, partition: 0 }
    faults.once(ListOffsets, (_, send) => send().finally(() => append('t', [6_000])))
    assert.deepEqual((await startFrom(selection, '1970-01-01T00:00:05Z')).offsets, [4])
  }),
)

test(
  'while a leader is unavailable, a read resumes at its cursor, unless that is of an earlier topic',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('t')
    const selection = { client: fixture.client, topic: fixture.client.metadata.topic('t')!, partition: null }
    const cursor = { topicId: selection.topic.topicId, offsets: [1, 2] }
    const earlier = { ...cursor, topicId: 'earlier' }
    assert.deepEqual(await resumeAfter(selection, earlier), {
      ...cursor,
      offsets: [0, 0],
      gaps: [{ reason: 'recreated' }],
    })
    fixture.faults.reject(ListOffsets)
    await assert.rejects(resumeAfter(selection, cursor), /planted/)
    fixture.faults.clear()
    await fixture.stopSecond()
    assert.deepEqual(await resumeAfter(selection, cursor), { ...cursor, gaps: [] })
    await assert.rejects(resumeAfter(selection, earlier), /no leader/)
  }),
)
