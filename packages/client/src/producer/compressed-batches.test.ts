/** Tests compression off the event loop, where batches may become ready out of order. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { errorCode } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { compressInPieces } from '@ottla/protocol/records'
import { openClient } from '../client.ts'
import { DisposedError } from '../errors.ts'
import { FakeLog, fakeCluster, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { slowCompression } from '../testing/slow-compression.ts'
import type { NewCompress } from './compressor.ts'
import { Producer } from './producer.ts'
import type { ProducerOptions } from './producer-options.ts'

const BATCH_BYTES_MAX = 500
const PARTITIONS = 3

interface Fixture {
  readonly seed?: number
  readonly newCompress?: NewCompress
  readonly lostResponseOneIn?: number
  readonly bytesMax?: number
}

async function fixture(options: ProducerOptions, { seed = 1, newCompress, lostResponseOneIn, bytesMax }: Fixture = {}) {
  const cluster = await fakeCluster({ partitions: PARTITIONS })
  const random = seededRandom(seed)
  const logs = Array.from({ length: PARTITIONS }, () => new FakeLog())
  cluster.broker.on(Produce, ({ topicData }) => {
    const partitionResponses = topicData[0]!.partitionData.map(({ index, records }) => {
      const isTooLarge = records!.length > (bytesMax ?? Number.POSITIVE_INFINITY)
      const { error, baseOffset } = isTooLarge
        ? ({ error: 'MESSAGE_TOO_LARGE', baseOffset: -1 } as const)
        : logs[index]!.append(records!)
      return { index, errorCode: errorCode(error), baseOffset }
    })
    if (lostResponseOneIn !== undefined && random.below(lostResponseOneIn) === 0) return 'hang-up'
    return { responses: [{ name: 't', topicId: TOPIC_ID, partitionResponses }] }
  })
  const { time } = cluster
  const ports = { ...cluster.ports, newCompress: newCompress ?? slowCompression({ timers: time, random }) }
  const client = await settled(time, openClient({ bootstrap: 'broker:9092', ports }))
  return { time, logs, producer: new Producer(client, { batchBytesMax: BATCH_BYTES_MAX, ...options }) }
}

/** Builds `count` records for each partition. */
function records(count: number) {
  return Array.from({ length: count * PARTITIONS }, (_, index) => {
    const partition = index % PARTITIONS
    return { partition, value: `${Math.floor(index / PARTITIONS)} of ${partition} ${'x'.repeat(index % 90)}` }
  })
}

function valuesOf(partition: number, sent: readonly { partition: number; value: string }[]): string[] {
  return sent.filter((record) => record.partition === partition).map(({ value }) => value)
}

for (const compression of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
  test(`records are stored once and in order even if compression completes out of order (${compression})`, async () => {
    for (const seed of [1, 2, 3, 4, 5]) {
      const sent = records(100)
      const { time, logs, producer } = await fixture({ compression }, { seed, lostResponseOneIn: 6 })
      const { recordCount } = await settled(time, producer.sendBatch('t', sent), 60_000)
      assert.equal(recordCount, sent.length)
      assert.deepEqual(
        logs.map(({ values }) => values),
        logs.map((_, partition) => valuesOf(partition, sent)),
      )
      assert.equal(producer.bufferedBytes, 0)
    }
  })
}

test('an oversized batch is split, compressed and stored in order', async () => {
  const sent = records(100)
  const { time, logs, producer } = await fixture({ compression: 'lz4', batchBytesMax: 5000 }, { bytesMax: 400 })
  await settled(time, producer.sendBatch('t', sent), 60_000)
  assert.deepEqual(logs[1]!.values, valuesOf(1, sent))
})

test('closing a producer delivers the batches that are still being compressed', async () => {
  const { time, logs, producer } = await fixture({ compression: 'zstd' })
  const sent = records(20)
  const sending = producer.sendBatch('t', sent)
  await settled(time, producer.close(), 1000)
  await sending
  assert.deepEqual(logs[2]!.values, valuesOf(2, sent))
})

test('discarding a producer fails the batches that are being compressed, and never sends them', async () => {
  const { time, logs, producer } = await fixture({ compression: 'zstd' })
  const rejected = assert.rejects(producer.sendBatch('t', records(20)), DisposedError)
  await settled(time, producer.discard())
  await rejected
  await time.run(1000)
  assert.deepEqual(logs[0]!.values, [])
})

test('a batch that cannot be compressed fails without affecting other batches', async () => {
  let calls = 0
  const newCompress: NewCompress = (codec, level) => async (some) => {
    if (++calls === 2) throw new Error('no memory')
    return compressInPieces(codec, some, level)
  }
  const { time, logs, producer } = await fixture({ compression: 'gzip' }, { newCompress })
  const send = (value: string) => settled(time, producer.send('t', { partition: 0, value }), 10_000)
  await send('a')
  await assert.rejects(send('b'), /no memory/)
  await send('c')
  assert.deepEqual(logs[0]!.values, ['a', 'c'])
})
