/**
 * Migrates a live cluster: `npm run interop -- links [SECONDS] [ottla] [kills]`. The source is Apache Kafka, or with
 * `ottla` another Ottla cluster. With `kills`, brokers are killed with `kill -9` every few seconds, in both clusters if
 * both are Ottla. Topics with all kinds of records are mirrored under load while groups of several clients consume
 * them. Then the mirrors are promoted, and producers and groups continue on the new cluster.
 *
 * Passes if both logs are byte-identical, each group received each record, and read_committed consumers read exactly
 * the committed records.
 */
import assert from 'node:assert/strict'
import { systemTimers } from '@ottla/base/time'
import { type Client, listOffsets, openClient } from '@ottla/client'
import { createTopics, deleteRecords, describeMirrors, listTopics } from '@ottla/client/admin'
import { Fetcher, PartitionPosition } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { ApacheKafka, kafkaJars } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { assertAtLeast, maySkip } from '../../support/least-work.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { PYTHON } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { CONFLUENT, type GroupClient, KAFKAJS, newerClients, OTTLA_848, OTTLA_CLASSIC } from '../groups/clients.ts'
import { MemberProcess } from '../groups/member-process.ts'

const GROUPS_OF_CLIENT = 4
const PARTITIONS = 4
const TOPICS = [
  { name: 'plain', partitions: PARTITIONS },
  { name: 'ledger', partitions: PARTITIONS },
  { name: 'state', partitions: PARTITIONS, configs: { 'cleanup.policy': 'compact' } },
]
/** The number of records that DeleteRecords removes from one source partition. */
const DELETED = 3
/** The least that each topic gets on each cluster, and that each group reads before the migration. */
const RECORDS_MIN = 10
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
const WAIT_MS = 120_000
const TIMES = { sessionTimeoutMs: 10_000, heartbeatMs: 1_000, metadataAgeMs: 1_000 }
/** How long the link runs, so that groups can commit and their offsets can be synced. */
const OFFSET_SYNC_MS = 12_000

const [seconds = '30', ...flags] = process.argv.slice(2)
const isOttla = flags.includes('ottla')
const KILL_EVERY_MS = 4_000
const sleep = (ms: number): Promise<void> => systemTimers.sleep(ms)

/** Produces records, and tracks them by topic in acknowledgement order. */
class Load {
  readonly written = new Map<string, string[]>([
    ['plain', []],
    ['ledger', []],
  ])
  readonly #stop = new AbortController()
  readonly #running: Promise<void>[]
  #next: number

  constructor(client: Client, first: number) {
    this.#next = first
    this.#running = [this.#plain(client), this.#ledger(client, first), this.#state(client)]
  }

  async stop(): Promise<number> {
    this.#stop.abort()
    await Promise.all(this.#running)
    for (const [topic, { length }] of this.written) assertAtLeast(RECORDS_MIN, { [`records in ${topic}`]: length })
    return this.#next
  }

  async #plain(client: Client): Promise<void> {
    await using producers = new AsyncDisposableStack()
    const all = CODECS.map((compression) => producers.use(new Producer(client, { compression })))
    while (!this.#stop.signal.aborted) {
      const producer = all[this.#next % all.length]!
      const values = Array.from({ length: 20 }, () => String(this.#next++))
      await Promise.all(values.map((value) => producer.send('plain', { key: value, value })))
      this.written.get('plain')!.push(...values)
      await sleep(20)
    }
  }

  /** Produces transactional records, and aborts every third transaction. */
  async #ledger(client: Client, first: number): Promise<void> {
    await using producer = new Producer(client, { transactionalId: 'ledger' })
    for (let i = first; !this.#stop.signal.aborted; i++) {
      const values = [`${i} a`, `${i} b`]
      try {
        await producer.transaction(async (transaction) => {
          for (const value of values) await transaction.send('ledger', { key: String(i), value })
          if (i % 3 === 0) throw new Error('aborted on purpose')
        })
        this.written.get('ledger')!.push(...values)
      } catch (error) {
        if (!/on purpose/.test(String(error))) throw error
      }
      await sleep(20)
    }
  }

  async #state(client: Client): Promise<void> {
    await using producer = new Producer(client)
    for (let i = 0; !this.#stop.signal.aborted; i++) {
      await producer.send('state', { key: `key ${i % 50}`, value: i % 7 === 0 ? null : String(i) })
      await sleep(5)
    }
  }
}

class Groups implements AsyncDisposable {
  readonly #processes: { client: GroupClient; process: MemberProcess }[]

