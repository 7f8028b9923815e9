/**
 * What the disk alone charges for the bytes of the rows beside Kafka (load/append.c). Kafka's defaults pay none of it
 * before they respond.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { numberOf } from '../child.ts'
import { SMALL_BATCH, VALUE_BYTES } from '../loads/replay.ts'
import type { Row, Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Workbench } from '../workbench.ts'

interface Appends {
  readonly replicas: number
  readonly records: number
  readonly valueBytes: number
  /** Default: at full speed, with one fsync for all records that Kafka's producer test has in flight. */
  readonly perSecond?: number
}

/** Five requests, each with a batch for each of six partitions. */
const IN_FLIGHT_RECORDS = 5 * 6 * SMALL_BATCH.records
const PRODUCER_TEST = { records: 200_000, valueBytes: VALUE_BYTES }
const STEADY = { records: 4000, perSecond: 1000 }

export function diskRows({ bench }: Field): Row[] {
  const row = (workload: string, load: Appends): Row => ({
    name: `disk: ${workload}`,
    warmUp: 'none',
    roundsMax: 3,
    contenders: [{ name: 'fsync', open: async () => () => appendDurably(bench, load) }],
  })
  return [
    row('one replica, 20 MB/s', { ...STEADY, replicas: 1, valueBytes: 20_000 }),
    row('three replicas, 10 MB/s', { ...STEADY, replicas: 3, valueBytes: 10_000 }),
    row('one replica, producer test', { ...PRODUCER_TEST, replicas: 1 }),
    row('three replicas, producer test', { ...PRODUCER_TEST, replicas: 3 }),
    row('three replicas, keyed', { replicas: 3, records: 6000, valueBytes: VALUE_BYTES, perSecond: 3000 }),
  ]
}

async function appendDurably(bench: Workbench, load: Appends): Promise<Sample> {
  const { replicas, valueBytes, perSecond } = load
  const [directory, records] = [bench.newPath(), bench.count(load.records)]
  const bytes = records * valueBytes
  await bench.program('append')
  await using stack = new AsyncDisposableStack()
  mkdirSync(directory)
  stack.defer(() => rmSync(directory, { recursive: true }))
  await (perSecond === undefined ? bench.sync() : bench.settle())
  if (perSecond === undefined) stack.use(await bench.warmPages(bytes * replicas))
  const result = await bench.generate('append', [
    ...['-d', directory, '-c', replicas, '-n', records, '-s', valueBytes],
    ...(perSecond === undefined ? ['-g', IN_FLIGHT_RECORDS] : ['-r', perSecond]),
  ])
  const cpu = { 'CPU s/GB': (numberOf(result, 'cpuSeconds') / bytes) * 1e9 }
  if (perSecond === undefined) return { 'MB/s': bytes / 1e6 / numberOf(result, 'seconds'), ...cpu }
  return { 'p50 ms': numberOf(result, 'acknowledged.p50'), 'p99 ms': numberOf(result, 'acknowledged.p99'), ...cpu }
}
