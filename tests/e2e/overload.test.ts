/**
 * A thousand clients send large fetches and read no responses. At the same time, two hundred clients send large
 * batches, and most of them stall in the middle of a request. The broker stays within its memory budget and serves
 * another client meanwhile.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { decodeResponse, encodeRequest, errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BrokerProcess } from '../support/broker-process.ts'
import { peakResidentBytes } from '../support/processes.ts'
import { RawConnection } from '../support/raw-connection.ts'
import { HEADER } from '../support/raw-frames.ts'
import { batchOf, connect, createTopic, fetchOnce, produce } from '../support/requests.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const MEBIBYTE = 1_048_576
const SLOW_READERS = 1_000
const LARGE_PRODUCERS = 200
/** The size of the topic that the slow readers read, and the size of each reader's fetch. */
const HISTORY_BYTES = 64 * MEBIBYTE
const FETCH_BYTES = 50 * MEBIBYTE
/** The size of a batch, just below max.message.bytes, and the number of batches in one request of a large producer. */
const BATCH_BYTES = 1_000_000
const LARGE_PARTITIONS = 4
/** One in this many producers sends its whole request. The others stall in the middle. */
const PRODUCERS_PER_FINISHER = 4
/**
 * The sum of the budget (frames 128 MB, tail 128 MB, replies 96 MB, a pool of 32 MB) and the memory of an idle broker
 * with this many connections. Without a budget, the producers alone would take 800 MB and the readers 50 GB.
 */
const RESIDENT_BYTES_MAX = 600 * MEBIBYTE
const ROUNDS_OF_BYSTANDER = 50
/** The last version in which requests identify topics by name. */
const VERSION = 12

const directory = new TempDirectory('overload')
let broker: BrokerProcess

before(async () => {
  broker = await BrokerProcess.start({ dataDir: directory.of('data') })
})

after(async () => {
  await broker[Symbol.asyncDispose]()
  directory[Symbol.dispose]()
})

test('the broker stays within its memory budget and serves other clients despite slow consumers and large produce requests', async (context) => {
  await using bystander = await connect(broker)
  for (const name of ['history', 'steady']) await createTopic(bystander, { name })
  await createTopic(bystander, { name: 'large', partitions: LARGE_PARTITIONS })
  await fillHistory()
  using crowd = new DisposableStack()
  const readers = await openAll(SLOW_READERS, crowd)
  const producers = await openAll(LARGE_PRODUCERS, crowd)
  for (const reader of readers) fetchAndStopReading(reader)
  const request = largeProduce()
  const half = Math.floor(request.length / 2)
  for (const producer of producers) producer.write(request.subarray(0, half))
  await servesBystander()
  const finishers = producers.filter((_producer, index) => index % PRODUCERS_PER_FINISHER === 0)
  for (const producer of producers) {
    if (finishers.includes(producer)) producer.write(request.subarray(half))
    else producer[Symbol.dispose]()
  }
  await servesBystander()
  const errors = await Promise.all(finishers.map(produceErrors))
  assert.deepEqual(new Set(errors.flat()), new Set(['NONE']), 'Every complete request eventually succeeds')
  const peakBytes = peakResidentBytes(broker.pid)
  context.diagnostic(`the broker had at most ${Math.round(peakBytes / MEBIBYTE)} MB resident`)
  assert(peakBytes < RESIDENT_BYTES_MAX, `The peak of ${peakBytes} bytes must be below ${RESIDENT_BYTES_MAX}`)
})

test('a broker serves large fetches again after an overload', async () => {
  await using client = await connect(broker)
  const { error, batches } = await fetchOnce(client, { topic: 'history', offset: 0 })
  assert.equal(error, 'NONE')
  assert(batches.length > 0)
  assert(broker.isRunning)
})

async function fillHistory(): Promise<void> {
  await using client = await connect(broker)
  const batch = batchOf([Buffer.alloc(BATCH_BYTES, 'h')])
  for (let bytes = 0; bytes < HISTORY_BYTES; bytes += batch.length) {
    assert.equal((await produce(client, { topic: 'history', acks: 1 }, batch)).error, 'NONE')
  }
}

async function openAll(count: number, stack: DisposableStack): Promise<RawConnection[]> {
  const connections: RawConnection[] = []
  for (let i = 0; i < count; i++) connections.push(stack.use(await RawConnection.open(broker)))
  return connections
}

function fetchAndStopReading(reader: RawConnection): void {
  reader.stopReading()
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: FETCH_BYTES }]
  const topics = [{ topic: 'history', partitions }]
  const value = { maxWaitMs: 0, minBytes: 1, maxBytes: FETCH_BYTES, topics }
  for (const part of encodeRequest(Fetch, VERSION, HEADER, value)) reader.write(part)
}

function largeProduce(): Buffer {
  const records = batchOf([Buffer.alloc(BATCH_BYTES, 'l')])
  const partitionData = Array.from({ length: LARGE_PARTITIONS }, (_, index) => ({ index, records }))
  const value = { acks: -1, timeoutMs: 60_000, topicData: [{ name: 'large', partitionData }] }
  return Buffer.concat(encodeRequest(Produce, VERSION, HEADER, value))
}

/** The error of each partition. */
async function produceErrors(producer: RawConnection): Promise<string[]> {
  const frame = await producer.frame()
  if (frame === null) return ['closed']
  const { responses } = decodeResponse(Produce, VERSION, frame)
  return responses[0]!.partitionResponses.map(({ errorCode }) => errorName(errorCode))
}

/** Checks that another client can still produce and consume small records. */
async function servesBystander(): Promise<void> {
  await using client = await connect(broker)
  for (let round = 0; round < ROUNDS_OF_BYSTANDER; round++) {
    const { error, baseOffset } = await produce(client, { topic: 'steady' }, batchOf([`round ${round}`]))
    assert.equal(error, 'NONE')
    const { batches } = await fetchOnce(client, { topic: 'steady', offset: baseOffset })
    assert(batches.length > 0, 'A produced record can be fetched immediately')
  }
}
