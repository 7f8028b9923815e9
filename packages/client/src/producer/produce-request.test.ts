import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '../admin.ts'
import { onTwoBrokers } from '../testing/two-brokers.ts'
import { Producer } from './producer.ts'

/** At least two of them have the same leader. */
const TOPICS = ['x', 'y', 'z']

test(
  'partitions with the same number in one request each get their own offset',
  onTwoBrokers(async ({ client }) => {
    await createTopics(
      client,
      TOPICS.map((name) => ({ name, partitions: 1 })),
    )
    await using producer = new Producer(client, { lingerMs: 10 })
    for (const [at, topic] of TOPICS.entries()) await producer.sendBatch(topic, Array(at + 1).fill({ value: 'v' }))
    const sent = await Promise.all(TOPICS.map((topic) => producer.send(topic, { value: 'v' })))
    assert.deepEqual(
      sent.map(({ offset }) => offset),
      [1, 2, 3],
    )
  }),
)
