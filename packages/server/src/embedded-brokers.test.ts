import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpRequest } from '@ottla/base/http'
import { TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { Broker, LocalCluster } from './embedded-brokers.ts'

test('embedded brokers serve the schema registry, and use it to validate schema ids', async () => {
  await using cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0 })
  assert.ok(cluster instanceof LocalCluster && cluster.brokers[0] instanceof Broker)
  await using kafka = new Kafka({ brokers: cluster.bootstrap })
  const registry = await kafka.registry()
  const [admin, producer] = [await kafka.admin(), await kafka.producer()]
  await admin.createTopics([{ name: 'orders', configs: { 'confluent.value.schema.validation': 'true' } }])
  await assert.rejects(producer.send('orders', { value: Buffer.from([0, 0, 0, 0, 9, 0]) }), /not registered/)
  await new TypedTopic('orders', { value: registry.avro('string') }).send(producer, { value: 'Emma' })
})

test('an embedded broker takes a webhook, and stops with close', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  const url = new URL(`http://${broker.bootstrap}/topics/hooks/records`)
  assert.deepEqual(JSON.parse((await httpRequest({ url, body: 'paid' })).body), { partition: 0, offset: 0 })
  await broker.close()
  await assert.rejects(httpRequest({ url }))
})
