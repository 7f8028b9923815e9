/**
 * Three brokers beside three of Kafka, as production runs them: three replicas and `min.insync.replicas=2`. Both have
 * their defaults, except in the rows that compare equal guarantees.
 */
import { produceKeyed, producerTest } from '../loads/kafka-tools.ts'
import { VALUE_BYTES } from '../loads/replay.ts'
import { reachReplicas } from '../loads/steady.ts'
import type { Row } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { SharedBroker } from '../systems/shared-brokers.ts'
import type { Durability } from '../systems/system.ts'
import type { Endpoint } from '../systems/tls.ts'
import { temporaryTopic } from '../systems/topics.ts'
import type { Work } from '../workbench.ts'
import { type Curve, REPLICATED_CURVE, steadyRows, TLS_CURVE } from './steady-rows.ts'

interface Workload {
  readonly title: string
  readonly shown: readonly string[] | null
  readonly partitions: number
  /** Default: each product's own. */
  readonly durability?: Durability
  readonly records: number
  readonly valueBytes: number
  readonly run: (load: Omit<Workload, 'run'> & Endpoint & { topic: string }) => Promise<Work>
}

export function replicatedRows(field: Field): Row[] {
  const { bench } = field
  const test = { shown: ['MB/s', 'CPU s/GB'], partitions: 6, run: producerTest.bind(null, bench) }
  const large = { ...test, title: 'producer test, 1 KB', records: 200_000, valueBytes: VALUE_BYTES }
  const small = { ...test, title: 'producer test, 100 B', records: 1_600_000, valueBytes: 100 }
  const cached: Workload = { ...large, title: `${large.title}, cached`, durability: 'cached' }
  // For Ottla this repeats the first row, so results.md leaves it out.
  const synced: Workload = { ...large, title: `${large.title}, synced`, durability: 'synced', shown: null }
  const keyed: Workload = {
    title: 'small keyed batches',
    shown: ['CPU s/GB'],
    partitions: 100,
    records: 15_000,
    valueBytes: VALUE_BYTES,
    run: (load) => produceKeyed(bench, { ...load, perSecond: 3000 }),
  }
  const group = (curve: Curve, workloads: readonly Workload[]): Row[] => [
    ...workloads.map((workload) => rowOf(field, curve, workload)),
    ...steadyRows(field, curve),
  ]
  return [...group(TLS_CURVE, [large]), ...group(REPLICATED_CURVE, [large, cached, synced, small, keyed])]
}

function rowOf({ bench, ottla, release, kafka, shared }: Field, curve: Curve, workload: Workload): Row {
  const { title, shown, partitions, records, valueBytes, durability = 'default' } = workload
  const round = async (broker: SharedBroker) => {
    const target = { ...broker.endpoint, topic: bench.newName(), partitions }
    await using _topic = await temporaryTopic(broker, target.topic, { partitions, durability })
    await reachReplicas(bench, target)
    await bench.sync()
    await using _pages = await bench.warmPages(bench.count(records) * valueBytes * broker.pids.length)
    return await bench.meter(broker.pids, () => workload.run({ ...workload, ...target }))
  }
  const contenders = shared.contenders([ottla, release, kafka], round, curve)
  return { name: `${curve.group}: ${title}`, warmUp: 'flat', ...(shown && { shown }), contenders }
}
