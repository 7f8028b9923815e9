import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { LayeredMap } from './layered-map.ts'

interface Entry {
  readonly version: number
}

test('a modified copy behaves like a plain Map, and older versions stay unchanged', () => {
  const random = seededRandom('layered map')
  const history: { map: ReadonlyMap<number, Entry>; plain: ReadonlyMap<number, Entry> }[] = [
    { map: new Map(), plain: new Map() },
  ]
  for (let version = 1; version <= 500; version++) {
    const last = history.at(-1)!
    const [map, plain] = [LayeredMap.copyOf(last.map), new Map(last.plain)]
    for (let edits = random.below(4); edits >= 0; edits--) {
      const key = random.below(60)
      if (random.below(3) === 0) {
        map.delete(key)
        plain.delete(key)
      } else {
        const entry = { version }
        map.set(key, entry)
        plain.set(key, entry)
      }
    }
    history.push({ map, plain })
  }
  for (const { map, plain } of history) {
    assert.equal(map.size, plain.size)
    assert.deepEqual(new Map(map), new Map([...map.keys()].map((key) => [key, plain.get(key)])))
    assert.deepEqual(new Set(map.keys()), new Set(plain.keys()))
    assert.deepEqual(
      [...map.values()],
      Array.from(map.keys(), (key) => plain.get(key)),
    )
    for (let key = 0; key < 60; key++) assert.equal(map.has(key), plain.has(key))
  }
})

test('changedKeys returns the keys whose values differ, for any two versions', () => {
  const random = seededRandom('changed keys')
  const maps: ReadonlyMap<number, Entry>[] = [new Map(Array.from({ length: 50 }, (_, key) => [key, { version: 0 }]))]
  for (let version = 1; version <= 100; version++) {
    const map = LayeredMap.copyOf(maps.at(-1)!)
    if (random.below(3) === 0) map.delete(random.below(60))
    else map.set(random.below(60), { version })
    maps.push(map)
  }
  for (let i = 0; i < 300; i++) {
    const [before, after] = [maps[random.below(maps.length)]!, maps[random.below(maps.length)]!]
    const different = Array.from({ length: 60 }, (_, key) => key).filter((key) => before.get(key) !== after.get(key))
    assert.deepEqual(new Set(LayeredMap.changedKeys(before, after)), new Set(different))
  }
})

test('updating a large map copies and compares only a small fraction of its entries', (context) => {
  const [size, changes] = [10_000, 300]
  let [map, visited]: [ReadonlyMap<number, Entry>, number] = [
    LayeredMap.copyOf(new Map(Array.from({ length: size }, (_, key) => [key, { version: 0 }]))),
    0,
  ]
  // This also counts copies, because `new Map(other)` uses the same iterator.
  const entries = Map.prototype.entries
  // `context.mock` does not restore a method whose name is a symbol.
  context.after(() => {
    Map.prototype[Symbol.iterator] = entries
  })
  Map.prototype[Symbol.iterator] = function* (this: Map<unknown, unknown>) {
    for (const entry of entries.call(this)) {
      visited++
      yield entry
    }
    return undefined
  }
  for (let version = 1; version <= changes; version++) {
    const next = LayeredMap.copyOf(map)
    next.set(version, { version })
    assert.deepEqual(LayeredMap.changedKeys(map, next), [version])
    map = next
  }
  assert(visited / changes < size / 10, `Each change visited ${visited / changes} of ${size} entries`)
})
