/**
 * Benchmarks with librdkafka, the C library on which most other clients are built: one producer with different sizes, partitions,
 * acks and compression; ten producers; producers without linger; and consumers.
 */
import type { Group, Metric, Row, RowRun } from '../row.ts'
import {
  ACKS_1,
  ACKS_ALL,
  ACKS_ALL_SYNCED,
  type Acknowledged,
  consume,
  LARGE,
  type ProduceLoad,
  partitionsText,
  produce,
  type Size,
  SMALL,
} from './librdkafka-load.ts'

const SIZES = [SMALL, LARGE]
/** The number of partitions in the workloads that compare acks settings. */
const PARTITIONS = 6
const OTHER_PARTITIONS = [1, 100, 1000]
const MANY_PRODUCERS = 10
/** The factor by which Ottla must be faster than other brokers when each record is sent in its own batch. */
const NO_LINGER_REQUIRED = 2
/** The throughput targets for acks=1 and few partitions. */
const TARGETS = new Map([
  [SMALL, 1_200_000],
  [LARGE, 350],
])
/** The target for acks=all with an fsync before each acknowledgement, as a fraction of the target for acks=1. */
const ACKS_ALL_SHARE = 0.8
/** Throughput targets apply only to workloads with at most this many partitions. */
const TARGET_PARTITIONS_MAX = 6
/** The number of messages in a full run, chosen so that reading them takes two or three seconds. */
const CONSUMED_MESSAGES = new Map([
  [SMALL, 4_000_000],
  [LARGE, 1_500_000],
])
const QUICK_SHARE = 0.25

export function librdkafkaGroups(): Group[] {
  return [
    { name: 'librdkafka 100 B', hasBroker: true, rows: sizeRows(SMALL) },
    { name: 'librdkafka 1 KB', hasBroker: true, rows: sizeRows(LARGE) },
    { name: 'compression', hasBroker: true, rows: compressionRows() },
    { name: 'ten producers', hasBroker: true, rows: manyProducersRows() },
    { name: 'without linger', hasBroker: true, rows: noLingerRows() },
  ]
}

function sizeRows(size: Size): Row[] {
  const few = [ACKS_1, ACKS_ALL, ACKS_ALL_SYNCED].map((kind) => plainRow(size, kind, PARTITIONS))
  const others = OTHER_PARTITIONS.flatMap((partitions) =>
    [ACKS_1, ACKS_ALL_SYNCED].map((kind) => plainRow(size, kind, partitions)),
  )
  return [...few, ...others, consumeRow(size, 1), consumeRow(size, PARTITIONS)]
}

function plainRow(size: Size, kind: Acknowledged, partitions: number): Row {
  const target = kind === ACKS_ALL || partitions > TARGET_PARTITIONS_MAX ? {} : targetOf(size, kind)
  return produceRow(
    { ...kind, size, partitions },
    { figure: { name: size.figure, ...target }, quick: 'target' in target },
  )
}

function targetOf(size: Size, { acks }: Acknowledged): Pick<Metric, 'target'> {
  return { target: { atLeast: TARGETS.get(size)! * (acks === 'all' ? ACKS_ALL_SHARE : 1) } }
}

function compressionRows(): Row[] {
  const kinds = [
    { codec: 'lz4', ...ACKS_ALL },
    { codec: 'zstd', ...ACKS_ALL },
    { codec: 'lz4', ...ACKS_ALL_SYNCED },
  ] as const
  const loads = kinds.flatMap((kind) => SIZES.map((size) => ({ ...kind, size, partitions: PARTITIONS })))
  return loads.map((load) => produceRow(load, { quick: load.codec === 'lz4' && load.durability === 'synced' }))
}

function manyProducersRows(): Row[] {
  const kinds = [ACKS_1, ACKS_ALL_SYNCED]
  const loads = kinds.flatMap((kind) => SIZES.map((size) => ({ ...kind, size, partitions: PARTITIONS })))
  return loads.map((load) => produceRow({ ...load, producers: MANY_PRODUCERS }, { quick: load.size === SMALL }))
}

function noLingerRows(): Row[] {
  const kinds = [ACKS_1, ACKS_ALL_SYNCED]
  const loads = kinds.flatMap((kind) =>
    [1, MANY_PRODUCERS].map((producers) => ({ ...kind, producers, size: SMALL, partitions: PARTITIONS, lingerMs: 0 })),
  )
  return loads.map((load) => ({ ...produceRow(load, { quick: load.producers > 1 }), required: NO_LINGER_REQUIRED }))
}

function produceRow(
  load: ProduceLoad & Acknowledged,
  { figure = { name: load.size.figure }, quick }: { figure?: Metric; quick: boolean },
): Row {
  return {
    name: produceName(load),
    metrics: [figure],
    durability: load.durability,
    partitions: load.partitions,
    needs: 'librdkafka',
    quick,
    run: async (run) => await produce(run, load),
  }
}

function produceName({ size, acks, partitions, producers = 1, lingerMs, codec }: ProduceLoad): string {
  return [
    `librdkafka produce ${size.name}`,
    ...(codec === undefined ? [] : [codec]),
    ...(lingerMs === 0 ? ['no linger'] : []),
    ...(producers === 1 ? [] : [`${producers} producers`]),
    `acks=${acks}`,
    partitionsText(partitions),
  ].join(', ')
}

/** Creates a consumer workload. It reads recently written records, which are served from memory. */
function consumeRow(size: Size, partitions: number): Row {
  const messagesOf = ({ quick }: RowRun): number => CONSUMED_MESSAGES.get(size)! * (quick ? QUICK_SHARE : 1)
  return {
    name: `librdkafka consume ${size.name}, ${partitionsText(partitions)}`,
    metrics: [{ name: size.figure }],
    durability: 'cached',
    partitions,
    needs: 'librdkafka',
    quick: true,
    prepare: async (run) => void (await produce(run, { size, acks: '1', partitions, messages: messagesOf(run) })),
    run: async (run) => await consume(run, { partitions, messages: messagesOf(run) }),
  }
}
