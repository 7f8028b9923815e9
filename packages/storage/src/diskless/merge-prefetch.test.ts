import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasFailed, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { assignOffset, batchAttributes, sealCrc } from '@ottla/protocol/records'
import { formatReference } from '../segment/diskless-reference.ts'
import { testBatch } from '../testing/log-fixture.ts'
import { prefetch } from './merge-prefetch.ts'
import { type ReadObject, ReferencedBatches } from './referenced-batches.ts'

const GET_MS = 50

/** Stores each batch in its own object. The producer has set the reference flag, which must not confuse a merge. */
function fixture(count: number, valueBytes = 10) {
  const time = new FakeTime()
  const content = testBatch({ count: 1, valueBytes })
  content.writeUInt16BE(batchAttributes(content, 0) | 0x100, 21)
  sealCrc(content, 0)
  const references = Array.from({ length: count }, (_, number) => {
    const object = { writer: 'AAAAAAAAAAAAAAAAAAAAAA', brokerId: 1, number, bytes: content.length }
    const reference = formatReference(content, { object, position: 0, size: content.length })
    assignOffset(reference, 0, number, 7)
    return reference
  })
  const store = { reads: 0, absent: -1 }
  const read: ReadObject = async ({ key }, into, position) => {
    store.reads++
    await time.sleep(GET_MS)
    if (Number(key.slice(-10)) === store.absent) throw new ObjectStoreError('absent', 'absent')
    into.set(content.subarray(position, position + into.length))
  }
  const run = (from = 0, isCached = false) =>
    time.until(prefetch(references.slice(from), { read, isCached: () => isCached, clusterId: 'c' }))
  const expected = (length: number): Buffer =>
    Buffer.concat(
      Array.from({ length }, (_, offset) => {
        const batch = Buffer.from(content)
        assignOffset(batch, 0, offset, 7)
        return batch
      }),
    )
  const upload = async ({ batches, loaded }: Awaited<ReturnType<typeof run>>): Promise<Buffer> => {
    const source = new ReferencedBatches(batches, { objects: { read }, clusterId: 'c', loaded })
    const all = Buffer.alloc(source.size)
    await time.until(source.read(all, 0))
    return all
  }
  return { time, store, run, upload, expected }
}

test('a merge prefetches a limited number of small objects in parallel before it starts its upload', async () => {
  const w = fixture(1500)
  const prefetched = await w.run()
  assert.deepEqual([prefetched.batches.length, w.store.reads, w.time.monotonicMs()], [1024, 1024, 64 * GET_MS])
  assert.ok((await w.upload(prefetched)).equals(w.expected(1024)))
  assert.equal(w.store.reads, 1024)
})

test('cached batches do not count towards the prefetch limit', async () => {
  const w = fixture(1500)
  assert.deepEqual([(await w.run(0, true)).batches.length, w.store.reads], [1500, 0])
})

test('a merge holds at most 16 MiB in memory', async () => {
  const { batches, loaded } = await fixture(400, 60_000).run()
  const bytes = [...loaded.values()].reduce((sum, { length }) => sum + length, 0)
  assert.ok(batches.length === loaded.size && bytes <= 2 ** 24 && bytes > 2 ** 24 - 61_000)
})

test('large batches are read in parallel and streamed into the upload', async () => {
  const w = fixture(32, 70_000)
  const prefetched = await w.run()
  assert.equal(w.store.reads, 0)
  assert.ok((await w.upload(prefetched)).equals(w.expected(32)))
  assert.equal(w.time.monotonicMs(), 2 * GET_MS)
})

test('a merge uploads the batches that precede a failed read, and the next merge reports the failure', async () => {
  const w = fixture(100)
  w.store.absent = 37
  assert.ok((await w.upload(await w.run())).equals(w.expected(37)))
  await assert.rejects(w.run(37), ({ cause }: Error) => hasFailed(cause, 'absent'))
})
