import assert from 'node:assert/strict'
import { it } from 'node:test'
import { storeContract } from '../../testing/store-contract.ts'
import type { MetadataStore } from '../metadata-store.ts'
import { type MemoryContent, type MemoryFaults, MemoryStore, memoryContent } from './memory-store.ts'

const contents = new WeakMap<MetadataStore, MemoryContent>()
const faultsOf = new WeakMap<MetadataStore, MemoryFaults>()

function open(content: MemoryContent, options: { historyRevisionsMax?: number } = {}): MemoryStore {
  const faults: MemoryFaults = {}
  const store = new MemoryStore({ content, faults, ...options })
  contents.set(store, content)
  faultsOf.set(store, faults)
  return store
}

storeContract('the memory store', {
  open: async (options) => open(memoryContent(), options),
  reopenAfterCrash: async (store) => open(contents.get(store)!),
  loseNextResponse: async (store) => {
    faultsOf.get(store)!.nextCommit = 'unknown, applied'
  },
  endLease: async (store, lease) => (store as MemoryStore).loseLease(lease.epoch),
})

const change = { ifRevision: [], puts: [{ key: 'a', value: '1' }], deletes: [] }

it('an injected fault makes one commit report an unknown outcome, whether or not it was applied', async () => {
  const faults: { nextCommit?: 'unknown, applied' | 'unknown, lost' } = { nextCommit: 'unknown, lost' }
  await using store = new MemoryStore({ faults })
  assert.deepEqual(await store.commit(change), { type: 'unknown' })
  assert.equal((await store.read('')).entries.length, 0)
  faults.nextCommit = 'unknown, applied'
  assert.deepEqual(await store.commit(change), { type: 'unknown' })
  assert.equal((await store.read('')).entries.length, 1)
  assert.equal((await store.commit(change)).type, 'committed')
})

it('a lost lease aborts its signal and deletes its keys', async () => {
  await using store = new MemoryStore()
  const lease = await store.lease(1000)
  await store.commit({ ...change, lease })
  store.loseLease(lease.epoch)
  assert.equal(lease.lost.aborted, true)
  assert.equal((await store.read('')).entries.length, 0)
})
