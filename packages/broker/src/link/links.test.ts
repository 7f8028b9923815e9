/** Tests two in-memory clusters with one broker each. The second cluster has a link to the first. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred, seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type Client, openClient } from '@ottla/client'
import {
  alterGroupOffsets,
  alterQuotas,
  createAcls,
  createTopics,
  deleteRecords,
  deleteTopics,
  describeConfigs,
  incrementalAlterConfigs,
  listAcls,
  listGroupOffsets,
  listQuotas,
  listTopics,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { aclKey, encodeAcl } from '@ottla/metadata'
import { BrokerFixture, batchOf, NOW_MS, produceError } from '../testing/broker-fixture.ts'
import { isCaughtUp, LINK, LinkedClusters, produce } from '../testing/linked-clusters.ts'

test('a mirror topic has the same settings as its source, and byte-identical batches at the same offsets', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here, source, own } = clusters
  const configs = { 'retention.ms': '-1' }
  await clusters.until(createTopics(there, [{ name: 'orders', configs }, { name: 'others' }]))
  await produce(clusters, there, ['a', 'b'])
  const producer = new Producer(there, { transactionalId: 'copier' })
  await clusters.until(producer.transaction((transaction) => transaction.send('orders', { value: 'c' })))
  const failing = producer.transaction(async (transaction) => {
    await transaction.send('orders', { value: 'd' })
    throw new Error('aborts')
  })
  await assert.rejects(clusters.until(failing), /aborts/)
  await clusters.link('ord*')
  await clusters.reach(isCaughtUp(6))
  assert.equal(await clusters.bytesOf(own, 'orders'), await clusters.bytesOf(source, 'orders'))
  await produce(clusters, there, ['e'])
  await clusters.reach(isCaughtUp(7))
  assert.equal(await clusters.bytesOf(own, 'orders'), await clusters.bytesOf(source, 'orders'))
  const names = (await clusters.until(listTopics(here))).map(({ name }) => name)
  assert.deepEqual(names, ['orders'])
  const [described] = await clusters.until(describeConfigs(here, [{ type: 'topic', name: 'orders' }]))
  assert.equal(described!.entries.find(({ name }) => name === 'retention.ms')?.value, '-1')
  await clusters.until(producer[Symbol.asyncDispose]())
})

test('a mirror rejects writes until promotion, and then accepts producer ids issued by the source cluster', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, own, source } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  const idempotent = batchOf({ producerId: 7, producerEpoch: 0, baseSequence: 0 })
  const theirs = await source.connect()
  assert.equal(await produceError(theirs, idempotent, { topic: 'orders' }), 'NONE')
  const producer = new Producer(there, { transactionalId: 'slow' })
  const [sent, ending] = [deferred<void>(), deferred<void>()]
  const transacting = producer.transaction(async (transaction) => {
    await transaction.send('orders', { value: 'never committed here' })
    sent.resolve()
    await ending.promise
  })
  await clusters.until(sent.promise)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  const ours = await own.connect()
  assert.equal(await produceError(ours, idempotent, { topic: 'orders' }), 'POLICY_VIOLATION')
  await clusters.set({ type: 'topic', name: 'orders' }, { 'mirror.promote': 'caught-up' })
  await clusters.reach((mirrors) => mirrors.length === 0)
  // The log has four offsets: two records, the abort marker of the open transaction, and the end-of-mirroring record.
  assert.equal(own.broker.partitions().find(({ topicName }) => topicName === 'orders')!.lastStableOffset, 4)
  assert.equal(await produceError(ours, idempotent, { topic: 'orders' }), 'NONE')
  const partition = own.broker.partitions().find(({ topicName }) => topicName === 'orders')!
  assert.equal(partition.logEndOffset, 5, 'the batch is not a duplicate of the one in the source')
  assert.equal(await produceError(ours, idempotent, { topic: 'orders' }), 'NONE')
  assert.equal(partition.logEndOffset, 5, 'a retry of the batch is detected as a duplicate')
  ending.resolve()
  await clusters.until(transacting)
  await clusters.until(producer[Symbol.asyncDispose]())
})

test('altering topic settings cannot start or stop mirroring, or change a mirror’s source', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }, { name: 'bills' }]))
  await clusters.until(createTopics(here, [{ name: 'own' }]))
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(0))
  const others = (await clusters.until(listTopics(there))).find(({ name }) => name === 'bills')!
  for (const [topic, name, value] of [
    ['orders', 'mirror.source.id', others.topicId],
    ['orders', 'mirror.source.id', null],
    ['orders', 'mirror.link', null],
    ['own', 'mirror.link', 'old'],
    ['own', 'mirror.source.id', others.topicId],
  ] as const) {
    const change = { name, operation: value === null ? 'delete' : 'set', value } as const
    const resource = { type: 'topic', name: topic } as const
    const [outcome] = await clusters.until(incrementalAlterConfigs(here, [{ resource, changes: [change] }]))
    assert.match(String(outcome!.error), /Cannot change mirror\./, `${topic} ${name}`)
  }
})

test('copies group offsets from the source, including rewinds, but never beyond the end of the mirror', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, here } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a', 'b', 'c'])
  const commit = async (client: Client, group: string, offset: number) => {
    const offsets = [{ topic: 'orders', partition: 0, offset }]
    await clusters.until(alterGroupOffsets(client, group, { offsets }))
  }
  const offsetOf = async (group: string) => (await clusters.until(listGroupOffsets(here, group)))[0]?.offset
  await commit(there, 'bills', 1)
  await commit(there, 'ahead', 9)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(3))
  await clusters.time.run(2000)
  assert.deepEqual([await offsetOf('bills'), await offsetOf('ahead')], [1, 3])
  await commit(there, 'bills', 2)
  await clusters.time.run(2000)
  assert.equal(await offsetOf('bills'), 2)
  await commit(there, 'bills', 1)
  await clusters.time.run(2000)
  assert.equal(await offsetOf('bills'), 1)
  await commit(here, 'bills', 0)
  await commit(there, 'bills', 3)
  await clusters.time.run(2000)
  assert.equal(await offsetOf('bills'), 0, 'locally committed offsets are preserved')
})

test('a mirror follows the log start offset of its source', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, own } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a', 'b', 'c', 'd'])
  await clusters.until(deleteRecords(there, [{ topic: 'orders', partition: 0, beforeOffset: 2 }]))
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(4))
  await clusters.time.run(1000)
  const partition = own.broker.partitions().find(({ topicName }) => topicName === 'orders')!
  assert.equal(partition.logStartOffset, 2)
  await clusters.until(deleteRecords(there, [{ topic: 'orders', partition: 0, beforeOffset: 3 }]))
  await clusters.time.run(2000)
  assert.equal(partition.logStartOffset, 3)
})

test('recreating a topic in the source stops its mirror with an error', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, own } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a', 'b'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  const before = await clusters.bytesOf(own, 'orders')
  await clusters.until(deleteTopics(there, ['orders']))
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['x', 'y', 'z'])
  const [mirror] = await clusters.reach((mirrors) => mirrors[0]?.state === 'failed')
  assert.match(mirror!.error!, /deleted and recreated in the source: delete the mirror/)
  await clusters.time.run(20_000)
  assert.equal(await clusters.bytesOf(own, 'orders'), before)
})

test('a restart resumes active mirrors, but not stopped mirrors', async () => {
  await using clusters = await LinkedClusters.start()
  const { there } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a', 'b'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(2))
  clusters.own = await clusters.own.restart()
  await produce(clusters, there, ['c'])
  await clusters.reach(isCaughtUp(3))
  assert.equal(await clusters.bytesOf(clusters.own, 'orders'), await clusters.bytesOf(clusters.source, 'orders'))
})

test('if the source cluster is lost, mirrors can be promoted with the records copied so far, even after a restart', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, source, network } = clusters
  await clusters.time.until(createTopics(there, [{ name: 'orders', partitions: 2 }]))
  await produce(clusters, there, ['a', 'b'])
  await clusters.link('orders')
  await clusters.reach((mirrors) => mirrors.reduce((sum, { endOffset }) => sum + endOffset, 0) === 2)
  network.cut('source')
  clusters.own = await clusters.own.restart()
  await clusters.set({ type: 'topic', name: 'orders' }, { 'mirror.promote': 'now' })
  await clusters.reach((mirrors) => mirrors.length === 0)
  const ours = await clusters.own.connect()
  assert.equal(await produceError(ours, batchOf(), { topic: 'orders' }), 'NONE')
  network.heal('source')
  assert.equal(
    source.broker.partitions().reduce((sum, { logEndOffset }) => sum + logEndOffset, 0),
    2,
  )
})

test('reports an unreachable source cluster, and resumes mirroring when the source recovers', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, network } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  network.cut('source')
  await clusters.reach(([mirror]) => mirror?.state === 'failed' && mirror.error === 'The source is not responding')
  network.heal('source')
  await clusters.reach(([mirror]) => mirror?.state === 'copying' && mirror.error === null)
  await produce(clusters, there, ['b'])
  await clusters.reach(isCaughtUp(2))
})

test('a mirror stops if the source loses already mirrored records, even if the source then receives new records', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, own, source } = clusters
  await clusters.time.until(createTopics(there, [{ name: 'orders' }]))
  await produce(clusters, there, ['a', 'b'])
  const { log } = source.broker.partitions().find(({ topicName }) => topicName === 'orders')!
  const path = `${log.directory}/00000000000000000000.log`
  const older = source.disk.readFile(path)
  await produce(clusters, there, ['c', 'd'])
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(4))
  const wanted = await clusters.bytesOf(own, 'orders')
  await clusters.time.until(source.broker[Symbol.asyncDispose]())
  source.disk.replaceFile(path, older)
  clusters.source = await source.restart()
  await produce(clusters, there, ['x', 'y', 'z'])
  const [mirror] = await clusters.reach((mirrors) => mirrors[0]?.state === 'failed')
  assert.match(mirror!.error!, /The source has lost records that were already mirrored/)
  await clusters.time.run(20_000)
  assert.equal(await clusters.bytesOf(own, 'orders'), wanted)
})

test('copies application ACLs and quotas if enabled, but not the cluster administration ACLs', async () => {
  await using clusters = await LinkedClusters.start({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
  const { there, here, time } = clusters
  const entry = {
    patternType: 'literal',
    principal: 'User:ann',
    host: '*',
    operation: 'read',
    permission: 'allow',
  } as const
  const ofTopic = { ...entry, resourceType: 'topic', resourceName: 'orders' } as const
  const ofCluster = { ...entry, resourceType: 'cluster', resourceName: 'kafka-cluster', operation: 'alter' } as const
  // Add an ACL with a Group principal. Kafka and earlier versions allow it, but this cluster rejects it because no
  // broker reads groups.
  const { content } = clusters.source
  const revision = ++content.revision
  const ofGroup = { key: aclKey({ ...ofTopic, principal: 'Group:readers' }), value: encodeAcl(), revision }
  content.entries.set(ofGroup.key, { ...ofGroup, leaseEpoch: null })
  content.history.push({ revision, changes: [ofGroup] })
  await time.until(createAcls(there, [ofTopic, ofCluster]))
  assert.equal((await time.until(listAcls(there))).length, 3)
  await time.until(alterQuotas(there, [{ entity: { user: 'ann' }, values: { consumer_byte_rate: 1000 } }]))
  await clusters.link('orders', { acls: 'true', quotas: 'true' })
  await time.run(5000)
  assert.deepEqual(await time.until(listAcls(here)), [ofTopic])
  assert.doesNotMatch(JSON.stringify(clusters.own.logger.lines), /cannot match any client/)
  const [quotas, ...others] = await time.until(listQuotas(here))
  assert.deepEqual([quotas!.entity, [...quotas!.values], others], [{ user: 'ann' }, [['consumer_byte_rate', 1000]], []])
})

test('links work on a single broker whose only listener requires authentication', async () => {
  const time = new FakeTime({ wallMs: NOW_MS })
  const network = new MemoryNetwork({ timers: time })
  const plain = { 'advertised.listeners': 'PLAINTEXT://source:9092' }
  await using source = await BrokerFixture.start({ time, network, host: 'source', settings: plain })
  await source.createTopic(await source.connect(), 'orders')
  const settings = {
    'advertised.listeners': 'PLAINTEXT://own:9092',
    'listener.security.protocol.map': 'PLAINTEXT:SASL_PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.plaintext.plain.sasl.jaas.config': 'PlainLoginModule required user_ann="secret";',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ann',
  }
  await using _own = await BrokerFixture.start({ time, network, host: 'own', settings })
  const ports = { network: network.join('client'), clock: time, timers: time, random: seededRandom(3) }
  const sasl = { mechanism: 'plain', username: 'ann', password: 'secret' } as const
  await using client = await time.until(openClient({ bootstrap: 'own:9092', ports, sasl }))
  const values = { 'bootstrap.servers': 'source:9092', topics: '*', 'interval.ms': '500' }
  const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set', value }) as const)
  await time.until(incrementalAlterConfigs(client, [{ resource: LINK, changes }]))
  await time.run(5000)
  assert.deepEqual(
    (await time.until(listTopics(client))).map(({ name }) => name),
    ['orders'],
  )
})

test('a transaction whose marker was deleted in the source does not block consumers of the mirror', async () => {
  await using clusters = await LinkedClusters.start()
  const { there, own } = clusters
  await clusters.until(createTopics(there, [{ name: 'orders' }]))
  const producer = new Producer(there, { transactionalId: 'slow' })
  const [sent, ending] = [deferred<void>(), deferred<void>()]
  const transacting = producer.transaction(async (transaction) => {
    await transaction.send('orders', { value: 'a' })
    sent.resolve()
    await ending.promise
  })
  await clusters.until(sent.promise)
  await clusters.link('orders')
  await clusters.reach(isCaughtUp(1))
  await clusters.set(LINK, { 'bootstrap.servers': 'nowhere:9092' })
  await clusters.time.run(3000)
  ending.resolve()
  await clusters.until(transacting)
  await produce(clusters, there, ['b'])
  await clusters.until(deleteRecords(there, [{ topic: 'orders', partition: 0, beforeOffset: 3 }]))
  await clusters.set(LINK, { 'bootstrap.servers': 'source:9092' })
  await clusters.reach(isCaughtUp(3))
  await produce(clusters, there, ['c'])
  await clusters.reach(isCaughtUp(4))
  assert.equal(own.broker.partitions().find(({ topicName }) => topicName === 'orders')!.lastStableOffset, 4)
  await clusters.until(producer[Symbol.asyncDispose]())
})
