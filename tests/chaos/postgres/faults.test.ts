/** Tests the PostgreSQL store while the database crashes, stalls or fails over, and while another client is stuck. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type MetadataStore, StoreUnavailable } from '@ottla/metadata'
import { needs } from '../../support/debian.ts'
import { committed, committedInTheEnd, put, valuesUntil } from '../../support/etcd-store.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { openPostgres, postgresUrl } from '../../support/postgres-store.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'

const ROLLED_BACK = { message: /has lost commits that a broker has seen/ }

/** Reads the keys, and retries while the store is unavailable. */
function keysOf(store: MetadataStore): Promise<string[]> {
  return waitUntil('a read', () =>
    store.read('').then(
      ({ entries }) => ({ found: entries.map(({ key }) => key) }),
      (error) => (error instanceof StoreUnavailable ? { missing: error.message } : Promise.reject(error)),
    ),
  )
}

/** Starts a primary with a standby, whose replication passes through `link`. */
async function startPair(stack: AsyncDisposableStack) {
  const primary = stack.use(await PostgresServer.start())
  const schema = await primary.createSchema()
  const link = stack.use(await TcpProxy.to(primary.port))
  const standby = stack.use(await primary.startStandby(link.port))
  const open = async (...hosts: readonly { address: string }[]) =>
    stack.use(await openPostgres(postgresUrl(hosts.map(({ address }) => address).join(','), schema)))
  return { primary, standby, link, open }
}

