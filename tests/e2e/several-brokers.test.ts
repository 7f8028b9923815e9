/** Tests `ottla start --brokers 3`: three processes that form one cluster. Any of them may be killed. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { issued, selfSigned } from '@ottla/base/testing/certificates.ts'
import { httpGet } from '@ottla/broker/testing/http-get.ts'
import { type Client, openClient } from '@ottla/client'
import { createTopics, describeCluster, describeTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { storeSettings } from '../support/secured-broker.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const directory = new TempDirectory('several')
after(() => directory[Symbol.dispose]())

const BROKERS = ['--brokers', '3']
const TOPIC = 't'
/** The number of records that are sent concurrently before their results are awaited. */
const TOGETHER = 20

test('a killed broker is restarted, no acknowledged record is lost, and SIGTERM stops all brokers', async () => {
  await using cluster = await BrokerProcess.start({ dataDir: directory.of('killed'), args: BROKERS })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  await createTopic(client)
  await using producer = new Producer(client)
  const sent = await produce(producer, [], () => false)
  const { leader } = await partitionOf(client)
  process.kill(await pidOf(cluster, leader), 'SIGKILL')
  await produce(producer, sent, async () => (await partitionOf(client)).leader === leader)
  await produce(producer, sent, async () => (await partitionOf(client)).isr.length < 3)
  assert.deepEqual(await readValues(client, TOPIC), sent)
  const { brokers } = await describeCluster(client)
  assert.deepEqual(
    brokers.map(({ host, port }) => `${host}:${port}`).toSorted(),
    cluster.bootstrap.split(',').toSorted(),
  )
  // A process's output closes only when all processes that inherited it have exited, including the brokers.
  assert.deepEqual(await cluster.stop(), { exitCode: 0, signal: null })
})

test('all brokers exit with the supervisor, and their data can be reopened in single-process and multi-process mode', async () => {
  const dataDir = directory.of('first')
  const sent = await whileRunning({ dataDir, args: BROKERS }, async (client) => {
    await createTopic(client)
    await using producer = new Producer(client)
    return await produce(producer, [], () => false)
  })
  for (const args of [[...BROKERS, '--in-process'], BROKERS]) {
    assert.deepEqual(await whileRunning({ dataDir, args }, (client) => readValues(client, TOPIC)), sent)
  }
  await assert.rejects(BrokerProcess.start({ dataDir }), { exitCode: 1, errors: /Start them together with --brokers/ })
})

test('a startup failure is reported once, with the same exit code as for a single broker', async () => {
  const start = (...args: string[]) =>
    BrokerProcess.start({ dataDir: directory.of('refused'), args: [...BROKERS, ...args] })
  await assert.rejects(start('--set', 'num.partitions=many'), { exitCode: 2, errors: /^ottla: .*num\.partitions.*\n$/ })
  await assert.rejects(start('--set', 'node.id=7'), { exitCode: 2, errors: /^ottla: .*node\.id.*\n$/ })
})

test("the supervisor's console port keeps working after the CA has been replaced dynamically", async (t) => {
  const [old, renewed] = ['old', 'new'].map((name) => {
    const ca = selfSigned(`${name} CA`)
    const { key, chain } = issued('broker', { issuer: ca })
    return {
      ca: ca.chain,
      keyStore: directory.write(`${name}.pem`, [key, chain]),
      trustStore: directory.write(`${name}-ca.pem`, [ca.chain]),
    }
  })
  const settings = ['listeners=SSL://127.0.0.1:0', 'inter.broker.listener.name=SSL', ...storeSettings(old!)]
  const args = ['--brokers', '2', ...settings.flatMap((setting) => ['--set', setting])]
  await using cluster = await BrokerProcess.start({ dataDir: directory.of('rotated'), listen: null, args })
  const announcement = () => cluster.logLines.find((line) => line.includes('The web console'))
  await waitUntil('the address of the console', () => announcement() !== undefined)
  const port = /http:\/\/127\.0\.0\.1:(\d+)/.exec(announcement()!)?.[1]
  if (port === undefined) return t.skip('The console port is in use')
  const cas = old!.ca + renewed!.ca
  await using client = await openClient({ bootstrap: cluster.bootstrap, ssl: { ca: cas } })
  const steps = [
    ['truststore', directory.write('both.pem', [cas])],
    ['keystore', renewed!.keyStore],
    ['truststore', renewed!.trustStore],
  ]
  for (const [store, value] of steps) {
    const changes = [{ name: `listener.name.ssl.ssl.${store}.location`, value: value!, operation: 'set' as const }]
    for (const name of ['1', '2']) {
      const [outcome] = await incrementalAlterConfigs(client, [{ resource: { type: 'broker', name }, changes }])
      assert.equal(outcome!.error, null)
    }
  }
  assert.equal((await httpGet(Number(port), '/api/v1/topics')).body, '[]')
  await cluster.stop()
})

/** Runs `use` against a new cluster, and then kills the supervisor process. */
async function whileRunning<Result>(
  options: { readonly dataDir: string; readonly args: readonly string[] },
  use: (client: Client) => Promise<Result>,
): Promise<Result> {
  await using cluster = await BrokerProcess.start(options)
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  return await use(client)
}

async function createTopic(client: Client): Promise<void> {
  const [created] = await createTopics(client, [{ name: TOPIC, partitions: 1, replicationFactor: 3 }])
  assert.equal(created?.error, null)
}

async function partitionOf(client: Client) {
  const [topic] = await describeTopics(client, [TOPIC])
  return topic!.partitions[0]!
}

/**
 * Sends at least one round of numbered records, and continues while `more` is true. Returns the acknowledged values.
 */
async function produce(producer: Producer, sent: string[], more: () => boolean | Promise<boolean>): Promise<string[]> {
  do {
    const values = Array.from({ length: TOGETHER }, (_, i) => String(sent.length + i))
    await Promise.all(values.map((value) => producer.send(TOPIC, { value, partition: 0 })))
    sent.push(...values)
  } while (await more())
  return sent
}

/** Returns a broker's pid from the log. */
async function pidOf(cluster: BrokerProcess, id: number): Promise<number> {
  for (let count = BROKERS.length; ; count++) {
    const logged = (await cluster.logLinesFrom(0, count))
      .map((line) => JSON.parse(line))
      .findLast((line) => line.process === `broker-${id}` && line.pid !== undefined)
    if (logged !== undefined) return logged.pid
  }
}
