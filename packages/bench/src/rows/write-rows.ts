/** Producers at full speed: Kafka's producer test, and prebuilt requests that saturate the broker. Each round has a new topic. */
import type { Codec } from '@ottla/protocol/records'
import { producerTest } from '../loads/kafka-tools.ts'
import { bytesOf, LARGE_BATCH, prepareProduce, prepareProduceBytes, VALUE_BYTES } from '../loads/replay.ts'
import type { Row } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Durability, LiveBroker, Settings } from '../systems/system.ts'
import { type TopicOptions, temporaryTopic } from '../systems/topics.ts'
import type { Work } from '../workbench.ts'

interface Write extends Omit<TopicOptions, 'settings'> {
  /** About how much a round writes. */
  readonly bytes: number
  readonly shown?: readonly string[]
  /** Topic settings that only this version of Ottla has. The last release is then left out. */
  readonly newSettings?: Settings
  /** Returns the load for an existing topic. */
  readonly prepare: (target: { address: string; topic: string }) => () => Promise<Work>
}

const PRODUCER_TESTS = [
  { title: '1 KB, 6 partitions', partitions: 6, valueBytes: VALUE_BYTES, records: 150_000 },
  { title: '1 KB, 1 partition', partitions: 1, valueBytes: VALUE_BYTES, records: 100_000 },
  { title: '100 B, 6 partitions', partitions: 6, valueBytes: 100, records: 700_000 },
]
const SINGLE_RECORDS = { partitions: 1, records: 1, valueBytes: 100, connections: 8, requests: 750 }

export function writeRows(field: Field): Row[] {
  const { bench } = field
  const producerTests = (durability: Durability, label: string): Row[] =>
    PRODUCER_TESTS.map(({ title, partitions, ...load }) =>
      rowOf(field, `write: producer test, ${title}, ${label}`, {
        partitions,
        durability,
        bytes: load.records * load.valueBytes,
        prepare: (target) => () => producerTest(bench, { ...load, bootstrap: target.address, topic: target.topic }),
      }),
    )
  const saturated = (codec: Codec): Write => {
    const load = { ...LARGE_BATCH, codec, partitions: 1, connections: 4, requests: 75 }
    const prepare: Write['prepare'] = (target) => prepareProduceBytes(bench, target, load)
    return { partitions: 1, durability: 'cached', bytes: bytesOf(load), prepare }
  }
  return [
    ...producerTests('default', 'both defaults'),
    ...producerTests('cached', 'cached'),
    ...(['none', 'lz4', 'zstd'] as const).map((codec) =>
      rowOf(
        field,
        `write: saturated, 1 MB batches, ${codec === 'none' ? 'uncompressed' : codec}, cached`,
        saturated(codec),
      ),
    ),
    rowOf(field, 'write: single records, 8 connections, synced', {
      partitions: 1,
      durability: 'synced',
      bytes: bytesOf(SINGLE_RECORDS),
      shown: ['requests/s', 'CPU µs/request'],
      prepare: (target) => prepareProduce(bench, target, SINGLE_RECORDS),
    }),
    ...(['lz4', 'zstd'] as const).map((codec) =>
      rowOf(field, `checksum: saturated, 1 MB batches, ${codec}, cached`, {
        ...saturated(codec),
        newSettings: { 'produce.validation': 'checksum' },
      }),
    ),
  ]
}

function rowOf({ bench, ottla, release, kafka, shared }: Field, name: string, write: Write): Row {
  const { newSettings, shown = ['MB/s', 'CPU s/GB'] } = write
  const round = async (broker: LiveBroker) => {
    const topic = bench.newName()
    const settings = broker.system === ottla ? (newSettings ?? {}) : {}
    await using _topic = await temporaryTopic(broker, topic, { ...write, settings })
    const load = write.prepare({ address: broker.bootstrap, topic })
    await bench.sync()
    await using _pages = await bench.warmPages(bench.count(write.bytes))
    return await bench.meter(broker.pids, load)
  }
  const systems = newSettings === undefined ? [ottla, release, kafka] : [ottla, kafka]
  return { name, warmUp: 'flat', shown, contenders: shared.contenders(systems, round) }
}
