import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture } from '../testing/group-fixture.ts'
import { FetchedBatch } from './fetched-batch.ts'
import { ResponseMemory } from './response-memory.ts'

const VALUE_BYTES = 200_000

function batchAt(offset: number): Buffer {
  const builder = new BatchBuilder({ codec: 'none', bytesMax: 1_000_000 })
  for (const at of [offset, offset + 1])
    builder.append({ timestampMs: 1, key: null, value: Buffer.alloc(VALUE_BYTES, `${at} `) })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}

function fetched(response: Buffer, at: number, end: number): FetchedBatch {
  const range = { topic: 't', topicId: ZERO_UUID, partition: 0, highWatermark: 9, fromOffset: 0, untilOffset: 9 }
  return new FetchedBatch({ ...range, bytes: response.subarray(at, end) })
}

test('reuses a response buffer after its batches are consumed, unless a whole batch was exposed to the application', () => {
  for (const isShown of [false, true]) {
    const memory = new ResponseMemory()
    const content = Buffer.concat([batchAt(0), batchAt(2)])
    const response = memory.take(content.length)
    content.copy(response)
    const isFree = (): boolean => {
      const next = memory.take(response.length - 1)
      return next.buffer === response.buffer
    }
    const half = response.length / 2
    const [first, second] = [fetched(response, 0, half), fetched(response, half, response.length)]
    const taken = memory.begin(response)
    memory.add([first])
    memory.free(first)
    assert.ok(!isFree(), 'the remaining batches are still being read')
    memory.add([second])
    taken()
    assert.ok(!isFree())
    if (isShown) memory.keep(second)
    memory.free(second)
    assert.equal(isFree(), !isShown)
    assert.ok(!isFree(), 'the buffer is still referenced once')
  }
})

test('unused buffers are freed when the response size changes', () => {
  for (const nextBytes of [100, 1_000_000, 10_000_000]) {
    const memory = new ResponseMemory()
    const response = memory.take(4_000_000)
    memory.begin(response)()
    assert.ok(response.length >= 4_000_000)
    assert.ok(memory.take(nextBytes).length < 2 * nextBytes)
    assert.equal(response.length, 0, `${nextBytes}`)
  }
})

test('responses of similar size reuse the same buffer, even if each is slightly larger than the last', () => {
  for (const bytes of [300_000, 5_000_000, 9_421_000, 16_000_000]) {
    const memory = new ResponseMemory()
    const first = memory.take(bytes)
    memory.begin(first)()
    assert.equal(memory.take(bytes + 200).buffer, first.buffer, `${bytes}`)
  }
})

test('records retained by the application stay intact with every consumption API', async () => {
  const fixture = await classicFixture()
  fixture.broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const partitions = topics[0]!.partitions.map(({ partition, fetchOffset }) => {
      const records = fetchOffset < 4 ? Buffer.concat([batchAt(0), batchAt(2)]) : Buffer.alloc(0)
      return { partitionIndex: partition, errorCode: 0, highWatermark: 4, abortedTransactions: null, records }
    })
    if (partitions.every(({ records }) => records.length === 0)) await fixture.time.sleep(maxWaitMs)
    return { responses: [{ topicId: topics[0]!.topicId, partitions }] }
  })
  const consumer = await fixture.join({})
  const retained: { readonly offset: number; readonly value: Buffer | null }[] = []
  const failing = consumer.forEachBatch((batch) => {
    retained.push(...batch.records())
    throw new Error('not now')
  })
  await settled(fixture.time, assert.rejects(failing, /not now/), 1000)
  const reading = consumer.forEach((record) => void retained.push(record))
  await fixture.time.run(3000)
  await settled(fixture.time, consumer.leave(), 1000)
  await reading
  assert.ok(retained.length > 12)
  for (const { offset, value } of retained)
    assert.ok(value!.equals(Buffer.alloc(VALUE_BYTES, `${offset} `)), `${offset}`)
})
