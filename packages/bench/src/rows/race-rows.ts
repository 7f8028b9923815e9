/**
 * Compares Ottla's client with other JavaScript clients on the same broker. Each workload runs with every client in turn, so that the
 * clients alternate. These benchmarks run only on request: `npm run bench -- --only race`.
 */
import { NODE26 } from '../../../../tests/support/processes.ts'
import { numberOf, runGenerator } from '../child.ts'
import { programOf } from '../generators.ts'
import { sourceFile } from '../paths.ts'
import { FOREIGN_RACERS, type Racer } from '../race/racers.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'

interface Workload {
  /** How `load/race-load.ts` sends the records; undefined if it reads them. */
  readonly produce?: 'singly' | 'in batches'
  readonly bytes: number
  readonly codec: 'none' | 'lz4'
}

const RACERS: readonly Racer[] = ['ottla', ...FOREIGN_RACERS]
const PARTITIONS = 6
const PRODUCE_SECONDS = { full: 5, quick: 2 }
/** The number of messages to consume, which is about what the fastest client reads in two seconds. */
const MESSAGES = { small: 5_000_000, large: 1_000_000 }
const QUICK_SHARE = 0.2
const SMALL_BYTES = 100
const LARGE_BYTES = 1024
const RUN_MS_MAX = 120_000
const MEGABYTE = 1e6

export function raceGroup(): Group {
  const workloads = (['singly', 'in batches', undefined] as const).flatMap((produce) =>
    [SMALL_BYTES, LARGE_BYTES].flatMap((bytes) =>
      (['none', 'lz4'] as const).map((codec) => ({ bytes, codec, ...(produce === undefined ? {} : { produce }) })),
    ),
  )
  const rows = workloads.flatMap((load) => RACERS.filter((racer) => can(racer, load)).map((racer) => row(racer, load)))
  return { name: 'race', hasBroker: true, isByName: true, rows }
}

/** Whether the client supports the workload. kafka-ts cannot compress the records that it produces. */
function can(racer: Racer, { produce, codec }: Workload): boolean {
  return racer !== 'kafka-ts' || produce === undefined || codec === 'none'
}

function row(racer: Racer, load: Workload): Row {
  const { produce, bytes, codec } = load
  const what = `${bytes === LARGE_BYTES ? '1 KB' : `${bytes} B`}, ${codec === 'none' ? 'not compressed' : codec}`
  return {
    name: `race: ${racer} ${produce === undefined ? 'reads' : 'writes'} ${produce ?? 'record by record'}, ${what}`,
    metrics: ['messages/s', 'client CPU s/M', 'client peak MB'].map((name) => ({ name, required: null })),
    durability: 'cached',
    partitions: PARTITIONS,
    systems: ['ottla'],
    quick: false,
    ...(racer === 'ottla' ? {} : { needs: racer }),
    ...(produce === undefined ? { prepare: async (run: RowRun) => await fill(run, load) } : {}),
    run: async (run) => await race(run, racer, load),
  }
}

function messagesOf({ bytes }: Workload, { quick }: RowRun): number {
  return (bytes === LARGE_BYTES ? MESSAGES.large : MESSAGES.small) * (quick ? QUICK_SHARE : 1)
}

/** Populates the topic. The same producer is used for every client, so that all clients consume identical records. */
async function fill(run: RowRun, load: Workload): Promise<void> {
  const argv = argumentsOf(run, 'ottla', load)
  await runGenerator(NODE26, [...argv, '--fill'], { timeoutMs: RUN_MS_MAX })
}

async function race(run: RowRun, racer: Racer, load: Workload): Promise<Outcome> {
  const { produce } = load
  const act = produce === undefined ? [] : ['--produce', produce]
  const result = await runGenerator(NODE26, [...argumentsOf(run, racer, load), ...act], { timeoutMs: RUN_MS_MAX })
  const messages = numberOf(result, 'messages')
  const cpuPerMillion = (numberOf(result, 'cpuSeconds') / messages) * 1e6
  const metrics = {
    'messages/s': messages / numberOf(result, 'seconds'),
    'client CPU s/M': cpuPerMillion,
    'client peak MB': numberOf(result, 'peakBytes') / MEGABYTE,
  }
  const all = numberOf(result, 'allMessages')
  return { metrics, messages: all, bytes: all * load.bytes, loadCpuPerMillion: null }
}

function argumentsOf(run: RowRun, racer: Racer, load: Workload): string[] {
  const { bootstrap, topic, generators, quick } = run
  const { bytes, codec } = load
  const seconds = quick ? PRODUCE_SECONDS.quick : PRODUCE_SECONDS.full
  const modules = racer === 'ottla' ? {} : { modules: programOf(generators, racer) }
  const numbers = { partitions: PARTITIONS, bytes, codec, seconds, messages: messagesOf(load, run) }
  const options = { client: racer, bootstrap, topic, ...numbers, ...modules }
  return [
    sourceFile('load/race-load.ts'),
    ...Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]),
  ]
}
