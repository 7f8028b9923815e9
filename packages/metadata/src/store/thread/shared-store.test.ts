import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { storeContract } from '../../testing/store-contract.ts'
import { type MemoryContent, MemoryStore, memoryContent } from '../memory/memory-store.ts'
import { StoreView } from '../memory/store-view.ts'
import { type MetadataStore, StoreUnavailable } from '../metadata-store.ts'
import { SharedStore } from './shared-store.ts'
import type { StoreRequest } from './store-calls.ts'
import { StoreServer } from './store-server.ts'

interface Sides {
  readonly content: MemoryContent
  readonly owned: MemoryStore
  readonly server: StoreServer
  readonly time: FakeTime
  /** Whether the requests of the client process are dropped. */
  dropsRequests: boolean
}

const sides = new Map<MetadataStore, Sides>()

/** A store whose requests and responses are copied as they would be between two processes. */
function share(owned: MemoryStore, content = memoryContent()): SharedStore {
  const time = new FakeTime()
  const copied = <Message>(take: (message: Message) => void) => {
    return (message: Message) => void Promise.resolve(JSON.parse(JSON.stringify(message))).then(take)
  }
  const server: StoreServer = new StoreServer({
    store: owned,
    timers: time,
    reply: copied((reply) => store.handle(reply)),
  })
  const send = copied((request: StoreRequest) => sides.get(store)!.dropsRequests || server.handle(request))
  const store: SharedStore = new SharedStore({ isShared: true, clock: time, timers: time, send })
  sides.set(store, { content, owned, server, time, dropsRequests: false })
  return store
}

storeContract('the store of another process', {
  open: async (options) => {
    const content = memoryContent()
    return share(new MemoryStore({ content, ...options }), content)
  },
  reopenAfterCrash: async (store) => {
    const { content, owned, server } = sides.get(store)!
    await server[Symbol.asyncDispose]()
    return share(owned, content)
  },
  endLease: async (store, lease) => sides.get(store)!.owned.loseLease(lease.epoch),
  settle: async () => {},
})

const leased = { ifRevision: [], puts: [{ key: 'a', value: '1' }], deletes: [] }

it('keeps the lease of a client process alive while that process runs', async () => {
  await using store = share(new MemoryStore())
  const { time } = sides.get(store)!
  const lease = await store.lease(9000)
  await time.run(60_000)
  assert.equal(lease.isLive(), true)
  assert.equal((await store.commit({ ...leased, lease })).type, 'committed')
})

it('a lease that is not renewed expires on the client before it expires in the store', async () => {
  const owned = new MemoryStore()
  const store = share(owned)
  const side = sides.get(store)!
  const lease = await store.lease(9000)
  await store.commit({ ...leased, lease })
  side.dropsRequests = true
  await side.time.run(9000)
  assert.equal(lease.isLive(), false)
  assert.equal((await owned.read('')).entries.length, 1)
  await side.time.run(1000)
  assert.equal((await owned.read('')).entries.length, 0)
})

it('does not expire a lease when the process that owns the store was paused', async () => {
  await using store = share(new MemoryStore())
  const { time } = sides.get(store)!
  const lease = await store.lease(9000)
  await store.commit({ ...leased, lease })
  time.stall(8000)
  await time.run(3000)
  assert.equal(lease.isLive(), true)
})

it('cancels the watches and leases of a dead process without affecting other processes', async () => {
  const owned = new MemoryStore()
  await using other = new StoreView(owned)
  const store = share(owned)
  const [dead, living] = [await store.lease(9000), await other.lease(9000)]
  await store.commit({ ...leased, lease: dead })
  await other.commit({ ifRevision: [], puts: [{ key: 'b', value: '1' }], deletes: [], lease: living })
  await sides.get(store)!.server[Symbol.asyncDispose]()
  const { entries } = await owned.read('')
  assert.deepEqual(
    entries.map(({ key }) => key),
    ['b'],
  )
})

it('preserves the error type when a store error is passed to the client process', async () => {
  const owned = new MemoryStore()
  await using store = share(owned)
  owned.read = async () => {
    throw new StoreUnavailable('Not now')
  }
  await assert.rejects(store.read(''), { name: 'StoreUnavailable', message: 'Not now' })
})
