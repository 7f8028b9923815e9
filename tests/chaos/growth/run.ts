/**
 * Manual cluster resizing test: under load, a cluster grows from two brokers to four, and shrinks to three. The
 * processes share one etcd. librdkafka and Ottla's client produce with acks=all and consume the records. Prints the
 * duration of each step, whether the throttle was respected, and how balanced the brokers are. Fails if a client
 * received an error or a record is missing.
 *
 * npm run interop -- growth [--megabytes 120] [--throttle 8MB]
 */

import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { type BrokerLoad, type Move, planBalance, readCluster } from '@ottla/balance'
import { systemClock } from '@ottla/base/time'
import { parseRate } from '@ottla/cli/testing/internals.ts'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { type Seen, STEADY_KINDS, SteadyClient } from '../hosts/steady-client.ts'
import { SpreadLoad } from './spread-load.ts'

const { values } = parseArgs({
  options: { megabytes: { type: 'string', default: '120' }, throttle: { type: 'string', default: '8MB' } },
})
const PARTITIONS = 24
const FILL_RECORD_BYTES = 100_000
const EVEN = 0.1
const MEGABYTE = 1_000_000
/** A command that moves replicas is killed after this timeout. */
const RUN_MS_MAX = 600_000

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

/** Rejects if the client received an error, or does not consume exactly the acknowledged records. */
async function finish(client: SteadyClient): Promise<void> {
  const { acked, read, failures } = client
  await client.finish()
  assert.deepEqual(failures, [])
  assertAtLeast(PARTITIONS, { 'acknowledged records of librdkafka': acked.length })
  await waitUntil('the acknowledged records to be consumed', () => read.length >= acked.length)
  const byPartition = (records: readonly Seen[]) =>
    records.toSorted((a, b) => a.partition - b.partition).map(({ partition, number }) => [partition, number])
  assert.deepEqual(byPartition(read), byPartition(acked))
}

async function fill(client: Client, topic: string): Promise<void> {
  await using producer = new Producer(client, { acks: 'all' })
  const value = Buffer.alloc(FILL_RECORD_BYTES, 'x')
  const count = (Number(values.megabytes) * MEGABYTE) / FILL_RECORD_BYTES
  for (let i = 0; i < count; i += PARTITIONS) {
    const records = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, value }))
    await producer.sendBatch(topic, records)
  }
}

async function loadsOf(client: Client): Promise<readonly BrokerLoad[]> {
  return planBalance((await readCluster(client, { signal: new AbortController().signal })).state).before
}

/** The largest deviation from the mean, relative to the mean. */
function unevenness(counts: readonly number[]): number {
  const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length
  return Math.max(...counts.map((count) => Math.abs(count - mean) / mean))
}

async function assertEven(client: Client, ids: readonly number[]): Promise<void> {
  const loads = (await loadsOf(client)).filter(({ broker }) => ids.includes(broker))
  const [bytes, leaders] = [loads.map((load) => load.bytes), loads.map((load) => load.leaders)]
  const shown = loads.map((load) => `${load.broker}: ${(load.bytes / MEGABYTE).toFixed(1)} MB, ${load.leaders} leaders`)
  print(`  ${shown.join('; ')}`)
  const [byBytes, byLeaders] = [unevenness(bytes), unevenness(leaders)]
  print(`  furthest from the mean: bytes ${(byBytes * 100).toFixed(1)} %, leaders ${(byLeaders * 100).toFixed(1)} %`)
  if (byBytes > EVEN || byLeaders > EVEN) throw new Error('The brokers are not balanced')
}

/** Runs a command that moves replicas, and prints how fast each broker received bytes. */
async function move(bootstrap: string, args: readonly string[]): Promise<void> {
  const all = ['cluster', ...args, '--execute', '--throttle', values.throttle, '--json', '--bootstrap', bootstrap]
  const startMs = systemClock.monotonicMs()
  const { output } = await succeed(OTTLA, all, { timeoutMs: RUN_MS_MAX })
  const seconds = (systemClock.monotonicMs() - startMs) / 1000
  const { moves, rounds } = JSON.parse(output.toString()) as { moves: readonly Move[]; rounds: number }
  const into = new Map<number, number>()
  for (const { bytes, from, to } of moves) {
    const added = to.filter((id) => !from.includes(id))
    for (const id of added) into.set(id, (into.get(id) ?? 0) + bytes / added.length)
  }
  const rates = [...into].map(
    ([id, bytes]) => `${id}: ${(bytes / MEGABYTE).toFixed(1)} MB, ${(bytes / MEGABYTE / seconds).toFixed(2)} MB/s`,
  )
  print(`${args.join(' ')}: ${moves.length} moves, rounds ${rounds}, ${seconds.toFixed(1)} s; to ${rates.join('; ')}`)
  assertAtLeast(MEGABYTE, { 'moved bytes': moves.reduce((sum, { bytes }) => sum + bytes, 0) })
  // At the start of each round, the throttle allows a burst of one second's worth of bytes.
  const allowed = parseRate(values.throttle) * 1.1
  if ([...into.values()].some((bytes) => bytes / (seconds + rounds) > allowed)) {
    throw new Error('The replication rate exceeded the throttle')
  }
}

const { skip } = await needs('etcd-server', 'python3-confluent-kafka')
if (skip !== undefined) throw new Error(`Cannot run: ${skip}`)
// Each cluster and load process adds an exit listener to this process.
process.setMaxListeners(0)
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
await using cluster = await BrokerCluster.start({ brokers: 2 })
const { bootstrap } = cluster
await using client = await openClient({ bootstrap })
const assignments = Array.from({ length: PARTITIONS }, (_, i) => (i % 2 === 0 ? [1, 2] : [2, 1]))
const topics = ['filled', 'ours', 'foreign'].map((name) => ({
  name,
  assignments,
  configs: { 'min.insync.replicas': '2' },
}))
for (const { error } of await createTopics(client, topics)) if (error !== null) throw error
await fill(client, 'filled')
print(`Two brokers with ${values.megabytes} MB, throttle ${values.throttle}`)
await using ours = new SpreadLoad(client, { topic: 'ours', partitions: PARTITIONS, recordBytes: 200 })
const librdkafka = STEADY_KINDS.find(({ name }) => name === 'librdkafka')!
await using foreign = new SteadyClient(librdkafka, { bootstrap, topic: 'foreign', partitions: PARTITIONS })
await ours.more(5)
await cluster.add(3)
await cluster.add(4)
await move(bootstrap, ['balance'])
await assertEven(client, [1, 2, 3, 4])
await ours.more(5)
await move(bootstrap, ['drain', '1'])
await assertEven(client, [2, 3, 4])
await cluster.broker(1).stop()
await ours.more(5)
await ours.stop()
const count = ours.acknowledged.flat().length
if (JSON.stringify(ours.read) !== JSON.stringify(ours.acknowledged))
  throw new Error('Ottla’s consumer did not receive all acknowledged records')
print(`Our client: ${count} records acknowledged and read, in order, no error`)
await finish(foreign)
print(`librdkafka: ${foreign.acked.length} records acknowledged and read, in order, no error`)
