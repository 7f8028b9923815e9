import assert from 'node:assert/strict'
import { test } from 'node:test'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryStore, StoreView } from '@ottla/metadata/memory'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { Broker } from '../broker.ts'
import type { StartOptions } from '../start-options.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { RawClient } from '../testing/raw-client.ts'

const own = selfSigned('broker')
const PLAIN = 'PlainLoginModule required username="peer" password="p1" user_peer="p1";'

/** Clients connect as super users on the unauthenticated listener. The inter-broker user has no ACLs. */
const settings = {
  listeners: 'PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.key': own.key,
  'ssl.keystore.certificate.chain': own.chain,
  'ssl.truststore.type': 'PEM',
  'ssl.truststore.certificates': own.chain,
  'sasl.enabled.mechanisms': 'PLAIN',
  'listener.name.sasl_ssl.plain.sasl.jaas.config': PLAIN,
  'listener.name.sasl_plaintext.plain.sasl.jaas.config': PLAIN,
}

type Settings = { readonly [name: string]: string }

function startIn(store: MemoryStore, id: number, more: Settings, options: StartOptions = {}): Promise<Broker> {
  return Broker.start({
    storage: 'memory',
    settings: { ...settings, 'node.id': String(id), ...more },
    ports: { openStore: async () => new StoreView(store) },
    ...options,
  })
}

/** Creates a topic through `broker`, and checks that a record reaches both replicas. */
async function replicates(broker: Broker): Promise<void> {
  using client = await RawClient.connect(broker.port)
  const assignments = [{ partitionIndex: 0, brokerIds: [2, 1] }]
  const configs = [{ name: 'min.insync.replicas', value: '2' }]
  const topic = { name: 't', numPartitions: -1, replicationFactor: -1, assignments, configs }
  const { topics } = await client.request(CreateTopics, 5, { topics: [topic], timeoutMs: 10_000, validateOnly: false })
  assert.equal(errorName(topics[0]!.errorCode), 'NONE')
  const topicData = [{ name: 't', partitionData: [{ index: 0, records: batchOf() }] }]
  const produced = await client.request(Produce, 9, { transactionalId: null, acks: -1, timeoutMs: 10_000, topicData })
  assert.equal(errorName(produced.responses[0]!.partitionResponses[0]!.errorCode), 'NONE')
}

for (const name of ['SASL_PLAINTEXT', 'SASL_SSL']) {
  test(`brokers authenticate to each other on a listener with ${name}, and are authorized for inter-broker requests`, async () => {
    const store = new MemoryStore()
    const between = { 'security.inter.broker.protocol': name, 'sasl.mechanism.inter.broker.protocol': 'PLAIN' }
    await using _controller = await startIn(store, 1, between)
    await using other = await startIn(store, 2, between)
    await replicates(other)
  })
}

test('if several brokers add the inter-broker SCRAM user concurrently, the first write wins', async () => {
  const store = new MemoryStore()
  const jaas = (password: string) => `ScramLoginModule required username="peer" password="${password}";`
  const between = {
    'security.inter.broker.protocol': 'SASL_PLAINTEXT',
    'sasl.mechanism.inter.broker.protocol': 'SCRAM-SHA-512',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-512',
    'listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config': jaas('p2'),
  }
  const addScram = ['SCRAM-SHA-512=[name=peer,password=p2]']
  const starting = [1, 2].map((id) => startIn(store, id, between, { addScram }))
  await using _first = await starting[0]!
  await using second = await starting[1]!
  await replicates(second)
  const logger = new MemoryLogger()
  const ports = { openStore: async () => new StoreView(store), logger }
  await using _third = await startIn(store, 3, between, { addScram: ['SCRAM-SHA-512=[name=peer,password=x]'], ports })
  assert.match(logger.lines.map(({ message }) => message).join('\n'), /User peer already exists and was not changed/)
})

test('brokers can migrate to a SASL listener in a rolling restart', async () => {
  const store = new MemoryStore()
  const between = { 'security.inter.broker.protocol': 'SASL_SSL', 'sasl.mechanism.inter.broker.protocol': 'PLAIN' }
  await using _controller = await startIn(store, 1, between)
  await using other = await startIn(store, 2, {})
  await replicates(other)
})
