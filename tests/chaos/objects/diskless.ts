/**
 * Tests, as root, the cost and durability of a diskless topic. Runs three brokers on separate hosts
 * (../hosts/hosts.ts) with etcd, and an in-memory S3 server with 100 ms PUT and 30 ms GET latency. Measures the latency
 * at 1,000 records per second, the throughput, the object store requests and the inter-broker traffic. Then kills all
 * brokers and wipes two of the three disks. Every acknowledged record must survive.
 *
 *   npm run interop -- diskless [--seconds 60] [--partitions 12] [--megabytes 500]
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { locationOf, useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { S3Server } from '@ottla/base/testing/s3-server.ts'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { BrokerCluster, untilIsr } from '../../support/broker-cluster.ts'
import { needs } from '../../support/debian.ts'
import { startEtcdOn } from '../../support/etcd-process.ts'
import { Hosts } from '../hosts/hosts.ts'
import { BROKER_PORT } from '../hosts/network-partitions.ts'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    partitions: { type: 'string', default: '12' },
    megabytes: { type: 'string', default: '500' },
  },
})
const SECONDS = Number(values.seconds)
const PARTITIONS = Number(values.partitions)
const TOPIC = 'diskless'
const PLACES = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }))
const RECORD_BYTES = 1000
const RATE = 1000
/** The producer lingers to build larger batches, because at most five batches per partition can be in flight. */
const LINGER_MS = 50
const TICK_MS = 10
const CALL_RECORDS = 500
const CALLS_MAX = 64
const MEGABYTE = 1e6
const DELAYS_MS: Readonly<Record<string, number>> = { PUT: 100, GET: 30 }
const PRICES: Readonly<Record<string, number>> = { PUT: 0.005 / 1000, POST: 0.005 / 1000, GET: 0.0004 / 1000 }

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

/** The sequence numbers of the acknowledged records. */
const acknowledged = new Set<number>()
let sent = 0

function nextRecord() {
  const number = sent++
  const value = Buffer.alloc(RECORD_BYTES, number)
  value.writeDoubleLE(number)
  return { number, partition: number % PARTITIONS, value }
}

async function steady(producer: Producer): Promise<number[]> {
  const latencies: number[] = []
  const sending: Promise<void>[] = []
  const startMs = systemClock.monotonicMs()
  for (let tick = 1; tick <= (SECONDS * 1000) / TICK_MS; tick++) {
    for (let count = 0; count < (RATE * TICK_MS) / 1000; count++) {
      const { number, partition, value } = nextRecord()
      const sentMs = systemClock.monotonicMs()
      const acknowledging = producer.send(TOPIC, { partition, value }).then(() => {
        latencies.push(systemClock.monotonicMs() - sentMs)
        acknowledged.add(number)
      })
      sending.push(acknowledging)
    }
    await systemTimers.sleep(Math.max(0, startMs + tick * TICK_MS - systemClock.monotonicMs()))
  }
  await Promise.all(sending)
  return latencies.sort((left, right) => left - right)
}

async function asFastAsPossible(producer: Producer, bytes: number): Promise<void> {
  const end = sent + bytes / RECORD_BYTES
  const run = async (): Promise<void> => {
    while (sent < end) {
      await producer.writable()
      const records = Array.from({ length: CALL_RECORDS }, nextRecord)
      await producer.sendBatch(
        TOPIC,
        records.map(({ partition, value }) => ({ partition, value })),
      )
      for (const { number } of records) acknowledged.add(number)
    }
  }
  await Promise.all(Array.from({ length: CALLS_MAX }, run))
}

/** Checks that each acknowledged record is present exactly once. Returns the record count. */
async function check(client: Client): Promise<number> {
  const assignments = PLACES.map((place) => ({ ...place, from: 'beginning', until: 'end' }) as const)
  await using consumer = await AssignedConsumer.open(client, { assignments })
  const found = new Set<number>()
  await consumer.forEach(({ partition, value }) => {
    const number = value!.readDoubleLE()
    assert.equal(partition, number % PARTITIONS)
    assert.equal(value!.at(-1), number & 0xff)
    assert(!found.has(number), `record ${number} is duplicated`)
    found.add(number)
  })
  const lost = [...acknowledged].filter((number) => !found.has(number))
  assert.deepEqual(lost, [], 'acknowledged records that are lost')
  return found.size
}

class Requests {
  readonly #server: S3Server
  #from = 0
  #startMs = systemClock.monotonicMs()

  constructor(server: S3Server) {
    this.#server = server
  }

