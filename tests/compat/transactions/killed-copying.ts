/**
 * Runs rounds of transactional copying while processes are killed. In each round, records are written to a topic that
 * an application copies, and one or two of the following are killed at random times: the application, a partition
 * leader, the group coordinator, or the transaction coordinator. The committed output must then equal the input, in
 * order.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { seededRandom } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { decodeTransactionRecord, isPrepared } from '@ottla/broker/testing/internals.ts'
import { type Client, listOffsets, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readTopic } from '@ottla/client/testing/whole-topic.ts'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { reservePorts } from '../../support/ports.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { Copier, type CopierProgram } from './copiers.ts'
import { type Application, type Kill, RandomKills } from './random-kills.ts'
import { Reading } from './reading.ts'

const BROKERS = 3
const PARTITIONS = 3
const RECORDS = 150
/** The number of records per batch to one partition. */
const BATCH = 10
/** The interval between two batches. */
const PAUSE_MS = 50
/** The timeout for the copy to complete. It only guards against hangs. */
const COPIED_MS_MAX = 90_000
const SETTINGS = [
  'group.initial.rebalance.delay.ms=0',
  'group.consumer.min.session.timeout.ms=1000',
  'group.consumer.session.timeout.ms=3000',
  'group.consumer.min.heartbeat.interval.ms=200',
  'group.consumer.heartbeat.interval.ms=500',
  'min.insync.replicas=2',
  'offsets.topic.num.partitions=6',
  'transaction.state.log.num.partitions=6',
]
const SOURCE = 'source'

const TOPIC = '__transaction_state'

export interface KilledCopyingOptions {
  readonly rounds: number
  /** Starts new rounds for this long, regardless of `rounds`. */
  readonly minutes?: number
  readonly seed: number
  /** The kinds of victims to kill. An empty list means all kinds. */
  readonly only?: readonly string[]
  /** Receives one line per round. */
  readonly onProgress?: (line: string) => void
}

export interface KilledCopying {
  readonly records: number
  readonly kills: readonly Kill[]
  readonly transactions: readonly TransactionTimes[]
  /** The number of application processes. */
  readonly processes: number
  /** The error messages that the application printed. */
  readonly events: readonly string[]
}

/** Whether a transaction was open at the time of the kill. */
export function isInTransaction({ atMs }: Kill, { transactions }: Pick<KilledCopying, 'transactions'>): boolean {
  return transactions.some(({ startMs, endMs }) => startMs <= atMs && atMs <= endMs)
}

/** The processes and topics of one test run. */
interface Fixture {
  readonly client: Client
  readonly applications: readonly Application[]
  /** The source topic, and the output topic of each application. */
  readonly topics: readonly string[]
  readonly kills: RandomKills
}

/**
 * The first program copies the source, and each later program copies the previous program's output. Throws if a round
 * produces wrong output; the error names the file with the logs of all processes.
 */
export async function copyUnderKills(
  programs: readonly CopierProgram[],
  options: KilledCopyingOptions,
): Promise<KilledCopying> {
  const { seed, only = [] } = options
  const commands = await Promise.all(programs.map((program) => program.ready()))
  await using cluster = await startCluster()
  const { bootstrap } = cluster
  await using client = await openClient({ bootstrap, backoff: { firstMs: 20, maxMs: 200 }, requestTimeoutMs: 5_000 })
  const topics = [SOURCE, ...programs.map(({ name }) => `copy-${name}`)]
  const created = topics.map((name) => ({ name, partitions: PARTITIONS, replicationFactor: BROKERS }))
  for (const { error } of await createTopics(client, created)) assert.equal(error, null)
  await using stack = new AsyncDisposableStack()
  const applications = commands.map(({ before, after = [] }, i) => {
    const name = `copier-${programs[i]!.name}`
    return { name, copier: stack.use(new Copier([...before, bootstrap, topics[i]!, topics[i + 1]!, name, ...after])) }
  })
  const random = seededRandom(seed)
  const kills = new RandomKills({ only, topics, partitions: PARTITIONS, client, cluster, applications, random })
  try {
    return await copyRounds({ client, applications, topics, kills }, options)
  } catch (cause) {
    const path = join(tmpdir(), `kills-${programs.map(({ name }) => name).join('-')}-${seed}.log`)
    const events = applications.flatMap(({ copier }) => copier.events)
    writeFileSync(path, [...kills.log, await endsOf(client, topics), ...events, cluster.logs].join('\n'))
    throw new Error(`The copy with seed ${seed} is wrong: ${cause}\nIts log is ${path}`, { cause })
  }
}

