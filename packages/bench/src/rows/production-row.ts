/**
 * The production-like workload: three brokers with TLS for clients and replication, many producers with small batches, and several
 * consumer groups that each read all records. The result is the brokers' CPU time for a request, and its ratio to a floor
 * (load/replicated-floor.ts), in bursts of several sizes. Each system has its default durability, so Ottla waits for fsync and Apache Kafka
 * does not. load/production.c generates the load.
 */
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { NODE26 } from '../../../../tests/support/processes.ts'
import { numberOf, runCommand } from '../child.ts'
import { batchOfValues, encodeProduce, produceErrorAt } from '../frames.ts'
import { GeneratorSession } from '../generator-session.ts'
import { programOf } from '../generators.ts'
import { valuesOf } from '../load/race/values.ts'
import { sourceFile } from '../paths.ts'
import { cpuSecondsOf } from '../process-cpu.ts'
import { sampleProcess } from '../process-sample.ts'
import type { Group, Metric, Outcome, Row, RowRun } from '../row.ts'
import { summarize } from '../statistics.ts'
import { assignmentsOf, BROKER_IDS, missingEtcd, startThreeBrokers } from '../systems/three-brokers.ts'
import { createTls, type Tls } from '../systems/tls.ts'
import { propertyArgs } from './librdkafka-load.ts'

interface Bursts {
  /** The number of requests in a burst. */
  readonly requests: number
  readonly count: number
}

interface Server {
  readonly pid: number
  readonly address: string
}

/** Three servers and their load generator. */
interface Driven {
  readonly servers: readonly Server[]
  readonly generator: GeneratorSession
}

interface Scene {
  readonly tls: Tls
  readonly stack: AsyncDisposableStack
}

const PRODUCERS = 200
const PARTITIONS = 300
const GROUPS = 3
const BATCHES_PER_REQUEST = 5
const RECORDS_PER_BATCH = 2
const VALUE_BYTES = 100
/** The bursts of one round, each with the project's target for the ratio to the floor. */
export const BURSTS = [
  { requests: 1, count: 100, target: 2 },
  { requests: 60, count: 12, target: 3 },
  { requests: 600, count: 3, target: 2 },
] as const
/** The warm-up ends with small bursts, because code that runs only once in a round is compiled last. */
const WARM_UP: readonly Bursts[] = [
  { requests: 600, count: 10 },
  { requests: 60, count: 100 },
  { requests: 6, count: 500 },
  { requests: 1, count: 2000 },
]
/** A step of the warm-up has at most this many bursts, so that the generator's response does not time out. */
const STEP_BURSTS_MAX = 100
const QUICK_WARM_UP_DIVISOR = 10
const ROUNDS = { full: 5, quick: 1 }
const SYNC_MS_MAX = 120_000
export const RESIDENT = 'brokers resident MB'

export function productionGroup(): Group {
  const metrics = BURSTS.flatMap(({ requests, target }): Metric[] => {
    const { cpu, floor, ratio, noise } = metricNames(requests)
    return [
      { name: cpu },
      { name: floor, required: null },
      { name: ratio, required: null, target: { atMost: target } },
      { name: noise, required: null },
    ]
  })
  const row: Row = {
    name: `production: ${BROKER_IDS.length} brokers, TLS, ${PRODUCERS} producers, ${PARTITIONS} partitions, fan-out of ${GROUPS}, default durability`,
    metrics: [...metrics, { name: RESIDENT, required: null }],
    durability: null,
    needs: 'production',
    quick: true,
    obstacle: missingEtcd,
    run: measure,
  }
  return { name: 'production', hasBroker: false, isByName: true, rows: [row] }
}

export function metricNames(requests: number): Record<'cpu' | 'floor' | 'ratio' | 'noise', string> {
  const bursts = `bursts of ${requests}:`
  return {
    cpu: `${bursts} CPU µs/request`,
    floor: `${bursts} floor µs/request`,
    ratio: `${bursts} against the floor ×`,
    noise: `${bursts} against itself ×`,
  }
}

async function measure(run: RowRun): Promise<Outcome> {
  await using stack = new AsyncDisposableStack()
  const scene = { stack, tls: await createTls(run, stack) }
  const [brokers, floor] = [await startBrokers(run, scene), await startFloor(run, scene)]
  for (const driven of [brokers, floor]) await warmUp(run, driven)
  await runCommand('sync', [], { timeoutMs: SYNC_MS_MAX })
  const metrics: Record<string, number> = {}
  for (const bursts of BURSTS) {
    const rounds: { first: number; floor: number; second: number }[] = []
    const cost = (driven: Driven): Promise<number> => microsecondsPerRequest(run, driven, bursts)
    for (let i = 0; i < (run.quick ? ROUNDS.quick : ROUNDS.full); i++) {
      rounds.push({ first: await cost(brokers), floor: await cost(floor), second: await cost(brokers) })
    }
    const median = (of: (round: (typeof rounds)[number]) => number): number => summarize(rounds.map(of)).median
    const names = metricNames(bursts.requests)
    metrics[names.cpu] = median(({ first, second }) => (first + second) / 2)
    metrics[names.floor] = median(({ floor }) => floor)
    metrics[names.ratio] = median(({ first, floor, second }) => (first + second) / 2 / floor)
    metrics[names.noise] = median(({ first, second }) => Math.max(first / second, second / first))
  }
  metrics[RESIDENT] = sumOf(brokers, (pid) => sampleProcess(run.ports.disk, pid)?.residentBytes ?? Number.NaN) / 1e6
  return { metrics, messages: 0, bytes: 0, loadCpuPerMillion: null }
}

