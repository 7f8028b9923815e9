import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dateOf } from '@ottla/base/time'
import { END, keyId, keyOf, RecentKeys, timeAt, timeKey } from './keys.ts'
import { copyValue, decodeValue, encodeValue } from './values.ts'

test('round-trips values that plain JSON would change', () => {
  const special = [
    1n,
    Number.NaN,
    -Infinity,
    undefined,
    dateOf(5),
    Buffer.from([0, 255]),
    new Map([[1n, new Set(['a'])]]),
  ]
  const tricky = [
    { $: ['bigint', '1'] },
    { a: 1, $: 2n },
    '{"$":["undefined"]}',
    JSON.parse('{"__proto__":{"$":1}}'),
    '\ud800',
    Object.groupBy(['constructor', '__proto__', '$'], String),
  ]
  for (const value of [...special, ...tricky, [...special, ...tricky]])
    assert.deepEqual(decodeValue(encodeValue(value)), value)
})

test('the cache of recent keys distinguishes keys by type and content, and has a bounded size', () => {
  const derived: string[] = []
  const recent = new RecentKeys((id) => {
    derived.push(id)
    return id
  }, 2)
  const mutable = [1]
  for (const key of [1, '1', 1, '1', 1n, 1, mutable]) assert.equal(recent.of(key), keyId(key))
  mutable[0] = 2
  assert.equal(recent.of(mutable), keyId([2]))
  assert.deepEqual(derived, [1, '1', 1n, 1, [1], [2]].map(keyId))
})

test('a circular value is rejected', () => {
  const circular: unknown[] = []
  circular.push(circular)
  assert.throws(() => encodeValue(circular), /circular/)
})

test('a key id decodes to the original key, has only single-byte characters, and never contains the terminator', () => {
  const keys = [
    '',
    'a',
    '1',
    '\x00',
    '\x011',
    'ü',
    '😀',
    '\ud800',
    1,
    -1.5,
    1n,
    true,
    Buffer.from([0]),
    ['a', '\x00'],
    { a: 1 },
  ]
  for (const key of keys) {
    const id = keyId(key)
    assert.deepEqual(keyOf(id), key)
    assert.ok(!id.includes(END) && Buffer.from(id, 'latin1').toString('latin1') === id)
  }
})

test('a key id does not depend on the insertion order of a Set or Map, or of the objects in them', () => {
  const ab = { a: 1, b: 2 }
  const ba = { b: 2, a: 1 }
  const equalKeys = [
    [new Set(['a', 1, '1']), new Set(['1', 1, 'a'])],
    [{ tags: new Set([ab, 'x']) }, { tags: new Set(['x', ba]) }],
    [new Map(Object.entries(ab)), new Map(Object.entries(ba))],
    [new Map([[ab, ab]]), new Map([[ba, ba]])],
  ]
  for (const [left, right] of equalKeys) {
    assert.equal(keyId(left), keyId(right))
    assert.deepEqual(keyOf(keyId(left)), right)
  }
  assert.notEqual(keyId(new Map([[1, 2]])), keyId(new Map([[2, 1]])))
  assert.notEqual(keyId([1, 2]), keyId([2, 1]))
  assert.throws(() => keyId(new (class Tags extends Set {})()), /Tags cannot be stored/)
})

test('an undefined property is kept in a value, and ignored in a key', () => {
  const value = { ann: undefined, nested: [{ $: undefined }] }
  assert.deepEqual(decodeValue(encodeValue(value)), value)
  assert.equal(keyId(value), keyId({ nested: [{}] }))
})

test('encoded timestamps sort in chronological order', () => {
  const times = [-(2 ** 40), -1, 0, 255, 256, 2 ** 31, 2 ** 32, 253_402_300_799_999]
  assert.deepEqual(
    times
      .map(timeKey)
      .sort()
      .map((key) => timeAt(key, 0)),
    times,
  )
})

test('a copy shares nothing with the original', () => {
  const create = () => ({ date: dateOf(1), bytes: Buffer.of(1), set: new Set([[1]]), map: new Map([[[1], [1]]]) })
  const original = create()
  const copy = copyValue(original)
  original.date.setTime(2)
  original.bytes.fill(2)
  for (const list of [...original.set, ...original.map.keys(), ...original.map.values()]) list.push(2)
  assert.deepEqual(copy, create())
})

test('a deep copy preserves regex match groups and subclass methods, and clones typed arrays', () => {
  const match = /(?<digit>\d)/.exec('a1')
  assert.deepEqual(copyValue(match), match)
  const counts = new (class extends Map {})()
  assert.equal(copyValue(counts), counts)
  const floats = Float32Array.of(1)
  const copy = copyValue(floats)
  floats.fill(2)
  assert.deepEqual(copy, Float32Array.of(1))
  const circular: unknown[] = []
  circular.push({ circular })
  assert.throws(() => copyValue(circular), /is circular/)
})

test('rejects a subclass of a collection, which would lose its methods', () => {
  for (const value of [
    new (class Own extends Map {})(),
    new (class Own extends Set {})(),
    new (class Own extends Array {})(),
  ]) {
    assert.throws(() => encodeValue({ value }), /An instance of Own cannot be stored/)
  }
})
