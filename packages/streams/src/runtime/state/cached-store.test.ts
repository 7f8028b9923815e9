import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { MemoryStateDirectory } from '../../testing/memory-state-file.ts'
import type { Change, StoreCodec, StoreRange } from '../../topology.ts'
import { CachedStore, savedView } from './cached-store.ts'
import { LocalState } from './local-state.ts'
import { SortedKeys } from './sorted-keys.ts'
import type { StoreCopy } from './store-copy.ts'

const NAME = { store: 'counts', partition: 0, changelogId: 'a' }
/** The test data includes empty values and NUL characters, because the SQLite bindings could lose them. */
const CODEC: StoreCodec = {
  encode: (value) => ((value as string).length % 2 === 0 ? Buffer.from(value as string) : (value as string)),
  decode: (bytes) => bytes.toString(),
}
const VALUES = ['', 'a\0b', 'é', '語語', 'value', 'large'.repeat(50)]
const ALL = { from: '\0', to: '\xff\xff\xff\xff', limit: 1_000_000 }

function save(state: LocalState): void {
  for (const copy of state.copies) Array.from(copy.save())
}

/** Half of the replays stage their records in runs, as a long restore does. */
function replay(
  copy: StoreCopy,
  { changelog, random }: { changelog: [string, string | Uint8Array | null][]; random: Random },
): void {
  copy.isLoading = random.below(2) === 0
  for (const [key, value] of changelog.slice(copy.nextOffset)) {
    copy.apply(key, value)
    copy.nextOffset++
    if (random.below(8) === 0) Array.from(copy.save())
  }
  copy.isLoading = false
}

function rangeOf(model: ReadonlyMap<string, string>, { from, to, limit, isReverse }: StoreRange): [string, string][] {
  const entries = [...model].filter(([key]) => key >= from && key < to).sort(([a], [b]) => (a < b ? -1 : 1))
  return (isReverse === true ? entries.reverse() : entries).slice(0, limit)
}

test('a store behaves like a sorted map across commits, saves, evictions, rollbacks and crashes', () => {
  for (let seed = 0; seed < 40; seed++) {
    const random = seededRandom(seed)
    const keyOf = (): string =>
      Array.from({ length: 1 + random.below(3) }, () => '\0a\x80\xff'[random.below(4)]).join('')
    const directory = new MemoryStateDirectory()
    const changelog: [string, string | Uint8Array | null][] = []
    let state = new LocalState(directory.open())
    let store = new CachedStore(state.create(NAME, 0), CODEC)
    let [model, committed] = [new Map<string, string>(), new Map<string, string>()]
    let checkpoints: { changes: Change[]; model: Map<string, string> }[] = []
    const commit = (): void => {
      const checkpoint = checkpoints.shift()
      if (checkpoint === undefined) return
      for (const { storeKey, value } of checkpoint.changes) changelog.push([storeKey, value])
      store.committed(checkpoint.changes, changelog.length)
      committed = checkpoint.model
    }
    const restore = (): void => {
      const copy = state.find(NAME)!
      checkpoints = []
      replay(copy, { changelog, random })
      save(state)
      assert.deepEqual(savedView(copy, CODEC).range(ALL), rangeOf(committed, ALL), `seed ${seed}`)
      store = new CachedStore(copy, CODEC)
      model = new Map(committed)
    }
    for (let step = 0; step < 600; step++) {
      const [key, choice] = [keyOf(), random.below(200)]
      if (choice < 60) store.put(key, model.set(key, VALUES[random.below(VALUES.length)]!).get(key))
      else if (choice < 100) {
        model.delete(key)
        store.delete(key)
      } else if (choice < 130) assert.equal(store.get(key), model.get(key), `seed ${seed}`)
      else if (choice < 180) {
        const range = { from: key, to: keyOf(), limit: 1 + random.below(6), isReverse: random.below(3) === 0 }
        assert.deepEqual(store.range(range), rangeOf(model, range), `seed ${seed}`)
      } else if (choice < 186) checkpoints.push({ changes: store.takeChanges(), model: new Map(model) })
      else if (choice < 194) commit()
      else if (choice < 198) {
        if (random.below(2) === 0) save(state)
        store.evict(random.below(store.bytes + 1))
      } else if (choice < 199) restore()
      else {
        directory.crash()
        state = new LocalState(directory.open())
        restore()
      }
    }
  }
})

test('writes no changelog record for a key that is put and deleted between two commits', () => {
  const store = new CachedStore(new LocalState(new MemoryStateDirectory().open()).create(NAME, 0), CODEC)
  store.put('window', 'a')
  store.delete('window')
  assert.deepEqual(store.takeChanges(), [])
  assert.equal(store.bytes, 0)
})

test('eviction shrinks the cache to the target size, and keeps recently used entries', () => {
  const state = new LocalState(new MemoryStateDirectory().open())
  let decodedCount = 0
  const store = new CachedStore(state.create(NAME, 0), { ...CODEC, decode: (bytes) => ++decodedCount && String(bytes) })
  for (let key = 0; key < 100; key++) store.put(`key ${key}`, 'value')
  store.committed(store.takeChanges(), 100)
  save(state)
  store.get('key 0')
  const bytesMax = store.bytes / 10
  store.evict(bytesMax)
  assert.ok(store.bytes <= bytesMax)
  assert.deepEqual([store.get('key 0'), decodedCount], ['value', 0])
  assert.deepEqual([store.get('key 1'), decodedCount], ['value', 1])
})

test('ignores local state that belongs to a different changelog, and replaces it with empty state', () => {
  const state = new LocalState(new MemoryStateDirectory().open())
  state.create(NAME, 0).apply('key', 'value')
  save(state)
  const recreated = { ...NAME, changelogId: 'b' }
  assert.equal(state.find(recreated), undefined)
  assert.equal(state.create(recreated, 0).isEmpty, true)
  assert.equal(state.copies.length, 1)
})

test('keeps keys sorted when chunks are split or become empty', () => {
  const random = seededRandom(1)
  const model = new Set(Array.from({ length: 1000 }, () => String(random.below(5000))))
  const keys = new SortedKeys(model)
  for (let step = 0; step < 20_000; step++) {
    const key = String(random.below(5000))
    for (const set of [model, keys]) set[step < 5000 || key > '3' ? 'add' : 'delete'](key)
  }
  const expected = [...model].filter((key) => key >= '15' && key < '8').sort()
  assert.deepEqual([...keys.ascending('15', '8')], expected)
  assert.deepEqual([...keys.descending('15', '8')], expected.reverse())
})