describe('faults of PostgreSQL', { ...(await needs('postgresql')), concurrency: 3 }, () => {
  test('a crash loses no commit although the role has synchronous_commit=off, and a watch continues', async () => {
    await using server = await PostgresServer.start()
    await server.sql('ALTER ROLE ottla SET synchronous_commit = off')
    await using store = await openPostgres(postgresUrl(server.address, await server.createSchema()))
    const watching = valuesUntil(store, 0, 'after')
    await committed(store, 'a', 'before')
    await server.kill()
    await assert.rejects(store.read(''), StoreUnavailable)
    await server.launch()
    await committedInTheEnd(store, 'a', 'after')
    assert.deepEqual(await watching, ['before', 'after'])
  })

  test('a client that stops in the middle of a commit, or of a large response, blocks nobody', async () => {
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    await using proxy = await TcpProxy.to(server.port)
    await using stuck = await openPostgres(postgresUrl(proxy.address, schema))
    await using store = await openPostgres(postgresUrl(server.address, schema))
    const value = 'x'.repeat(1_000_000)
    for (let i = 0; i < 12; i++) await committed(store, `large/${i}`, value)
    await Promise.all([stuck.read('a'), stuck.read('a'), stuck.read('a')])
    proxy.stopReadingResponses()
    const calls = Promise.allSettled([stuck.read(''), stuck.commit(put('a', 'unheard'))])
    const writing = "SELECT FROM pg_stat_activity WHERE wait_event = 'ClientWrite'"
    await waitUntil('the server to wait for the reader', async () => (await server.sql(writing)).length > 0)
    assert.equal((await valuesUntil(store, 12, 'unheard')).length, 1)
    await committed(store, 'a', 'next')
    proxy.disconnect()
    await calls
  })

  test('a lease ends for its holder first, and an outage does not count against it', async () => {
    const ttlMs = 2_000
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    await using proxy = await TcpProxy.to(server.port)
    await using holder = await openPostgres(postgresUrl(proxy.address, schema))
    await using observer = await openPostgres(postgresUrl(server.address, schema))
    const lease = await holder.lease(ttlMs)
    await holder.commit({ ...put('session', '1'), lease })
    proxy.disconnect()
    await server.stop()
    await waitUntil('the holder to give up', () => lease.lost.aborted)
    const returnedAtMs = systemClock.monotonicMs()
    await server.launch()
    await waitUntil('the lease to expire', async () => (await keysOf(observer)).length === 0)
    assert.ok(systemClock.monotonicMs() - returnedAtMs >= ttlMs)
  })

  test('a lease that was released during an outage ends when the server returns, so that a controller can be elected', async () => {
    await using server = await PostgresServer.start()
    await using store = await openPostgres(postgresUrl(server.address, await server.createSchema()))
    const lease = await store.lease(600_000)
    await store.commit({ ...put('controller', '1'), lease })
    await server.stop()
    await lease.release()
    await server.launch()
    await waitUntil('the lease to end', async () => (await keysOf(store)).length === 0, { timeoutMs: 15_000 })
  })

  test('a renewed lease outlives its TTL, and a server that only answers reads expires none', async () => {
    const ttlMs = 3_000
    await using server = await PostgresServer.start()
    await using store = await openPostgres(postgresUrl(server.address, await server.createSchema()))
    const lease = await store.lease(ttlMs)
    await store.commit({ ...put('session', '1'), lease })
    await systemTimers.sleep(1.2 * ttlMs)
    assert.equal(lease.isLive(), true)
    const waitFor = async (names: string) => {
      await server.sql(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
      await server.sql('SELECT pg_reload_conf()')
    }
    await waitFor('absent')
    await waitUntil('the holder to give up', () => lease.lost.aborted)
    await systemTimers.sleep(ttlMs)
    assert.deepEqual(await keysOf(store), ['session'])
    const returnedAtMs = systemClock.monotonicMs()
    await waitFor('')
    await waitUntil('the lease to expire', async () => (await keysOf(store)).length === 0)
    assert.ok(systemClock.monotonicMs() - returnedAtMs >= ttlMs / 10)
  })

  test('a standby is refused, and is followed once it is promoted with all commits', async () => {
    await using stack = new AsyncDisposableStack()
    const { primary, standby, open } = await startPair(stack)
    const store = await open(standby, primary)
    await committed(store, 'a', '1')
    await standby.caughtUpWith(primary)
    await assert.rejects(open(standby), { name: 'StoreUnavailable', message: /is a standby/ })
    const watching = valuesUntil(store, 0, '2')
    await primary.crash()
    await standby.promote()
    await committedInTheEnd(store, 'a', '2')
    assert.deepEqual(await watching, ['1', '2'])
  })

  test('lost commits are detected although their revisions are reused, and then stop the other processes too', async () => {
    await using stack = new AsyncDisposableStack()
    const { primary, standby, link, open } = await startPair(stack)
    const route = stack.use(await TcpProxy.to(primary.port))
    const witness = await open(route)
    await committed(witness, 'kept', '1')
    await standby.caughtUpWith(primary)
    link.disconnect()
    const lost = await committed(witness, 'lost', '1')
    await primary.crash()
    await standby.promote()
    const unaware = await open(standby)
    assert.equal(await committed(unaware, 'other', '1'), lost)
    await committed(unaware, 'other', '2')

    route.redirect(standby.port)
    await assert.rejects(keysOf(witness), ROLLED_BACK)
    await assert.rejects(witness.commit(put('a', '1')), ROLLED_BACK)
    await assert.rejects(valuesUntil(witness, lost, 'never'), ROLLED_BACK)
    await assert.rejects(unaware.commit(put('a', '1')), ROLLED_BACK)
    assert.deepEqual(await keysOf(await open(standby)), ['kept', 'other'])
  })

  test('a former primary that still answers is left, and then refuses those who know no other host', async () => {
    await using stack = new AsyncDisposableStack()
    const { primary, standby, open } = await startPair(stack)
    const store = await open(primary, standby)
    const isolated = await open(primary)
    await committed(store, 'a', '1')
    await standby.caughtUpWith(primary)
    await standby.promote()
    const refusal = () => isolated.read('').catch((error: Error) => error.message)
    await waitUntil('the fence', async () => /is a former primary/.test(`${await refusal()}`))
    await committedInTheEnd(store, 'b', '1')
    assert.deepEqual(await keysOf(await open(standby)), ['a', 'b'])
    await assert.rejects(open(primary), { name: 'StoreUnavailable', message: /is a former primary/ })
  })

  test('dropped tables count as a rollback, and each table of the history is bounded', async () => {
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    const url = postgresUrl(server.address, schema)
    await using late = await openPostgres(url)
    await server.sql(
      `SET synchronous_commit = off;
       DO $$ BEGIN UPDATE ${schema}.ottla_state SET revision = 9990;
       INSERT INTO ${schema}.ottla_revisions (revision) SELECT generate_series(1, 9990);
       FOR i IN 1..30 LOOP PERFORM ${schema}.ottla_write('[]', '[]', NULL, 5); END LOOP; END $$`,
    )
    const count = (table: string) => `(SELECT count(*)::integer FROM ${schema}.ottla_${table}) AS ${table}`
    const counts = await server.sql(`SELECT ${count('revisions')}, ${count('changes')}`)
    assert.deepEqual(counts, [{ revisions: 10_000, changes: 5 }])
    await assert.rejects(late.read(''), /cannot verify that none was lost/)
    await using store = await openPostgres(url)
    await server.sql(`DROP SCHEMA ${schema} CASCADE`)
    await assert.rejects(keysOf(store), ROLLED_BACK)
  })
})
