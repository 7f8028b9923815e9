/**
 * Transaction benchmarks: the throughput of transactional producers, and the latency of a single-message transaction. The baseline is the
 * same producers without transactions, which wait for acknowledgements at the same points. With Ottla's client, the two modes alternate
 * within one benchmark.
 */
import { NODE26 } from '../../../../tests/support/processes.ts'
import { numberOf, runGenerator } from '../child.ts'
import { programOf } from '../generators.ts'
import { latencyMs, readLatencies } from '../latency-histogram.ts'
import { sourceFile } from '../paths.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import type { Durability } from '../systems/system-under-test.ts'

interface Load {
  readonly messages: number
  readonly producers: number
  readonly partitions: number
  /** Whether to run the non-transactional baseline, in which producers flush instead of committing. */
  readonly flushes?: boolean
}

const BYTES = 100
const SECONDS = { full: 3, quick: 1 }
const RUN_MS_MAX = 120_000
const LOADS: readonly Load[] = [
  { messages: 1_000, producers: 10, partitions: 6 },
  { messages: 1_000, producers: 10, partitions: 6, flushes: true },
  { messages: 1_000, producers: 1, partitions: 6 },
  { messages: 1, producers: 1, partitions: 1 },
  { messages: 1, producers: 1, partitions: 1, flushes: true },
]

export function transactionsGroup(): Group {
  const rows = [
    ...LOADS.flatMap((load) => (['cached', 'synced'] as const).map((durability) => row(load, durability))),
    clientRow({ messages: 1_000, producers: 10, partitions: 6 }),
    clientRow({ messages: 1_000, producers: 1, partitions: 6 }),
    clientRow({ messages: 1, producers: 1, partitions: 1 }),
  ]
  return { name: 'transactions', hasBroker: true, rows }
}

function row(load: Load, durability: Durability): Row {
  const { producers, partitions, flushes = false } = load
  const kind = flushes ? 'transactions left out, flushes' : 'transactions'
  return {
    name: `${kind} of ${sizeText(load)}`,
    metrics: [{ name: 'messages/s' }, { name: 'committed p50 ms' }, { name: 'committed p99 ms' }],
    durability,
    partitions,
    needs: 'transactions',
    quick: durability === 'synced' && producers !== 1,
    run: async (run) => await measure(run, load),
  }
}

function sizeText({ messages, producers }: Load): string {
  const of = messages === 1 ? '1 message' : `${messages} messages`
  return `${of} of ${BYTES} B, ${producers} producer${producers === 1 ? '' : 's'}`
}

function clientRow(load: Load): Row {
  const share = { name: 'share of the rate without', ...(load.producers === 1 ? {} : { target: { atLeast: 0.8 } }) }
  return {
    name: `transactions by our client of ${sizeText(load)}`,
    metrics: [
      { name: 'messages/s' },
      { name: 'without messages/s' },
      share,
      { name: 'committed p50 ms' },
      { name: 'without p50 ms' },
    ],
    durability: 'synced',
    partitions: load.partitions,
    quick: true,
    run: async (run) => await measureClient(run, load),
  }
}

async function measureClient(run: RowRun, { messages, producers }: Load): Promise<Outcome> {
  const where = ['--bootstrap', run.bootstrap, '--topic', run.topic]
  const numbers = { messages, producers, bytes: BYTES, turns: run.quick ? 3 : 5 }
  const options = Object.entries(numbers).flatMap(([name, value]) => [`--${name}`, `${value}`])
  const argv = [sourceFile('load/client-transactions.ts'), ...where, ...options]
  const result = await runGenerator(NODE26, argv, { timeoutMs: RUN_MS_MAX })
  const written = numberOf(result, 'messages')
  return {
    metrics: {
      'messages/s': numberOf(result, 'with.rate'),
      'without messages/s': numberOf(result, 'without.rate'),
      'share of the rate without': numberOf(result, 'share'),
      'committed p50 ms': numberOf(result, 'with.p50Ms'),
      'without p50 ms': numberOf(result, 'without.p50Ms'),
    },
    messages: written,
    bytes: numberOf(result, 'bytes'),
    loadCpuPerMillion: (numberOf(result, 'cpuSeconds') / written) * 1e6,
  }
}

async function measure(run: RowRun, { messages, producers, partitions, flushes = false }: Load): Promise<Outcome> {
  const samples = `${run.directory}/${run.topic}.latencies`
  const where = ['-b', run.bootstrap, '-t', run.topic, '-O', samples]
  const seconds = run.quick ? SECONDS.quick : SECONDS.full
  const numbers = ['-p', partitions, '-n', messages, '-s', BYTES, '-T', seconds, '-P', producers]
  const program = programOf(run.generators, 'transactions')
  const argv = [...where, ...numbers.map(String), ...(flushes ? ['-F'] : [])]
  const result = await runGenerator(program, argv, { timeoutMs: RUN_MS_MAX })
  const latencies = readLatencies(run.ports.disk, samples)
  const written = numberOf(result, 'messages')
  return {
    metrics: {
      'messages/s': written / numberOf(result, 'seconds'),
      'committed p50 ms': latencyMs(latencies, 50),
      'committed p99 ms': latencyMs(latencies, 99),
    },
    messages: written,
    bytes: written * BYTES,
    latencies,
    loadCpuPerMillion: (numberOf(result, 'cpuSeconds') / written) * 1e6,
  }
}
