import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { deleteTopics, describeConfigs, incrementalAlterConfigs } from '@ottla/client/admin'
import { createSchemasTopic, protectSchemasTopic, SCHEMAS_TOPIC, schemasTopicExists } from './topic.ts'

test('assigns replicas of the schemas topic to stopped brokers too', async () => {
  await using cluster = await LocalCluster.start({ storage: 'memory', port: 0, brokers: 3 })
  for (const broker of cluster.brokers.slice(1)) await broker[Symbol.asyncDispose]()
  await using client = await openClient({ bootstrap: cluster.brokers[0]!.bootstrap })
  await createSchemasTopic(client, new MemoryLogger())
  assert.deepEqual(client.metadata.topic(SCHEMAS_TOPIC)!.partitions[0]!.replicas.toSorted(), [1, 2, 3])
  const [described] = await describeConfigs(client, [{ type: 'topic', name: SCHEMAS_TOPIC }], {
    names: ['min.insync.replicas'],
  })
  assert.equal(described!.entries[0]!.value, '2')
})

test('treats a mirrored schemas topic as read-only, and leaves it unprotected so that the cluster link can write', async () => {
  await using source = await LocalCluster.start({ storage: 'memory', port: 0, brokers: 1 })
  await using target = await LocalCluster.start({ storage: 'memory', port: 0, brokers: 1 })
  await using ofSource = await openClient({ bootstrap: source.bootstrap })
  await using client = await openClient({ bootstrap: target.bootstrap })
  await createSchemasTopic(ofSource, new MemoryLogger())
  const changes = [
    { name: 'bootstrap.servers', operation: 'set', value: source.bootstrap },
    { name: 'topics', operation: 'set', value: SCHEMAS_TOPIC },
  ] as const
  await incrementalAlterConfigs(client, [{ resource: { type: 'link', name: 'old' }, changes }])
  await client.metadata.find(SCHEMAS_TOPIC, { timeoutMs: 30_000, autoCreate: false })
  await assert.rejects(protectSchemasTopic(client), { kind: 'OPERATION_NOT_PERMITTED', message: /the link 'old'/ })
  const [described] = await describeConfigs(client, [{ type: 'topic', name: SCHEMAS_TOPIC }], {
    names: ['deletion.protection'],
  })
  assert.equal(described!.entries[0]!.value, 'false')
})

test('protects the schemas topic without an override that MirrorMaker would copy to Apache Kafka', async () => {
  const settings = { 'log.write.caching': 'true' }
  await using cluster = await LocalCluster.start({ storage: 'memory', port: 0, brokers: 1, settings })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  await createSchemasTopic(client, new MemoryLogger())
  await protectSchemasTopic(client)
  const resource = { type: 'topic', name: SCHEMAS_TOPIC } as const
  const [described] = await describeConfigs(client, [resource], { names: ['deletion.protection', 'write.caching'] })
  assert.deepEqual(
    described!.entries.map(({ value, source }) => `${value} ${source}`),
    ['true default', 'false default'],
  )
  assert.equal((await deleteTopics(client, [SCHEMAS_TOPIC]))[0]!.error?.error, 'POLICY_VIOLATION')
  await incrementalAlterConfigs(client, [
    { resource, changes: [{ name: 'deletion.protection', operation: 'delete', value: null }] },
  ])
  assert.equal((await deleteTopics(client, [SCHEMAS_TOPIC]))[0]!.error, null)
})

test('the schemas topic is usable only if retention cannot delete schemas', async () => {
  const settings = { 'unclean.leader.election.enable': 'true' }
  await using cluster = await LocalCluster.start({ storage: 'memory', port: 0, brokers: 1, settings })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  const create = () => createSchemasTopic(client, new MemoryLogger())
  assert.deepEqual(
    [await schemasTopicExists(client), await create(), await schemasTopicExists(client), await create()],
    [false, true, true, false],
  )
  const resource = { type: 'topic', name: SCHEMAS_TOPIC } as const
  const [described] = await describeConfigs(client, [resource], { names: Object.keys(settings) })
  assert.equal(described!.entries[0]!.value, 'false')
  for (const value of ['delete', 'compact,delete']) {
    await incrementalAlterConfigs(client, [
      { resource, changes: [{ name: 'cleanup.policy', operation: 'set', value }] },
    ])
    await assert.rejects(protectSchemasTopic(client), /retention could delete schemas/)
  }
})
