/**
 * Benchmarks that compare Ottla with two minimal reference servers ("floors"), load/floor.c and load/floor.ts. All three receive the same
 * prebuilt requests in alternating rounds. The metrics are each server's CPU time per unit of work, Ottla's ratios to the floors, and the
 * bytes that Ottla allocates. A ratio within one round stays meaningful when the speed of the machine varies.
 */
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { NODE26 } from '../../../../tests/support/processes.ts'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { numberOf, runCommand } from '../child.ts'
import { batchOfValues, encodeProduce, produceErrorAt } from '../frames.ts'
import { GeneratorSession } from '../generator-session.ts'
import { programOf } from '../generators.ts'
import { valuesOf } from '../load/race/values.ts'
import { sourceFile } from '../paths.ts'
import { cpuSecondsOf } from '../process-cpu.ts'
import type { Group, Metric, Outcome, Row, RowRun } from '../row.ts'
import { summarize } from '../statistics.ts'
import { SYSTEM_NAMES } from '../systems/all.ts'
import type { Durability } from '../systems/system-under-test.ts'
import { createTls, startOttlaListening, type Tls } from '../systems/tls.ts'
import { supplyWarmPages } from '../warm-pages.ts'

interface Load {
  readonly name: string
  readonly durability: Durability
  readonly partitions: number
  /** Whether a request has a batch for every partition. Otherwise it has one batch, and requests cycle through the partitions. */
  readonly isWide?: true
  readonly records: number
  readonly valueBytes: number
  readonly codec?: 'lz4'
  readonly usesTls?: true
  readonly connections: number
  readonly depth: number
  /** The number of requests in one round. */
  readonly requests: number
  readonly unit: 'µs/batch' | 'µs/request' | 's/GB'
  /** The project's target for Ottla's CPU time, as a multiple of the given reference server's CPU time. */
  readonly target: readonly [Floor, number]
}

type Floor = (typeof FLOORS)[number]

interface Server {
  readonly pid: number
  readonly address: string
}

/** A server under test and its load generator. */
interface Driven {
  readonly pid: number
  readonly generator: GeneratorSession
}

interface Scene {
  readonly load: Load
  readonly tls: Tls | null
  readonly stack: AsyncDisposableStack
}

const FLOORS = ['C', 'Node'] as const
const SMALL = { records: 1, valueBytes: 100, depth: 1 }
const LARGE = { partitions: 6, records: 500, valueBytes: 1024, connections: 1, depth: 5, requests: 200 }
const LOADS: readonly Load[] = [
  {
    ...{ ...SMALL, partitions: 1000, isWide: true, connections: 1, requests: 20 },
    name: '1,000 batches of one record in a request, acks=all',
    durability: 'synced',
    unit: 'µs/batch',
    target: ['Node', 2],
  },
  {
    ...{ ...SMALL, partitions: 6, connections: 1000, requests: 15_000 },
    name: '1,000 connections with one small request each, acks=1',
    durability: 'cached',
    unit: 'µs/request',
    target: ['Node', 1.4],
  },
  {
    ...{ ...LARGE, usesTls: true },
    name: 'large batches over TLS, acks=1',
    durability: 'cached',
    unit: 's/GB',
    target: ['Node', 1.2],
  },
  {
    ...{ ...LARGE, codec: 'lz4' },
    name: 'large batches with lz4, acks=1',
    durability: 'cached',
    unit: 's/GB',
    target: ['C', 1.5],
  },
]
const ROUNDS = { full: 9, quick: 5 }
/** The number of warm-up rounds, which let V8 JIT-compile the code and fill Ottla's cache of recent batches. */
const WARM_UP_ROUNDS = 3
/**
 * Small requests are sent first, because the large requests are too few for V8 to optimize the request path as it would in a long-running
 * broker.
 */
const PRIMER = { records: 1, valueBytes: 100, requests: 10_000 }
const SYNC_MS_MAX = 120_000
const PROBE_MS_MAX = 10_000

export function floorGroup(): Group {
  return { name: 'floor', hasBroker: false, isByName: true, rows: LOADS.map(rowOf) }
}

function rowOf(load: Load): Row {
  const { unit, target } = load
  const ratios = FLOORS.map((floor): Metric => {
    return { name: `against ${floor} ×`, ...(floor === target[0] ? { target: { atMost: target[1] } } : {}) }
  })
  return {
    name: `floor: ${load.name}`,
    metrics: [
      { name: `CPU ${unit}` },
      ...FLOORS.map((floor) => ({ name: `floor in ${floor} ${unit}`, required: null })),
      ...ratios,
      { name: allocatedName(load) },
    ],
    durability: load.durability,
    systems: ['ottla', 'earlier'],
    // Only the C reference server is listed, because the other binaries of these workloads need no additional libraries.
    needs: 'floor',
    quick: true,
    run: async (run) => await measure(run, load),
  }
}

function allocatedName({ isWide }: Load): string {
  return isWide ? 'allocated B/batch' : 'allocated B/request'
}

