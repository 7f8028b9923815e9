/**
 * The broker reuses the memory of records and requests, or frees it immediately. These tests use real sockets, because
 * the kernel decides when a response has been sent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import type { RequestInputOf, ResponseOf } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { batchCrc, batchesIn, batchLastOffset, type Codec } from '@ottla/protocol/records'
import { TailBudget } from '@ottla/storage'
import { Broker } from '../broker.ts'
import { batchOf, produceRequest } from '../testing/broker-fixture.ts'
import { RawClient, requestBytes } from '../testing/raw-client.ts'

const CODECS: readonly Codec[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const PARTITIONS = 12
const FROM_START: readonly number[] = Array.from({ length: PARTITIONS }, () => 0)
const PRODUCERS = 3
/**
 * The topic size. It exceeds the few megabytes that the kernel buffers, so that part of an unread response stays in the
 * broker.
 */
const TOPIC_BYTES = 12_000_000
const FETCH_BYTES_MAX = 50_000_000
/**
 * The position from which the leader leaves a batch unchanged. Before this position, it overwrites only the base offset
 * and the leader epoch.
 */
const OWN_BYTES_AT = 16

/** Generates random batches, and indexes them by checksum. */
class Load {
  readonly #random: Random
  readonly #noise: Buffer
  readonly #sent = new Map<number, Buffer>()

  constructor(seed: number) {
    this.#random = seededRandom(seed)
    this.#noise = this.#random.bytes(64 * 1024)
  }

  below(below: number): number {
    return this.#random.below(below)
  }

  /** Generates the next batch. Every fourth batch is large and uncompressed. */
  batch(): Buffer {
    const isLarge = this.below(4) === 0
    const valueBytes = isLarge ? 300_000 + this.below(600_000) : 2 ** this.below(15) + this.below(100)
    const records = Array.from({ length: isLarge ? 1 : 1 + this.below(8) }, () => ({ value: this.#value(valueBytes) }))
    const batch = batchOf({ codec: isLarge ? 'none' : CODECS[this.below(CODECS.length)]!, records })
    this.#sent.set(batchCrc(batch, 0), batch)
    return batch
  }

  /**
   * Verifies the fetched batches byte for byte, and returns the next offset of each partition that returned records.
   */
  check({ responses }: ResponseOf<typeof Fetch>): Map<number, number> {
    const next = new Map<number, number>()
    for (const { partitionIndex, errorCode, records } of responses[0]!.partitions) {
      assert.equal(errorCode, 0)
      for (const batch of batchesIn(records!)) {
        const sent = this.#sent.get(batchCrc(batch, 0))
        assert.ok(sent?.subarray(OWN_BYTES_AT).equals(batch.subarray(OWN_BYTES_AT)), 'A producer has sent these bytes')
        next.set(partitionIndex, batchLastOffset(batch, 0) + 1)
      }
    }
    return next
  }

  #value(bytes: number): Buffer {
    const value = Buffer.alloc(bytes)
    const from = this.below(this.#noise.length - 1)
    for (let at = 0; at < bytes; at += 3000) this.#noise.copy(value, at, from, from + 1 + this.below(3000))
    return value
  }
}

async function createTopic(client: RawClient, name: string): Promise<void> {
  const topic = { name, numPartitions: PARTITIONS, replicationFactor: 1, assignments: [], configs: [] }
  const reply = await client.request(CreateTopics, 7, { topics: [topic], timeoutMs: 5000 })
  assert.equal(reply.topics[0]!.errorCode, 0)
}

/** Runs several producers concurrently. Another client sends a partial request and disconnects. */
async function produce(port: number, topic: string, load: Load): Promise<void> {
  using leaving = await RawClient.connect(port)
  const partialRequest = requestBytes(Produce, 12, produceRequest(load.batch(), { topic }))
  leaving.write(partialRequest.subarray(0, load.below(partialRequest.length)))
  await Promise.all(Array.from({ length: PRODUCERS }, () => produceInOneWrite(port, topic, load)))
}

async function produceInOneWrite(port: number, topic: string, load: Load): Promise<void> {
  using client = await RawClient.connect(port)
  const requests: Buffer[] = []
  for (let bytes = 0; bytes < TOPIC_BYTES / PRODUCERS; bytes += requests.at(-1)!.length) {
    const options = { topic, partition: load.below(PARTITIONS), acks: load.below(2) === 0 ? 1 : -1 }
    requests.push(requestBytes(Produce, 12, produceRequest(load.batch(), options)))
  }
  client.write(Buffer.concat(requests))
  for (const _ of requests) {
    const reply = await client.receive(Produce, 12)
    assert.equal(reply!.responses[0]!.partitionResponses[0]!.errorCode, 0)
  }
}

function fetchRequest(topic: string, offsets: readonly number[]): RequestInputOf<typeof Fetch> {
  const partitionMaxBytes = FETCH_BYTES_MAX
  const partitions = offsets.map((fetchOffset, partition) => ({ partition, fetchOffset, partitionMaxBytes }))
  return { maxWaitMs: 0, minBytes: 1, maxBytes: FETCH_BYTES_MAX, topics: [{ topic, partitions }] }
}

async function consume(client: RawClient, topic: string, load: Load): Promise<void> {
  const offsets = [...FROM_START]
  for (;;) {
    const next = load.check(await client.request(Fetch, 12, fetchRequest(topic, offsets)))
    if (next.size === 0) return
    for (const [partition, offset] of next) offsets[partition] = offset
  }
}

/** Starts clients that fetch everything but do not read their responses yet. The last client disconnects. */
async function beginSlowly(port: number, topic: string): Promise<RawClient[]> {
  const clients: RawClient[] = []
  for (let count = 0; count < 3; count++) {
    const client = await RawClient.connect(port)
    client.pause()
    client.send(Fetch, 12, fetchRequest(topic, FROM_START))
    clients.push(client)
  }
  // Wait for another client's response, to ensure that the broker has read the records for the slow clients.
  using other = await RawClient.connect(port)
  await other.request(Fetch, 12, fetchRequest(topic, [0]))
  clients.pop()![Symbol.dispose]()
  return clients
}

for (const [place, tailBytes] of [
  ['memory', 24 * 1024 * 1024],
  ['segment files', 2 * 1024 * 1024],
] as const) {
  test(`slow consumers receive uncorrupted records from ${place}, even if the topic is deleted during writes to other topics`, async () => {
    const load = new Load(tailBytes)
    const tail = new TailBudget(tailBytes)
    const ports = { openTail: () => tail }
    const settings = { 'log.segment.bytes': '3000000' }
    await using broker = await Broker.start({ storage: 'memory', port: 0, settings, ports })
    using client = await RawClient.connect(broker.port)
    await createTopic(client, 'old')
    await produce(broker.port, 'old', load)
    const slow = await beginSlowly(broker.port, 'old')
    await client.request(DeleteTopics, 5, { topicNames: ['old'], timeoutMs: 5000 })
    await createTopic(client, 'new')
    await produce(broker.port, 'new', load)
    for (const reader of slow) {
      reader.resume()
      assert.ok(load.check((await reader.receive(Fetch, 12))!).size > 0)
      reader[Symbol.dispose]()
    }
    await consume(client, 'new', load)
    await broker[Symbol.asyncDispose]()
    assert.equal(tail.liveBytes, 0, 'No response holds memory, including that of the disconnected reader')
  })
}
