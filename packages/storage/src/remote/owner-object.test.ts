import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { parsePosition, readOwner, writeOwner } from './owner-object.ts'

const TERM = 'vPeOCWypqUOSepEvx0c-_g'
const POSITION = { timeline: 12, term: TERM, counter: 345 }
const LEASE = { write: 'p.1', durationMs: 3000, members: ['p', 'q'] }
const UNREADABLE = { write: '', durationMs: 90_000, members: [], position: null }
const CROWD = Array.from({ length: 10_000 }, (_, at) => String(at).padStart(22, 'A'))

for (const [rule, content, expected] of [
  ['with a position', { ...LEASE, position: `12:${TERM}:345` }, { ...LEASE, position: POSITION }],
  ['of an earlier release, without a position', LEASE, { ...LEASE, position: null }],
  ['with 10,000 members', { ...LEASE, members: CROWD }, { ...LEASE, members: CROWD, position: null }],
  ['as expiring within 90 s', { ...LEASE, durationMs: 90_001 }, { ...LEASE, durationMs: 90_000, position: null }],
  ['without a duration as unreadable', { ...LEASE, durationMs: 0 }, UNREADABLE],
  ['without a list of members as unreadable', { ...LEASE, members: 'p' }, UNREADABLE],
  ['with a field of another type as unreadable', { ...LEASE, write: { toString: 1 } }, UNREADABLE],
  ['that is null as unreadable', 'null', UNREADABLE],
  ['that is not JSON as unreadable', '{', UNREADABLE],
] as const) {
  test(`reads an owner object ${rule}`, async () => {
    const store = new MemoryObjectStore()
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    const version = await store.put('leases/c', bytesSource(Buffer.from(text)))
    assert.deepEqual(await readOwner(store, 'c'), { ...expected, version })
  })
}

test('an owner object that cannot be read is not absent', async () => {
  assert.equal(await readOwner(new MemoryObjectStore(), 'c'), null)
  const get = () => Promise.reject(new ObjectStoreError('Timed out', 'unavailable'))
  await assert.rejects(readOwner({ get }, 'c'), { failure: 'unavailable' })
})

test('a write replaces only the version that the writer has read', async () => {
  const store = new MemoryObjectStore()
  const stored = async () => JSON.parse(String((await store.get('leases/c', { position: 0, bytesMax: 999 })).content))
  const first = await writeOwner(store, { clusterId: 'c', owner: { ...LEASE, position: null }, before: null })
  assert.deepEqual([first, await stored()], [await readOwner(store, 'c'), { version: 1, ...LEASE }])
  const owner = { ...LEASE, position: POSITION }
  await writeOwner(store, { clusterId: 'c', owner, before: first })
  assert.deepEqual(await stored(), { version: 1, ...LEASE, position: `12:${TERM}:345` })
  for (const before of [null, first])
    await assert.rejects(writeOwner(store, { clusterId: 'c', owner, before }), { failure: 'precondition-failed' })
})

test('a position is two numbers around a term id, and nothing else', () => {
  const texts = ['', `-1:${TERM}:2`, `1:${TERM}:2x`, `1:${TERM.slice(1)}:2`, `1:${TERM}:${'9'.repeat(16)}`]
  assert.deepEqual(texts.map(parsePosition), [null, null, null, null, null])
})
