/**
 * Three brokers whose fsyncs take time, as on a network volume for each. Their files are in memory, and a preloaded
 * library delays the fsyncs. Kafka's defaults wait for no fsync, so it runs on the cluster that the other rows have
 * warmed up.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { SlowDisks } from '../../../../tests/support/slow-disks.ts'
import { producerTest } from '../loads/kafka-tools.ts'
import { latenciesOf } from '../loads/paced.ts'
import { VALUE_BYTES } from '../loads/replay.ts'
import { produceSteadily, reachReplicas } from '../loads/steady.ts'
import type { Contender, Row, Sample } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import { checkBroker, type LiveBroker } from '../systems/system.ts'
import { temporaryTopic } from '../systems/topics.ts'
import type { Workbench } from '../workbench.ts'

const MEMORY = '/dev/shm'
const RECORDS = 200_000
/** The median latency, divided by the time of an fsync. */
const FSYNCS = 'fsyncs in a write'
const VOLUME_SYNC_MS = 2
/** Beside fsyncs of this length, the rest of a write takes little time on any machine. */
const COUNTED_SYNC_MS = 30
const STREAM = { partitions: 12, perSecond: 400, valueBytes: 200, uncountedSeconds: 0.5 }
const STREAM_RECORDS = 1200

export function volumeRows(field: Field): Row[] {
  const { bench, kafka, shared } = field
  const test = (broker: LiveBroker): Promise<Sample> => producerRound(bench, broker)
  const stream = (syncMs: number, shown: string): Row => ({
    name: `volumes: a steady stream, fsyncs of ${syncMs} ms`,
    warmUp: 'flat',
    shown: [shown],
    contenders: onVolumes(field, syncMs, (broker) => streamRound(bench, broker, syncMs)),
  })
  return [
    {
      name: `volumes: producer test, fsyncs of ${VOLUME_SYNC_MS} ms`,
      warmUp: 'flat',
      shown: ['MB/s'],
      contenders: [
        ...onVolumes(field, VOLUME_SYNC_MS, test),
        ...shared.contenders([kafka], test, { layout: 'three brokers' }),
      ],
    },
    stream(VOLUME_SYNC_MS, 'p50 ms'),
    stream(COUNTED_SYNC_MS, FSYNCS),
  ]
}

function onVolumes(
  { ottla, release }: Field,
  syncMs: number,
  round: (broker: LiveBroker) => Promise<Sample>,
): Contender[] {
  return ownBrokers([ottla, release], async (system, stack) => {
    const disks = stack.use(await SlowDisks.build())
    const directory = mkdtempSync(`${MEMORY}/ottla-bench-`)
    stack.defer(() => rmSync(directory, { recursive: true, force: true }))
    const cluster = stack.use(await system.start({ brokers: 3, directory, environment: disks.environment }))
    disks.delay(directory, syncMs)
    return () => round(cluster).finally(() => checkBroker(cluster))
  })
}

async function producerRound(bench: Workbench, broker: LiveBroker): Promise<Sample> {
  const target = { bootstrap: broker.bootstrap, topic: bench.newName(), partitions: 6 }
  await using _topic = await temporaryTopic(broker, target.topic, { ...target, durability: 'default' })
  await reachReplicas(bench, target)
  await bench.sync()
  await using _pages = await bench.warmPages(bench.count(RECORDS) * VALUE_BYTES * broker.pids.length)
  return await bench.meter(broker.pids, () =>
    producerTest(bench, { ...target, records: RECORDS, valueBytes: VALUE_BYTES }),
  )
}

async function streamRound(bench: Workbench, broker: LiveBroker, syncMs: number): Promise<Sample> {
  const [topic, requests] = [bench.newName(), bench.count(STREAM_RECORDS)]
  await using _topic = await temporaryTopic(broker, topic, { ...STREAM, durability: 'default' })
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
    return { requests, more: { ...latencies, [FSYNCS]: latencies['p50 ms']! / syncMs } }
  })
}
