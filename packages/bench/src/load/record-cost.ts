/**
 * Consumes a topic with an installed package, in one of several ways, and prints one line of JSON:
 * {"records":…,"seconds":…,"cpuSeconds":…}. The first quarter of the records is a warm-up. The handler only counts, so
 * the CPU time is that of the library.
 */
import { createRequire } from 'node:module'
import { parseArgs } from 'node:util'
import { processCpuMs, systemClock } from '@ottla/base/time'
import type * as Client from '@ottla/client/kafka'

const { values: given } = parseArgs({
  options: {
    /** The folder of the package `ottla`, or for the adapter that of `ottla-kafkajs`. */
    package: { type: 'string', default: '.' },
    way: { type: 'string', default: 'forEach' },
    bootstrap: { type: 'string', default: '127.0.0.1:9092' },
    topic: { type: 'string', default: 'records' },
    records: { type: 'string', default: '1000000' },
    state: { type: 'string', default: 'state' },
  },
})
const { bootstrap: brokers, topic } = given
const load = createRequire(`${given.package}/`)
const group = `cost-${process.pid}`
const wanted = Number(given.records)
const warm = Math.round(wanted / 4)
let from = { ms: 0, cpuMs: 0 }
let count = 0

function handle(): void {
  if (++count === warm) from = { ms: systemClock.monotonicMs(), cpuMs: processCpuMs() }
  if (count !== wanted) return
  const seconds = (systemClock.monotonicMs() - from.ms) / 1000
  const result = { records: wanted - warm, seconds, cpuSeconds: (processCpuMs() - from.cpuMs) / 1000 }
  process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0))
}

function newKafka(): Client.Kafka {
  const { Kafka }: typeof Client = load('./dist/index.cjs')
  return new Kafka({ brokers })
}

const newConsumer = () => newKafka().consumer({ group, topics: [topic], from: 'beginning' })

const WAYS: Readonly<Record<string, () => Promise<unknown>>> = {
  forEach: async () => await (await newConsumer()).forEach(handle),
  partitions: async () => await (await newConsumer()).forEach(async () => handle(), { concurrency: 6 }),
  keys: async () => await (await newConsumer()).forEach(async () => handle(), { concurrency: { keys: 20 } }),
  async adapter() {
    const { Kafka } = load('./index.js')
    const consumer = new Kafka({ brokers: [brokers], logLevel: 0 }).consumer({ groupId: group })
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ partitionsConsumedConcurrently: 6, eachMessage: async () => handle() })
  },
  async streams() {
    const { StreamsApp } = load('./dist/streams.cjs')
    const { formats, TypedTopic } = load('./dist/index.cjs')
    const app = new StreamsApp({ id: group })
    app
      .stream(new TypedTopic(topic, { value: formats.text }))
      .filter(() => {
        handle()
        return count % 10 === 0
      })
      .to(new TypedTopic(`${topic}-out`, { value: formats.text }))
    await app.run({ kafka: newKafka(), stateDirectory: given.state })
  },
}

await WAYS[given.way]!()
