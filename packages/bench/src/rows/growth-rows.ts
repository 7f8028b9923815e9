/**
 * Scalability benchmarks: the cost of a tenfold increase in partitions, topics, groups, connections or bytes per partition. The broker's
 * time and memory must grow at most linearly, and a request for a single entity must cost the same at every size. growth/ defines what is
 * created and which requests are measured. These benchmarks run only on request: `npm run bench -- --only growth`.
 */

import { diskSpaceProblem } from '../disk-space.ts'
import { type Crowd, crowdOf, DIMENSIONS, type Dimension, join, make } from '../growth/dimensions.ts'
import { GROUP, MEMBER, OPERATIONS, type Operation, type Surrounding, TOPIC } from '../growth/operations.ts'
import { cpuSecondsOf } from '../process-cpu.ts'
import { sampleProcess } from '../process-sample.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import { type OttlaBroker, startOttla } from '../systems/ottla.ts'

const SETTLE_MS = 1000
const REST_MS = { full: 3000, quick: 1000 }
/** Each operation is repeated for this long, and at least a few times, after a warm-up of the same duration. */
const OPERATION_MS = { full: 300, quick: 100 }
const REPEATS_MIN = 3
const MEGABYTE = 1e6
const MICROSECONDS = 1e6

type MetricValues = Readonly<Record<string, number>>

export function growthGroup(): Group {
  const rows = DIMENSIONS.flatMap((dimension) => dimension.sizes.map((size) => growthRow(dimension, size)))
  return { name: 'growth', hasBroker: false, isByName: true, rows }
}

function growthRow(dimension: Dimension, size: number): Row {
  const measured = OPERATIONS.map(({ metric }) => metric)
  const names = [
    'creation of all ms',
    'CPU time of the creation ms',
    'memory for all MB',
    'CPU time of a second at rest ms',
    ...measured,
    'start ms',
  ]
  return {
    name: `growth: ${size.toLocaleString('en-US')} ${dimension.name}`,
    metrics: names.map((name) => ({ name, required: null })),
    durability: null,
    systems: ['ottla'],
    quick: false,
    obstacle: (surroundings) => {
      return dimension.bytesEach === undefined ? null : diskSpaceProblem(surroundings, size * dimension.bytesEach)
    },
    run: async (run) => await measure(run, dimension, size),
  }
}

async function measure(run: RowRun, dimension: Dimension, size: number): Promise<Outcome> {
  const startOptions = { ...run.ports, dataDirectory: `${run.directory}/${run.topic}` }
  const metrics = await measureLive(run, await startOttla({ ...startOptions, keepsData: true }), { dimension, size })
  await using again = await startOttla({ ...startOptions, watchesLoop: false })
  return { metrics: { ...metrics, 'start ms': again.readyMs }, messages: 0, bytes: 0, loadCpuPerMillion: null }
}

async function measureLive(
  run: RowRun,
  started: OttlaBroker,
  { dimension, size }: { dimension: Dimension; size: number },
): Promise<MetricValues> {
  await using broker = started
  await using stack = new AsyncDisposableStack()
  const crowd = await crowdOf(broker.bootstrap, stack)
  await make(crowd.client, [{ name: TOPIC, partitions: 1, replicationFactor: 1 }])
  const memberEpoch = await join(crowd.connection, GROUP, MEMBER)
  const created = await measureCreation(run, broker, async () => await dimension.create(crowd, size))
  return { ...created, ...(await measureOperations(run, broker, { crowd, memberEpoch })) }
}

async function measureCreation(
  { ports }: RowRun,
  { pid }: OttlaBroker,
  create: () => Promise<void>,
): Promise<MetricValues> {
  const residentBytes = (): number => sampleProcess(ports.disk, pid)?.residentBytes ?? Number.NaN
  const [bytes, cpu, startMs] = [residentBytes(), cpuSecondsOf(ports.disk, pid), ports.clock.monotonicMs()]
  await create()
  const tookMs = ports.clock.monotonicMs() - startMs
  await ports.timers.sleep(SETTLE_MS)
  return {
    'creation of all ms': tookMs,
    'CPU time of the creation ms': (cpuSecondsOf(ports.disk, pid) - cpu) * 1000,
    'memory for all MB': (residentBytes() - bytes) / MEGABYTE,
  }
}

async function measureOperations(
  { ports, quick }: RowRun,
  { pid, httpUrl }: OttlaBroker,
  { crowd, memberEpoch }: { crowd: Crowd; memberEpoch: number },
): Promise<MetricValues> {
  const kind = quick ? 'quick' : 'full'
  const cpuOf = async (work: () => Promise<number>): Promise<number> => {
    const before = cpuSecondsOf(ports.disk, pid)
    const count = await work()
    return (cpuSecondsOf(ports.disk, pid) - before) / count
  }
  const rest = await cpuOf(async () => {
    await ports.timers.sleep(REST_MS[kind])
    return REST_MS[kind]
  })
  const metrics: Record<string, number> = { 'CPU time of a second at rest ms': rest * 1e6 }
  const nowMs = (): number => ports.clock.monotonicMs()
  const surrounding = { ...crowd, httpUrl, memberEpoch, nowMs: ports.clock.wallMs() }
  for (const operation of OPERATIONS) {
    await repeat(operation, surrounding, { nowMs, forMs: OPERATION_MS[kind] })
    const cpuSeconds = await cpuOf(() => repeat(operation, surrounding, { nowMs, forMs: OPERATION_MS[kind] }))
    metrics[operation.metric] = cpuSeconds * MICROSECONDS
  }
  return metrics
}

/** Runs the operation in a loop, and resolves with the number of iterations. */
async function repeat(
  { run }: Operation,
  surrounding: Surrounding,
  { nowMs, forMs }: { nowMs: () => number; forMs: number },
): Promise<number> {
  const endMs = nowMs() + forMs
  let count = 0
  for (; count < REPEATS_MIN || nowMs() < endMs; count++) await run(surrounding)
  return count
}
