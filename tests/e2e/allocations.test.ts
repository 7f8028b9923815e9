/**
 * Limits the broker's allocations per Produce request, because garbage evicts the partitions' state from the
 * processor's caches.
 *
 * The counts do not depend on the machine's load: the optimizing compilers are off, and the heap profiler samples at
 * fixed intervals. The interpreter allocates more than optimized code, so the bounds are higher than the allocations of
 * a production broker.
 */
import assert from 'node:assert/strict'
import type { HeapProfiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { test } from 'node:test'
import { promiseHooks, setFlagsFromString } from 'node:v8'
import { Broker } from '@ottla/broker'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { decodeResponse, encodeRequest } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { RawConnection } from '../support/raw-connection.ts'
import { batchOf, connect, createTopic } from '../support/requests.ts'

const VERSION = 12
const TOPIC = 'orders'
const PARTITIONS = 50
const REQUESTS = 10
const ROUNDS = 5
/**
 * A coarser interval falls into step with a batch's allocations: at 1,024 bytes, the result varied by a tenth between
 * runs.
 */
const SAMPLING_INTERVAL_BYTES = 101
/** The allocation limits: about 20% above the measured value for a request, and 5% for a batch. */
const BOUNDS = [
  { acks: 1, requestBytesMax: 15_000, batchBytesMax: 6_600 },
  { acks: -1, requestBytesMax: 22_500, batchBytesMax: 8_300 },
]
/** The limits for each further batch of a request, summed over three replicas. */
const REPLICATED = { bytesMax: 46_000, promisesMax: 14 }
/** The limit for a request with one batch, including the followers' fetches. */
const REPLICATED_REQUEST_PROMISES_MAX = 122

for (const flag of ['--no-maglev', '--no-turbofan', '--sampling-heap-profiler-suppress-randomness'])
  setFlagsFromString(flag)

for (const { acks, requestBytesMax, batchBytesMax } of BOUNDS) {
  test(`a Produce request with acks=${acks} allocates a bounded number of bytes, and no per-batch promises`, async () => {
    await using broker = await Broker.start({ storage: 'memory', port: 0, settings: { 'log.journal': 'true' } })
    const address = { host: '127.0.0.1', port: broker.port }
    await using admin = await connect(address)
    await createTopic(admin, { name: TOPIC, partitions: PARTITIONS })
    using connection = await RawConnection.open(address)

    await costOf(connection, { acks, batches: PARTITIONS })
    const one = await costOf(connection, { acks, batches: 1 })
    const many = await costOf(connection, { acks, batches: PARTITIONS })

    const batchBytes = Math.round((many.bytes - one.bytes) / (PARTITIONS - 1))
    assert(one.bytes <= requestBytesMax, `A request with one batch allocates ${one.bytes} bytes`)
    assert(batchBytes <= batchBytesMax, `Each further batch allocates ${batchBytes} bytes`)
    assert.equal(many.promises, one.promises)
  })
}

test('a batch that is replicated to three brokers allocates a bounded number of bytes and promises', async () => {
  await using cluster = await LocalCluster.start({
    brokers: 3,
    storage: 'memory',
    port: 0,
    settings: { 'log.journal': 'true' },
  })
  await using client = await openClient({ bootstrap: cluster.bootstrap })
  const assignments = Array.from({ length: PARTITIONS }, () => [1, 2, 3])
  await createTopics(client, [{ name: TOPIC, assignments }])
  await using producer = new Producer(client)
  await Promise.all(assignments.map((_, partition) => producer.send(TOPIC, { partition, value: 'first' })))
  using connection = await RawConnection.open({ host: '127.0.0.1', port: cluster.brokers[0]!.port })

  await costOf(connection, { acks: -1, batches: PARTITIONS })
  const one = await costOf(connection, { acks: -1, batches: 1 })
  const many = await costOf(connection, { acks: -1, batches: PARTITIONS })

  assert(one.promises <= REPLICATED_REQUEST_PROMISES_MAX, `A request with one batch allocates ${one.promises} promises`)
  const bytes = Math.round((many.bytes - one.bytes) / (PARTITIONS - 1))
  const promises = (many.promises - one.promises) / (PARTITIONS - 1)
  assert(
    bytes <= REPLICATED.bytesMax && promises <= REPLICATED.promisesMax,
    `Each further batch allocates ${bytes} bytes and ${promises} promises`,
  )
})

/**
 * Returns the promises and bytes allocated per request. Using the median and the cheapest round excludes the broker's
 * periodic tasks.
 */
async function costOf(connection: RawConnection, { acks, batches }: { acks: number; batches: number }) {
  const partitionData = Array.from({ length: batches }, (_, index) => ({ index, records: batchOf(['x'.repeat(100)]) }))
  const request = { acks, timeoutMs: 30_000, topicData: [{ name: TOPIC, partitionData }] }
  const frame = Buffer.concat(encodeRequest(Produce, VERSION, { correlationId: 0, clientId: 'test' }, request))
  const send = async (): Promise<void> => {
    connection.write(frame)
    const { responses } = decodeResponse(Produce, VERSION, (await connection.frame())!)
    assert(responses[0]!.partitionResponses.every(({ errorCode }) => errorCode === 0))
  }
  const sendAll = async (): Promise<void> => {
    for (let i = 0; i < REQUESTS; i++) await send()
  }
  let bytes = Number.POSITIVE_INFINITY
  for (let round = 0; round < ROUNDS; round++) bytes = Math.min(bytes, await bytesDuring(sendAll))
  const counts: number[] = []
  for (let i = 0; i < 11; i++) counts.push(await promisesDuring(send))
  return { bytes: Math.round(bytes / REQUESTS), promises: counts.sort((a, b) => a - b)[5]! }
}

async function promisesDuring(work: () => Promise<void>): Promise<number> {
  let count = 0
  const stop = promiseHooks.onInit(() => count++)
  await work().finally(() => stop())
  return count
}

async function bytesDuring(work: () => Promise<void>): Promise<number> {
  const session = new Session()
  session.connect()
  try {
    const withGarbage = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true }
    await session.post('HeapProfiler.startSampling', { samplingInterval: SAMPLING_INTERVAL_BYTES, ...withGarbage })
    await work()
    return brokerBytesOf((await session.post('HeapProfiler.stopSampling')).profile.head, false)
  } finally {
    session.disconnect()
  }
}

/**
 * Sums the allocations of the broker's functions and their callees, except for the simulated disk. The test's client
 * runs in the same process.
 */
function brokerBytesOf(node: HeapProfiler.SamplingHeapProfileNode, isCalledByBroker: boolean): number {
  const { url } = node.callFrame
  if (/\/tests\/(e2e|support)\/|\/scripts\/|\/base\/src\/disk\/memory-/.test(url)) return 0
  const isBroker = isCalledByBroker || /\/packages\/(broker|storage)\/src\//.test(url)
  return node.children.reduce((sum, child) => sum + brokerBytesOf(child, isBroker), isBroker ? node.selfSize : 0)
}
