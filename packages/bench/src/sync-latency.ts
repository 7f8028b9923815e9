/**
 * Prints the latency of `acks=all` and a broker's throughput in records per second, by partition count and by the disk's fsync
 * latency. Each request has a record of 100 bytes for each partition.
 *
 *   scripts/node26 packages/bench/src/sync-latency.ts [--partitions 1,10,100,1000,10000] [--sync-ms 0,2,10] [--rate 10] [--seconds 10]
 *                                                     [--brokers ottla,no-journal,kafka-synced,kafka] [--single RATE]
 *                                                     [--steady 5,10,20] [--value-bytes 1000] [--replicas 1] [--data DIR]
 *
 * | broker         | what it is                                                                            |
 * | -------------- | ------------------------------------------------------------------------------------- |
 * | `ottla`        | Ottla with default settings                                                           |
 * | `no-journal`   | Ottla with log.journal=false                                                          |
 * | `earlier`      | the version of Ottla whose command is in OTTLA_EARLIER. Measured only if it is named  |
 * | `kafka-synced` | Apache Kafka with flush.messages=1, which fsyncs before it responds, as Ottla does    |
 * | `kafka`        | Apache Kafka's defaults. It does not fsync, so only one fsync latency is measured     |
 *
 * p50 and p99 are measured at `--rate` requests per second, from each request's due time. A broker that cannot sustain twice that rate is
 * measured at half of its maximum rate, shown in the last column. Throughput is measured on eight connections with one request in flight
 * each. If a request takes more than two seconds, or eight concurrent requests take more than four seconds, requests are sent one at a time
 * and no p99 is reported.
 *
 * With `--single RATE` each request has one record for one of the partitions, and there are RATE requests per second across all
 * partitions, so the CPU load is the same for any partition count. Each partition has a connection; there are at least
 * `SINGLE_CONNECTIONS_MIN`.
 *
 * With `--steady` the load runs at each of the given rates in MB per second, for `--seconds` each. A request has a record of
 * `--value-bytes` for each of 100 partitions, and the requests cycle through all partitions.
 *
 * With `--replicas N` there are N Ottla brokers on the same disk, and the first leads all partitions.
 *
 * `--sync-ms` is added to the disk's own fsync latency. If this added latency dominates, other load on the machine does not affect the
 * results. One broker per fsync latency serves all partition counts, with a topic for each. The whole table takes about 20 minutes.
 *
 * Apache Kafka has one open file and two memory-mapped files per partition: for 10,000 partitions `ulimit -Hn` must be above 12,000.
 * Creating that many partitions takes Kafka several minutes.
 */
import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { NodeDisk } from '@ottla/base/disk'
import { type Client, listOffsets, openClient, retryRequest } from '@ottla/client'
import { createPartitions, createTopics, describeTopics, type Outcome } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
import { ApacheKafka } from '../../../tests/support/apache-kafka.ts'
import { BrokerProcess } from '../../../tests/support/broker-process.ts'
import { CommandError, numberOf, runCommand, runGenerator } from './child.ts'
import { produceErrorAt, produceFrame, produceToEachFrame } from './frames.ts'
import { buildGenerators, type Generators, programOf } from './generators.ts'
import { loadDirectory } from './paths.ts'
import { commandOf } from './systems/ottla.ts'

const VALUE_BYTES = 100
const COMPILE_MS_MAX = 60_000
const CREATE_MS_MAX = 120_000
/** The timeout for all partitions to have a leader. Apache Kafka takes minutes to open the logs of 10,000 partitions. */
const LEADERS_MS_MAX = 600_000
/** Partitions are created in batches, because Apache Kafka rejects a request that generates more than 10,000 metadata records. */
const PARTITIONS_PER_REQUEST = 5000
/** The generator's request timeout (paced-produce.c). */
const REQUEST_MS_MAX = 30_000
/** The number of initial requests. Only the last request is measured, because the earlier ones include directory fsyncs. */
const FIRST_REQUESTS = 5
const TIMEOUTS_MAX = 2
const WARM_UP_SECONDS = 1
/** The duration of the throughput measurement. */
const FULL_SECONDS = 4
const SLOW_MS = 2000
/** The minimum connection count with `--single`, so that runs with 1 to 1,000 partitions use the same number of connections. */
const SINGLE_CONNECTIONS_MIN = 1000
/** With `--single`: the number of warm-up requests per connection. */
const SINGLE_WARM_UP_REQUESTS = 3
const STEADY_PARTITIONS_PER_REQUEST = 100