  constructor(clients: readonly GroupClient[], bootstrap: string) {
    this.#processes = clients.map((client) => {
      const running = new MemberProcess(client.program(bootstrap))
      for (let i = 0; i < GROUPS_OF_CLIENT; i++) {
        const group = nameOf(client, i)
        const assignor = Object.keys(client.assignors)[0]!
        running.send({ do: 'join', member: group, group, topics: ['plain'], assignor, ...TIMES })
      }
      return { client, process: running }
    })
  }

  /** The records that each group received, in delivery order. */
  get delivered(): Map<string, string[]> {
    const all = new Map<string, string[]>()
    for (const { client, process } of this.#processes) {
      for (let i = 0; i < GROUPS_OF_CLIENT; i++) all.set(nameOf(client, i), [])
      for (const { member, record } of process.deliveries) all.get(member)!.push(record[3])
    }
    return all
  }

  get failures(): string {
    return this.#processes.map(({ process }) => process.failures).join('')
  }

  async leave(): Promise<void> {
    for (const { client, process } of this.#processes)
      for (let i = 0; i < GROUPS_OF_CLIENT; i++) process.send({ do: 'leave', member: nameOf(client, i) })
    await sleep(OFFSET_SYNC_MS)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.#processes) await process[Symbol.asyncDispose]()
  }
}

function nameOf({ name }: GroupClient, i: number): string {
  return `${name.replaceAll(/\W+/g, '-')}-${i}`
}

/** All batches of a partition from `from` to `until`. */
async function batchesOf(client: Client, place: { topic: string; partition: number }, range: [number, number]) {
  const fetcher = new Fetcher(client, { showsControl: true, onOutOfRange: 'beginning' })
  const [offset, untilOffset] = range
  fetcher.add([new PartitionPosition({ ...place, offset, untilOffset })])
  const batches: string[] = []
  for (;;) {
    const batch = await fetcher.next({ ends: true })
    if (batch === undefined) return batches
    batches.push(batch.bytes.toString('base64'))
    fetcher.release(batch)
  }
}

async function compareLogs(source: Client, own: Client, ends: ReadonlyMap<string, number>): Promise<number> {
  let count = 0
  for (const [name, end] of ends) {
    const [topic = '', partition] = name.split(' ')
    const place = { topic, partition: Number(partition) }
    const [start] = await listOffsets(own, [{ ...place, at: 'beginning' }])
    const there = await batchesOf(source, place, [start!.offset, end])
    const here = await batchesOf(own, place, [start!.offset, end])
    assert.deepEqual(here, there, `${name} differs`)
    count += here.length
  }
  return count
}

async function availableClients(): Promise<GroupClient[]> {
  const clients = [OTTLA_848, OTTLA_CLASSIC, KAFKAJS, CONFLUENT]
  const jars = await kafkaJars().catch((error: Error) => {
    if (!maySkip()) throw error
    console.error(`Skipping the Java client: ${error.message}`)
    return null
  })
  const java = jars === null ? [] : newerClients({ python: PYTHON, jars }).filter(({ name }) => name === 'java')
  return [...clients, ...java]
}

/** Waits until all partitions are mirrored, and resolves with their end offsets in the source. */
async function untilCopied(there: Client, here: Client): Promise<Map<string, number>> {
  const topics = (await listTopics(there)).filter(({ isInternal }) => !isInternal)
  const queries = topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition, at: 'end' }) as const),
  )
  const ends = new Map((await listOffsets(there, queries)).map((row) => [`${row.topic} ${row.partition}`, row.offset]))
  const isCopied = async () => {
    const mirrors = await describeMirrors(here)
    const left = mirrors.filter(({ topic, partition, endOffset }) => endOffset < ends.get(`${topic} ${partition}`)!)
    return mirrors.length === ends.size && left.length === 0 ? { found: true } : { missing: JSON.stringify(left) }
  }
  await waitUntil('mirroring to complete', isCopied, { timeoutMs: WAIT_MS })
  return ends
}

