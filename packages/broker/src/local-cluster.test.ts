import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { NodeNetwork } from '@ottla/base/network'
import { systemClock, systemTimers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import { ConfigError } from '@ottla/config'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { ACL_OPERATIONS, ACL_PERMISSIONS, ACL_RESOURCE_TYPES, errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { Envelope } from '@ottla/protocol/apis/58-envelope.ts'
import { Broker } from './broker.ts'
import { encodeCall } from './cluster/commands/forwarded-call.ts'
import { LocalCluster } from './local-cluster.ts'
import { batchOf, fetchRequest } from './testing/broker-fixture.ts'

test('brokers in one process form a cluster and share topic and replica metadata', async () => {
  await using cluster = await LocalCluster.start({ brokers: 3, storage: 'memory', port: 0 })
  const connections = await Promise.all(cluster.bootstrap.split(',').map(connect))
  const topic = { name: 't', numPartitions: 1, replicationFactor: 3, assignments: [], configs: [] }
  const created = await connections[1]!.request(CreateTopics, { topics: [topic] })
  assert.equal(created.topics[0]!.errorCode, 0)
  for (const connection of connections) {
    const { brokers, topics } = await connection.request(Metadata, { topics: null })
    assert.deepEqual(brokers.map(({ nodeId }) => nodeId).toSorted(), [1, 2, 3])
    assert.deepEqual([...topics[0]!.partitions[0]!.replicaNodes].toSorted(), [1, 2, 3])
  }
  for (const connection of connections) await connection[Symbol.asyncDispose]()
})

test('the controller mutation quota is cluster-wide, and throttles the client on every broker', async () => {
  await using cluster = await LocalCluster.start({ brokers: 2, storage: 'memory', port: 0 })
  const connections = await Promise.all(cluster.bootstrap.split(',').map(connect))
  const entity = [{ entityType: 'user', entityName: null }]
  const ops = [{ key: 'controller_mutation_rate', value: 0.01, remove: false }]
  await connections[0]!.request(AlterClientQuotas, { entries: [{ entity, ops }], validateOnly: false })
  const create = async (at: number, name: string) => {
    const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
    const { topics, throttleTimeMs } = await connections[at]!.request(CreateTopics, { topics: [topic] })
    return [errorName(topics[0]!.errorCode), throttleTimeMs > 80_000 && throttleTimeMs <= 89_000]
  }
  assert.deepEqual(await create(0, 'a'), ['NONE', false])
  for (const at of connections.keys()) assert.deepEqual(await create(at, 'b'), ['THROTTLING_QUOTA_EXCEEDED', true])
  for (const connection of connections) await connection[Symbol.asyncDispose]()
})

test('brokers inherit the settings of a single-broker configuration file, but have their own id, address and directory', async () => {
  const text = `
node.id=7
broker.id=7
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs=/tmp/kraft-combined-logs
num.partitions=5`
  const files = [{ name: 'server.properties', text }]
  await using cluster = await LocalCluster.start({ brokers: 2, storage: 'memory', port: 0, files })
  const addresses = cluster.bootstrap.split(',')
  assert.equal(new Set(addresses).size, 2)
  for (const address of addresses) {
    await using connection = await connect(address)
    const { brokers } = await connection.request(Metadata, { topics: null })
    const reported = brokers
      .toSorted((a, b) => a.nodeId - b.nodeId)
      .map(({ nodeId, host, port }) => [nodeId, `${host}:${port}`])
    assert.deepEqual(reported, [
      [1, addresses[0]],
      [2, addresses[1]],
    ])
  }
})

test('a local cluster rejects settings that its brokers cannot share before it starts any broker', async () => {
  const rejected = (options: Parameters<typeof LocalCluster.start>[0]) =>
    assert.rejects(LocalCluster.start({ storage: 'memory', ...options }), ConfigError)
  await rejected({ brokers: 0 })
  await rejected({ brokers: 129 })
  await rejected({ brokers: 2, port: 65_535 })
  await rejected({ brokers: 2, settings: { 'node.id': '5' } })
  await rejected({ brokers: 2, files: [{ name: 'a', text: 'metadata.store=etcd://127.0.0.1:1/x' }] })
})

test('a single broker can also use etcd', async () => {
  const files = [{ name: 'a', text: 'metadata.store=etcd://127.0.0.1:1/x\nnode.id=7' }]
  const ports = { openStore: async () => new MemoryStore() }
  await using cluster = await LocalCluster.start({ brokers: 1, storage: 'memory', port: 0, files, ports })
  await using connection = await connect(cluster.bootstrap)
  const { brokers } = await connection.request(Metadata, { topics: null })
  assert.deepEqual(
    brokers.map(({ nodeId }) => nodeId),
    [7],
  )
})

test('a single broker rejects the data directory of a multi-broker cluster, and vice versa', async () => {
  const machine = () => {
    const [disk, content] = [new MemoryDisk(), memoryContent()]
    const ports = { disk, openStore: async () => new MemoryStore({ content }) }
    return { port: 0, dataDirectory: '/data', ports }
  }
  const names = ({ ports: { disk } }: ReturnType<typeof machine>) => disk.list('/data').map(({ name }) => name)
  const run = async (starting: Promise<AsyncDisposable>) => await (await starting)[Symbol.asyncDispose]()
  const [several, one] = [machine(), machine()]
  await run(LocalCluster.start({ ...several, brokers: 2 }))
  await run(Broker.start(one))
  const before = [names(several), names(one)]
  await assert.rejects(run(Broker.start(several)), { name: 'LogDirectoryError', message: /Start them together/ })
  const rejected = run(LocalCluster.start({ ...one, brokers: 2 }))
  await assert.rejects(rejected, { name: 'LogDirectoryError', message: /without --brokers/ })
  assert.deepEqual([names(several), names(one)], before)
  await run(LocalCluster.start({ ...several, brokers: 2 }))
  await run(Broker.start(one))
})

test('with an authorizer, brokers still replicate and forward requests, and a client cannot impersonate a broker', async () => {
  const settings = {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
    'auto.create.topics.enable': 'false',
  }
  await using cluster = await LocalCluster.start({ brokers: 3, storage: 'memory', port: 0, settings })
  const connections = await Promise.all(cluster.bootstrap.split(',').map(connect))
  const topic = { name: 't', numPartitions: 3, replicationFactor: 3, assignments: [], configs: [] }
  const anybody = { principal: 'User:ANONYMOUS', host: '*', operation: ACL_OPERATIONS.all }
  const creations = [
    { ...anybody, resourceType: ACL_RESOURCE_TYPES.topic, resourceName: '*', permissionType: ACL_PERMISSIONS.allow },
    {
      ...anybody,
      resourceType: ACL_RESOURCE_TYPES.cluster,
      resourceName: 'kafka-cluster',
      permissionType: ACL_PERMISSIONS.deny,
    },
  ]
  const { results } = await connections[2]!.request(CreateAcls, { creations })
  assert.deepEqual(
    results.map(({ errorCode }) => errorCode),
    [0, 0],
  )
  const created = await connections[2]!.request(CreateTopics, { topics: [topic] })
  assert.equal(created.topics[0]!.errorCode, 0)
  for (const [id, connection] of connections.entries()) {
    const { topics } = await connection.request(Metadata, { topics: [{ name: 't' }] })
    const partition = topics[0]!.partitions.find(({ leaderId }) => leaderId === id + 1)!
    const partitionData = [{ index: partition.partitionIndex, records: batchOf() }]
    const topicData = [{ topicId: topics[0]!.topicId, partitionData }]
    const { responses } = await connection.request(Produce, { acks: -1, timeoutMs: 30_000, topicData })
    assert.equal(errorName(responses[0]!.partitionResponses[0]!.errorCode), 'NONE')
    const fetched = await connection.requestAt(Fetch, 12, {
      value: { ...fetchRequest({ partition: partition.partitionIndex }), replicaId: 2 },
    })
    assert.equal(errorName(fetched.responses[0]!.partitions[0]!.errorCode), 'TOPIC_AUTHORIZATION_FAILED')
    const command = encodeCall({ method: 'deleteTopics', args: [[topics[0]!.topicId]] })
    const value = { requestData: command, requestPrincipal: null, clientHostAddress: Buffer.alloc(0) }
    const forwarded = await connection.requestAt(Envelope, 0, { value })
    assert.equal(errorName(forwarded.errorCode), 'CLUSTER_AUTHORIZATION_FAILED')
  }
  for (const connection of connections) await connection[Symbol.asyncDispose]()
})

async function connect(address: string): Promise<BrokerConnection> {
  const [host, port] = address.split(':')
  const ports = { network: new NodeNetwork(), clock: systemClock, timers: systemTimers }
  return BrokerConnection.open({ host: host!, port: Number(port), clientId: 'test', ...ports })
}
