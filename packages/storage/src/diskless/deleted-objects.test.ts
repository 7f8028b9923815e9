import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { batchBaseOffset, batchLastOffset, batchRecordCount, checkCrc } from '@ottla/protocol/records'
import { deletedKey, formatReference, isReference } from '../segment/diskless-reference.ts'
import { testBatch } from '../testing/log-fixture.ts'
import { DeletedObjects } from './deleted-objects.ts'

const [FIRST, SECOND] = ['AAAAAAAAAAAAAAAAAAAAAA', 'BAAAAAAAAAAAAAAAAAAAAA'] as const

function referenceTo({ writer = FIRST as string, number = 0, brokerId = 1 }): Buffer {
  const batch = testBatch({ count: 3 })
  return formatReference(batch, { object: { writer, brokerId, number, bytes: 1000 }, position: 0, size: batch.length })
}

function add(objects: DeletedObjects, deleted: ReadonlyMap<string, number>): Promise<unknown> {
  return objects.add(1, deleted)
}

test('empties only the batches that reference a deleted object, and preserves their offsets', async () => {
  const store = new MemoryObjectStore()
  const open = () => new DeletedObjects({ store, clusterId: () => 'c' })
  await add(open(), new Map([[FIRST, 5]]))
  await add(open(), new Map([[SECOND, 2]]))
  await add(open(), new Map([[FIRST, 3]]))
  const lost = [referenceTo({ number: 4 }), referenceTo({ writer: SECOND, number: 1 })]
  const others = [
    referenceTo({ number: 5 }),
    referenceTo({ writer: 'CAAAAAAAAAAAAAAAAAAAAA' }),
    referenceTo({ brokerId: 2 }),
    testBatch(),
  ]
  const left = await open().emptied([...lost, ...others])
  assert.deepEqual(left.slice(2), others)
  for (const [at, batch] of left.slice(0, 2).entries()) {
    assert.ok(checkCrc(batch, 0) && !isReference(batch, 0))
    assert.equal(batchRecordCount(batch, 0), 0)
    assert.equal(batchBaseOffset(batch, 0), batchBaseOffset(lost[at]!, 0))
    assert.equal(batchLastOffset(batch, 0), batchLastOffset(lost[at]!, 0))
  }
})

test('rewrites an unreadable ledger of deleted objects without discarding records', async () => {
  const store = new MemoryObjectStore()
  const deleted = new DeletedObjects({ store, clusterId: () => 'c' })
  await store.put(deletedKey('c', 1), bytesSource(Buffer.from('{')))
  const reference = referenceTo({})
  assert.deepEqual(await deleted.emptied([reference]), [reference])
  await add(deleted, new Map([[FIRST, 1]]))
  assert.equal((await deleted.emptied([reference]))[0]!.length, 61)
})

test('a full ledger of deleted objects retains the entries of the newest writers', async () => {
  const deleted = new DeletedObjects({ store: new MemoryObjectStore(), clusterId: () => 'c' })
  const writers = Array.from({ length: 1001 }, (_, at) => String(at).padStart(21, 'A').padEnd(22, 'A'))
  await add(deleted, new Map(writers.map((writer) => [writer, 1])))
  const left = await deleted.emptied([writers[0]!, writers[1]!].map((writer) => referenceTo({ writer })))
  assert.deepEqual(
    left.map((batch) => isReference(batch, 0)),
    [true, false],
  )
})

test('a full ledger has a format and size that earlier releases can read', async () => {
  const store = new MemoryObjectStore()
  const objects = new DeletedObjects({ store, clusterId: () => 'c' })
  const writers = Array.from({ length: 1000 }, (_, at) => String(at).padStart(22, 'A'))
  const deleted = new Map(writers.map((writer) => [writer, 2 ** 32]))
  await add(objects, deleted)
  const { content } = await store.get(deletedKey('c', 1), { position: 0, bytesMax: 64 * 1024 })
  const { version, writers: stored } = JSON.parse(content.toString())
  assert.deepEqual([version, stored], [1, [...deleted]])
})

test('a ledger is written only if it changes, and never over that of another process', async (t) => {
  const store = new MemoryObjectStore()
  const deleted = new DeletedObjects({ store, clusterId: () => 'c' })
  for (const number of [3, 6]) {
    const results = await Promise.allSettled([FIRST, SECOND].map((writer) => add(deleted, new Map([[writer, number]]))))
    assert.deepEqual(
      results.map(({ status }) => status),
      ['fulfilled', 'rejected'],
    )
  }
  const put = t.mock.method(store, 'put')
  assert.deepEqual([await add(deleted, new Map([[FIRST, 5]])), put.mock.callCount()], [new Map([[FIRST, 6]]), 0])
})

test('a ledger of another format lists nothing, and one that cannot be read is not replaced', async (t) => {
  const store = new MemoryObjectStore()
  const deleted = new DeletedObjects({ store, clusterId: () => 'c' })
  for (const content of [{ version: 2, writers: [[FIRST, 5]] }, { version: 1, writers: 5 }, null]) {
    const version = await store.put(deletedKey('c', 1), bytesSource(Buffer.from(JSON.stringify(content))))
    assert.deepEqual(await deleted.read(1), { deleted: new Map(), version })
  }
  t.mock.method(store, 'get', () => Promise.reject(new ObjectStoreError('Timed out', 'unavailable')))
  await assert.rejects(add(deleted, new Map([[FIRST, 1]])), { failure: 'unavailable' })
})
