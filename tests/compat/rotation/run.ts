/**
 * Replaces the CA and all certificates of three brokers with Kafka's `kafka-configs.sh`, under load, and then restarts
 * the brokers. Broker 1 gets PKCS#12 stores, broker 2 JKS, and broker 3 inline PEM. Both listeners require client
 * certificates. Needs Java, Maven, openssl, kcat and etcd.
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { NodeNetwork } from '@ottla/base/network'
import { testClientTls } from '@ottla/base/testing/certificates.ts'
import { securedNetwork } from '@ottla/base/tls'
import { httpGetOn } from '@ottla/broker/testing/http-get.ts'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { runKafkaTool, type ToolResult } from '../../support/apache-kafka.ts'
import { BrokerCluster, untilIsr } from '../../support/broker-cluster.ts'
import { CertificateAuthority, type CertifiedKey } from '../../support/certificates.ts'
import { reservePorts } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { storeSettings, writeKeyStore } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { HANG_MS, outlast } from '../../support/wait-until.ts'
import { KAFKA_TOOLS } from '../tools/kafka-tools.ts'
import { JavaConsumer, JavaProducer } from './java-load.ts'
import { type Settings, STORE_PASSWORD, StoreFiles } from './store-files.ts'

process.setMaxListeners(0)

const IDS = [1, 2, 3]
const TOPIC = 'load'
/** The pause between two rounds of new connections. */
const VISIT_MS = 500

using directory = new TempDirectory('rotation')
using oldCa = await CertificateAuthority.make()
using newCa = await CertificateAuthority.make()
const text = (path: string): string => readFileSync(path, 'utf8')
const bothCas = directory.write('both.pem', [text(oldCa.cert), text(newCa.cert)])
const ports = await reservePorts(3 * IDS.length)
const [clientPort, internalPort, addedPort] = [0, 1, 2].map((i) => (id: number) => ports[3 * (id - 1) + i]!)
const listenersOf = (id: number) => `CLIENT://127.0.0.1:${clientPort!(id)},INTERNAL://127.0.0.1:${internalPort!(id)}`

const oldStores: string[] = []
for (const id of IDS) oldStores.push(writeKeyStore(directory, `old-${id}`, await oldCa.certify(`broker-${id}`)))
await using cluster = await BrokerCluster.start({
  brokers: IDS.length,
  listen: () => null,
  settings: [
    'listener.security.protocol.map=CLIENT:SSL,INTERNAL:SSL',
    'inter.broker.listener.name=INTERNAL',
    'ssl.client.auth=required',
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users=User:CN=app',
    'offsets.topic.num.partitions=3',
  ],
  args: (id) =>
    [
      `listeners=${listenersOf(id)}`,
      ...storeSettings({ keyStore: oldStores[id - 1]!, trustStore: oldCa.cert }),
    ].flatMap((setting) => ['--set', setting]),
})
const { bootstrap } = cluster

/** An application's certificate, with the CAs that it trusts. */
interface Application extends CertifiedKey {
  readonly trusted: string
  /** The path of its settings for Kafka's tools. */
  readonly properties: string
}

async function application(name: string, issuer: CertificateAuthority, trusted: string): Promise<Application> {
  const certified = await issuer.certify('app')
  const stores = storeSettings({ keyStore: writeKeyStore(directory, name, certified), trustStore: trusted })
  return {
    ...certified,
    trusted,
    properties: directory.write(`${name}.properties`, ['security.protocol=SSL', ...stores]),
  }
}

const oldApp = await application('old-app', oldCa, bothCas)
const newApp = await application('new-app', newCa, bothCas)
/** The application as which the operator and each new connection act. */
let current = oldApp

function open({ key, cert, trusted }: Application): Promise<Client> {
  return openClient({ bootstrap, ssl: { key: text(key), cert: text(cert), ca: text(trusted) } })
}

function kafkaConfigs(id: number, ...args: string[]): Promise<ToolResult> {
  const where = ['--bootstrap-server', bootstrap, '--command-config', current.properties]
  const entity = ['--entity-type', 'brokers', '--entity-name', String(id)]
  return runKafkaTool(KAFKA_TOOLS['kafka-configs'], [...where, ...entity, ...args], { timeoutMs: HANG_MS })
}

/** Sets the stores of both listeners. Inline PEM needs a file, because it has several lines. */
function setStores(id: number, stores: Settings): Promise<ToolResult> {
  const lines = ['client', 'internal'].flatMap((listener) =>
    Object.entries(stores).map(([name, value]) => `listener.name.${listener}.${name}=${value.replaceAll('\n', '\\n')}`),
  )
  if (id !== 3) return kafkaConfigs(id, '--alter', '--add-config', lines.join(','))
  return kafkaConfigs(id, '--alter', '--add-config-file', directory.write('change.properties', lines))
}

function ok({ code, stdout, stderr }: ToolResult): string {
  assert.equal(code, 0, stdout + stderr)
  return stdout
}

async function onEachBroker(what: string, stores: (id: number) => Promise<Settings>): Promise<void> {
  for (const id of IDS) ok(await setStores(id, await stores(id)))
  console.log(`ok: ${what}`)
}

const acknowledged: string[] = []
let visits = 0

/**
 * Opens new connections to a broker with our client, with librdkafka, and through the schema registry, which connects
 * to the brokers.
 */
