/**
 * Covers the modules that early applications imported before the `ottla` package existed. The type check fails if one
 * of these exports is removed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker, type StartOptions } from '@ottla/broker/broker.ts'
import {
  createTopics,
  type GroupPartition,
  type Isolation,
  listGroupOffsets,
  type NewOffset,
  type NewTopic,
} from '@ottla/client/admin.ts'
import { type Client, type ClientOptions, DEFAULT_BOOTSTRAP, openClient } from '@ottla/client/client.ts'
import {
  AssignedConsumer,
  type AssignedConsumerOptions,
  type Assignment,
} from '@ottla/client/consumer/assigned-consumer.ts'
import { GroupConsumer, type GroupConsumerOptions } from '@ottla/client/consumer/group-consumer.ts'
import { Producer, type ProducerOptions, type ProducerRecord } from '@ottla/client/producer/producer.ts'

export type Names = [
  StartOptions,
  GroupPartition,
  Isolation,
  NewOffset,
  NewTopic,
  Client,
  ClientOptions,
  AssignedConsumerOptions,
  Assignment,
]

test('the originally documented import paths still work', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const settings: ProducerOptions = { lingerMs: 1 }
  await using producer = new Producer(client, settings)
  const record: ProducerRecord = { key: 'a', value: 'b' }
  await createTopics(client, [{ name: 'first', partitions: 1 }])
  await producer.send('first', record)
  const options: GroupConsumerOptions = { group: 'g', topics: ['first'], from: 'beginning' }
  await using consumer = await GroupConsumer.join(client, options)
  for await (const { value } of consumer.records()) {
    assert.equal(String(value), 'b')
    await consumer.commit()
    break
  }
  assert.equal((await listGroupOffsets(client, 'g'))[0]?.offset, 1)
  assert.deepEqual([DEFAULT_BOOTSTRAP, typeof AssignedConsumer.open], ['127.0.0.1:9092', 'function'])
})
