/**
 * Producers at full speed: Kafka's producer test, and prebuilt requests that saturate the broker. Each round has a new
 * topic.
 */
import type { Codec } from '@ottla/protocol/records'
import { producerTest } from '../loads/kafka-tools.ts'
import { bytesOf, LARGE_BATCH, prepareProduce, prepareProduceBytes, VALUE_BYTES } from '../loads/replay.ts'
import type { Row } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { LiveBroker } from '../systems/system.ts'
import { type TopicOptions, temporaryTopic } from '../systems/topics.ts'
import type { Work } from '../workbench.ts'

interface Write extends TopicOptions {
  /** About how much a round writes. */
  readonly bytes: number
  readonly shown?: readonly string[]
  /** Returns the load for an existing topic. */
  readonly prepare: (target: { address: string; topic: string }) => () => Promise<Work>
}

const LARGE_RECORDS = { title: '1 KB, 6 partitions', valueBytes: VALUE_BYTES, records: 200_000 }
const SMALL_RECORDS = { title: '100 B, 6 partitions', valueBytes: 100, records: 1_600_000 }
const SINGLE_RECORDS = { partitions: 1, records: 1, valueBytes: 100, connections: 8, requests: 750 }

export function writeRows(field: Field): Row[] {
  const { bench } = field
  const test = ({ title, ...load }: typeof LARGE_RECORDS, durability: 'default' | 'cached'): Row =>
    rowOf(field, `write: producer test, ${title}, ${durability === 'default' ? 'both defaults' : durability}`, {
      partitions: 6,
      durability,
      bytes: load.records * load.valueBytes,
      prepare: (target) => () => producerTest(bench, { ...load, bootstrap: target.address, topic: target.topic }),
    })
  const saturated = (codec: Codec): Write => {
    const load = { ...LARGE_BATCH, codec, partitions: 1, connections: 4, requests: 75 }
    const prepare: Write['prepare'] = (target) => prepareProduceBytes(bench, target, load)
    return { partitions: 1, durability: 'cached', bytes: bytesOf(load), prepare }
  }
  return [
    test(LARGE_RECORDS, 'default'),
    test(SMALL_RECORDS, 'default'),
    test(LARGE_RECORDS, 'cached'),
    rowOf(field, 'write: saturated, 1 MB batches, uncompressed, cached', saturated('none')),
    rowOf(field, 'write: saturated, 1 MB batches, zstd, cached', saturated('zstd')),
    rowOf(field, 'write: single records, 8 connections, synced', {
      partitions: 1,
      durability: 'synced',
      bytes: bytesOf(SINGLE_RECORDS),
      shown: ['requests/s', 'CPU µs/request'],
      prepare: (target) => prepareProduce(bench, target, SINGLE_RECORDS),
    }),
  ]
}

function rowOf({ bench, ottla, release, kafka, shared }: Field, name: string, write: Write): Row {
  const { shown = ['MB/s', 'CPU s/GB'] } = write
  const round = async (broker: LiveBroker) => {
    const topic = bench.newName()
    await using _topic = await temporaryTopic(broker, topic, write)
    const load = write.prepare({ address: broker.bootstrap, topic })
    await bench.sync()
    await using _pages = await bench.warmPages(bench.count(write.bytes))
    return await bench.meter(broker.pids, load)
  }
  return { name, warmUp: 'flat', shown, contenders: shared.contenders([ottla, release, kafka], round) }
}
