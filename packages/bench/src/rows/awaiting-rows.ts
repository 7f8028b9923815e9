/**
 * Many Java producers that each await every send, as the processes of a web service do, on three brokers. The rows
 * `awaiting:` compare the products, and the rows `parts:` split the time of Ottla's sends into their steps.
 */
import { reachReplicas } from '../loads/steady.ts'
import { type Callers, connectCallers } from '../loads/waits.ts'
import { CORES, GENERATOR, KAFKA, OTTLA, type Purpose, type Row, type Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Durability, LiveBroker } from '../systems/system.ts'
import { temporaryTopic } from '../systems/topics.ts'
import { TracedCluster } from '../systems/traced-cluster.ts'
import type { Workbench } from '../workbench.ts'
import { partsOf } from '../write-parts.ts'

interface Workload {
  readonly producers: number
  readonly durability: Durability
}

const PRODUCERS = [16, 64]
const PARTITIONS = 12
const VALUE_BYTES = 1024
/** In this time, each producer connects to every leader. */
const UNCOUNTED_MS = 500
const ROUND_MS = 3000
/** Three JVMs need minutes of this load until they have compiled it. */
const KAFKA_WARM_UP_ROUND_MS = 20_000
const PARTS_WARM_UP_MS = 20_000
const PARTS_ROUND_MS = 2000

export function awaitingRowName({ producers, durability }: Workload): string {
  return `awaiting: ${producers} producers${durability === 'default' ? '' : `, ${durability}`}`
}

export function awaitingRows(field: Field): Row[] {
  return [
    ...PRODUCERS.map((producers) => comparingRow(field, { producers, durability: 'default' })),
    comparingRow(field, { producers: Math.min(...PRODUCERS), durability: 'cached' }),
    ...PRODUCERS.map((producers) => partsRow(field, producers)),
  ]
}

function comparingRow({ bench, ottla, release, kafka, shared }: Field, workload: Workload): Row {
  const round = async (broker: LiveBroker, purpose: Purpose): Promise<Sample> => {
    await using stack = new AsyncDisposableStack()
    const producers = await connect(bench, broker, { ...workload, stack })
    const isLong = purpose === 'warm-up' && broker.system.name === KAFKA
    return await send(bench, broker, { producers, durationMs: isLong ? KAFKA_WARM_UP_ROUND_MS : ROUND_MS })
  }
  return {
    name: awaitingRowName(workload),
    warmUp: 'flat',
    ...(workload.durability === 'default' ? { shown: ['operations/s', 'p99 ms'] } : {}),
    contenders: shared.contenders([ottla, release, kafka], round, { layout: 'three brokers' }),
  }
}

function partsRow(field: Field, count: number): Row {
  const { bench } = field
  const round = async (cluster: TracedCluster): Promise<Sample> => {
    await using stack = new AsyncDisposableStack()
    const producers = await connect(bench, cluster.brokers, { producers: count, durability: 'default', stack })
    await cluster.takeTraces()
    const sample = await send(bench, cluster.brokers, { producers, durationMs: PARTS_ROUND_MS })
    // Each producer always has one send in flight.
    return { ...sample, ...partsOf(await cluster.takeTraces(), { sendMs: (count / sample['operations/s']!) * 1000 }) }
  }
  const open = async () => {
    const cluster = await bench.once('traced cluster', () => startWarm(field))
    return () => round(cluster)
  }
  return { name: `parts: ${count} producers`, warmUp: 'none', roundsMax: 3, contenders: [{ name: OTTLA, open }] }
}

async function startWarm({ bench, ottla }: Field): Promise<TracedCluster> {
  const cluster = bench.stack.use(await TracedCluster.start(bench, ottla))
  await using stack = new AsyncDisposableStack()
  const load = { producers: Math.max(...PRODUCERS), durability: 'default', stack } as const
  await (await connect(bench, cluster.brokers, load)).repeat(bench.count(PARTS_WARM_UP_MS) / 1000)
  return cluster
}

/** Creates a topic and its producers, which last as long as the stack. */
async function connect(
  bench: Workbench,
  broker: LiveBroker,
  { producers: callers, durability, stack }: Workload & { stack: AsyncDisposableStack },
): Promise<Callers> {
  const target = { bootstrap: broker.bootstrap, topic: bench.newName(), partitions: PARTITIONS }
  stack.use(await temporaryTopic(broker, target.topic, { partitions: PARTITIONS, durability }))
  await reachReplicas(bench, target)
  const load = { ...target, client: 'Java', operation: 'send', count: 1, valueBytes: VALUE_BYTES, callers } as const
  const producers = stack.use(await connectCallers(bench, load))
  await producers.repeat(bench.count(UNCOUNTED_MS) / 1000)
  await bench.sync()
  return producers
}

async function send(
  bench: Workbench,
  { pids }: LiveBroker,
  { producers, durationMs }: { producers: Callers; durationMs: number },
): Promise<Sample> {
  const sample = await bench.meter(pids, () => producers.repeat(bench.count(durationMs) / 1000))
  const brokerCores = (sample['CPU ms/operation']! * sample['operations/s']!) / 1000
  return { ...sample, [CORES]: brokerCores * (1 + sample[GENERATOR]!) }
}
