/**
 * Runs old clients with their defaults on Kafka 2.8, the current Kafka and Ottla, and prints the results behind
 * docs/reference/tested-clients.md. Produced records and committed offsets are checked on the broker, because some
 * clients report no error. Fails if a step fails on Ottla, unless the client needs an old message format and the
 * broker's log says so.
 */
import { join } from 'node:path'
import { type Client, openClient } from '@ottla/client'
import { createTopics, listGroupOffsets, listOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { ApacheKafka, mavenJars, TOOL_JVM } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { JAVAC_OPTIONS } from '../../support/java-compiler.ts'
import { run, succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { startZooKeeperKafka } from './zookeeper-kafka.ts'

interface OldClient {
  readonly name: string
  /** The command line, to which the step, the bootstrap address and the topic are appended. */
  readonly command: readonly string[]
  readonly onlyAdministers?: true
  readonly needsOldFormat?: true
}

const RECORDS = 10
/** Most clients retry a rejected request without end, so a step fails when this time is over. */
const STEP_MS_MAX = 30_000
const BUILD = { cwd: import.meta.dirname, timeoutMs: 600_000 }

async function buildClients(directory: TempDirectory): Promise<OldClient[]> {
  const go = directory.of('go')
  await succeed('go', ['build', '-C', 'go', '-o', go, '.'], BUILD)
  await succeed(process.env['OTTLA_OLD_PYTHON'] ?? 'python3.8', ['-m', 'venv', directory.of('venv')], BUILD)
  const python = [directory.of('venv/bin/python'), join(import.meta.dirname, 'old_client.py')]
  await succeed(python[0]!, ['-m', 'pip', 'install', '--only-binary', ':all:', '-r', 'requirements.txt'], BUILD)
  const jarsOf = async (version: string) => join(await mavenJars(version, ['kafka-clients']), '*')
  await succeed(
    'javac',
    [...JAVAC_OPTIONS, '-cp', await jarsOf('1.1.1'), '-d', directory.path, 'OldClient.java'],
    BUILD,
  )
  const java = async (version: string): Promise<OldClient> => ({
    name: `Java ${version}`,
    command: ['java', ...TOOL_JVM, '-cp', `${directory.path}:${await jarsOf(version)}`, 'OldClient'],
  })
  return [
    { name: 'sarama 1.38.1', command: [go, 'sarama'] },
    { name: 'kafka-go 0.4.47', command: [go, 'kafka-go'] },
    { name: "the requests of Terraform's provider", command: [go, 'terraform'], onlyAdministers: true },
    await java('2.0.1'),
    await java('1.1.1'),
    { name: 'librdkafka 1.5.0', command: [...python, 'librdkafka'] },
    { name: 'kafka-python 1.4.7', command: [...python, 'kafka-python'] },
    { name: 'kafka-python 1.4.7, set to Kafka 0.10', command: [...python, 'kafka-python-0.10'], needsOldFormat: true },
  ]
}

/** Returns the names of the steps that fail. */
async function failedSteps(old: OldClient, { client, bootstrap }: { client: Client; bootstrap: string }) {
  const topic = old.name.replaceAll(/\W+/g, '-')
  const [program, ...args] = old.command
  const step = async (name: string) => {
    const finished = await run(program!, [...args, name, bootstrap, topic], { timeoutMs: STEP_MS_MAX })
    const reason = finished.signal === null ? finished.errors.trimEnd().split('\n').at(-1) : 'timed out'
    if (finished.exitCode !== 0) console.error(`${old.name}, ${name}: ${reason}`)
    return finished
  }
  await waitUntil(
    'the topic is created',
    async () => (await createTopics(client, [{ name: topic, partitions: 1, replicationFactor: 1 }]))[0]!.error === null,
  )
  // Kafka publishes a new topic a moment after its creation, and some clients do not retry.
  await client.metadata.find(topic, { timeoutMs: STEP_MS_MAX, autoCreate: false })
  const failed = (await step('admin')).exitCode === 0 ? [] : ['administer']
  if (old.onlyAdministers) return failed
  await step('produce')
  const stored = (await listOffsets(client, [{ topic, partition: 0, at: 'end' }]))[0]!.offset
  if (stored !== RECORDS) failed.push('produce')
  await using producer = new Producer(client)
  for (let count = stored; count < RECORDS; count++) await producer.send(topic, { value: 'v' })
  if (!(await step('consume')).output.includes('consumed')) failed.push('consume')
  const offsets = await listGroupOffsets(client, topic)
  if (offsets[0]?.offset !== RECORDS) failed.push('commit')
  return failed
}

async function column(name: string, clients: readonly OldClient[]): Promise<string[]> {
  console.error(`On ${name}:`)
  using directory = new TempDirectory('old-clients')
  await using stack = new AsyncDisposableStack()
  const ottla = name === 'Ottla' ? stack.use(await BrokerProcess.start({ dataDir: directory.path })) : null
  const settings = { 'offsets.topic.num.partitions': '1', 'log.cleaner.dedupe.buffer.size': '2000000' }
  const kafka =
    name === 'Kafka 4.4'
      ? stack.use(await ApacheKafka.start({ directory: directory.path, jvm: TOOL_JVM, settings }))
      : null
  const bootstrap = (ottla ?? kafka)?.bootstrap ?? (await startZooKeeperKafka(directory.path, stack))
  let client!: Client
  await waitUntil(`${name} accepts clients`, async () => {
    client = await openClient({ bootstrap }).catch(() => client)
    return client !== undefined
  })
  stack.use(client)
  const failures = await Promise.all(clients.map((old) => failedSteps(old, { client, bootstrap })))
  return failures.map((failed, i) => {
    const isExplained = clients[i]!.needsOldFormat && /kafka-python.* is too old/.test(ottla?.printed ?? '')
    if (ottla !== null && failed.length > 0 && !isExplained) process.exitCode = 1
    return failed.length === 0 ? 'works' : `cannot ${failed.join(', ')}`
  })
}

using built = new TempDirectory('old-clients')
const clients = await buildClients(built)
const brokers = process.argv.length > 2 ? process.argv.slice(2) : ['Kafka 2.8', 'Kafka 4.4', 'Ottla']
const columns = []
for (const name of brokers) columns.push(await column(name, clients))
const rows = [
  ['client', ...brokers],
  ['---', ...brokers.map(() => '---')],
]
for (const [i, { name }] of clients.entries()) rows.push([name, ...columns.map((cells) => cells[i]!)])
for (const row of rows) console.log(`| ${row.join(' | ')} |`)
