/**
 * Tests a topic that is much larger than its local retention. Two brokers with etcd write 10 GB to a directory
 * object store, and retain about 1 GB each. A consumer then reads and verifies all of it in order while a producer
 * keeps writing. Finally, one broker restarts with an empty disk and serves all records on its own.
 *
 *   npm run interop -- tiered [--gigabytes 10] [--local-megabytes 1000]
 *
 * Needs free space of 1.5 times the data size in the temporary directory.
 */
import assert from 'node:assert/strict'
import { readdirSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, listOffsets, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { BrokerCluster, untilIsr } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'

const { values } = parseArgs({
  options: { gigabytes: { type: 'string', default: '10' }, 'local-megabytes': { type: 'string', default: '1000' } },
})
const MEGABYTE = 1e6
const TOTAL_BYTES = Number(values.gigabytes) * 1000 * MEGABYTE
const LOCAL_BYTES = Number(values['local-megabytes']) * MEGABYTE
const FREE_SPACE_FACTOR = 1.5
const TOPIC = 'old'
const PARTITIONS = 4
const SEGMENT_BYTES = 32 * 1024 * 1024
const RECORD_BYTES = 1000
const CALL_RECORDS = 500
const CALLS_MAX = 8
/** The write rate during the full read. */
const WRITTEN_PER_SECOND = 2000
/**
 * The number of records that are read twice, to compare cold and warm reads. The broker caches 32 MB of object store
 * reads.
 */
const WARM_RECORDS = 20_000
const WAIT_MS_MAX = 1_800_000
const PLACES = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }))

/** Each record contains its number, followed by a slice of this block that starts at a different position. */
const BLOCK = Buffer.from(Array.from({ length: 2 * RECORD_BYTES }, (_, at) => (at * at * 31 + at * 7) >>> 3))

function recordValue(number: number): Buffer {
  const value = Buffer.allocUnsafe(RECORD_BYTES)
  value.writeDoubleLE(number)
  BLOCK.copy(value, 8, number % RECORD_BYTES, (number % RECORD_BYTES) + RECORD_BYTES - 8)
  return value
}

function assertValue(value: Buffer, number: number): void {
  assert.equal(value.readDoubleLE(), number)
  const from = number % RECORD_BYTES
  assert.equal(BLOCK.compare(value, 8, RECORD_BYTES, from, from + RECORD_BYTES - 8), 0, `the content of ${number}`)
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

function rate(bytes: number, startMs: number): string {
  const seconds = (systemClock.monotonicMs() - startMs) / 1000
  return `${(bytes / MEGABYTE).toFixed(0)} MB in ${seconds.toFixed(1)} s: ${(bytes / MEGABYTE / seconds).toFixed(0)} MB/s`
}

/** Writes consecutively numbered records to each partition. */
class Writer {
  readonly #producer: Producer
  /** The number of records written to each partition. */
  written = 0

  constructor(client: Client) {
    this.#producer = new Producer(client, { acks: 'all' })
  }

  async write(count: number): Promise<void> {
    await this.#producer.writable()
    const numbers = Array.from({ length: count }, () => this.written++)
    await Promise.all(
      PLACES.map(({ partition }) => {
        return this.#producer.sendBatch(
          TOPIC,
          numbers.map((number) => ({ partition, value: recordValue(number) })),
        )
      }),
    )
  }

  /** Writes at full speed. */
  async fill(bytes: number): Promise<void> {
    const fillOne = async (): Promise<void> => {
      while (this.written * PARTITIONS * RECORD_BYTES < bytes) await this.write(CALL_RECORDS)
    }
    await Promise.all(Array.from({ length: CALLS_MAX }, fillOne))
  }

  /** Resolves when the signal has aborted and all records are acknowledged. */
  async goOn(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.write(WRITTEN_PER_SECOND / 10 / PARTITIONS)
      await systemTimers.sleep(100)
    }
  }
}

/** Reads the given number of records from each partition, in order. Returns the longest wait for a record. */
async function readAll(client: Client, until: number): Promise<number> {
  const assignments = PLACES.map((place) => ({ ...place, from: 'beginning', until }) as const)
  await using consumer = await AssignedConsumer.open(client, { assignments })
  const next = PLACES.map(() => 0)
  let lastMs = systemClock.monotonicMs()
  let longestMs = 0
  await consumer.forEach(({ partition, offset, value }) => {
    const number = next[partition]!++
    assert.equal(offset, number)
    assertValue(value!, number)
    if (number % 100 > 0) return
    const nowMs = systemClock.monotonicMs()
    longestMs = Math.max(longestMs, nowMs - lastMs)
    lastMs = nowMs
  })
  assert.deepEqual(
    next,
    PLACES.map(() => until),
  )
  return longestMs
}

