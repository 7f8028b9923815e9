/**
 * Producers at full speed with both defaults, on a disk with the limits of a rented volume (capped-disk.ts). A round
 * ends when its segments are on the disk, because the page cache would otherwise absorb all of Kafka's round.
 */
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { systemClock } from '@ottla/base/time'
import { CAP, CappedDisk } from '../capped-disk.ts'
import { producerTest } from '../loads/kafka-tools.ts'
import { bytesOf, prepareProduceBytes, SMALL_BATCH, VALUE_BYTES } from '../loads/replay.ts'
import { reachReplicas } from '../loads/steady.ts'
import type { Purpose, Row } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { SharedBroker } from '../systems/shared-brokers.ts'
import { temporaryTopic } from '../systems/topics.ts'

interface Workload {
  readonly title: string
  readonly partitions: number
  /** Returns the load for an existing topic. */
  readonly prepare: (target: { address: string; topic: string; records: number }) => () => Promise<{ bytes: number }>
}

const WRITTEN = 'bytes written ÷ byte'
const RECORDS = { sample: 300_000, 'warm-up': 100_000 }
const PRODUCERS = { ...SMALL_BATCH, partitions: 6, connections: 8 }

export function cappedRows(field: Field): Row[] {
  const { bench, ottla, release, kafka, shared } = field
  const test =
    (...settings: string[]): Workload['prepare'] =>
    ({ address, ...target }) =>
    () =>
      producerTest(bench, { ...target, bootstrap: address, valueBytes: VALUE_BYTES, settings })
  const producers: Workload['prepare'] = ({ records, ...target }) => {
    const requests = Math.ceil((records * VALUE_BYTES) / bytesOf({ ...PRODUCERS, requests: 1 }))
    return prepareProduceBytes(bench, target, { ...PRODUCERS, requests })
  }
  const workloads: Workload[] = [
    { title: 'producer test, 6 partitions', partitions: 6, prepare: test() },
    { title: 'producer test, 200 partitions', partitions: 200, prepare: test() },
    { title: 'producer test, 6 partitions, batches of 256 KB', partitions: 6, prepare: test('batch.size=262144') },
    { title: 'eight producers, 6 partitions', partitions: 6, prepare: producers },
  ]
  return workloads.map((workload) => ({
    name: `capped: ${workload.title}`,
    warmUp: 'compiled',
    roundsMax: 3,
    shown: ['MB/s', WRITTEN],
    contenders: shared.contenders([ottla, release, kafka], (broker, purpose) =>
      round(field, { ...workload, broker, purpose }),
    ),
  }))
}

async function round({ bench, kafka }: Field, options: Workload & { broker: SharedBroker; purpose: Purpose }) {
  const { broker, partitions, purpose } = options
  const target = { ...broker.endpoint, topic: bench.newName(), partitions }
  await using _topic = await temporaryTopic(broker, target.topic, { partitions, durability: 'default' })
  // The first fsync of a new log also covers its directory.
  await reachReplicas(bench, target)
  const produce = options.prepare({ address: broker.bootstrap, topic: target.topic, records: RECORDS[purpose] })
  await bench.sync()
  const segments = globSync(join(broker.logDirectory, `${target.topic}-*/*.log`))
  using disk = new CappedDisk(broker.logDirectory, broker.pids)
  return await bench.meter(broker.pids, async () => {
    const writtenBefore = disk.writtenBytes
    const startMs = systemClock.monotonicMs()
    let isProducing = true
    const producing = produce().finally(() => {
      isProducing = false
    })
    // Under a lasting load the kernel would write Kafka's segments back all the time. Ottla paces its own writeback.
    const writeBack = async (): Promise<void> => {
      while (isProducing && broker.system === kafka) await disk.flush(segments)
    }
    const [{ bytes }] = await Promise.all([producing, writeBack()])
    await disk.flush(segments)
    const written = disk.writtenBytes - writtenBefore
    // Some of the kernel's writeback can escape the cap.
    const seconds = Math.max((systemClock.monotonicMs() - startMs) / 1000, written / CAP.bytesPerSecond)
    return { bytes, seconds, more: { [WRITTEN]: written / bytes } }
  })
}
