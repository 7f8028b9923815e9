/** Both products with their defaults on XFS and on ext4, on a device that takes time (volume.ts). */
import { producerTest } from '../loads/kafka-tools.ts'
import { latenciesOf } from '../loads/paced.ts'
import { VALUE_BYTES } from '../loads/replay.ts'
import { produceSteadily, reachReplicas } from '../loads/steady.ts'
import type { Row, Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Layout, SharedBroker } from '../systems/shared-brokers.ts'
import { temporaryTopic } from '../systems/topics.ts'
import { type FileSystem, TRIP_MS } from '../volume.ts'
import type { Workbench } from '../workbench.ts'

const RECORDS = 150_000
const DEVICE_CPU = 'device CPU s/GB'
/** The median latency, divided by the time of a trip to the device. */
const TRIPS = 'trips in a write'
/** Beside trips of this length, the rest of a write takes little time on any machine. */
const COUNTED_TRIP_MS = 30
const STREAM = { partitions: 12, perSecond: 400, valueBytes: 200, uncountedSeconds: 0.5 }
const STREAM_RECORDS = 1200

export function volumeRows({ bench, ottla, release, kafka, shared }: Field): Row[] {
  const systems = [ottla, release, kafka]
  const producer = (title: string, layout: Layout): Row => ({
    name: `volumes: producer test, ${title}`,
    warmUp: 'flat',
    shown: ['MB/s', DEVICE_CPU],
    contenders: shared.contenders(systems, (broker) => producerRound(bench, broker), { layout }),
  })
  const stream = (fileSystem: FileSystem, tripMs: number): Row => ({
    name: `volumes: a steady stream, ${fileSystem}${tripMs === TRIP_MS ? '' : ` at ${tripMs} ms`}`,
    warmUp: 'compiled',
    shown: tripMs === TRIP_MS ? ['p50 ms', 'p99 ms'] : [TRIPS],
    contenders: shared.contenders(
      tripMs === TRIP_MS ? systems : [ottla, release],
      (broker) => streamRound(bench, broker, tripMs),
      { layout: `three brokers on ${fileSystem}` },
    ),
  })
  const rowsOn = (fileSystem: FileSystem): Row[] => [
    producer(`one replica, ${fileSystem}`, `one broker on ${fileSystem}`),
    producer(`three replicas, ${fileSystem}`, `three brokers on ${fileSystem}`),
    stream(fileSystem, TRIP_MS),
  ]
  return [...rowsOn('XFS'), stream('XFS', COUNTED_TRIP_MS), ...rowsOn('ext4')]
}

async function producerRound(bench: Workbench, broker: SharedBroker): Promise<Sample> {
  const [volume, bytes] = [broker.volume!, bench.count(RECORDS) * VALUE_BYTES]
  const target = { bootstrap: broker.bootstrap, topic: bench.newName(), partitions: 6 }
  await using _topic = await temporaryTopic(broker, target.topic, { ...target, durability: 'default' })
  await reachReplicas(bench, target)
  await volume.sync()
  await using _pages = await bench.warmPages(bytes * broker.pids.length)
  const deviceSeconds = volume.cpuSeconds
  const sample = await bench.meter(broker.pids, () =>
    producerTest(bench, { ...target, records: RECORDS, valueBytes: VALUE_BYTES }),
  )
  return { ...sample, [DEVICE_CPU]: ((volume.cpuSeconds - deviceSeconds) / bytes) * 1e9 }
}

async function streamRound(bench: Workbench, broker: SharedBroker, tripMs: number): Promise<Sample> {
  const [volume, topic, requests] = [broker.volume!, bench.newName(), bench.count(STREAM_RECORDS)]
  await using _topic = await temporaryTopic(broker, topic, { ...STREAM, durability: 'default' })
  await volume.sync()
  await volume.setTrip(tripMs)
  await using _trip = { [Symbol.asyncDispose]: () => volume.setTrip(TRIP_MS) }
  // The client holds no record back, so that all waiting is the brokers'.
  const options = ['-X', 'max.in.flight=1000', '-X', 'linger.ms=0']
  const load = {
    ...STREAM,
    bootstrap: broker.bootstrap,
    topics: [topic],
    seconds: requests / STREAM.perSecond,
    options,
  }
  return await bench.meter(broker.pids, async () => {
    const latencies = latenciesOf(await produceSteadily(bench, load))
    return { requests, more: { ...latencies, [TRIPS]: latencies['p50 ms']! / tripMs } }
  })
}
