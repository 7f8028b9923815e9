/**
 * The CPU time of the log cleaner. A round writes keyed records to a new topic, and is measured from the moment at
 * which the topic becomes compacted until `cleaner-offset-checkpoint` lists it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { openClient } from '@ottla/client'
import { incrementalAlterConfigs } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { valuesOf } from '../load/values.ts'
import type { Row } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import type { LiveBroker } from '../systems/system.ts'
import { temporaryTopic } from '../systems/topics.ts'
import { RUN_MS_MAX, type Workbench } from '../workbench.ts'

const RECORDS = 2_000_000
/** Each key is written four times on average, in random order, so the cleaner has to rebuild most batches. */
const RECORDS_PER_KEY = 4
const VALUE_BYTES = 100
const RECORDS_PER_SEND = 5000
const SEGMENT_BYTES = 32 * 1024 * 1024
const CHECK_MS = 50
/** The constants of the MINSTD generator. */
const KEY_ORDER = { factor: 48_271, modulus: 2 ** 31 - 1 }

export function compactionRows({ bench, ottla, release, kafka }: Field): Row[] {
  const contenders = ownBrokers([ottla, release, kafka], async (system, stack) => {
    const settings = { 'log.cleaner.backoff.ms': `${CHECK_MS}`, 'log.initial.task.delay.ms': '0' }
    const broker = stack.use(await system.start({ settings }))
    return () => round(bench, broker)
  })
  return [
    { name: 'compaction: 2 million records of 100 B', warmUp: 'flat', roundsMax: 3, shown: ['CPU s/GB'], contenders },
  ]
}

async function round(bench: Workbench, broker: LiveBroker) {
  const topic = bench.newName()
  const records = bench.count(RECORDS)
  const settings = { 'segment.bytes': `${bench.count(SEGMENT_BYTES)}` }
  await using _topic = await temporaryTopic(broker, topic, { partitions: 1, durability: 'cached', settings })
  await produce(broker, { topic, records })
  await bench.sync()
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const checkpoint = join(broker.logDirectory, 'cleaner-offset-checkpoint')
  const isCompacted = (): boolean => existsSync(checkpoint) && readFileSync(checkpoint, 'utf8').includes(`\n${topic} `)
  return await bench.meter(broker.pids, async () => {
    const changes = [{ name: 'cleanup.policy', operation: 'set', value: 'compact' }] as const
    const [outcome] = await incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: topic }, changes }])
    if (outcome!.error !== null) throw outcome!.error
    await waitUntil(`the compaction of ${topic}`, isCompacted, { timeoutMs: RUN_MS_MAX, intervalMs: CHECK_MS })
    return { bytes: records * VALUE_BYTES }
  })
}

async function produce({ bootstrap }: LiveBroker, { topic, records }: { topic: string; records: number }) {
  await using producer = await new Kafka({ brokers: bootstrap }).producer()
  const values = valuesOf(VALUE_BYTES)
  let random = 1
  const nextRecord = (_: unknown, index: number) => {
    random = (random * KEY_ORDER.factor) % KEY_ORDER.modulus
    return { key: `customer-${random % (records / RECORDS_PER_KEY)}`, value: values[index % values.length]! }
  }
  for (let sent = 0; sent < records; sent += RECORDS_PER_SEND)
    await producer.sendBatch(topic, Array.from({ length: RECORDS_PER_SEND }, nextRecord))
}
