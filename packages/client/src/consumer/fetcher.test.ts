import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import { Fetcher } from './fetcher.ts'
import { PartitionPosition } from './partition-position.ts'

/**
 * A fetcher whose buffer is full with one record. Each fetch returns one for both partitions, but the first
 * `emptyCount` have none for partition 1.
 */
async function fixture({ emptyCount = 0 } = {}) {
  const { time, open, broker } = await fakeCluster({ partitions: 2 })
  broker.on(Fetch, ({ topics }) => ({
    responses: topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partition: partitionIndex, fetchOffset }) => {
        return {
          partitionIndex,
          errorCode: 0,
          highWatermark: 99,
          abortedTransactions: null,
          records: partitionIndex === 0 || broker.count(Fetch) > emptyCount ? record(fetchOffset) : Buffer.alloc(0),
        }
      }),
    })),
  }))
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const fetcher = new Fetcher(client, { bufferBytesMax: 1 })
  fetcher.add(
    [0, 1].map((partition) => new PartitionPosition({ topic: 't', partition, offset: 0, untilOffset: Infinity })),
  )
  const next = async () => (await fetcher.next({ ends: false }))!
  return { time, broker, fetcher, next }
}

test('a full buffer stops the fetches while the reader is busy', async () => {
  const { time, broker, fetcher, next } = await fixture({ emptyCount: 2 })
  await settled(time, next())
  await time.run(1_000)
  assert.equal(broker.count(Fetch), 2)
  assert.equal((await settled(time, next())).partition, 1)
  await fetcher[Symbol.asyncDispose]()
})

test('a partition that fills the fetch buffer does not delay fetches for other partitions', async () => {
  const { time, fetcher, next } = await fixture()
  const retained = await settled(time, next())
  let last = await settled(time, next())
  assert.notEqual(retained.partition, last.partition)
  for (let offset = 1; offset < 10; offset++) {
    const waiting = next()
    await time.settle()
    fetcher.release(last)
    last = await settled(time, waiting)
    assert.deepEqual([last.partition, last.fromOffset], [1, offset])
  }
  await fetcher[Symbol.asyncDispose]()
})

function record(offset: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1000, key: null, value: 'v' })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}
