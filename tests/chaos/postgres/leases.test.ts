/**
 * Tests when the PostgreSQL store ends a lease. The server is real, but each store's time advances only when the test
 * says so.
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Timers } from '@ottla/base/time'
import type { Lease, MetadataStore } from '@ottla/metadata'
import pg from 'pg'
import { needs } from '../../support/debian.ts'
import { put } from '../../support/etcd-store.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { openPostgres, PAUSED_THREADS, pausesIn, postgresUrl } from '../../support/postgres-store.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'

const TTL_MS = 6_000
/** A store looks at the leases at least once in this time. */
const SWEEP_MS = 1_000
const STEP_MS = 100

let started: Promise<PostgresServer> | null = null

/**
 * An empty store with two clients: a paused holder of leases, and an observer, which reaches the server through
 * `proxy`.
 */
async function open() {
  await using stack = new AsyncDisposableStack()
  started ??= PostgresServer.start()
  const server = await started
  const schema = await server.createSchema()
  const proxy = stack.use(await TcpProxy.to(server.port))
  const [holderTime, time, never] = [new FakeTime(), new FakeTime(), new FakeTime()]
  const connect = async (address: string, options: { clock: FakeTime; timers: Timers }) =>
    stack.use(await openPostgres(postgresUrl(address, schema), { ...options, backgroundThreads: PAUSED_THREADS }))
  const holder = await connect(server.address, { clock: holderTime, timers: never })
  const observer = await connect(proxy.address, { clock: time, timers: pausesIn(time) })
  const untilIdle = () => waitUntil('the observer to pause', () => time.pendingTimers > 0, { intervalMs: 1 })
  await untilIdle()
  const owned = stack.move()
  return {
    server,
    schema,
    proxy,
    holder,
    holderTime,
    observer,
    time,
    renewal: `SELECT ${schema}.ottla_request(jsonb_build_object('op', 'renew', 'lease', id)) FROM ${schema}.ottla_leases`,
    /** Lets this much time pass for the observer. */
    async observe(forMs: number): Promise<void> {
      for (let passedMs = 0; passedMs < forMs; passedMs += STEP_MS) {
        time.advance(STEP_MS)
        await untilIdle()
      }
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

type Opened = Awaited<ReturnType<typeof open>>

async function leased(store: MetadataStore, keys: readonly string[], ttlMs = TTL_MS): Promise<Lease> {
  const lease = await store.lease(ttlMs)
  for (const key of keys) assert.equal((await store.commit({ ...put(key, ''), lease })).type, 'committed')
  return lease
}

async function keysOf(store: MetadataStore): Promise<string[]> {
  return (await store.read('')).entries.map(({ key }) => key)
}

/** Checks that the lease of the key `session` lasts a whole TTL from now on, and then ends. */
async function assertWholeTtlIsLeft({ holder, observe }: Opened): Promise<void> {
  await observe(TTL_MS - STEP_MS)
  assert.deepEqual(await keysOf(holder), ['session'])
  await observe(SWEEP_MS)
  assert.deepEqual(await keysOf(holder), [])
}

/** Each begins an outage in which no holder can renew, and returns the function that ends it. */
const OUTAGES: Readonly<Record<string, (opened: Opened) => Promise<() => unknown>>> = {
  async 'the network is down'({ proxy }) {
    proxy.disconnect()
    return () => proxy.heal()
  },
  async 'the server answers reads, but cannot write'({ server, schema }) {
    await server.sql(`ALTER TABLE ${schema}.ottla_state ADD CONSTRAINT unwritable CHECK (false) NOT VALID`)
    return () => server.sql(`ALTER TABLE ${schema}.ottla_state DROP CONSTRAINT unwritable`)
  },
}

describe('leases in PostgreSQL', await needs('postgresql'), () => {
  after(async () => (await started)?.[Symbol.asyncDispose]())

  test('each lease ends after its own TTL, with all its keys and no others', async () => {
    await using opened = await open()
    const { holder, observe } = opened
    await holder.commit(put('permanent', ''))
    await leased(holder, ['a/1', 'a/2'])
    await leased(holder, ['long'], 2 * TTL_MS)
    await leased(holder, ['b'])
    await leased(holder, [])
    const { revision } = await holder.read('')
    await observe(TTL_MS)
    assert.deepEqual(await keysOf(holder), ['a/1', 'a/2', 'b', 'long', 'permanent'])
    await observe(SWEEP_MS / 2)
    assert.deepEqual(await keysOf(holder), ['long', 'permanent'])
    assert.equal((await holder.read('')).revision, revision + 2, 'one revision for each lease that had keys')
    await observe(TTL_MS)
    assert.deepEqual(await keysOf(holder), ['permanent'])
  })

  test('a renewal gives a lease its whole TTL again', async () => {
    await using opened = await open()
    await leased(opened.holder, ['session'])
    await opened.observe(TTL_MS - SWEEP_MS)
    await opened.server.sql(opened.renewal)
    await assertWholeTtlIsLeft(opened)
  })

  test('a renewal that commits after the observer has decided saves the lease', async () => {
    await using opened = await open()
    const { server, holder, observe, renewal } = opened
    await leased(holder, ['session'])
    await observe(TTL_MS)
    const client = new pg.Client({ host: '127.0.0.1', port: server.port, user: 'postgres', ssl: false })
    await client.connect()
    await using _connected = { [Symbol.asyncDispose]: () => client.end() }
    await client.query(`BEGIN; ${renewal}`)
    let hasSwept = false
    const sweeping = observe(SWEEP_MS).finally(() => (hasSwept = true))
    const blocked = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'"
    await waitUntil('the observer to end the lease', async () => hasSwept || (await server.sql(blocked)).length > 0)
    await client.query('COMMIT')
    await sweeping
    assert.deepEqual(await keysOf(holder), ['session'])
  })

  for (const [name, begin] of Object.entries(OUTAGES)) {
    test(`a lease has its whole TTL again after a time in which ${name}`, async () => {
      await using opened = await open()
      await leased(opened.holder, ['session'])
      await opened.observe(TTL_MS - SWEEP_MS)
      const end = await begin(opened)
      await opened.observe(SWEEP_MS)
      await end()
      await assertWholeTtlIsLeft(opened)
    })
  }

  test('a lease has its whole TTL again after a restart of the server between two observations', async () => {
    await using opened = await open()
    await leased(opened.holder, ['session'])
    await opened.observe(TTL_MS - SWEEP_MS)
    await opened.server.stop()
    await opened.server.launch()
    await assertWholeTtlIsLeft(opened)
  })

  test('neither a pause of the observer nor its wall clock ends a lease', async () => {
    await using opened = await open()
    const { holder, time, observe } = opened
    await leased(holder, ['session'])
    await observe(SWEEP_MS)
    time.stall(10 * TTL_MS)
    for (let passedMs = 0; passedMs < TTL_MS / 2; passedMs += STEP_MS) {
      time.jumpWall(TTL_MS)
      await observe(STEP_MS)
    }
    assert.deepEqual(await keysOf(holder), ['session'])
  })

  test('a holder that believes in an ended lease commits nothing, and learns of the loss', async () => {
    await using opened = await open()
    const { holder, observe } = opened
    const [ended, other] = [await leased(holder, []), await leased(holder, ['other'], 2 * TTL_MS)]
    await observe(TTL_MS + SWEEP_MS)
    assert.equal(ended.isLive(), true)
    assert.deepEqual(await holder.commit({ ...put('a', ''), deletes: ['other'], lease: ended }), { type: 'conflict' })
    assert.deepEqual([ended.lost.aborted, other.isLive(), await keysOf(holder)], [true, true, ['other']])
  })

  test('a failed comparison does not end the lease of its commit', async () => {
    await using opened = await open()
    const lease = await leased(opened.holder, ['a'])
    const outcome = await opened.holder.commit({ ...put('a', ''), ifRevision: [{ key: 'a', revision: 0 }], lease })
    assert.deepEqual([outcome, lease.isLive()], [{ type: 'conflict' }, true])
  })

  test('the holder counts the TTL from before its request, and then commits nothing', async () => {
    await using opened = await open()
    const { holder, holderTime } = opened
    const granting = holder.lease(TTL_MS)
    holderTime.stall(TTL_MS - 1)
    const lease = await granting
    assert.equal(lease.isLive(), true)
    holderTime.stall(1)
    assert.deepEqual(await holder.commit({ ...put('a', ''), lease }), { type: 'conflict' })
    assert.deepEqual(await keysOf(holder), [])
  })

  test('all leases that were released during an outage end as soon as the server is back', async () => {
    await using opened = await open()
    const { holder, observer, proxy } = opened
    const leases = [await leased(observer, ['a'], 100 * TTL_MS), await leased(observer, ['b'], 100 * TTL_MS)]
    await leased(observer, ['kept'], 100 * TTL_MS)
    proxy.disconnect()
    for (const lease of leases) await lease.release()
    await opened.observe(SWEEP_MS)
    assert.deepEqual(await keysOf(holder), ['a', 'b', 'kept'])
    proxy.heal()
    await opened.observe(SWEEP_MS)
    assert.deepEqual(await keysOf(holder), ['kept'])
  })
})
