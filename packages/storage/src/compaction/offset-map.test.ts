import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OffsetMap, SLOT_BYTES } from './offset-map.ts'
import { SipHash } from './sip-hash.ts'

function key(index: number): Buffer {
  return Buffer.from(`key ${index}`)
}

test('the capacity is the load factor of the slots that are needed and affordable, and one slot stays empty', () => {
  // biome-ignore format: a table
  const rows: [slotsMax: number, loadFactor: number, keysMax: number, capacity: number][] = [
    [100, 1, 10, 10], [100, 0.5, 10, 10], [10, 1, 100, 9], [10, 0.75, 100, 7], [10.9, 1, 100, 9], [0, 1, 100, 1],
  ]
  for (const [slotsMax, loadFactor, keysMax, capacity] of rows)
    assert.equal(new OffsetMap({ bytesMax: slotsMax * 24, loadFactor, keysMax }).capacity, capacity)
})

test('keys are distinct if their hashes differ in any one of the 16 bytes', (t) => {
  // Such keys cannot be found, so each key is its own hash.
  t.mock.method(SipHash.prototype, 'digest', (key: Buffer) =>
    Uint32Array.from([0, 4, 8, 12], (at) => key.readUInt32LE(at)),
  )
  for (let at = 0; at < 16; at++) {
    // The map has two slots, so both searches begin at the first.
    const map = new OffsetMap({ bytesMax: 1000, loadFactor: 1, keysMax: 1 })
    const [known, other] = [Buffer.alloc(16), Buffer.alloc(16).fill(2, at, at + 1)]
    for (const offset of [2 ** 32 - 1, 2 ** 33 - 1]) assert.ok(map.put(known, offset))
    assert.deepEqual([map.get(known), map.get(other)], [2 ** 33 - 1, -1], `byte ${at}`)
  }
})

test('returns the latest offset of each key, and no offset for unknown keys, at any load factor', () => {
  const map = new OffsetMap({ bytesMax: 1 << 20, loadFactor: 1, keysMax: 5000 })
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < 5000; i++) assert.ok(map.put(key(i), round * 5000 + i))
  }
  assert.equal(map.count, 5000)
  for (let i = 0; i < 5000; i++) assert.equal(map.get(key(i)), 5000 + i)
  for (let i = 5000; i < 5100; i++) assert.equal(map.get(key(i)), -1)
})

test('a full offset map updates existing keys and rejects new keys', () => {
  const map = new OffsetMap({ bytesMax: 10 * SLOT_BYTES, loadFactor: 0.5, keysMax: 1000 })
  assert.equal(map.capacity, 5)
  for (let i = 0; i < 5; i++) assert.ok(map.put(key(i), i))
  assert.equal(map.put(key(5), 5), false)
  assert.ok(map.put(key(0), 6))
  assert.deepEqual([map.get(key(0)), map.get(key(5)), map.count], [6, -1, 5])
})

test('stores offset 0 and offsets beyond 32 bits', () => {
  const map = new OffsetMap({ bytesMax: 1000, loadFactor: 0.9, keysMax: 10 })
  map.put(key(0), 0)
  map.put(key(1), 0xffff_ffff)
  map.put(key(2), 2 ** 52)
  map.put(Buffer.alloc(0), 17)
  assert.deepEqual([map.get(key(0)), map.get(key(1)), map.get(key(2))], [0, 0xffff_ffff, 2 ** 52])
  assert.equal(map.get(Buffer.alloc(0)), 17, 'the empty key is a valid key')
})

test('an offset map has capacity for at least one key, so that every compaction pass makes progress', () => {
  const map = new OffsetMap({ bytesMax: 1, loadFactor: 0.01, keysMax: 0 })
  assert.equal(map.capacity, 1)
  assert.ok(map.put(key(1), 1))
  assert.equal(map.put(key(2), 2), false)
})

test('an offset that was put is known to be the latest of its key or not, up to one offset for each slot', () => {
  const first = 2 ** 40
  const map = new OffsetMap({ bytesMax: 8 * SLOT_BYTES, loadFactor: 0.4, keysMax: 100 })
  assert.equal(map.isLatest(0), null)
  // A space is an offset that is not put. The map has no room for "d".
  for (const [index, name] of [...'ab acdbcac'].entries()) if (name !== ' ') map.put(Buffer.from(name), first + index)
  const known = Array.from({ length: 11 }, (_, index) => map.isLatest(first - 1 + index))
  assert.deepEqual(known, [null, false, false, null, false, false, null, true, false, null, null])
})
