/**
 * Tests the client's memory usage: `npm run interop -- faults-memory [RECORDS [CODEC]]`. Default: 10,000,000
 * uncompressed records. One process concurrently produces and consumes 100-byte records. Fails if the memory in use
 * after garbage collection grows.
 */
import assert from 'node:assert/strict'
import { setImmediate as turn } from 'node:timers/promises'
import { createTopics } from '@ottla/client/admin'
import { Kafka } from '@ottla/client/kafka'
import type { Codec } from '@ottla/protocol/records'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const TOPIC = 'steady'
const CALL_RECORDS = 1000
const SAMPLES = 10
/** The allowed growth, which covers the code that V8 compiles and caches during the run. */
const GROWTH_BYTES_MAX = 8 * 1024 * 1024
const MEGABYTE = 1e6

const total = Number(process.argv[2] ?? 10_000_000)
const compression = (process.argv[3] ?? 'none') as Codec
const { gc } = globalThis
assert(gc !== undefined, 'Run with --expose-gc')

/**
 * The memory used by objects and their buffers. The producer and consumer are both busy, so some batches are always
 * live. Native modules free their memory one event loop turn after garbage collection.
 */
async function inUse(): Promise<number> {
  gc!()
  await turn()
  gc!()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

using directory = new TempDirectory('steady')
await using broker = await BrokerProcess.start({ dataDir: directory.path, args: ['--set', 'log.write.caching=true'] })
await using kafka = new Kafka({ brokers: broker.bootstrap })
const [made] = await createTopics(await kafka.client(), [{ name: TOPIC, partitions: 6, replicationFactor: 1 }])
if (made?.error) throw made.error

async function write(): Promise<void> {
  const producer = await kafka.producer({ compression })
  const records = Array.from({ length: CALL_RECORDS }, (_, index) => ({ value: `${index}`.padEnd(100, ' ottla') }))
  for (let sent = 0; sent < total; sent += CALL_RECORDS) {
    await producer.writable()
    const sending = producer.sendBatch(TOPIC, records)
    // The consumer must not lag, because this test is not meant to exercise the broker's disk.
    if (sent % (20 * CALL_RECORDS) === 0) await sending
  }
  await producer.flush()
}

async function read(): Promise<number[]> {
  const consumer = await kafka.consumer({ group: TOPIC, topics: [TOPIC], from: 'beginning' })
  const samples: number[] = []
  const enough = new AbortController()
  let count = 0
  const reading = consumer.forEach(
    async () => {
      if (++count % (total / SAMPLES) === 0) {
        samples.push(await inUse())
        process.stdout.write(`${count} records: ${(samples.at(-1)! / MEGABYTE).toFixed(1)} MB in use\n`)
      }
      if (count === total) enough.abort(new Error('enough'))
    },
    { signal: enough.signal },
  )
  await reading.catch((error) => {
    if (!enough.signal.aborted) throw error
  })
  return samples
}

const [looks] = await Promise.all([read(), write()])
// Compare the minimum of each half of the samples, because the amount of buffered data varies between samples.
const lowest = (some: readonly number[]): number => Math.min(...some)
const growth = lowest(looks.slice(SAMPLES / 2)) - lowest(looks.slice(0, SAMPLES / 2))
assert(growth < GROWTH_BYTES_MAX, `Memory has grown by ${(growth / MEGABYTE).toFixed(1)} MB`)
process.stdout.write(`The memory in use has changed by ${(growth / MEGABYTE).toFixed(1)} MB\n`)
