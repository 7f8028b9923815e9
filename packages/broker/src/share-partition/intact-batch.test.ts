import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { batchSize } from '@ottla/protocol/records'
import { CorruptLogError } from '@ottla/storage'
import { DIRECTORY } from '@ottla/storage/testing/log-fixture.ts'
import { ACCEPT, RELEASE, ShareFixture, TOPIC } from '../testing/share-fixture.ts'
import { nextIntactBatch } from './intact-batch.ts'

const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }
const SEGMENT = `${DIRECTORY}/${'0'.repeat(20)}.log`
const RETRY_MS = 30_000
/** Positions in a batch. Those of a field are of its lowest byte. */
const [LENGTH, MAGIC, LAST_OFFSET_DELTA, RECORDS] = [11, 16, 26, 100]

/** Five batches of 50 records, which are read from their file. Each is large enough to have an index entry. */
async function open() {
  const fixture = await ShareFixture.open({ group: { 'share.auto.offset.reset': 'earliest' } })
  await fixture.produce(...Array.from({ length: 5 }, () => ({ count: 50, valueBytes: 100 })))
  const { disk, tail } = fixture.source.parts
  tail.give(tail.take(16 * 1024 * 1024))
  const intact = Buffer.from(disk.readFile(SEGMENT))
  /** A second call with the same arguments mends the batch. */
  const flip = (batch: number, at: number, bits: number): void => {
    const position = batch * batchSize(intact, 0) + at
    disk.open(SEGMENT).write(Buffer.of(disk.readFile(SEGMENT)[position]! ^ bits), position)
  }
  const consumer = fixture.consumer('a')
  /** Accepts all that is delivered. Returns the acquired ranges and the errors. */
  const drain = async (): Promise<string[]> => {
    const seen: string[] = []
    for (let fetches = 0; fetches < 8; fetches++) {
      const { acquired, error } = await consumer.fetch({ maxWaitMs: 100 })
      seen.push(...acquired, ...(error === 'NONE' ? [] : [error]))
      for (const range of acquired) {
        const [first, last] = range.split(/[- ]/).map(Number)
        assert.equal(await consumer.acknowledge([first!, last!, ACCEPT]), 'NONE')
      }
    }
    return seen
  }
  return { fixture, consumer, flip, drain }
}

for (const [damage, at, bits, ...later] of [
  ['a wrong byte in a record', RECORDS, 1, '100-249 x1'],
  ['a wrong length', LENGTH, 8, '100-149 x1', '150-249 x1'],
  ['a wrong version', MAGIC, 1, '100-149 x1', '150-249 x1'],
  ['too low a last offset', LAST_OFFSET_DELTA, 32, '100-249 x1'],
  ['too high a last offset', LAST_OFFSET_DELTA, 64, '100-149 x1', '150-249 x1'],
] as const) {
  test(`a batch with ${damage} blocks no later record, and is delivered once it is mended`, async () => {
    const { fixture, flip, drain } = await open()
    flip(1, at, bits)
    assert.deepEqual(await drain(), ['0-49 x1', 'CORRUPT_MESSAGE', ...later])
    // These retries outnumber the delivery limit.
    for (let retry = 0; retry < 6; retry++) {
      await fixture.time.run(RETRY_MS)
      assert.deepEqual(await drain(), ['CORRUPT_MESSAGE'])
    }
    assert.deepEqual([fixture.states.of(ID)!.startOffset, fixture.source.partition.reads.damage?.offset], [50, 50])
    flip(1, at, bits)
    await fixture.time.run(RETRY_MS)
    assert.deepEqual([await drain(), fixture.states.of(ID)!.startOffset], [['50-99 x1'], 250])
  })
}

test('the batches between and after corrupt ones are delivered, and nothing is read until the retry', async () => {
  const { fixture, flip, drain } = await open()
  for (const batch of [0, 2, 4]) flip(batch, RECORDS, 1)
  const error = 'CORRUPT_MESSAGE'
  assert.deepEqual(await drain(), [error, '50-99 x1', error, '150-199 x1', error])
  const read = mock.method(fixture.source.partition.reads, 'read')
  assert.deepEqual([await drain(), read.mock.callCount()], [[], 0])
  await fixture.produce({ count: 2 })
  assert.deepEqual(await drain(), ['250-251 x1'])
})

test('released records of a corrupt batch keep their delivery count', async () => {
  const { fixture, consumer, flip, drain } = await open()
  await consumer.fetch({ maxRecords: 50 })
  await consumer.acknowledge([0, 49, RELEASE])
  flip(0, RECORDS, 1)
  assert.deepEqual(await drain(), ['CORRUPT_MESSAGE', '50-249 x1'])
  flip(0, RECORDS, 1)
  await fixture.time.run(RETRY_MS)
  assert.deepEqual(await drain(), ['0-49 x2'])
})

test('a reloaded share partition still has the records of a corrupt batch', async () => {
  const { fixture, flip, drain } = await open()
  flip(1, RECORDS, 1)
  await drain()
  fixture.shares.partitions.of('g')[0]!.close()
  flip(1, RECORDS, 1)
  await fixture.time.run(RETRY_MS)
  assert.deepEqual(await drain(), ['50-99 x1'])
})

test('the search finds the exact end of a corrupt range with few reads, and stops at another error', async () => {
  for (const end of [7, 8, 9, 57, 10_007, 999_999, 1_000_000]) {
    const batchAt = mock.fn(async (offset: number) => {
      if (offset < end) throw new CorruptLogError('The CRC is wrong')
      const batch = Buffer.alloc(8)
      batch.writeBigInt64BE(BigInt(offset))
      return batch
    })
    const found = await nextIntactBatch({ batchAt, readableEnd: () => 1_000_000 }, { from: 7, reader: 'consumer' })
    assert.deepEqual(found, { baseOffset: end, readOffset: end })
    assert.ok(batchAt.mock.callCount() <= 2 * Math.log2(end) + 2)
  }
  const offline = { batchAt: () => Promise.reject(new Error('The log is offline')), readableEnd: () => 9 }
  assert.equal(await nextIntactBatch(offline, { from: 7, reader: 'consumer' }), null)
})

test('the unfinished end of a batch with too low a last offset is delivered once the batch is mended', async () => {
  const { fixture, consumer, flip, drain } = await open()
  await consumer.fetch({ maxRecords: 50 })
  await consumer.acknowledge([0, 29, ACCEPT], [30, 49, RELEASE])
  flip(0, LAST_OFFSET_DELTA, 32)
  await drain()
  flip(0, LAST_OFFSET_DELTA, 32)
  await fixture.time.run(RETRY_MS)
  assert.deepEqual(await drain(), ['30-49 x2'])
})
