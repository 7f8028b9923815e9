import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { assignOffset, batchesIn, batchSize, checkCrc } from '@ottla/protocol/records'
import { formatReference, isReference, locationOf, objectKey, REFERENCE_BYTES } from '../segment/diskless-reference.ts'
import { testBatch } from '../testing/log-fixture.ts'
import { ReferencedBatches } from './referenced-batches.ts'

const WRITER = 'AAAAAAAAAAAAAAAAAAAAAA'

/** Creates a log's batches, half of which are references to one object. */
function log(count: number) {
  const random = seededRandom('references')
  const originals = Array.from({ length: count }, (_, at) =>
    testBatch({ count: 1 + (at % 3), valueBytes: random.below(30) }),
  )
  const content = Buffer.concat(originals)
  const object = { writer: WRITER, brokerId: 3, number: 12, bytes: content.length }
  let position = 0
  const batches = originals.map((batch, at) => {
    const location = { object, position, size: batch.length }
    position += batch.length
    const stored = at % 3 === 0 ? Buffer.from(batch) : formatReference(batch, location)
    assignOffset(stored, 0, 1000 + at, 7)
    assignOffset(batch, 0, 1000 + at, 7)
    return stored
  })
  const reads: number[] = []
  const objects = {
    read: async ({ key, bytes }: { key: string; bytes: number }, into: Uint8Array, from: number): Promise<void> => {
      assert.equal(key, objectKey('cluster', object))
      assert.equal(bytes, content.length)
      reads.push(into.length)
      into.set(content.subarray(from, from + into.length))
    },
  }
  return { reads, originals, batches, content, object, objects }
}

test('a reference is a valid batch with the original header and the location of the records', () => {
  const { batches, originals, object } = log(2)
  const reference = batches[1]!
  assert.deepEqual([reference.length, batchSize(reference, 0)], [REFERENCE_BYTES, REFERENCE_BYTES])
  assert.ok(isReference(reference, 0) && !isReference(batches[0]!, 0) && checkCrc(reference, 0))
  const location = { object, position: originals[0]!.length, size: originals[1]!.length }
  assert.deepEqual(locationOf(reference, 0), location)
  // The reference keeps the original base offset, and the header fields after the attributes.
  assert.deepEqual(reference.subarray(0, 8), originals[1]!.subarray(0, 8))
  assert.deepEqual(reference.subarray(23, 61), originals[1]!.subarray(23, 61))
  const damaged = Buffer.from(reference)
  damaged.writeUInt32BE(object.bytes, damaged.length - 12)
  assert.throws(() => locationOf(damaged, 0), { name: 'CorruptLogError' })
})

test('a read of any range resolves references to the original batches, with their assigned offsets and epochs', async () => {
  const { originals, batches, objects, reads } = log(20)
  const read = new ReferencedBatches(batches, { objects, clusterId: 'cluster' })
  const whole = Buffer.concat(originals)
  assert.equal(read.size, whole.length)
  const all = Buffer.alloc(read.size)
  assert.equal(await read.read(all, 0), read.size)
  assert.deepEqual(all, whole)
  // Adjacent batches in an object are read together. Each batch that is stored in the log itself is followed by two
  // such batches.
  assert.equal(reads.length, 7)
  assert.ok([...batchesIn(all)].every((batch) => checkCrc(batch, 0)))
  const random = seededRandom('parts')
  for (let round = 0; round < 500; round++) {
    const from = random.below(whole.length)
    const part = Buffer.alloc(1 + random.below(60))
    const count = await read.read(part, from)
    assert.deepEqual(part.subarray(0, count), whole.subarray(from, from + part.length))
  }
})

test('no part of a corrupt batch is returned, while valid batches are still served', async () => {
  const { originals, batches, objects, content } = log(20)
  const read = new ReferencedBatches(batches, { objects, clusterId: 'cluster' })
  const whole = Buffer.concat(originals)
  const random = seededRandom('checked parts')
  const damaged = 10
  const start = originals.slice(0, damaged).reduce((sum, { length }) => sum + length, 0)
  const end = start + originals[damaged]!.length
  content[end - 1]! ^= 1
  let rejected = 0
  for (let round = 0; round < 500; round++) {
    const from = random.below(whole.length)
    const part = Buffer.alloc(Math.min(1 + random.below(200), whole.length - from))
    const isDamaged = from < end && from + part.length > start
    if (isDamaged) await assert.rejects(read.read(part, from), { name: 'CorruptLogError' })
    else assert.deepEqual(part.subarray(0, await read.read(part, from)), whole.subarray(from, from + part.length))
    rejected += isDamaged ? 1 : 0
  }
  assert.ok(rejected > 10 && rejected < 490)
})

test('a read fails if the object’s content does not match the referenced batch', async () => {
  const { batches, content, objects } = log(3)
  content.fill(1)
  const read = new ReferencedBatches(batches, { objects, clusterId: 'cluster' })
  await assert.rejects(read.read(Buffer.alloc(read.size), 0), { name: 'CorruptLogError' })
})

test('a read for a fetch ends before a corrupt batch, and fails only if that is the first', async () => {
  const { originals, batches, objects, content } = log(6)
  const intact = Buffer.concat(originals.slice(0, 2))
  content[intact.length + originals[2]!.length - 1]! ^= 1
  const readCached = (_object: unknown, into: Uint8Array, from: number): boolean =>
    content.copy(into, 0, from, from + into.length) > 0
  const [all, rest] = [0, 2].map(
    (from) => new ReferencedBatches(batches.slice(from), { objects, clusterId: 'cluster' }),
  )
  const into = Buffer.alloc(all!.size)
  assert.deepEqual(into.subarray(0, await all!.readFirst(into, () => false)), intact)
  assert.equal(all!.readCached(into, { readCached }), intact.length)
  assert.equal(rest!.readCached(Buffer.alloc(rest!.size), { readCached }), 0)
  await assert.rejects(
    rest!.readFirst(Buffer.alloc(rest!.size), () => false),
    /offset 1002 are corrupt/,
  )
})
