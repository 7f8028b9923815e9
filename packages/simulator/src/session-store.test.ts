import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryStore } from '@ottla/metadata/memory'
import { SessionStore, StoreFaultState } from './session-store.ts'

const TTL_MS = 1_000

async function leased() {
  const [time, store, faults] = [new FakeTime(), new MemoryStore(), new StoreFaultState()]
  const session = new SessionStore({ store, timers: time, faults })
  const lease = await session.lease(TTL_MS)
  await session.commit({ ifRevision: [], puts: [{ key: 'session', value: '' }], deletes: [], lease })
  const after = async (ms: number) => {
    await time.run(ms)
    return { isLive: lease.isLive(), hasKey: (await store.read('session')).entries.length > 0 }
  }
  return { session, faults, lease, after }
}

test('during a metadata store outage a lease expires locally, but its key remains for one TTL after recovery', async () => {
  const { session, faults, lease, after } = await leased()
  faults.isDown = true
  assert.deepEqual(await after(10 * TTL_MS), { isLive: false, hasKey: true })
  await lease.release()
  faults.isDown = false
  assert.deepEqual(await session.commit({ ifRevision: [], puts: [], deletes: [], lease }), { type: 'conflict' })
  assert.deepEqual(await after(TTL_MS - 1), { isLive: false, hasKey: true })
  assert.deepEqual(await after(1), { isLive: false, hasKey: false })
})

test('a lease does not expire during a short metadata store outage', async () => {
  const { faults, after } = await leased()
  faults.isDown = true
  await after(TTL_MS / 2)
  faults.isDown = false
  assert.deepEqual(await after(10 * TTL_MS), { isLive: true, hasKey: true })
})

test('the lease of a partitioned process expires locally before it expires in the store', async () => {
  const { session, after } = await leased()
  session.interrupt('cut')
  assert.deepEqual(await after(TTL_MS - 1), { isLive: false, hasKey: true })
  assert.deepEqual(await after(1), { isLive: false, hasKey: false })
})
