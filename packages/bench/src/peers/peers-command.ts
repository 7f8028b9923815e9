/**
 * `npm run bench -- peers`: runs the same workloads on Ottla, NATS JetStream, Redis Streams and RabbitMQ streams. These do not speak the
 * Kafka protocol, so each uses its own client, in the Go program in ../../peers. Each server is restarted for each durability level, and
 * runs alone.
 */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { UsageError } from '../arguments.ts'
import { type GeneratorResult, numberOf, runCommand, runGenerator } from '../child.ts'
import { describeMachine } from '../machine.ts'
import { sampleProcess } from '../process-sample.ts'
import { numberText } from '../report.ts'
import { summarize } from '../statistics.ts'
import type { BenchPorts, Durability } from '../systems/system-under-test.ts'
import { type PeerSystem, type Server, SYSTEMS, type SystemName } from './servers.ts'

export const PEERS_USAGE = `Usage: npm run bench -- peers [--repeat N] [--only NAMES] [--data DIR]
  --repeat N    how often each load runs (default 2)
  --only NAMES  systems, separated by commas: ${SYSTEMS.map(({ name }) => name).join(', ')}
  --data DIR    directory for the data; its disk is measured`

interface Sample {
  readonly system: SystemName
  readonly durability: Durability
  readonly metrics: Readonly<Record<string, number>>
}

interface Context {
  readonly ports: BenchPorts
  readonly directory: string
  /** The path of the compiled Go program. */
  readonly program: string
  readonly progress: (line: string) => void
}

const SOURCES = fileURLToPath(new URL('../../peers', import.meta.url))
const BUILD_MS_MAX = 300_000
const RUN_MS_MAX = 120_000
const WARM_UP_SECONDS = 1
const WRITE_SECONDS = 3
const LATENCY_SECONDS = 4
const SIZES = [
  { stream: 'small', bytes: 100, text: '100 B' },
  { stream: 'large', bytes: 1000, text: '1 KB' },
]
const DURABILITIES: readonly Durability[] = ['cached', 'synced']
const MEGABYTE = 1e6

export async function peersCommand(
  argv: readonly string[],
  ports: BenchPorts,
  output: { write: (text: string) => void; progress: (line: string) => void },
): Promise<number> {
  const { systems, repeat, parent } = parsePeersArguments(argv)
  const directory = `${parent}/ottla-peers-${process.pid}`
  ports.disk.makeDirectory(directory)
  try {
    const versions = await Promise.all(systems.map(async (one) => `${one.name}: ${await one.describe()}`))
    const context = { ports, directory, program: `${directory}/peers`, progress: output.progress }
    await runCommand('go', ['build', '-C', SOURCES, '-o', context.program, '.'], { timeoutMs: BUILD_MS_MAX })
    const samples = await measureAll(systems, repeat, context)
    const { cpu, cores, fileSystem } = describeMachine(ports.disk, directory)
    const about = [`${cpu}, ${cores} cores, ${fileSystem}`, ...versions].join('\n')
    output.write(`${about}\n\n${renderPeers(samples)}`)
    return 0
  } finally {
    await ports.disk.removeTree(directory)
  }
}

/** Parses the command-line arguments. Throws UsageError if they are invalid. */
export function parsePeersArguments(argv: readonly string[]) {
  const text = { type: 'string' } as const
  try {
    const { values } = parseArgs({ args: [...argv], options: { repeat: text, only: text, data: text } })
    const names = values.only?.split(',') ?? SYSTEMS.map(({ name }) => name)
    const systems = names.map((name) => SYSTEMS.find((one) => one.name === name))
    const repeat = Number(values.repeat ?? 2)
    if (systems.includes(undefined) || !Number.isInteger(repeat) || repeat < 1) throw new Error('Wrong arguments')
    return { systems: systems.filter((one) => one !== undefined), repeat, parent: values.data ?? '/var/tmp' }
  } catch (error) {
    throw new UsageError(`${(error as Error).message}\n${PEERS_USAGE}`, { cause: error })
  }
}

/** Benchmarks all systems in `repeat` rounds, each of which runs every system once. */
async function measureAll(systems: readonly PeerSystem[], repeat: number, context: Context): Promise<Sample[]> {
  const samples: Sample[] = []
  for (let round = 1; round <= repeat; round++) {
    for (const durability of DURABILITIES) {
      for (const system of systems) {
        const title = `${round}/${repeat}  ${system.name}, ${durability}`
        const obstacle = system.obstacle(durability)
        if (obstacle !== null) {
          context.progress(`${title}: left out, ${obstacle}`)
          continue
        }
        const metrics = await measureSystem(system, durability, context)
        samples.push({ system: system.name, durability, metrics })
        context.progress(`${title}: ${JSON.stringify(metrics)}`)
      }
    }
  }
  return samples
}

async function measureSystem(system: PeerSystem, durability: Durability, context: Context): Promise<Sample['metrics']> {
  const { ports, program } = context
  const directory = `${context.directory}/${system.name}`
  ports.disk.makeDirectory(directory)
  try {
    await using server = await system.start({ ports, directory }, durability)
    const metrics: Record<string, number> = {}
    const run = async (act: string, stream: string, numbers: readonly number[]): Promise<GeneratorResult> =>
      await runGenerator(program, [system.name, server.address, act, stream, ...numbers.map(String)], {
        timeoutMs: RUN_MS_MAX,
      })
    await run('write', 'warm', [1000, WARM_UP_SECONDS])
    const single = await run('latency', 'single', [1000, LATENCY_SECONDS])
    metrics['1 KB at 1,000/s, p50 ms'] = numberOf(single, 'p50Ms')
    metrics['1 KB at 1,000/s, p99 ms'] = numberOf(single, 'p99Ms')
    for (const { stream, bytes, text } of SIZES) {
      const before = cpuSecondsOf(server, ports)
      const written = await run('write', stream, [bytes, WRITE_SECONDS])
      const records = numberOf(written, 'records')
      metrics[`${text} written, records/s`] = records / numberOf(written, 'seconds')
      metrics[`${text} written, server CPU s/M`] = ((cpuSecondsOf(server, ports) - before) / records) * 1e6
      metrics[`${text} written, client CPU s/M`] = (numberOf(written, 'cpuSeconds') / records) * 1e6
      if (!system.reads) continue
      const read = await run('read', stream, [records, 0])
      metrics[`${text} read, records/s`] = records / numberOf(read, 'seconds')
    }
    metrics['resident MB'] = (sampleProcess(ports.disk, server.pid)?.residentBytes ?? Number.NaN) / MEGABYTE
    return metrics
  } finally {
    await ports.disk.removeTree(directory)
  }
}

function cpuSecondsOf({ pid }: Server, { disk }: BenchPorts): number {
  return sampleProcess(disk, pid)?.cpuSeconds ?? Number.NaN
}

/** Renders a table with one row per metric, and one column per system and durability level. */
export function renderPeers(samples: readonly Sample[]): string {
  const columns = [...Map.groupBy(samples, ({ system, durability }) => `${system}, ${durability}`)].toSorted(
    ([, [left]], [, [right]]) => left!.durability.localeCompare(right!.durability),
  )
  const names = new Set(samples.flatMap(({ metrics }) => Object.keys(metrics)))
  const cellOf = (own: readonly Sample[], name: string): string => {
    const values = own.flatMap(({ metrics }) => metrics[name] ?? [])
    return values.length === 0 ? '–' : numberText(summarize(values).median)
  }
  const lines = Array.from(names, (name) => [name, ...columns.map(([, own]) => cellOf(own, name))])
  const head = ['', ...columns.map(([title]) => title)]
  return [head, head.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}
