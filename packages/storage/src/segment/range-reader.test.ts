/** Tests that a range yields only checked bytes, whatever the size of the buffer and whenever the file changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { assignOffset, BATCH_OVERHEAD } from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import { testBatch } from '../testing/log-fixture.ts'
import { RangeReader } from './range-reader.ts'

const EPOCH = 3

/** The range has all batches but the first and the last, with two records each. */
function setUp(valueSizes: readonly number[]) {
  const all = [10, ...valueSizes, 10].map((valueBytes) => Buffer.from(testBatch({ count: 2, valueBytes })))
  for (const [index, batch] of all.entries()) assignOffset(batch, 0, 2 * index, EPOCH)
  const batches = all.slice(1, -1)
  const content = Buffer.concat(batches)
  const disk = new MemoryDisk()
  const file = disk.open('/segment', { create: true })
  file.write(Buffer.concat(all), 0)
  const position = all[0]!.length
  const offsets = { baseOffset: 2, endOffset: 2 + 2 * batches.length, leaderEpoch: EPOCH }
  const batchBytesMax = Math.max(...batches.map(({ length }) => length))
  const reader = new RangeReader(file, { position, length: content.length, batchBytesMax, ...offsets })
  const startOf = (index: number): number => Buffer.concat(batches.slice(0, index)).length
  const flip = (at: number): void => void file.write(Buffer.of(content[at]! ^ 1), position + at)
  let sent = Buffer.alloc(0)
  /** Sends one piece, as the writer of a response does. */
  const send = async (bytes: number, isCached = true): Promise<number> => {
    const into = Buffer.alloc(Math.min(bytes, content.length - sent.length))
    const count = (isCached ? reader.readCached(into) : null) ?? (await reader.read(into))
    sent = Buffer.concat([sent, into.subarray(0, count)])
    return count
  }
  const sendAll = async (bytes: () => number, isCached = true): Promise<void> => {
    while (sent.length < content.length) await send(bytes(), isCached)
  }
  return { disk, file, reader, content, position, startOf, flip, send, sendAll, sent: () => sent }
}

test('intact batches arrive whole, and no byte of a corrupt one, with buffers of any size', async () => {
  for (let seed = 0; seed < 300; seed++) {
    const random = seededRandom(seed)
    const sizes = Array.from({ length: 1 + random.below(6) }, () => random.below(600))
    const { reader, content, startOf, flip, sendAll, sent } = setUp(sizes)
    const index = random.below(sizes.length + 1)
    const isIntact = index === sizes.length
    const batchBytes = startOf(index + 1) - startOf(index)
    if (!isIntact) flip(startOf(index) + random.below(random.below(2) === 0 ? BATCH_OVERHEAD : batchBytes))
    const sending = sendAll(() => BATCH_OVERHEAD + random.below(1500), random.below(2) === 0)
    await (isIntact ? sending : assert.rejects(sending, CorruptLogError, `seed ${seed}`))
    assert.deepEqual([sent(), reader.offset], [content.subarray(0, startOf(index)), 2 + 2 * index], `seed ${seed}`)
  }
})

test('a piece ends with the last whole batch that fits, and needs no thread pool', () => {
  for (const [extra, count] of [
    [-1, 1],
    [0, 2],
    [BATCH_OVERHEAD, 2],
  ] as const) {
    const { reader, startOf } = setUp([100, 100, 100])
    assert.equal(reader.readCached(Buffer.alloc(startOf(2) + extra)), startOf(count))
  }
  const { reader, startOf } = setUp([100, 100])
  assert.equal(reader.readCached(Buffer.alloc(startOf(1))), startOf(1))
})

test('a batch that changes after the first piece of its range is not sent', async () => {
  const { startOf, flip, send, sendAll, sent } = setUp([100, 100, 100])
  await send(startOf(2) - 1)
  flip(startOf(2) - 1)
  await assert.rejects(
    sendAll(() => 10_000),
    /at offset 4: its CRC is wrong \(offsets 4 to 5\)/,
  )
  assert.equal(sent().length, startOf(1))
})

test('a split batch that changes while it is sent is never completed', async () => {
  const { reader, content, flip, send, sendAll, sent } = setUp([1000])
  await send(300)
  assert.equal(reader.readCached(Buffer.alloc(0)), null)
  flip(400)
  await assert.rejects(
    sendAll(() => 300),
    { name: 'CorruptLogError', message: /its CRC is wrong \(offsets 2 to 3\)/ },
  )
  assert.equal(sent().length, content.length - (content.length % 300))
})

test('only the first piece of a split batch needs the thread pool, even if one byte is left', async () => {
  const { reader, content, send } = setUp([1000])
  assert.equal(reader.readCached(Buffer.alloc(content.length - 1)), null)
  assert.equal(await send(content.length - 1), content.length - 1)
  assert.equal(reader.readCached(Buffer.alloc(1)), 1)
})

test('a truncated file is corrupt, wherever it ends', async () => {
  for (const left of [0, BATCH_OVERHEAD - 1, BATCH_OVERHEAD, 200]) {
    const { file, position, sendAll, sent } = setUp([1000])
    file.truncate(position + left)
    await assert.rejects(
      sendAll(() => 10_000),
      /the file is truncated/,
    )
    assert.equal(sent().length, 0)
  }
})

test('after a disk error on the event loop, the thread pool reads again', async () => {
  const { disk, content, sendAll, sent } = setUp([100])
  disk.failNext({ operation: 'read', code: 'EIO' })
  await sendAll(() => 10_000)
  assert.deepEqual(sent(), content)
})