async function untilCopied(client: Client): Promise<void> {
  const offsetAt = async (at: 'local-beginning' | 'end'): Promise<number> => {
    const results = await listOffsets(
      client,
      PLACES.map((place) => ({ ...place, at })),
    )
    return results.reduce((sum, { offset }) => sum + offset, 0)
  }
  await waitUntil(
    'brokers to retain only the newest records locally',
    async () => {
      const [local, end] = [await offsetAt('local-beginning'), await offsetAt('end')]
      const bytes = (end - local) * RECORD_BYTES
      return bytes < LOCAL_BYTES + 2 * PARTITIONS * SEGMENT_BYTES
        ? { found: true }
        : { missing: `${bytes / MEGABYTE} MB` }
    },
    { timeoutMs: WAIT_MS_MAX },
  )
}

/** Evicts the segments from the page cache, as if they were on another machine. */
async function forgetObjects(path: string): Promise<void> {
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' })
  for (const name of names.filter((one) => one.endsWith('.segment'))) {
    await succeed('dd', [`if=${join(path, name)}`, 'iflag=nocache', 'count=0', 'status=none'])
  }
}

const { skip } = await needs('etcd-server')
if (skip !== undefined) throw new Error(skip)
using objects = new TempDirectory('objects')
const { bavail, bsize } = statfsSync(objects.path)
assert(
  bavail * bsize > FREE_SPACE_FACTOR * TOTAL_BYTES + 4 * LOCAL_BYTES,
  'Not enough free disk space: use --gigabytes',
)
await using cluster = await BrokerCluster.start({
  brokers: 2,
  settings: [
    'remote.log.storage.system.enable=true',
    `object.store=file://${objects.path}`,
    'remote.log.manager.task.interval.ms=1000',
    'log.retention.check.interval.ms=1000',
    'log.initial.task.delay.ms=1000',
    'log.segment.delete.delay.ms=1000',
    'offsets.topic.replication.factor=1',
  ],
})
let client = await openClient({ bootstrap: cluster.bootstrap })
const configs = {
  'remote.storage.enable': 'true',
  'segment.bytes': `${SEGMENT_BYTES}`,
  'local.retention.bytes': `${Math.floor(LOCAL_BYTES / PARTITIONS)}`,
  'file.delete.delay.ms': '1000',
}
const leaders = PLACES.map(({ partition }) => (partition % 2 === 0 ? [1, 2] : [2, 1]))
const [made] = await createTopics(client, [{ name: TOPIC, assignments: leaders, configs }])
if (made?.error) throw made.error

const writer = new Writer(client)
let startMs = systemClock.monotonicMs()
await writer.fill(TOTAL_BYTES)
print(`written with acks=all to two brokers: ${rate(writer.written * PARTITIONS * RECORD_BYTES, startMs)}`)
await untilCopied(client)
print(
  `the object store had all but the newest records ${((systemClock.monotonicMs() - startMs) / 1000).toFixed(0)} s after the first one`,
)

await forgetObjects(objects.path)
for (const what of ['cold', 'warm']) {
  startMs = systemClock.monotonicMs()
  await readAll(client, WARM_RECORDS / PARTITIONS)
  print(`the oldest records, ${what}: ${rate(WARM_RECORDS * RECORD_BYTES, startMs)}`)
}
await forgetObjects(objects.path)
const enough = new AbortController()
const writing = writer.goOn(enough.signal)
startMs = systemClock.monotonicMs()
let count = writer.written
const longestMs = await readAll(client, count)
print(
  `all, while a producer goes on: ${rate(count * PARTITIONS * RECORD_BYTES, startMs)}, longest wait ${longestMs.toFixed(0)} ms`,
)
enough.abort()
await writing

startMs = systemClock.monotonicMs()
await cluster.broker(2).stop()
await cluster.restartEmptied(2)
await untilIsr(client, TOPIC, [1, 2], WAIT_MS_MAX)
print(
  `a broker without its disk was in sync ${((systemClock.monotonicMs() - startMs) / 1000).toFixed(1)} s after it had stopped`,
)
await client[Symbol.asyncDispose]()
await cluster.broker(1).stop()
client = await openClient({ bootstrap: cluster.broker(2).bootstrap })
await readAll(client, 1)
print(
  `it served the oldest records alone ${((systemClock.monotonicMs() - startMs) / 1000).toFixed(1)} s after it had stopped`,
)
startMs = systemClock.monotonicMs()
count = writer.written
await readAll(client, count)
print(`all from this broker: ${rate(count * PARTITIONS * RECORD_BYTES, startMs)}`)
await client[Symbol.asyncDispose]()