async function untilRead(wanted: readonly string[], before: Groups, after: Groups): Promise<void> {
  const left = (): string[] => {
    const [first, second] = [before.delivered, after.delivered]
    return [...first].flatMap(([group, values]) => {
      const all = new Set([...values, ...second.get(group)!])
      const missing = wanted.filter((value) => !all.has(value))
      return missing.length === 0 ? [] : [`${group} lacks ${missing.length}: ${missing.slice(0, 5)}`]
    })
  }
  const isRead = async () =>
    left().length === 0 ? { found: true } : { missing: `${left().join('\n')}\n${after.failures}` }
  await waitUntil('each group to receive each record', isRead, { timeoutMs: WAIT_MS })
  for (const [group, values] of before.delivered) {
    assertAtLeast(RECORDS_MIN, { [`records read by ${group} before the migration`]: values.length })
    const all = [...values, ...after.delivered.get(group)!]
    console.log(`${group}: ${all.length} records, ${all.length - new Set(all).size} of them twice`)
  }
}

async function checkLedger(client: Client, written: readonly string[]): Promise<void> {
  const found = await readValues(client, 'ledger', { isolation: 'read_committed' })
  const lost = written.filter((value) => !found.includes(value))
  assert.deepEqual(
    found.filter((value) => !written.includes(value)),
    [],
  )
  assert.ok(lost.length <= DELETED, `lost: ${lost}`)
  console.log(`${found.length} committed records in transactions; deleted in the source: ${lost.length}`)
}

async function main(): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const directory = new TempDirectory('links')
  stack.defer(() => directory[Symbol.dispose]())
  const from = await startSource(stack, directory)
  const own = stack.use(await BrokerProcess.start({ dataDir: directory.of('own'), args: ['--brokers', '3'] }))
  const there = stack.use(await openClient({ bootstrap: from }))
  const here = stack.use(await openClient({ bootstrap: own.bootstrap }))
  for (const { name, error } of await createTopics(there, TOPICS)) assert.equal(error, null, name)
  const clients = await availableClients()
  const first = new Load(there, 1)
  const before = stack.use(new Groups(clients, from))
  await sleep(5_000)
  await deleteRecords(there, [{ topic: 'ledger', partition: 0, beforeOffset: DELETED }])
  const ottla = ottlaAt(own.bootstrap)
  process.stdout.write(await ottla(['link', 'create', 'move', '--from', from, '--topics', 'plain,ledger,state']))
  const stopKills = flags.includes('kills') ? killBrokers(own) : () => {}
  await sleep(Number(seconds) * 1000)
  stopKills()
  await before.leave()
  const next = await first.stop()
  process.stdout.write(await ottla(['link', 'describe', 'move']))
  const ends = await untilCopied(there, here)
  const batches = await compareLogs(there, here, ends)
  assertAtLeast(RECORDS_MIN, { 'compared batches': batches })
  console.log(`${batches} batches are equal in both clusters`)

  const beganMs = performance.now()
  process.stdout.write(await ottla(['link', 'promote', 'move']))
  console.log(`Writers pause for ${Math.round(performance.now() - beganMs)} ms`)
  const second = new Load(here, next)
  const after = stack.use(new Groups(clients, own.bootstrap))
  await sleep(10_000)
  await second.stop()
  const written = (topic: string): string[] => [...first.written.get(topic)!, ...second.written.get(topic)!]
  await untilRead(written('plain'), before, after)
  await checkLedger(here, written('ledger'))
  console.log('passed')
}

/** Kills brokers in turn with SIGKILL; their supervisor restarts them. Returns a function that stops the kills. */
function killBrokers(cluster: BrokerProcess): () => void {
  const stop = new AbortController()
  const run = async (): Promise<void> => {
    for (let i = 0; !stop.signal.aborted; i++) {
      await sleep(KILL_EVERY_MS)
      const name = `broker-${(i % 3) + 1}`
      const started = cluster.logLines.findLast(
        (line) => line.includes('Started broker process') && line.includes(name),
      )
      const pid = Number(/"pid":(\d+)/.exec(started ?? '')?.[1])
      if (!stop.signal.aborted && pid > 0) process.kill(pid, 'SIGKILL')
    }
  }
  void run()
  return () => stop.abort()
}

/** Starts the source cluster, and resolves with its address. */
async function startSource(stack: AsyncDisposableStack, directory: TempDirectory): Promise<string> {
  if (isOttla) {
    const source = await BrokerProcess.start({ dataDir: directory.of('source'), args: ['--brokers', '3'] })
    if (flags.includes('kills')) stack.defer(killBrokers(source))
    return stack.use(source).bootstrap
  }
  return `127.0.0.1:${stack.use(await ApacheKafka.start({ directory: directory.path })).port}`
}

await main()
process.exit(0)