async function measure(run: RowRun, load: Load): Promise<Outcome> {
  await using stack = new AsyncDisposableStack()
  const scene = { load, stack, tls: load.usesTls ? await createTls(run, stack) : null }
  const servers = [await startBroker(run, scene)]
  for (const floor of FLOORS) servers.push(await startFloor(run, floor, scene))
  const driven: Driven[] = []
  for (const server of servers) driven.push(await connect(run, server, scene))
  const rounds = run.quick ? ROUNDS.quick : ROUNDS.full
  const batches = load.requests * (load.isWide ? load.partitions : 1)
  const bytes = batches * load.records * load.valueBytes
  for (let i = 0; i < WARM_UP_ROUNDS; i++) await runRound(run, driven, load)
  await runCommand('sync', [], { timeoutMs: SYNC_MS_MAX })
  stack.use(await supplyWarmPages(run, rounds * servers.length * bytes))
  const allocatedBefore = await allocatedBytes(run, servers[0]!.pid)
  const seconds: number[][] = []
  for (let i = 0; i < rounds; i++) seconds.push(await runRound(run, driven, load))
  const allocated = (await allocatedBytes(run, servers[0]!.pid)) - allocatedBefore
  const units = load.unit === 's/GB' ? bytes / 1e9 : batches / 1e6
  const median = (of: (round: number[]) => number): number => summarize(seconds.map(of)).median
  const floors = FLOORS.flatMap((floor, i) => [
    [`floor in ${floor} ${load.unit}`, median((round) => round[i + 1]! / units)],
    [`against ${floor} ×`, median((round) => round[0]! / round[i + 1]!)],
  ])
  const metrics = {
    [`CPU ${load.unit}`]: median((round) => round[0]! / units),
    [allocatedName(load)]: allocated / (rounds * batches),
    ...Object.fromEntries(floors),
  }
  return { metrics, messages: 0, bytes: 0, loadCpuPerMillion: null }
}

/** Runs one round against all servers, and returns the CPU time of each in seconds. */
async function runRound({ ports }: RowRun, servers: readonly Driven[], { requests }: Load): Promise<number[]> {
  const seconds: number[] = []
  for (const { pid, generator } of servers) {
    const before = cpuSecondsOf(ports.disk, pid)
    await generator.request(requests)
    seconds.push(cpuSecondsOf(ports.disk, pid) - before)
  }
  return seconds
}

async function startBroker(run: RowRun, { load, tls, stack }: Scene): Promise<Server> {
  const { topic, directory, system } = run
  const environment = {
    NODE_OPTIONS: `--import ${JSON.stringify(sourceFile('load/allocation-probe.ts'))}`,
    OTTLA_BENCH_ALLOCATED: probeFile(run),
  }
  const startOptions = {
    ...run.ports,
    version: system.name,
    watchesLoop: false,
    dataDirectory: `${directory}/${topic}`,
  }
  const { broker, address } = await startOttlaListening({ ...startOptions, environment }, tls)
  stack.use(broker)
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const configs = SYSTEM_NAMES[system.name].topicConfigs[load.durability]
  const topics = [{ name: topic, partitions: load.partitions, replicationFactor: 1, configs }]
  for (const { error } of await createTopics(client, topics)) if (error !== null) throw error
  return { pid: broker.pid, address }
}

async function startFloor(run: RowRun, floor: Floor, { load, tls, stack }: Scene): Promise<Server> {
  const { disk } = run.ports
  const directory = `${run.directory}/${run.topic}-floor-${floor}`
  disk.makeDirectory(directory)
  stack.defer(async () => await disk.removeTree(directory))
  const argv = ['-d', directory, ...(tls === null ? [] : ['-k', tls.keyStore])]
  if (load.durability === 'synced') argv.push('-j')
  const session = stack.use(
    floor === 'C'
      ? await GeneratorSession.start(programOf(run.generators, 'floor'), argv)
      : await GeneratorSession.start(NODE26, [sourceFile('load/floor.ts'), ...argv]),
  )
  return { pid: session.pid, address: `127.0.0.1:${numberOf(session.greeting, 'port')}` }
}

async function connect(run: RowRun, { pid, address }: Server, { load, stack }: Scene): Promise<Driven> {
  const start = async (of: Load): Promise<GeneratorSession> => {
    const frames = `${run.directory}/${run.topic}.frames`
    run.ports.disk.replaceFile(frames, framesOf(run, of))
    const argv = ['-b', address, '-f', frames, '-e', produceErrorAt(run.topic), '-c', of.connections, '-d', of.depth]
    const program = programOf(run.generators, 'counted-produce')
    return stack.use(await GeneratorSession.start(program, [...argv, ...(of.usesTls ? ['-s'] : [])]))
  }
  if (load.records > PRIMER.records) await (await start({ ...load, ...PRIMER })).request(PRIMER.requests)
  return { pid, generator: await start(load) }
}

function framesOf({ topic, ports }: RowRun, load: Load): Buffer {
  const { codec = 'none', partitions } = load
  const values = valuesOf(load.valueBytes).slice(0, load.records)
  const records = batchOfValues(values, { timestampMs: ports.clock.wallMs(), codec })
  const batches = Array.from({ length: partitions }, (_, index) => ({ index, records }))
  const requests = load.isWide ? [batches] : batches.map((batch) => [batch])
  return Buffer.concat(requests.map((request) => encodeProduce(topic, load.durability === 'synced' ? -1 : 1, request)))
}

function probeFile({ directory, topic }: RowRun): string {
  return `${directory}/${topic}.allocated`
}

/** Returns the number of allocated bytes that load/allocation-probe.ts reports. */
async function allocatedBytes(run: RowRun, pid: number): Promise<number> {
  const { disk } = run.ports
  const path = probeFile(run)
  process.kill(pid, 'SIGUSR2')
  await waitUntil('the allocation probe', () => disk.exists(path), { timeoutMs: PROBE_MS_MAX, intervalMs: 5 })
  const bytes = Number(disk.readFile(path).toString())
  await disk.removeTree(path)
  return bytes
}
