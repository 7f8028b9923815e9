import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { AssignedConsumer } from './assigned-consumer.ts'

function batch(offset: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: null, value: 'value' })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}

/** Opens a consumer and reads two fetches. The broker returns one record per partition in each fetch. */
async function readAll(partitions: number): Promise<void> {
  const { broker, time, open } = await fakeCluster()
  broker.on(Metadata, () => metadataResponse({ names: ['t'], partitions }))
  broker.on(ListOffsets, ({ topics }) => ({
    topics: topics.map(({ name, partitions: requested }) => ({
      name,
      partitions: requested.map(({ partitionIndex }) => ({ partitionIndex, errorCode: 0, timestamp: -1, offset: 0 })),
    })),
  }))
  broker.on(Fetch, ({ topics }) => {
    const rows = topics[0]!.partitions.map(({ partition, fetchOffset }) => ({
      partitionIndex: partition,
      errorCode: 0,
      highWatermark: 10,
      abortedTransactions: null,
      records: batch(fetchOffset),
    }))
    return { responses: [{ topic: 't', topicId: TOPIC_ID, partitions: rows }] }
  })
  const assignments = Array.from({ length: partitions }, (_, partition) => ({
    topic: 't',
    partition,
    from: 'beginning' as const,
  }))
  await using consumer = await settled(time, AssignedConsumer.open(await open(), { assignments, bufferBytesMax: 1 }))
  const batches = consumer.batches()
  for (let i = 0; i < 2 * partitions; i++) await settled(time, batches.next())
}

/**
 * Resolves with the number of array elements that `work` copies. Counts them by patching the array iterator, which
 * spread syntax uses.
 */
async function countCopied(work: () => Promise<void>): Promise<number> {
  const prototype: { [Symbol.iterator]: () => Iterator<unknown> } = Array.prototype
  const { [Symbol.iterator]: iterator } = prototype
  let copied = 0
  prototype[Symbol.iterator] = function* (this: readonly unknown[]) {
    for (const element of this.values()) {
      copied++
      yield element
    }
  }
  try {
    await work()
  } finally {
    prototype[Symbol.iterator] = iterator
  }
  return copied
}

test('the number of copied array elements grows linearly with the number of partitions', async () => {
  const few = await countCopied(() => readAll(40))
  const many = await countCopied(() => readAll(400))
  assert(many < 20 * few, `${many} elements instead of ${few}`)
})
