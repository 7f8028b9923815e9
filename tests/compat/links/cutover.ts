/**
 * Migrates ten times from Apache Kafka with the commands of docs/operate/migration.md:
 * `npm run interop -- links-cutover [MIGRATIONS]`. Both clusters have three brokers, TLS, SCRAM and ACLs, and close
 * idle connections. Each migration runs under load and includes a quiet time. During the first, each Kafka broker
 * restarts, and during the second each Ottla broker.
 *
 * Passes if every promotion ends, each acknowledged record is in the new cluster once, and the group resumes where it
 * stopped. Prints the time from the last acknowledgement in the source to the first in the new cluster.
 */
import assert from 'node:assert/strict'
import { systemClock, systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { createTopics, deleteTopics, setUserCredential } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { ADMIN, MECHANISM, read } from '../../chaos/secured/cluster-files.ts'
import { OperatorShell } from '../../chaos/secured/operator-shell.ts'
import { BROKER_IDS, SecurityFixture } from '../../chaos/secured/security-fixture.ts'
import { untilIsr } from '../../support/broker-cluster.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { manualBlocks } from '../../support/manual-blocks.ts'
import { writeKeyStore } from '../../support/secured-broker.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { startSecuredKafka } from './secured-kafka.ts'

const MIGRATIONS = Number(process.argv[2] ?? 10)
assertAtLeast(1, { migrations: MIGRATIONS })
const IDLE_MS = 6000
/** Kafka and Ottla look for idle connections only now and then. */
const QUIET_MS = 2.5 * IDLE_MS
const BURST_RECORDS = 20
const BURST_INTERVAL_MS = 50
const PASSWORD = 'secret'
const POLL = { intervalMs: 1000, timeoutMs: 180_000 }

/** An application that writes numbered records to a topic, and consumes them in the group `shop`. */
class Shop {
  readonly written: string[] = []
  readonly consumed: string[] = []
  isQuiet = false
  firstAckMs: number | null = null
  lastAckMs = 0
  readonly #stop = new AbortController()
  readonly #kafka: Kafka
  readonly #running: Promise<unknown>

  constructor(brokers: string, topic: string) {
    const sasl = { mechanism: MECHANISM, username: 'shop', password: PASSWORD } as const
    this.#kafka = new Kafka({ brokers, ssl: { ca: read(ca.cert) }, sasl })
    this.#running = Promise.all([this.#produce(topic), this.#consume(topic)])
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#running
    await this.#kafka.close()
  }

  async #produce(topic: string): Promise<void> {
    await using producer = await this.#kafka.producer()
    while (!this.#stop.signal.aborted) {
      if (!this.isQuiet) {
        const values = Array.from({ length: BURST_RECORDS }, () => String(sequence++))
        await Promise.all(values.map((value) => producer.send(topic, { key: value, value })))
        this.written.push(...values)
        this.lastAckMs = systemClock.monotonicMs()
        this.firstAckMs ??= this.lastAckMs
      }
      await systemTimers.sleep(BURST_INTERVAL_MS)
    }
  }

  async #consume(topic: string): Promise<void> {
    const { signal } = this.#stop
    await using consumer = await this.#kafka.consumer({ group: 'shop', topics: [topic], from: 'beginning' })
    await consumer
      .forEach(({ value }) => void this.consumed.push(String(value)), { signal })
      .catch((error: unknown) => assert.ok(signal.aborted, error as Error))
  }
}

const idle = { 'connections.max.idle.ms': String(IDLE_MS) }
using ca = await CertificateAuthority.make()
using shell = new OperatorShell(ca)
const keyStore = writeKeyStore(shell.directory, 'kafka', await ca.certify('kafka'))
/** Kafka's brokers lose this setting when they restart. */
let isOpenWithoutAcls = true
await using kafka = await startSecuredKafka(keyStore, () => ({
  ...idle,
  'allow.everyone.if.no.acl.found': `${isOpenWithoutAcls}`,
}))
isOpenWithoutAcls = false
const replication = ['default.replication.factor=3', 'min.insync.replicas=2']
const settings = [`connections.max.idle.ms=${IDLE_MS}`, 'offsets.topic.num.partitions=3', ...replication]
await using ottla = await SecurityFixture.start(ca, [ca], { settings })
await using there = await openClient({ bootstrap: kafka.bootstrap })
await using here = await ottla.openClient([ca])
const OLD = `-b ${kafka.moreBootstrap} --command-config old.properties`
let sequence = 0

await prepare()
await grantPermissions()
const pausesMs: number[] = []
for (let round = 1; round <= MIGRATIONS; round++) pausesMs.push(await migrate(round))
const seconds = pausesMs.toSorted((a, b) => a - b).map((ms) => (ms / 1000).toFixed(1))
console.log(
  `Passed: ${pausesMs.length} promotions of ${MIGRATIONS} ended. Producers stopped for ${seconds.join(', ')} s`,
)

