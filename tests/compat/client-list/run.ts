/**
 * Five libraries write and read a topic each, on three brokers with SASL and ACLs, and leave. `ottla client list` must
 * then agree with their settings, and be within 5% of their bytes. It must also show a caller of the gateway and a
 * denied client, no broker, and what it lacks after a restart.
 *
 * npm run interop -- client-list
 */
import assert from 'node:assert/strict'
import { deferred } from '@ottla/base'
import { openClient } from '@ottla/client'
import { createAcls, createTopics } from '@ottla/client/admin'
import { GroupConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { aclOf } from '@ottla/client/testing/two-brokers.ts'
import type { ClientList } from '@ottla/insight/views'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { runKafkaTool } from '../../support/apache-kafka.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { HANG_MS } from '../../support/wait-until.ts'
import { pythonProgram } from '../foreign/toolchains.ts'

const COUNT = 300
const SIZE = 10_000
const PASSWORD = 'secret'
const RECORDS = Array.from({ length: COUNT }, (_, index) => ({ partition: index % 3, value: 'x'.repeat(SIZE) }))

/** The name of each library is also its user, client id, topic and group. */
const LIBRARIES = {
  java: { roundTrip: java, library: 'apache-kafka-java', writes: 'all idempotent' },
  librdkafka: { roundTrip: python, library: 'confluent-kafka-python', writes: '0' },
  kafkajs: { roundTrip: kafkajs, library: undefined, writes: 'all' },
  aiokafka: { roundTrip: python, library: undefined, writes: '1' },
  ottla: { roundTrip: ottla, library: 'ottla-client', writes: 'all idempotent transactional' },
}
const NAMES = Object.keys(LIBRARIES)
const USERS = ['admin', 'web', 'stranger', ...NAMES].map((user) => `user_${user}="${PASSWORD}"`).join(' ')

using directory = new TempDirectory('client-list')
await using cluster = await BrokerCluster.start({
  brokers: 3,
  listen: () => null,
  settings: [
    'listeners=SASL_PLAINTEXT://127.0.0.1:0',
    'inter.broker.listener.name=SASL_PLAINTEXT',
    'sasl.enabled.mechanisms=PLAIN',
    'sasl.mechanism.inter.broker.protocol=PLAIN',
    `listener.name.sasl_plaintext.plain.sasl.jaas.config=PlainLoginModule required username="admin" password="${PASSWORD}" ${USERS};`,
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:admin',
    'offsets.topic.num.partitions=3',
    'transaction.state.log.num.partitions=3',
    'group.initial.rebalance.delay.ms=0',
  ],
})

function saslOf(username: string) {
  return { mechanism: 'plain', username, password: PASSWORD } as const
}

function connect(user: string) {
  return openClient({ bootstrap: cluster.bootstrap, clientId: user, sasl: saslOf(user) })
}

function propertiesOf(user: string): string {
  return directory.write(`${user}.properties`, [
    `client.id=${user}`,
    'security.protocol=SASL_PLAINTEXT',
    'sasl.mechanism=PLAIN',
    `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="${user}" password="${PASSWORD}";`,
  ])
}

async function java(name: string): Promise<void> {
  const tool = async (className: string, args: string): Promise<void> => {
    const common = ['--bootstrap-server', cluster.bootstrap, '--topic', name, '--command-config', propertiesOf(name)]
    const options = { timeoutMs: HANG_MS }
    const { code, stderr } = await runKafkaTool(
      `org.apache.kafka.tools.${className}`,
      [...common, ...args.split(' ')],
      options,
    )
    assert.equal(code, 0, stderr)
  }
  await tool('ProducerPerformance', `--num-records ${COUNT} --record-size ${SIZE} --throughput -1`)
  await tool(
    'consumer.ConsoleConsumer',
    `--group ${name} --from-beginning --max-messages ${COUNT} --command-property group.protocol=consumer`,
  )
}

async function python(name: string): Promise<void> {
  const [interpreter, program] = await pythonProgram(`${import.meta.dirname}/round_trip.py`, [])
  await succeed(interpreter!, [program!, name, cluster.bootstrap, PASSWORD, `${COUNT}`, `${SIZE}`])
}

async function kafkajs(name: string): Promise<void> {
  const kafka = new Kafka({
    brokers: cluster.bootstrap.split(','),
    clientId: name,
    sasl: saslOf(name),
    logLevel: logLevel.NOTHING,
  })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  for (const record of RECORDS) await producer.send({ topic: name, messages: [record] })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: name, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topics: [name], fromBeginning: true })
  const done = deferred<void>()
  let left = COUNT
  await consumer.run({ eachMessage: async () => void (--left === 0 && done.resolve()) })
  await done.promise
  await consumer.disconnect()
}

