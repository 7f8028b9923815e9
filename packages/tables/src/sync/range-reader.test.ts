import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { TOPIC_ID } from '@ottla/client/testing/fake-broker.ts'
import { SyncFixture } from '../testing/sync-fixture.ts'
import { memoryOf, type RangeOptions, RangeReader } from './range-reader.ts'

/** Reads a partition with four batches of two records, and a transaction marker. */
async function read(prepare: (fixture: SyncFixture) => Partial<RangeOptions>) {
  await using fixture = await SyncFixture.start()
  for (let batch = 0; batch < 4; batch++) fixture.log.append(['a', 'b'])
  fixture.log.appendMarker()
  const reader = new RangeReader({
    client: fixture.client,
    topic: 't',
    topicId: TOPIC_ID,
    signal: fixture.stopping.signal,
    ranges: [{ partition: 0, from: 1, until: 9 }],
    blockBytesMax: 2 ** 20,
    durationMs: 1_000,
    ...prepare(fixture),
  })
  const blocks = await fixture.until(
    Array.fromAsync(reader.blocks(), ({ records }) => records.map(({ offset }) => offset)),
  )
  return { blocks, next: reader.offsets.get(0), failure: reader.failure }
}

test('a complete read passes the markers at the end of its range', async () => {
  assert.deepEqual(await read(() => ({})), { blocks: [[1, 2, 3, 4, 5, 6, 7]], next: 9, failure: null })
})

test('a read that ends by its duration has only the offsets of the records that it has yielded', async () => {
  const outcome = await read((fixture) => {
    fixture.onFetch = () => fixture.cluster.time.sleep(600)
    return {}
  })
  assert.deepEqual(outcome, { blocks: [[1, 2, 3]], next: 4, failure: null })
})

test('a block ends with the batch that fills it', async () => {
  assert.deepEqual((await read(() => ({ blockBytesMax: 700 }))).blocks, [[1, 2, 3], [4, 5, 6, 7], []])
})

test('a broker that stops sending ends the read, and the records before that are valid', async () => {
  const { blocks, next, failure } = await read((fixture) => {
    let fetches = 0
    fixture.onFetch = () => ++fetches <= 2
    return {}
  })
  assert.deepEqual([blocks, next], [[[1, 2, 3]], 4])
  assert.match(String(failure), /no broker has sent its records/)
})

test('the records of a recreated topic are not read', async () => {
  const { blocks, next, failure } = await read(() => ({ topicId: 'earlier' }))
  assert.deepEqual([blocks, next], [[[]], 1])
  assert.match(String(failure), /has changed while it was read/)
})

test('a block is full at exactly its limit, and a record counts with its key, its headers and their objects', async () => {
  assert.deepEqual((await read(() => ({ blockBytesMax: 753 }))).blocks[0], [1, 2, 3])
  assert.deepEqual((await read(() => ({ blockBytesMax: 754 }))).blocks[0], [1, 2, 3, 4, 5])
  const headers = [
    { key: 'abcd', value: Buffer.alloc(8) },
    { key: '', value: null },
  ]
  assert.equal(memoryOf({ key: Buffer.alloc(1), value: Buffer.alloc(2), headers } as unknown as ConsumerRecord), 765)
})

test('a block ends at 2,000 days, however small its records are', async () => {
  const { blocks } = await read(({ log }) => {
    for (let day = 1; day <= 2_001; day++) log.append(['a'], { timestampMs: day * DAY_MS })
    return { ranges: [{ partition: 0, from: 0, until: log.end }], durationMs: 60_000 }
  })
  assert.deepEqual(
    blocks.map(({ length }) => length),
    [8 + 1_999, 2],
  )
})