interface LiveBroker extends AsyncDisposable {
  readonly bootstrap: string
}
type Wrapper = Readonly<Record<string, string>>

const BROKERS = {
  ottla: { start: (slowness: Wrapper) => startOttla('ottla', slowness), configs: {} },
  'no-journal': {
    start: (slowness: Wrapper) => startOttla('ottla', slowness, ['--set', 'log.journal=false']),
    configs: {},
  },
  earlier: { start: (slowness: Wrapper) => startOttla('earlier', slowness), configs: {} },
  'kafka-synced': { start: startKafka, configs: { 'flush.messages': '1' } },
  kafka: { start: startKafka, configs: {} },
} as const
type BrokerName = keyof typeof BROKERS

const { values } = parseArgs({
  options: {
    partitions: { type: 'string', default: '1,10,100,1000,10000' },
    'sync-ms': { type: 'string', default: '0,2,10' },
    rate: { type: 'string', default: '10' },
    single: { type: 'string' },
    steady: { type: 'string' },
    'value-bytes': { type: 'string', default: '1000' },
    replicas: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '10' },
    brokers: { type: 'string', default: 'ottla,no-journal,kafka-synced,kafka' },
    data: { type: 'string', default: tmpdir() },
  },
})
const names = values.brokers.split(',').map(brokerNamed)
const replicas = Array.from({ length: Number(values.replicas) }, (_, i) => i + 1)
const disk = new NodeDisk()
const directory = `${values.data}/ottla-sync-latency-${process.pid}`
const dataDir = `${directory}/data`
disk.makeDirectory(directory)
try {
  const generators = await buildGenerators(disk, directory)
  const library = `${directory}/slow-disk.so`
  const sources = ['-shared', '-fPIC', '-o', library, `${loadDirectory}slow-disk.c`, '-ldl']
  await runCommand('cc', sources, { timeoutMs: COMPILE_MS_MAX })
  const rates = values.steady === undefined ? ' records/s  requests/s' : '      MB/s'
  console.log(`sync ms  broker        partitions    p50 ms    p99 ms ${rates}`)
  for (const [index, syncMs] of values['sync-ms'].split(',').entries()) {
    const slowness = { LD_PRELOAD: library, SLOW_DIRECTORY: dataDir, SLOW_MS: syncMs }
    const due = names.filter((name) => name !== 'kafka' || index === 0)
    for (const name of due) await measureBroker(name, { syncMs, generators, slowness: syncMs === '0' ? {} : slowness })
  }
} finally {
  await disk.removeTree(directory)
}

interface Conditions {
  readonly syncMs: string
  readonly generators: Generators
  readonly slowness: Wrapper
}

/** Benchmarks one broker, and prints a result line for each partition count. */
async function measureBroker(name: BrokerName, { syncMs, generators, slowness }: Conditions): Promise<void> {
  disk.makeDirectory(dataDir)
  try {
    await using broker = await BROKERS[name].start(slowness)
    for (const partitions of values.partitions.split(',').map(Number)) {
      const cell = { broker, generators, partitions, configs: BROKERS[name].configs }
      for (const measured of measurementsOf(cell)) {
        // Continue with the rest of the table after a failure.
        const cells = await measured().catch((error: Error) => [`   not measured: ${error.message.split('\n')[0]}`])
        console.log(syncMs.padStart(7), '', name.padEnd(12), `${partitions}`.padStart(11), ...cells)
      }
    }
  } finally {
    await disk.removeTree(dataDir)
  }
}

interface Cell {
  readonly broker: LiveBroker
  readonly generators: Generators
  readonly partitions: number
  readonly configs: Readonly<Record<string, string>>
}

/** Returns one measurement for each output line. */
function measurementsOf(cell: Cell): (() => Promise<string[]>)[] {
  const { steady, single } = values
  if (steady === undefined) return [() => (single === undefined ? measure(cell) : measureSingle(cell, Number(single)))]
  return steady
    .split(',')
    .map((rate, index) => () => measureSteady(cell, { megabytes: Number(rate), isFirst: index === 0 }))
}

