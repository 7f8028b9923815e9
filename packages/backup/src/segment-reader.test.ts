import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { BatchBuilder } from '@ottla/protocol/records'
import { batchesOf } from './segment-reader.ts'

function batchOf(bytes: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1, key: null, value: Buffer.alloc(bytes, bytes % 251) })
  return Buffer.from(builder.build({ baseOffset: 0, leaderEpoch: 0 }))
}

function read(...parts: Buffer[]): Promise<Buffer[]> {
  const disk = new MemoryDisk()
  disk.replaceFile('/segment', Buffer.concat(parts))
  return Array.fromAsync(batchesOf(disk, '/segment'))
}

test('batches arrive whole, also those that are larger than a chunk', async () => {
  const batches = [10, 700_000, 2_500_000, 20].map(batchOf)
  assert.deepEqual(await read(...batches), batches)
  assert.deepEqual(await read(), [])
})

test('an incomplete or malformed batch is an error', async () => {
  for (const rest of [batchOf(10).subarray(0, 1), batchOf(10).subarray(0, 70), Buffer.alloc(99)])
    await assert.rejects(read(batchOf(10), rest), /segment is damaged/)
})

test('a file is opened only for reading, in chunks of at most 1 MiB, and not read beyond a malformed batch', async (t) => {
  const disk = new MemoryDisk()
  disk.replaceFile('/segment', Buffer.alloc(2.5 * 1024 * 1024))
  const open = disk.open.bind(disk)
  const reads: number[] = []
  t.mock.method(disk, 'open', (...values: Parameters<typeof open>) => {
    const file = open(...values)
    assert.throws(() => file.write(Buffer.alloc(1), 0))
    const read = file.read.bind(file)
    return Object.assign(file, {
      read: (into: Buffer, position: number) => reads.push(into.length) && read(into, position),
    })
  })
  await assert.rejects(Array.fromAsync(batchesOf(disk, '/segment')), /segment is damaged/)
  assert.deepEqual(reads, [1024 * 1024])
})