  /** The requests since the last call, extrapolated to an hour. */
  summary(): string {
    const hours = (systemClock.monotonicMs() - this.#startMs) / 3_600_000
    const lines = this.#server.requests.slice(this.#from)
    this.#from = this.#server.requests.length
    this.#startMs = systemClock.monotonicMs()
    const methods = Map.groupBy(lines, ({ line }) => line.split(' ')[0]!)
    const counts = Array.from(methods, ([method, { length }]) => `${Math.round(length / hours)} ${method}`)
    const price = Array.from(methods, ([method, { length }]) => (length / hours) * (PRICES[method] ?? 0))
    return `${counts.join(', ')} an hour: $${price.reduce((sum, one) => sum + one, 0).toFixed(2)}`
  }
}

const { skip } = await needs('etcd-server', 'iptables')
if (skip !== undefined) throw new Error(skip)
useKeys()
using hosts = new Hosts(3)
await using server = await S3Server.start({ address: hosts.clientAddress })
server.delayMs = (method) => DELAYS_MS[method] ?? 0
const { bucket, endpoint } = locationOf(server)
await using etcd = await startEtcdOn(hosts.all.slice(0, 1))
await using cluster = await BrokerCluster.start({
  brokers: 3,
  store: () => `etcd://${etcd.members[0]!.address}`,
  listen: (id) => `${hosts.all[id - 1]!.address}:${BROKER_PORT}`,
  wrapper: (id) => hosts.all[id - 1]!.wrapper,
  settings: [
    'remote.log.storage.system.enable=true',
    `object.store=s3://${bucket}/cluster-1?region=eu-west-1&path-style=true&endpoint=${encodeURIComponent(endpoint!)}`,
  ],
})
const ALL = [1, 2, 3]
let client = await openClient({ bootstrap: cluster.bootstrap })
const assignments = PLACES.map((_, index) => ALL.map((_, at) => ALL[(index + at) % ALL.length]!))
const configs = { 'remote.storage.enable': 'true', 'diskless.enable': 'true', 'min.insync.replicas': '2' }
const [made] = await createTopics(client, [{ name: TOPIC, assignments, configs }])
if (made?.error) throw made.error

/** The inter-broker traffic since the last call, relative to the record bytes. */
let reportedBytes = 0
const between = (recordBytes: number): string => {
  const bytes = hosts.trafficBytes - reportedBytes
  reportedBytes += bytes
  return `${(bytes / MEGABYTE).toFixed(1)} MB between the brokers, ${((bytes / recordBytes) * 100).toFixed(1)} % of the records`
}

hosts.countTraffic(BROKER_PORT)
const requests = new Requests(server)
let producer = new Producer(client, { acks: 'all', lingerMs: LINGER_MS })
const latencies = await steady(producer)
const at = (share: number): string => `${latencies[Math.floor(latencies.length * share)]!.toFixed(0)} ms`
print(
  `${RATE} records a second: p50 ${at(0.5)}, p99 ${at(0.99)}; ${requests.summary()}; ${between(sent * RECORD_BYTES)}`,
)
let startMs = systemClock.monotonicMs()
const rate = (bytes: number): string =>
  `${((bytes / MEGABYTE / (systemClock.monotonicMs() - startMs)) * 1000).toFixed(0)} MB/s`
const bytes = Number(values.megabytes) * MEGABYTE
await asFastAsPossible(producer, bytes)
print(`as fast as possible: ${rate(bytes)}; ${requests.summary()}; ${between(bytes)}`)
await producer[Symbol.asyncDispose]()
await client[Symbol.asyncDispose]()

await Promise.all(ALL.map((id) => cluster.broker(id).kill()))
await Promise.all(ALL.map((id) => cluster.restart(id)))
client = await openClient({ bootstrap: cluster.bootstrap })
await untilIsr(client, TOPIC, ALL)
requests.summary()
startMs = systemClock.monotonicMs()
const found = await check(client)
print(
  `after all brokers were killed: ${found} of ${sent} records, read with ${rate(sent * RECORD_BYTES)}; ${requests.summary()}`,
)
await Promise.all([1, 2].map((id) => cluster.broker(id).kill()))
await Promise.all([1, 2].map((id) => cluster.restartEmptied(id)))
await untilIsr(client, TOPIC, ALL)
producer = new Producer(client, { acks: 'all' })
await asFastAsPossible(producer, MEGABYTE)
await producer[Symbol.asyncDispose]()
print(`after two of three lost their disks: ${await check(client)} of ${sent} records`)
await client[Symbol.asyncDispose]()