/** Runs the page's first shell block that contains the text. Only the addresses are replaced. */
async function follow(text: string, flags = ''): Promise<string> {
  const blocks = manualBlocks().filter(
    ({ page, language }) => page === 'docs/operate/migration.md' && language === 'sh',
  )
  const { code } = blocks.find(({ code }) => code.includes(text))!
  const script = code.replaceAll('kafka1:9092', kafka.moreBootstrap).replaceAll('new:9092', ottla.bootstrap)
  const output = await shell.succeed(`${script.trimEnd()} ${flags}`)
  console.log(`$ ${text} ${flags}\n${output}`)
  return output
}

async function prepare(): Promise<void> {
  shell.directory.write('shop.password', [PASSWORD])
  for (const name of ['old', 'new']) shell.writeLogin(name, ADMIN)
  await setUserCredential(there, { user: ADMIN.username, password: ADMIN.password, mechanism: MECHANISM })
  for (const user of ['link', 'shop', 'legacy']) {
    shell.writeLogin(user, { username: user, password: PASSWORD })
    await setUserCredential(there, { user, password: PASSWORD, mechanism: MECHANISM })
  }
  await createInSource('orders', 'payments')
  await waitUntil('the users', async () => (await shell.run(`ottla topic list ${OLD}`)).exitCode === 0, POLL)
  await assert.rejects(shell.succeed(`ottla topic list -b ${kafka.moreBootstrap}`), /The port requires TLS/)
}

async function createInSource(...names: string[]): Promise<void> {
  const topics = names.map((name) => ({ name, partitions: 3, replicationFactor: 3 }))
  for (const { error } of await createTopics(there, topics)) assert.ifError(error)
}

/** Checks the page's commands for a source that allows everyone, and that its warning about step 2 is true. */
async function grantPermissions(): Promise<void> {
  const produce = `echo a | ottla produce orders -b ${kafka.moreBootstrap} --command-config legacy.properties`
  await shell.succeed(`
    ottla acl add User:shop --allow all --topic payments --group billing ${OLD}
    ottla group reset-offsets billing --topic payments --to earliest --execute ${OLD}
    ottla group alter billing --set consumer.session.timeout.ms=55000 ${OLD}`)
  await assert.rejects(follow('link create', '--dry-run'), /topic:payments .* lacks Describe/)
  await follow('acl list')
  assert.match(await follow('link create', '--dry-run'), /would mirror 2 topics.*timeout\.ms is 55000.*legacy/s)
  await shell.succeed(produce)
  await follow("--topic '*'")
  await assert.rejects(shell.succeed(produce), /TOPIC_AUTHORIZATION_FAILED|not authorized/i)
  await shell.succeed(`ottla acl add User:shop --allow all --topic shop --group shop --prefix ${OLD}`)
}

/** Follows steps 4 to 10 for a new topic. Returns how long the producer could not write, in ms. */
async function migrate(round: number): Promise<number> {
  const topic = `shop-${round}`
  await createInSource(topic)
  const before = new Shop(kafka.moreBootstrap, topic)
  await follow('link create')
  await follow('user set')
  const isCopying = async () => new RegExp(`^${topic} +3 +copying`, 'm').test(await follow('link describe'))
  await waitUntil('the mirror', isCopying, POLL)
  if (round <= 2) await restartBrokers(round === 1 ? 'kafka' : 'ottla', topic)
  before.isQuiet = true
  await systemTimers.sleep(QUIET_MS)
  before.isQuiet = false
  await waitUntil('the mirror', isCopying, POLL)
  await before.stop()
  assertAtLeast(BURST_RECORDS, { 'records consumed in the source': before.consumed.length })
  assert.match(await follow('link promote'), new RegExp(`^Promoted ${topic}:`, 'm'))
  const after = new Shop(ottla.bootstrap, topic)
  await waitUntil('a record in the new cluster', () => after.firstAckMs !== null)
  after.isQuiet = true
  const consumed = () => new Set([...before.consumed, ...after.consumed])
  await waitUntil('the consumer', () => consumed().size >= before.written.length + after.written.length, POLL)
  await after.stop()
  assert.deepEqual((await readValues(here, topic)).toSorted(), [...before.written, ...after.written].toSorted())
  assert.deepEqual(new Set(before.consumed).intersection(new Set(after.consumed)), new Set())
  await follow('link verify')
  await deleteTopics(there, round === 1 ? [topic, 'orders', 'payments'] : [topic])
  const pauseMs = after.firstAckMs! - before.lastAckMs
  console.log(`Migration ${round}: ${before.written.length} records, producers stopped for ${Math.round(pauseMs)} ms\n`)
  return pauseMs
}

async function restartBrokers(side: 'kafka' | 'ottla', topic: string): Promise<void> {
  const brokers = side === 'kafka' ? kafka : ottla.brokers
  for (const id of BROKER_IDS) {
    await brokers.broker(id).stop()
    await brokers.restart(id)
    await untilIsr(side === 'kafka' ? there : here, topic, BROKER_IDS, POLL.timeoutMs)
  }
}