async function measure({ broker, generators, partitions, configs }: Cell): Promise<string[]> {
  const topic = `each-${partitions}`
  await createTopic(broker, { name: topic, partitions, configs })
  const frames = produceToEachFrame({ topic, partitions, valueBytes: VALUE_BYTES })
  const run = loadOf({ broker, generators, topic, frames })
  const one = async (): Promise<number | null> => {
    const result = await run('paced-produce', { c: 1, r: 1, w: 0, t: 1 }).catch(nullOnTimeout)
    return result && numberOf(result, 'acknowledged.p50')
  }
  const singleMs = await lastOf(one)
  if (singleMs === null) return [`>${REQUEST_MS_MAX}`.padStart(9)]
  const full = singleMs > SLOW_MS ? null : await run('raw-produce', { c: 8, w: WARM_UP_SECONDS, t: FULL_SECONDS })
  const requestsPerSecond = full === null ? 0 : numberOf(full, 'requests') / numberOf(full, 'seconds')
  if (requestsPerSecond === 0) {
    return [milliseconds(singleMs), '–'.padStart(9), rounded((1000 * partitions) / singleMs)]
  }
  const rate = Math.min(Number(values.rate), requestsPerSecond / 2, 500 / singleMs)
  const paced = await run('paced-produce', { c: 1, r: rate, w: WARM_UP_SECONDS, t: Number(values.seconds) })
  const isLess = rate < Number(values.rate)
  const [p50, p99] = ['p50', 'p99'].map((name) => milliseconds(numberOf(paced, `acknowledged.${name}`)))
  return [p50!, p99!, rounded(requestsPerSecond * partitions), ...(isLess ? [rate.toFixed(1).padStart(11)] : [])]
}

async function measureSingle({ broker, generators, partitions, configs }: Cell, rate: number): Promise<string[]> {
  const topic = `single-${partitions}`
  await createTopic(broker, { name: topic, partitions, configs })
  const record = { topic, acks: -1, recordCount: 1, valueBytes: VALUE_BYTES, timestampMs: 0 } as const
  const frames = Array.from({ length: partitions }, (_, partition) => produceFrame({ ...record, partition }))
  const run = loadOf({ broker, generators, topic, frames: Buffer.concat(frames) })
  const connections = Math.max(SINGLE_CONNECTIONS_MIN, partitions)
  // The first record of a partition also fsyncs its directory, which takes seconds for all partitions on a slow disk.
  await run('paced-produce', { c: connections, r: rate, w: 0, t: Math.ceil(connections / rate) })
  const warmUpSeconds = Math.ceil((SINGLE_WARM_UP_REQUESTS * connections) / rate)
  const paced = await run('paced-produce', { c: connections, r: rate, w: warmUpSeconds, t: Number(values.seconds) })
  return ['p50', 'p99'].map((name) => milliseconds(numberOf(paced, `acknowledged.${name}`)))
}

async function measureSteady(
  { broker, generators, partitions, configs }: Cell,
  { megabytes, isFirst }: { readonly megabytes: number; readonly isFirst: boolean },
): Promise<string[]> {
  const [topic, valueBytes] = [`steady-${partitions}`, Number(values['value-bytes'])]
  const each = Math.min(partitions, STEADY_PARTITIONS_PER_REQUEST)
  const connections = Math.floor(partitions / each)
  const frames = Array.from({ length: connections }, (_, index) =>
    produceToEachFrame({ topic, partitions: each, valueBytes, firstPartition: index * each }),
  )
  const run = loadOf({ broker, generators, topic, frames: Buffer.concat(frames) })
  if (isFirst) {
    await createTopic(broker, { name: topic, partitions, configs })
    // The first record of a partition also fsyncs its directory, so it is not timed.
    const t = Math.ceil(partitions / 500)
    await run('paced-produce', { c: connections, r: connections / t, w: 0, t })
  }
  const r = (megabytes * 1e6) / (each * valueBytes)
  const paced = await run('paced-produce', { c: connections, r, w: WARM_UP_SECONDS, t: Number(values.seconds) })
  return [...['p50', 'p99'].map((name) => milliseconds(numberOf(paced, `acknowledged.${name}`))), rounded(megabytes)]
}

