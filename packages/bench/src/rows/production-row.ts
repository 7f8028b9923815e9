/**
 * The production-like workload: three brokers with TLS for clients and replication, many producers with small batches, and several
 * consumer groups that each read all records. The result is the highest rate at which the p99 from producer to consumer stays below a
 * limit. Each system has its default durability, so Ottla waits for fsync and Apache Kafka does not. load/production.c generates the load.
 */
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { numberOf, runCommand } from '../child.ts'
import { batchOfValues, encodeProduce, produceErrorAt } from '../frames.ts'
import { GeneratorSession } from '../generator-session.ts'
import { programOf } from '../generators.ts'
import { valuesOf } from '../load/race/values.ts'
import { sampleProcess } from '../process-sample.ts'
import { type Step, searchRate } from '../rate-search.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import { SYSTEM_NAMES } from '../systems/all.ts'
import { assignmentsOf, BROKER_IDS, missingEtcd, startThreeBrokers } from '../systems/three-brokers.ts'
import { createTls, type ListeningBroker, type Tls } from '../systems/tls.ts'
import { propertyArgs } from './librdkafka-load.ts'

interface MeasuredStep extends Step {
  readonly p50Ms: number
  readonly brokersCpuPerMillion: number
  readonly loadCpuPerMillion: number
}

/** The primary metric. It is 0 if no rate meets the latency limit, in which case the other metrics are measured at the lowest rate. */
export const HIGHEST_RATE = 'highest records/s'
export const SEARCH = { rates: Array.from({ length: 10 }, (_, i) => 625 * 2 ** i), p99MsMax: 50 }

const PRODUCERS = 200
const PARTITIONS = 300
const GROUPS = 3
const BATCHES_PER_REQUEST = 5
const RECORDS_PER_BATCH = 2
const VALUE_BYTES = 100
const STEPS = { full: { warmUp: 0.5, seconds: 3, bisections: 3 }, quick: { warmUp: 0.2, seconds: 1, bisections: 1 } }
/** Three processes JIT-compile their code on the same cores, so a full warm-up takes longer than for a single broker. */
const FULL_WARM_UP_FACTOR = 3
const WARM_UP_RATE = 10_000
/** The pause after each warm-up step. It lets the JIT compiler threads catch up, because they get little CPU time under load. */
const WARM_UP_PAUSE_MS = 2000
const REQUIRED = 2
const SYNC_MS_MAX = 120_000

export function productionGroup(): Group {
  const details = ['p99 ms', 'p50 ms', 'brokers CPU s/M', 'brokers resident MB', ...SEARCH.rates.map(curveName)]
  const row: Row = {
    name: `production: ${BROKER_IDS.length} brokers, TLS, ${PRODUCERS} producers, ${PARTITIONS} partitions, fan-out of ${GROUPS}, default durability`,
    metrics: [{ name: HIGHEST_RATE, required: REQUIRED }, ...details.map((name) => ({ name, required: null }))],
    durability: null,
    needs: 'production',
    quick: true,
    obstacle: missingEtcd,
    run: measure,
  }
  return { name: 'production', hasBroker: false, isByName: true, rows: [row] }
}

function curveName(rate: number): string {
  return `p99 at ${rate.toLocaleString('en-US')} records/s ms`
}

async function measure(run: RowRun): Promise<Outcome> {
  await using stack = new AsyncDisposableStack()
  const tls = await createTls(run, stack)
  const brokers = await startThreeBrokers(run, { stack, tls })
  await createTopic(run, brokers[0]!.broker.bootstrap)
  const generator = stack.use(await startGenerator(run, brokers, tls))
  const measureStep = async (rate: number) => await runStep(run, rate, { generator, brokers })
  const { full, quick } = SYSTEM_NAMES[run.system.name].warmUpSeconds
  const endMs = run.ports.clock.monotonicMs() + (run.quick ? quick : full * FULL_WARM_UP_FACTOR) * 1000
  while (run.ports.clock.monotonicMs() < endMs) {
    await measureStep(WARM_UP_RATE)
    await run.ports.timers.sleep(WARM_UP_PAUSE_MS)
  }
  await runCommand('sync', [], { timeoutMs: SYNC_MS_MAX })
  const { bisections } = run.quick ? STEPS.quick : STEPS.full
  const { highest, curve } = await searchRate(measureStep, { ...SEARCH, bisections })
  const step = highest ?? curve[0]!
  const sustained = curve.filter(({ isOverloaded }) => !isOverloaded)
  const metrics = {
    [HIGHEST_RATE]: highest?.rate ?? 0,
    'p99 ms': step.p99Ms,
    'p50 ms': step.p50Ms,
    'brokers CPU s/M': step.brokersCpuPerMillion,
    'brokers resident MB': sumOf(run, brokers, 'residentBytes') / 1e6,
    ...Object.fromEntries(sustained.map(({ rate, p99Ms }) => [curveName(rate), p99Ms])),
  }
  return { metrics, messages: 0, bytes: 0, loadCpuPerMillion: step.loadCpuPerMillion }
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

async function startGenerator(run: RowRun, brokers: readonly ListeningBroker[], tls: Tls): Promise<GeneratorSession> {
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
    ...['-b', brokers.map(({ address }) => address).join(','), '-t', topic, '-p', PARTITIONS],
    ...['-f', path, '-e', produceErrorAt(topic), '-n', BATCHES_PER_REQUEST, '-s', records.length],
    ...['-r', BATCHES_PER_REQUEST * RECORDS_PER_BATCH, '-P', PRODUCERS, '-G', GROUPS, ...propertyArgs(tls.properties)],
  ])
}

async function runStep(
  run: RowRun,
  rate: number,
  { generator, brokers }: { generator: GeneratorSession; brokers: readonly ListeningBroker[] },
): Promise<MeasuredStep> {
  const { warmUp, seconds } = run.quick ? STEPS.quick : STEPS.full
  const before = sumOf(run, brokers, 'cpuSeconds')
  const result = await generator.request(rate, warmUp, seconds)
  const millions = numberOf(result, 'records') / 1e6
  const step = {
    rate,
    p99Ms: numberOf(result, 'latency.p99'),
    p50Ms: numberOf(result, 'latency.p50'),
    isOverloaded: numberOf(result, 'isOverloaded') === 1,
    brokersCpuPerMillion: (sumOf(run, brokers, 'cpuSeconds') - before) / millions,
    loadCpuPerMillion: numberOf(result, 'cpuSeconds') / millions,
  }
  const latency = `p50 ${step.p50Ms.toFixed(1)} ms, p99 ${step.p99Ms.toFixed(1)} ms`
  run.progress(`     ${run.system.name} at ${rate} records/s: ${step.isOverloaded ? 'overloaded' : latency}`)
  return step
}

function sumOf({ ports }: RowRun, brokers: readonly ListeningBroker[], what: 'cpuSeconds' | 'residentBytes'): number {
  return brokers.reduce((sum, { broker }) => sum + (sampleProcess(ports.disk, broker.pid)?.[what] ?? Number.NaN), 0)
}
