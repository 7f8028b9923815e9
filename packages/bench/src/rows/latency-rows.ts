/**
 * Latency benchmarks: one 1 KB record per millisecond. Latency is measured from the record's scheduled send time until a long-poll fetch
 * receives it.
 *
 * The generator sleeps between records. Busy waiting would take a core from the broker, which would hurt multithreaded brokers more than
 * Ottla. But a sleeping generator wakes up late, by about as much as Ottla's response time. So the project's targets are measured with busy
 * waiting, and only for Ottla.
 */
import { numberOf, runGenerator } from '../child.ts'
import { fetchErrorAt, fetchFrame, fetchOffsetAt, fetchRecordsAt, produceErrorAt, produceFrame } from '../frames.ts'
import { programOf } from '../generators.ts'
import { latencyMs, readLatencies } from '../latency-histogram.ts'
import type { Group, Metric, Outcome, Row, RowRun } from '../row.ts'
import type { Durability } from '../systems/system-under-test.ts'

const RATE = 1000
const VALUE_BYTES = 1024
const SECONDS = { full: { warmUp: 5, run: 20 }, quick: { warmUp: 2, run: 5 } }
const RUN_MS_MAX = 60_000
const PERCENTILES = { 'p50 ms': 50, 'p90 ms': 90, 'p99 ms': 99, 'p99.9 ms': 99.9, 'max ms': 100 }
/** The factor by which Ottla's p99 latency must be lower than that of other brokers. */
const P99_REQUIRED = 2

export function latencyGroup(): Group {
  const promised: Metric[] = [
    { name: 'p99 ms', target: { atMost: 1.5 } },
    { name: 'p50 ms', target: { atMost: 0.2 } },
  ]
  const measured: Metric[] = [{ name: 'p99 ms', required: P99_REQUIRED }, { name: 'p50 ms' }]
  const rows = [
    latencyRow({ acks: 1, durability: 'cached', spins: false }, measured),
    latencyRow({ acks: -1, durability: 'cached', spins: false }, measured),
    latencyRow({ acks: -1, durability: 'synced', spins: false }, measured),
    latencyRow({ acks: 1, durability: 'cached', spins: true }, promised),
  ]
  return { name: 'latency', hasBroker: true, rows }
}

interface Load {
  readonly acks: 1 | -1
  readonly durability: Durability
  readonly spins: boolean
}

function latencyRow(load: Load, metrics: readonly Metric[]): Row {
  const { acks, durability, spins } = load
  return {
    name: `latency of 1 KB at ${RATE}/s, acks=${acks === 1 ? 1 : 'all'}${spins ? ', the generator spinning' : ''}`,
    metrics: [
      ...metrics,
      { name: 'p90 ms' },
      { name: 'p99.9 ms' },
      { name: 'max ms', required: null },
      { name: 'acknowledged p50 ms' },
      { name: 'acknowledged p99 ms' },
      { name: 'sent late p99 ms', required: null },
    ],
    durability,
    partitions: 1,
    needs: 'latency',
    ...(spins ? { systems: ['ottla'] as const } : {}),
    quick: acks === 1 || durability === 'synced',
    run: async (run) => await measureLatency(run, load),
  }
}

/** Measures latency on the first partition of the workload's topic. The bootstrap broker must be its leader. */
export async function measureLatency(run: RowRun, { acks, spins }: Omit<Load, 'durability'>): Promise<Outcome> {
  const { warmUp, run: seconds } = run.quick ? SECONDS.quick : SECONDS.full
  const load = ['-r', `${RATE}`, '-w', `${warmUp}`, '-t', `${seconds}`, ...(spins ? ['-s'] : [])]
  const samples = `${run.directory}/${run.topic}.latencies`
  const argv = ['-b', run.bootstrap, ...writeFrames(run, acks), ...load, '-O', samples]
  const result = await runGenerator(programOf(run.generators, 'latency'), argv, { timeoutMs: RUN_MS_MAX })
  const latencies = readLatencies(run.ports.disk, samples)
  const messages = RATE * (warmUp + seconds)
  return {
    metrics: {
      ...Object.fromEntries(Object.entries(PERCENTILES).map(([name, share]) => [name, latencyMs(latencies, share)])),
      'acknowledged p50 ms': numberOf(result, 'acknowledged.p50'),
      'acknowledged p99 ms': numberOf(result, 'acknowledged.p99'),
      'sent late p99 ms': numberOf(result, 'late.p99'),
    },
    messages,
    bytes: messages * VALUE_BYTES,
    latencies,
    loadCpuPerMillion: null,
  }
}

/** Writes the request frames to files, and returns the generator arguments with their paths and field positions. */
function writeFrames({ topic, directory, ports }: RowRun, acks: 1 | -1): string[] {
  const timestampMs = ports.clock.wallMs()
  const produce = `${directory}/${topic}.produce`
  const fetch = `${directory}/${topic}.fetch`
  ports.disk.replaceFile(
    produce,
    produceFrame({ topic, partition: 0, acks, recordCount: 1, valueBytes: VALUE_BYTES, timestampMs }),
  )
  ports.disk.replaceFile(fetch, fetchFrame(topic))
  const places = ['-o', fetchOffsetAt(topic), '-E', fetchErrorAt(topic), '-R', fetchRecordsAt(topic)]
  return ['-p', produce, '-e', `${produceErrorAt(topic)}`, '-f', fetch, ...places.map(String)]
}
