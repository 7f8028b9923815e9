/**
 * The workload of the OpenMessaging Benchmark on three brokers with their defaults. load/KafkaTools.java describes it.
 */
import { numberOf, parseResult } from '../child.ts'
import { reachReplicas } from '../loads/steady.ts'
import { CORES, type Row, type Sample, withCores } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { SharedBroker } from '../systems/shared-brokers.ts'
import { temporaryTopic } from '../systems/topics.ts'
import type { Workbench } from '../workbench.ts'

interface Load {
  /** 0 for as fast as possible. */
  readonly perSecond: number
  readonly records: number
  readonly batchBytes: number
}

export const HIGHEST_RATE = 'openmessaging: highest rate'

const PARTITIONS = 100
const VALUE_BYTES = 1024
const SATURATED: Load = { perSecond: 0, records: 800_000, batchBytes: 1024 * 1024 }
/** Each record is a request, a fetch and a commit, so even this rate keeps a slow core busy. */
const STEADY: Load = { perSecond: 100, records: 800, batchBytes: 128 * 1024 }

export function openMessagingRows({ bench, ottla, release, kafka, shared }: Field): Row[] {
  const row = (name: string, load: Load, shown: readonly string[]): Row => ({
    name,
    warmUp: 'flat',
    shown,
    contenders: shared.contenders([ottla, release, kafka], (broker) => round(bench, broker, load), {
      layout: 'three brokers',
    }),
  })
  return [
    row(HIGHEST_RATE, SATURATED, ['MB/s', 'CPU s/GB']),
    row(`openmessaging: ${STEADY.perSecond} records/s`, STEADY, ['consumer p99 ms', 'CPU s/GB', CORES]),
  ]
}

async function round(bench: Workbench, broker: SharedBroker, load: Load): Promise<Sample> {
  const target = { ...broker.endpoint, topic: bench.newName(), partitions: PARTITIONS }
  const records = bench.count(load.records)
  const bytes = records * VALUE_BYTES
  await using _topic = await temporaryTopic(broker, target.topic, { ...target, durability: 'default' })
  await reachReplicas(bench, target)
  await bench.kafkaTool('connect', [target.bootstrap, target.topic, PARTITIONS, load.batchBytes])
  await using _clients = { [Symbol.asyncDispose]: async () => void (await bench.kafkaTool('disconnect', [])) }
  await (load.perSecond === 0 ? bench.sync() : bench.settle())
  await using _pages = await bench.warmPages(bytes * broker.pids.length)
  const sample = await bench.meter(broker.pids, async () => {
    const result = parseResult('KafkaTools', await bench.kafkaTool('exchange', [load.perSecond, records, VALUE_BYTES]))
    return { bytes, more: { 'consumer p50 ms': numberOf(result, 'p50'), 'consumer p99 ms': numberOf(result, 'p99') } }
  })
  return withCores(sample)
}