async function visit(): Promise<void> {
  const [app, round] = [current, visits++]
  await using client = await open(app)
  await using producer = new Producer(client)
  await producer.send(TOPIC, { value: `ottla.${round}`, partition: round % IDS.length })
  const tls = [`ssl.ca.location=${app.trusted}`, `ssl.certificate.location=${app.cert}`, `ssl.key.location=${app.key}`]
  const settings = ['security.protocol=ssl', 'enable.idempotence=true', ...tls].flatMap((one) => ['-X', one])
  const kcat = await succeed('kcat', ['-P', '-b', bootstrap, '-t', TOPIC, ...settings], { input: `kcat.${round}\n` })
  assert.equal(kcat.errors, '')
  acknowledged.push(`ottla.${round}`, `kcat.${round}`)
  const identity = { key: text(app.key), chain: text(app.cert) }
  const network = securedNetwork(new NodeNetwork(), testClientTls(identity, { identity, trusted: text(app.trusted) }))
  const port = clientPort!(IDS[round % IDS.length]!)
  const { status, body } = await httpGetOn(network, { port, path: '/registry/subjects' })
  assert.equal(status, 200, body)
}

/** Runs the step while new connections keep arriving. */
async function underVisits(step: () => Promise<void>): Promise<void> {
  let isDone = false
  const visiting = async (): Promise<void> => {
    while (!isDone) await Promise.all([visit(), outlast(VISIT_MS)])
  }
  await Promise.all([visiting(), step().finally(() => (isDone = true))])
}

{
  await using client = await open(oldApp)
  const configs = { 'min.insync.replicas': '2' }
  await createTopics(client, [{ name: TOPIC, partitions: IDS.length, replicationFactor: IDS.length, configs }])
}
const files = new StoreFiles(directory)
const newKeys = new Map<number, Settings>()
for (const id of IDS) newKeys.set(id, await files.keyStore(id, await newCa.certify(`broker-${id}`)))
const load = (name: string, app: Application, ...more: string[]) => ({
  bootstrap,
  topic: TOPIC,
  properties: directory.write(`${name}.properties`, [text(app.properties), ...more]),
})

// Kafka's verifiable producer does not retry by default, so it reports even a transient error.
await using oldProducer = await JavaProducer.start(1, load('old-producer', oldApp))
await underVisits(async () => {
  ok(await setStores(1, await files.trustStore(1, [oldCa.cert, newCa.cert])))
  const early = await setStores(1, newKeys.get(1)!)
  assert.match(early.stdout + early.stderr, /broker \d would reject the certificate/)
  const wrong = await setStores(2, { ...newKeys.get(2)!, 'ssl.keystore.password': 'mistyped' })
  assert.match(wrong.stdout + wrong.stderr, /InvalidRequestException.*password/)
  console.log('ok: a certificate that the other brokers do not trust yet, and a wrong password, are refused')
  await onEachBroker('every broker trusts both CAs', (id) => files.trustStore(id, [oldCa.cert, newCa.cert]))
})
const retrying = ['retries=2147483647', 'enable.idempotence=true']
await using newProducer = await JavaProducer.start(2, load('new-producer', newApp, ...retrying))
await using consumer = await JavaConsumer.start(load('consumer', newApp))
await underVisits(() => onEachBroker('every broker has a certificate of the new CA', async (id) => newKeys.get(id)!))
acknowledged.push(...(await oldProducer.stop()))
current = await application('newest-app', newCa, newCa.cert)
// The truststore files of brokers 1 and 2 keep their paths, so these two only reload them.
await underVisits(() => onEachBroker('every broker trusts only the new CA', (id) => files.trustStore(id, [newCa.cert])))
const complaints = cluster.logs
  .split('\n')
  .filter((line) => /\b(warn|error)\b/i.test(line) && /tls|listener/i.test(line))
assert.deepEqual(complaints, [])
await assert.rejects(open(oldApp))

const added = `listeners=[${listenersOf(1)},ADDED://127.0.0.1:${addedPort!(1)}]`
const mapped = 'listener.security.protocol.map=[CLIENT:SSL,INTERNAL:SSL,ADDED:PLAINTEXT]'
const anonymous = () => openClient({ bootstrap: `127.0.0.1:${addedPort!(1)}` }).then((client) => client.close())
ok(await kafkaConfigs(1, '--alter', '--add-config', `${added},${mapped},listener.name.added.max.connections=10`))
await anonymous()
ok(await kafkaConfigs(1, '--alter', '--delete-config', 'listeners,listener.security.protocol.map'))
await assert.rejects(anonymous())
console.log('ok: a listener is added and removed')

for (const path of oldStores) rmSync(path)
for (const id of IDS) {
  await cluster.broker(id).stop()
  await cluster.restart(id)
  await using client = await open(current)
  await untilIsr(client, TOPIC, IDS)
}
for (const _ of IDS) await visit()
await assert.rejects(open(oldApp))
console.log('ok: after a rolling restart without the old keys, the new CA is trusted and the old one is not')

const described = ok(await kafkaConfigs(1, '--describe')) + ok(await kafkaConfigs(3, '--describe', '--all'))
assert.match(described, /listener\.name\.client\.ssl\.keystore\.password=null sensitive=true/)
for (const secret of [STORE_PASSWORD, 'mistyped', newKeys.get(3)!['ssl.keystore.key']!.split('\n')[2]!])
  assert.ok(!(described + cluster.logs).includes(secret), 'A secret is described or logged')
console.log('ok: no secret is described or logged')

acknowledged.push(...(await newProducer.stop()))
await using client = await open(current)
assert.deepEqual((await readValues(client, TOPIC)).toSorted(), acknowledged.toSorted())
await consumer.untilConsumed(acknowledged.length)
console.log(
  `ok: ${acknowledged.length} records and ${visits} rounds of new connections, without an error, a loss or a duplicate`,
)
