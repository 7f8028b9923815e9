/**
 * Measures link throughput: `npm run measure -- links-throughput [GB] [CLASSPATH]`. The source is Apache Kafka with
 * 1 KB records in 8 partitions. The same data is read by a consumer, mirrored by a link, and, if CLASSPATH includes
 * MirrorMaker 2, mirrored by that tool to another Ottla broker. Finally, the idle link is measured.
 */
import { writeFileSync } from 'node:fs'
import { seededRandom } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { type Client, listOffsets, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { ApacheKafka } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { cpuSecondsOf } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const [gigabytes = '2', classPath] = process.argv.slice(2)
const RECORD_BYTES = 1000
const COUNT = (Number(gigabytes) * 1e9) / RECORD_BYTES
const PARTITIONS = Array.from({ length: 8 }, (_, partition) => partition)
const TOPIC = 'load'
const REST_MS = 20_000
const sleep = (ms: number): Promise<void> => systemTimers.sleep(ms)

async function fill(client: Client): Promise<void> {
  const value = Buffer.from(seededRandom('load').bytes(RECORD_BYTES))
  await using producer = new Producer(client)
  for (let sent = 0; sent < COUNT; sent += 10_000) {
    const some = Array.from({ length: 10_000 }, (_, i) => producer.send(TOPIC, { partition: i % 8, value }))
    await Promise.all(some)
  }
}

/** Returns the number of records stored in the cluster. */
async function countAt(client: Client): Promise<number> {
  const ends = await listOffsets(
    client,
    PARTITIONS.map((partition) => ({ topic: TOPIC, partition, at: 'end' as const })),
  )
  return ends.reduce((sum, { offset }) => sum + offset, 0)
}

async function consume(client: Client): Promise<void> {
  const assignments = PARTITIONS.map(
    (partition) => ({ topic: TOPIC, partition, from: 'beginning', until: 'end' }) as const,
  )
  await using reader = await AssignedConsumer.open(client, { assignments })
  let count = 0
  for await (const batch of reader.batches()) count += batch.recordCount
  if (count !== COUNT) throw new Error(`Read ${count} records of ${COUNT}`)
}

/** The CPU time that each process has used so far, by process name. */
type Costs = Readonly<Record<string, () => number>>

const readings = (costs: Costs): number[] => Object.values(costs).map((read) => read())

/** Mirroring is timed from the arrival of the first record to the arrival of the last record. */
async function measure(what: string, costs: Costs, act: () => Promise<void>): Promise<void> {
  const [before, beganMs] = [readings(costs), performance.now()]
  await act()
  const seconds = (performance.now() - beganMs) / 1000
  const used = readings(costs).map((now, i) => `${Object.keys(costs)[i]} ${(now - before[i]!).toFixed(1)} s`)
  const mb = Math.round((COUNT * RECORD_BYTES) / 1e6 / seconds)
  console.log(`${what}: ${seconds.toFixed(1)} s, ${mb} MB/s; CPU: ${used.join(', ')}`)
}

async function untilStarted(client: Client, isAlive: () => boolean): Promise<void> {
  const hasStarted = async (): Promise<boolean> => {
    if ((await countAt(client).catch(() => 0)) > 0) return true
    if (!isAlive()) throw new Error('Mirroring ended before any record was copied')
    return false
  }
  await waitUntil('the first copied record', hasStarted, { timeoutMs: Infinity, intervalMs: 20 })
}

async function untilCopied(client: Client): Promise<void> {
  await waitUntil('the copy', async () => (await countAt(client)) >= COUNT, { timeoutMs: Infinity })
}

async function mirrorMaker(source: ApacheKafka, own: BrokerProcess, directory: TempDirectory): Promise<void> {
  const file = directory.of('mirror.properties')
  const topics = ['offset.storage', 'status.storage', 'config.storage', 'offset-syncs.topic', 'heartbeats.topic']
  const settings = [
    ...['clusters = a, b', `a.bootstrap.servers = ${source.bootstrap}`, `b.bootstrap.servers = ${own.bootstrap}`],
    ...['a->b.enabled = true', `a->b.topics = ${TOPIC}`, 'b->a.enabled = false', 'tasks.max = 8'],
    'replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'replication.factor = 1',
    ...[...topics, 'checkpoints.topic'].map((name) => `${name}.replication.factor = 1`),
  ]
  writeFileSync(file, settings.join('\n'))
  const javaArgs = ['-Xmx2G', '-cp', classPath!, 'org.apache.kafka.connect.mirror.MirrorMaker', file]
  await using child = new Child(['java', ...javaArgs], { stdout: 'ignore', stderr: 'ignore' })
  await using client = await openClient({ bootstrap: own.bootstrap })
  await untilStarted(client, () => child.isRunning)
  const costs = { MirrorMaker: () => cpuSecondsOf(child.pid), ...costsOf(own, source) }
  await measure('MirrorMaker 2', costs, async () => await untilCopied(client))
}

const costsOf = (own: BrokerProcess, source: ApacheKafka): Costs => ({
  broker: () => cpuSecondsOf(own.pid),
  source: () => cpuSecondsOf(source.pid),
})

async function costOfRest(costs: Costs): Promise<string> {
  const before = readings(costs)
  await sleep(REST_MS)
  const used = readings(costs).map((now, i) => Math.round(((now - before[i]!) * 1e6) / REST_MS))
  return Object.keys(costs)
    .map((name, i) => `${name} ${used[i]} ms/s`)
    .join(', ')
}

async function main(): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const directory = new TempDirectory('links')
  stack.defer(() => directory[Symbol.dispose]())
  const source = stack.use(await ApacheKafka.start({ directory: directory.path }))
  const there = stack.use(await openClient({ bootstrap: source.bootstrap }))
  await createTopics(there, [{ name: TOPIC, partitions: PARTITIONS.length }])
  await fill(there)

  const consumer = { consumer: () => process.cpuUsage().user / 1e6 + process.cpuUsage().system / 1e6 }
  const costs = { ...consumer, source: () => cpuSecondsOf(source.pid) }
  for (const round of [1, 2]) await measure(`consumer, round ${round}`, costs, async () => await consume(there))

  if (classPath !== undefined) {
    await using other = await BrokerProcess.start({ dataDir: directory.of('other') })
    await mirrorMaker(source, other, directory)
  }

  const own = stack.use(await BrokerProcess.start({ dataDir: directory.of('own') }))
  const here = stack.use(await openClient({ bootstrap: own.bootstrap }))
  console.log(`Idle CPU without a link: ${await costOfRest(costsOf(own, source))}`)
  await ottlaAt(own.bootstrap)(['link', 'create', 'copy', '--from', source.bootstrap, '--topics', TOPIC])
  await untilStarted(here, () => true)
  await measure('link', costsOf(own, source), async () => await untilCopied(here))
  await sleep(5_000)
  console.log(`Idle CPU with a link: ${await costOfRest(costsOf(own, source))}`)
}

await main()
process.exit(0)