async function ottla(name: string): Promise<void> {
  await using client = await connect(name)
  await using producer = new Producer(client, { transactionalId: name, compression: 'none' })
  await producer.transaction(async (transaction) => void (await transaction.sendBatch(name, RECORDS)))
  await using consumer = await GroupConsumer.join(client, { group: name, topics: [name], from: 'beginning' })
  let left = COUNT
  for await (const _ of consumer.records()) if (--left === 0) break
}

async function list(...args: string[]): Promise<string> {
  const common = ['--bootstrap', cluster.bootstrap, '--command-config', propertiesOf('admin')]
  return (await succeed(OTTLA, ['client', 'list', ...args, ...common])).output.toString()
}

{
  await using admin = await connect('admin')
  await createTopics(
    admin,
    [...NAMES, 'web'].map((name) => ({ name, partitions: 3, replicationFactor: 3 })),
  )
  const types = ['topic', 'group', 'transactionalId']
  await createAcls(
    admin,
    [...NAMES, 'web'].flatMap((name) => types.map((type) => aclOf(`${name} allow all ${type} ${name}`))),
  )
}
for (const [name, { roundTrip }] of Object.entries(LIBRARIES)) await roundTrip(name)
const posted = await fetch(`http://${cluster.broker(1).bootstrap}/topics/web/records`, {
  method: 'POST',
  headers: { authorization: `Basic ${btoa(`web:${PASSWORD}`)}`, 'content-type': 'application/json' },
  body: '{"value":1}',
})
assert.ok(posted.ok, await posted.text())
{
  await using stranger = await connect('stranger')
  await using producer = new Producer(stranger)
  await assert.rejects(producer.send('java', { value: 'x' }))
}

process.stdout.write(await list())
const { clients, completeSinceMs }: ClientList = JSON.parse(await list('--json'))
const byUser = new Map(clients.map((client) => [client.principal.replace('User:', ''), client]))
assert.deepEqual(
  clients.map(({ principal }) => principal.replace('User:', '')).sort(),
  [...NAMES, 'stranger', 'web'].sort(),
)
for (const [name, expected] of Object.entries(LIBRARIES)) {
  const { clientId, library, connections, activities } = byUser.get(name)!
  const [read, write] = activities.toSorted((a, b) => a.kind.localeCompare(b.kind))
  const writes = [write!.acks, write!.isIdempotent && 'idempotent', write!.isTransactional && 'transactional']
  assert.deepEqual(
    [clientId, library?.name, writes.filter(Boolean).join(' '), read!.groups, connections, activities.length],
    [name, expected.library, expected.writes, [name], 0, 2],
  )
  const shares = [write!, read!].map(({ bytes }) => bytes / (COUNT * SIZE))
  process.stdout.write(
    `${name}: written and read, as a share of the values' bytes: ${shares.map((one) => one.toFixed(4))}\n`,
  )
  for (const share of shares) assert.ok(Math.abs(share - 1) <= 0.05, name)
}
assert.equal(byUser.get('web')!.clientId, 'ottla-gateway')
assert.match(byUser.get('stranger')!.errors[0]!.error, /AUTHORIZATION_FAILED/)

await cluster.broker(2).stop()
assert.match(await list(), /This list is incomplete.\nBroker 2 stopped/)
await cluster.restart(2)
process.stdout.write(await list('--topic', 'aiokafka'))
const restarted: ClientList = JSON.parse(await list('--json'))
assert.deepEqual(restarted.gaps[0], { broker: 2, reason: 'started', untilMs: restarted.completeSinceMs })
assert.ok(restarted.completeSinceMs! > completeSinceMs!)
assert.equal(restarted.clients.filter(({ clientId }) => NAMES.includes(clientId)).length, NAMES.length)