/** Runs a generator that sends these requests for the topic. */
function loadOf(target: { broker: LiveBroker; generators: Generators; topic: string; frames: Buffer }) {
  const { broker, generators, topic, frames } = target
  const file = `${directory}/frames`
  disk.replaceFile(file, frames)
  const argv = ['-b', broker.bootstrap, '-f', file, '-e', `${produceErrorAt(topic)}`]
  return async (program: 'paced-produce' | 'raw-produce', load: Readonly<Record<string, number>>) => {
    const flagArgs = Object.entries(load).flatMap(([flag, value]) => [`-${flag}`, `${value}`])
    const timeoutMs = 1000 * (load['t']! + load['w']!) + 2 * REQUEST_MS_MAX
    return await runGenerator(programOf(generators, program), [...argv, ...flagArgs], { timeoutMs })
  }
}

/** Creates the topic, and resolves when every partition has a leader. */
async function createTopic(
  { bootstrap }: LiveBroker,
  { partitions, ...topic }: { readonly name: string; readonly partitions: number; readonly configs: Wrapper },
): Promise<void> {
  await using client = await openClient({ bootstrap })
  const timeoutMs = CREATE_MS_MAX
  let total = Math.min(partitions, PARTITIONS_PER_REQUEST)
  const configs = { ...topic.configs, 'min.insync.replicas': `${replicas.length}` }
  const assignments = Array.from({ length: total }, () => replicas)
  throwIfRejected(await createTopics(client, [{ name: topic.name, configs, assignments }], { timeoutMs }))
  while (total < partitions) {
    total = Math.min(partitions, total + PARTITIONS_PER_REQUEST)
    throwIfRejected(await createPartitions(client, [{ name: topic.name, total }], { timeoutMs }))
  }
  await untilLed(client, topic.name, partitions)
}

function throwIfRejected([outcome]: readonly Outcome[]): void {
  if (outcome!.error !== null) throw outcome!.error
}

/**
 * Waits until every leader responds to ListOffsets. Kafka creates partitions before the broker receives their metadata, and Metadata names
 * a leader before that leader has opened its log. A leader responds to ListOffsets only once its log is open.
 */
async function untilLed(client: Client, topic: string, partitions: number): Promise<void> {
  const listed = async (): Promise<void> => {
    const [found] = await describeTopics(client, [topic])
    const led = found!.partitions.filter(({ leader }) => leader >= 0).length
    if (led < partitions) throw new ProtocolError('LEADER_NOT_AVAILABLE', `Only ${led} of ${partitions} have a leader`)
  }
  await retryRequest(client, listed, { timeoutMs: LEADERS_MS_MAX })
  const ends = Array.from({ length: partitions }, (_, partition) => ({ topic, partition, at: 'end' as const }))
  await listOffsets(client, ends, { timeoutMs: LEADERS_MS_MAX })
}

/** Returns the latency of the last initial request, in ms, or null if requests time out. */
async function lastOf(one: () => Promise<number | null>): Promise<number | null> {
  let last: number | null = null
  for (let i = 0, timeouts = 0; i < FIRST_REQUESTS && timeouts < TIMEOUTS_MAX; i++) {
    last = await one()
    if (last === null) timeouts++
  }
  return last
}

/** Returns null if the generator timed out or the broker returned REQUEST_TIMED_OUT (7), and rethrows any other error. */
function nullOnTimeout(error: unknown): null {
  if (error instanceof CommandError && /answers did not come|with error 7$/.test(error.message)) return null
  throw error
}

function rounded(value: number): string {
  return Math.round(value).toLocaleString('en').padStart(10)
}

function milliseconds(value: number): string {
  return value.toFixed(1).padStart(9)
}

async function startOttla(
  version: 'ottla' | 'earlier',
  slowness: Wrapper,
  settings: string[] = [],
): Promise<LiveBroker> {
  const variables = Object.entries(slowness).map(([name, value]) => `${name}=${value}`)
  const wrapper = variables.length > 0 ? ['env', ...variables] : []
  const args = ['--brokers', `${replicas.length}`, ...settings, '--log-level', 'warn']
  const broker = await BrokerProcess.start({ dataDir, wrapper, ottla: commandOf(version), args })
  return { bootstrap: broker.bootstrap.split(',')[0]!, [Symbol.asyncDispose]: () => broker[Symbol.asyncDispose]() }
}

async function startKafka(environment: Wrapper): Promise<LiveBroker> {
  return await ApacheKafka.start({ directory: dataDir, environment })
}

function brokerNamed(text: string): BrokerName {
  if (text in BROKERS) return text as BrokerName
  throw new Error(`Cannot use --brokers ${text}: the valid names are ${Object.keys(BROKERS).join(', ')}`)
}