async function startCluster(): Promise<BrokerCluster> {
  const ports = await reservePorts(BROKERS)
  return await BrokerCluster.start({
    brokers: BROKERS,
    settings: SETTINGS,
    listen: (id) => `127.0.0.1:${ports[id - 1]}`,
  })
}

async function copyRounds(fixture: Fixture, options: KilledCopyingOptions): Promise<KilledCopying> {
  const { client, applications, topics, kills } = fixture
  const { rounds, minutes, onProgress = () => {} } = options
  const readings = topics.map((topic) => new Reading(client, topic, PARTITIONS))
  await using producer = new Producer(client)
  // The first kills must wait until the applications are processing records.
  await write(producer, { round: 0, records: BATCH })
  await untilCopied(readings, BATCH)
  const endMs = performance.now() + (minutes ?? 0) * 60_000
  let round = 0
  while (minutes === undefined ? round < rounds : performance.now() < endMs) {
    round++
    const beganMs = performance.now()
    await Promise.all([write(producer, { round, records: RECORDS }), kills.some()])
    const restartedMs = performance.now()
    await untilCopied(readings, BATCH + round * RECORDS)
    const [all, rest] = [beganMs, restartedMs].map((ms) => (performance.now() - ms).toFixed())
    const line = `round ${round}: ${all} ms, the last ${rest} of them without kills; ${kills.inRound()}`
    kills.log.push(line)
    onProgress(line)
  }
  // New consumers must read the same records as the consumers that ran during the kills.
  const [input, ...copies] = topics.map((topic) => new Reading(client, topic, PARTITIONS))
  await untilCopied([input!, ...copies], BATCH + round * RECORDS)
  for (const copy of copies) assert.deepEqual(copy.values, input!.values)
  const transactions = await Promise.all(applications.map(({ name }) => transactionTimes(client, name)))
  return {
    records: input!.count,
    kills: kills.done,
    transactions: transactions.flat(),
    processes: applications.reduce((sum, { copier }) => sum + copier.starts, 0),
    events: applications.flatMap(({ copier }) => copier.events),
  }
}

async function untilCopied(readings: readonly Reading[], records: number): Promise<void> {
  const check = async () => {
    for (const copy of readings.slice(1)) copy.assertFollows(readings[0]!)
    const counts = readings.map(({ count }) => count)
    return counts.every((count) => count === records)
      ? { found: true }
      : { missing: `the topics contain ${counts} of ${records} records` }
  }
  await waitUntil('all records to be copied', check, { timeoutMs: COPIED_MS_MAX })
}

/** The last stable offsets, at which open transactions block consumers. */
async function endsOf(client: Client, topics: readonly string[]): Promise<string> {
  const partitions = topics.flatMap((topic) =>
    Array.from({ length: PARTITIONS }, (_, partition) => ({ topic, partition, at: 'end' as const })),
  )
  const ends = await Promise.all(
    (['read_uncommitted', 'read_committed'] as const).map((isolation) =>
      listOffsets(client, partitions, { isolation }),
    ),
  ).catch((error: unknown) => String(error))
  return JSON.stringify(ends)
}

async function write(producer: Producer, { round, records }: { round: number; records: number }): Promise<void> {
  const sent: Promise<unknown>[] = []
  for (let first = 0; first < records; first += BATCH) {
    const partition = (first / BATCH) % PARTITIONS
    const batch = Array.from({ length: BATCH }, (_, i) => ({ partition, value: `${round}.${first + i}` }))
    sent.push(producer.sendBatch(SOURCE, batch))
    await systemTimers.sleep(PAUSE_MS)
  }
  await Promise.all(sent)
}

/** The times of a transaction, in ms since the Unix epoch, according to the coordinators' clocks. */
interface TransactionTimes {
  /** The time at which the first partition was added to the transaction. */
  readonly startMs: number
  /** The time at which the decision to end the transaction was stored. */
  readonly endMs: number
  readonly isCommitted: boolean
}

/**
 * Reads the start, end and outcome of transactions from the coordinator's log. The log has a record of each
 * transaction's commit or abort decision, but may lack records of its start and completion. Returns the ended
 * transactions of one transactional id, in order.
 */
async function transactionTimes(client: Client, transactionalId: string): Promise<TransactionTimes[]> {
  const ended: TransactionTimes[] = []
  for (const { key, value } of await readTopic(client, TOPIC)) {
    const decoded = key === null ? null : decodeTransactionRecord({ key, value })
    if (decoded?.transactionalId !== transactionalId || decoded.transaction === null) continue
    const { state, updatedMs, startMs } = decoded.transaction
    if (!isPrepared(decoded.transaction)) continue
    ended.push({ startMs, endMs: updatedMs, isCommitted: state === 'PrepareCommit' })
  }
  return ended
}