async function warmUp({ quick }: RowRun, { generator }: Driven): Promise<void> {
  for (const { requests, count } of WARM_UP) {
    for (let left = quick ? count / QUICK_WARM_UP_DIVISOR : count; left > 0; left -= STEP_BURSTS_MAX) {
      await generator.request(requests, Math.min(left, STEP_BURSTS_MAX))
    }
  }
}

async function microsecondsPerRequest({ ports }: RowRun, driven: Driven, { requests, count }: Bursts): Promise<number> {
  const cpuSeconds = (): number => sumOf(driven, (pid) => cpuSecondsOf(ports.disk, pid))
  const before = cpuSeconds()
  await driven.generator.request(requests, count)
  return ((cpuSeconds() - before) * 1e6) / (requests * count)
}

function sumOf({ servers }: Driven, of: (pid: number) => number): number {
  return servers.reduce((sum, { pid }) => sum + of(pid), 0)
}

async function startBrokers(run: RowRun, scene: Scene): Promise<Driven> {
  const brokers = await startThreeBrokers(run, scene)
  await createTopic(run, brokers[0]!.broker.bootstrap)
  const servers = brokers.map(({ broker: { pid }, address }) => ({ pid, address }))
  return { servers, generator: scene.stack.use(await startGenerator(run, servers, propertyArgs(scene.tls.properties))) }
}

async function startFloor(run: RowRun, { tls, stack }: Scene): Promise<Driven> {
  const { disk } = run.ports
  const sessions: GeneratorSession[] = []
  for (const id of BROKER_IDS.keys()) {
    const directory = `${run.directory}/${run.topic}-floor-${id}`
    disk.makeDirectory(directory)
    stack.defer(async () => await disk.removeTree(directory))
    const files = ['-d', directory, '-k', tls.keyStore, '-c', tls.ca]
    const argv = [sourceFile('load/replicated-floor.ts'), '-i', id, ...files, '-t', run.topic, '-p', PARTITIONS]
    sessions.push(stack.use(await GeneratorSession.start(NODE26, [...argv, '-r', RECORDS_PER_BATCH])))
  }
  const ports = sessions.map(({ greeting }) => numberOf(greeting, 'port'))
  for (const session of sessions) await session.request(...ports)
  const servers = sessions.map(({ pid }, id) => ({ pid, address: `127.0.0.1:${ports[id]}` }))
  return { servers, generator: stack.use(await startGenerator(run, servers, ['-W', ...propertyArgs(tls.properties)])) }
}

/**
 * Creates the topic, and waits for leader election by writing one record to each partition with a regular producer. This is needed
 * because the load generator does not retry.
 */
async function createTopic({ topic }: RowRun, bootstrap: string): Promise<void> {
  await using client = await openClient({ bootstrap })
  const assignments = assignmentsOf(BROKER_IDS, PARTITIONS)
  const topics = [{ name: topic, assignments, configs: { 'min.insync.replicas': '2' } }]
  for (const { error } of await createTopics(client, topics)) if (error !== null) throw error
  await using producer = new Producer(client, { acks: 'all' })
  await Promise.all(assignments.map((_, partition) => producer.send(topic, { partition, value: Buffer.from('first') })))
}

async function startGenerator(
  run: RowRun,
  servers: readonly Server[],
  options: readonly string[],
): Promise<GeneratorSession> {
  const { topic, directory, ports } = run
  const records = batchOfValues(valuesOf(VALUE_BYTES).slice(0, RECORDS_PER_BATCH), { timestampMs: 0, codec: 'none' })
  const frameCount = PARTITIONS / BATCHES_PER_REQUEST
  // The number of prebuilt requests is a multiple of the broker count, so all partitions in a request have the same leader.
  const frames = Array.from({ length: frameCount }, (_, frame) => {
    const batches = Array.from({ length: BATCHES_PER_REQUEST }, (_, i) => ({ index: frame + i * frameCount, records }))
    return encodeProduce(topic, -1, batches)
  })
  const path = `${directory}/${topic}.frames`
  ports.disk.replaceFile(path, Buffer.concat(frames))
  return await GeneratorSession.start(programOf(run.generators, 'production'), [
    ...['-b', servers.map(({ address }) => address).join(','), '-t', topic, '-p', PARTITIONS],
    ...['-f', path, '-e', produceErrorAt(topic), '-n', BATCHES_PER_REQUEST, '-s', records.length],
    ...['-r', BATCHES_PER_REQUEST * RECORDS_PER_BATCH, '-P', PRODUCERS, '-G', GROUPS, ...options],
  ])
}
