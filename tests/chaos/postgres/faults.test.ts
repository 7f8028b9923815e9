/** Tests the PostgreSQL store while the database crashes, stalls or fails over, and while another client is stuck. */
import assert from 'node:assert/strict'
import { chmodSync, renameSync } from 'node:fs'
import { describe, test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { systemClock } from '@ottla/base/time'
import { type MetadataStore, StoreUnavailable } from '@ottla/metadata'
import { compileC } from '../../support/c-compiler.ts'
import { needs } from '../../support/debian.ts'
import { committed, committedInTheEnd, put, valuesUntil } from '../../support/etcd-store.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { openPostgres, postgresUrl } from '../../support/postgres-store.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'

const ROLLED_BACK = { message: /has lost commits that a broker has seen/ }
const WAITING_FOR_STANDBY = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
/** No test lasts this long. */
const LONG_TTL_MS = 600_000

/** Reads the keys, and retries while the store is unavailable. */
function keysOf(store: MetadataStore): Promise<string[]> {
  return waitUntil('a read', () =>
    store.read('').then(
      ({ entries }) => ({ found: entries.map(({ key }) => key) }),
      (error) => (error instanceof StoreUnavailable ? { missing: error.message } : Promise.reject(error)),
    ),
  )
}

/** Adds a lease whose holder has died. The insert does not wait for a synchronous standby. */
async function abandonLease(server: PostgresServer, { schema, ttlMs }: { schema: string; ttlMs: number }) {
  await server.sql(
    `SET synchronous_commit = local; INSERT INTO ${schema}.ottla_leases (id, ttl_ms) VALUES (1, ${ttlMs})`,
  )
}

async function untilLeases(server: PostgresServer, { schema, count }: { schema: string; count: number }) {
  const leases = () => server.sql(`SELECT FROM ${schema}.ottla_leases`)
  await waitUntil(`${count} leases to be left`, async () => (await leases()).length === count)
}

async function setSynchronousStandbys(server: PostgresServer, names: string): Promise<void> {
  await server.sql(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
  await server.sql('SELECT pg_reload_conf()')
}

/**
 * Resolves when commits wait for a standby that does not exist. The setting takes effect some time after the reload.
 */
async function stallCommits(server: PostgresServer): Promise<void> {
  await setSynchronousStandbys(server, 'absent')
  await waitUntil('a commit to wait', async () => {
    server.sql("SELECT pg_logical_emit_message(true, '', '')").catch(() => {})
    return (await server.sql(WAITING_FOR_STANDBY)).length > 0
  })
}

/** Starts a primary with a standby, whose replication passes through `link`. */
async function startPair(stack: AsyncDisposableStack) {
  const primary = stack.use(await PostgresServer.start())
  const schema = await primary.createSchema()
  const link = stack.use(await TcpProxy.to(primary.port))
  const standby = stack.use(await primary.startStandby(link.port))
  const open = async (...hosts: readonly { address: string }[]) =>
    stack.use(await openPostgres(postgresUrl(hosts.map(({ address }) => address).join(','), schema), { retryMsMax: 0 }))
  return { primary, standby, link, schema, open }
}

describe('faults of PostgreSQL', { ...(await needs('postgresql', 'gcc')), concurrency: 3 }, () => {
  test('a crash loses no commit although the role has synchronous_commit=off, and a watch continues', async () => {
    await using server = await PostgresServer.start()
    await server.sql('ALTER ROLE ottla SET synchronous_commit = off')
    await using store = await openPostgres(postgresUrl(server.address, await server.createSchema()), { retryMsMax: 0 })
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
    // Its timers never fire, as in a paused process.
    await using stuck = await openPostgres(postgresUrl(proxy.address, schema), { timers: new FakeTime() })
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
    await stuck[Symbol.asyncDispose]()
    await calls
  })

  test('a lease ends for its holder before it ends in the store', async () => {
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    await using proxy = await TcpProxy.to(server.port)
    await using holder = await openPostgres(postgresUrl(proxy.address, schema))
    await using _observer = await openPostgres(postgresUrl(server.address, schema))
    const lease = await holder.lease(2_000)
    proxy.disconnect()
    await untilLeases(server, { schema, count: 0 })
    assert.equal(lease.isLive(), false)
  })

  test('an outage does not count against a lease', async () => {
    const ttlMs = 2_000
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    await using _observer = await openPostgres(postgresUrl(server.address, schema))
    // The lease cannot expire before the outage, however slow the machine is.
    await abandonLease(server, { schema, ttlMs: LONG_TTL_MS })
    await outlast(ttlMs / 2)
    await server.stop()
    await outlast(ttlMs)
    const returnedAtMs = systemClock.monotonicMs()
    await server.launch()
    await server.sql(`UPDATE ${schema}.ottla_leases SET ttl_ms = ${ttlMs}`)
    await untilLeases(server, { schema, count: 0 })
    assert.ok(systemClock.monotonicMs() - returnedAtMs >= ttlMs)
  })

  test('a jump of the clock of the database neither ends a live lease nor prolongs a dead one', async () => {
    using directory = new TempDirectory('clock')
    chmodSync(directory.path, 0o755)
    const library = directory.of('shifted-clock.so')
    await compileC(['-shared', '-fPIC', '-o', library, `${import.meta.dirname}/shifted-clock.c`])
    const shiftClock = (days: number) =>
      renameSync(directory.write('next', [`${days * 86_400}`]), directory.of('shift'))
    shiftClock(0)
    await using server = await PostgresServer.start()
    await server.stop()
    await server.launch({ LD_PRELOAD: library, CLOCK_SHIFT: directory.of('shift') })
    const schema = await server.createSchema()
    await using store = await openPostgres(postgresUrl(server.address, schema))
    const lease = await store.lease(LONG_TTL_MS)
    await store.commit({ ...put('session', '1'), lease })
    for (const days of [30, -30]) {
      await abandonLease(server, { schema, ttlMs: 500 })
      shiftClock(days)
      const [row] = await server.sql('SELECT now()')
      assert.equal(Math.round((Number(row!['now']) - systemClock.wallMs()) / 86_400_000), days)
      await untilLeases(server, { schema, count: 1 })
      assert.deepEqual(await keysOf(store), ['session'])
    }
    assert.equal((await store.commit({ ...put('session', '2'), lease })).type, 'committed')
  })

  test('a lease that was released during an outage ends when the server returns, so that a controller can be elected', async () => {
    await using server = await PostgresServer.start()
    await using store = await openPostgres(postgresUrl(server.address, await server.createSchema()))
    const lease = await store.lease(LONG_TTL_MS)
    await store.commit({ ...put('controller', '1'), lease })
    await server.stop()
    await lease.release()
    await server.launch()
    await waitUntil('the lease to end', async () => (await keysOf(store)).length === 0)
  })

  test('a renewed lease outlives its TTL', async () => {
    const ttlMs = 3_000
    await using server = await PostgresServer.start()
    await using store = await openPostgres(postgresUrl(server.address, await server.createSchema()))
    // A busy machine may lose a lease, but without renewals every lease is lost.
    await waitUntil('a lease that is renewed in time', async () => {
      await using lease = await store.lease(ttlMs)
      await outlast(1.2 * ttlMs)
      return lease.isLive()
    })
  })

  test('a server that only answers reads expires no lease', async () => {
    const ttlMs = 3_000
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    await using _observer = await openPostgres(postgresUrl(server.address, schema))
    await stallCommits(server)
    await abandonLease(server, { schema, ttlMs })
    await outlast(1.5 * ttlMs)
    const returnedAtMs = systemClock.monotonicMs()
    await setSynchronousStandbys(server, '')
    await untilLeases(server, { schema, count: 0 })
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

  test('a watch follows a name to the new primary, although its connections to the former one still work', async () => {
    await using stack = new AsyncDisposableStack()
    const { primary, standby, schema, open } = await startPair(stack)
    const name = stack.use(await TcpProxy.to(primary.port))
    const watching = valuesUntil(await open(name), 0, 'new')
    await standby.caughtUpWith(primary)
    await standby.promote()
    name.redirectNew(standby.port)
    await committed(await open(standby), 'a', 'new')
    assert.deepEqual(await watching, ['new'])
    const marks = () => primary.sql(`SELECT FROM ${schema}.ottla_state WHERE superseded IS NOT NULL`)
    await waitUntil('the mark', async () => (await marks()).length > 0)
    await primary.sql('REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC')
    await assert.rejects(open(primary), /is a former primary/, 'a timeline that cannot be read removes no mark')
  })

  test('an idle watch reports a server that still answers its polls, but refuses requests', async () => {
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    const logger = new MemoryLogger()
    await using store = await openPostgres(postgresUrl(server.address, schema), { logger })
    const watching = valuesUntil(store, 0, 'after')
    const polling = "SELECT FROM pg_stat_activity WHERE usename = 'ottla' AND query LIKE '%SELECT revision FROM%'"
    await waitUntil('a poll', async () => (await server.sql(polling)).length > 0)
    await server.sql(
      `UPDATE ${schema}.ottla_state SET superseded = (SELECT system_identifier || '/1' FROM pg_control_system())`,
    )
    await waitUntil('the warning', () => logger.lines.some(({ fields }) => fields['event'] === 'postgres.watch-lost'))
    await server.sql(`UPDATE ${schema}.ottla_state SET superseded = NULL`)
    await committedInTheEnd(store, 'a', 'after')
    assert.deepEqual(await watching, ['after'])
  })

  test('a commit whose wait for the standby was cancelled is detected as lost after a failover', async () => {
    await using stack = new AsyncDisposableStack()
    const { primary, standby, link, open } = await startPair(stack)
    const store = await open(primary, standby)
    await standby.caughtUpWith(primary)
    link.disconnect()
    await stallCommits(primary)
    const committing = store.commit(put('a', '1'))
    await waitUntil('the commit to be visible', async () => {
      await primary.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
      return (await keysOf(store)).length > 0
    })
    await committing
    await primary.crash()
    await standby.promote()
    await assert.rejects(keysOf(store), ROLLED_BACK)
  })

  test('dropped tables count as a rollback, and each table of the history is bounded', async () => {
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    const url = postgresUrl(server.address, schema)
    // Each request locks this table first, so none is half done during the test's statements, and none can deadlock
    // with them.
    const lock = `LOCK TABLE ${schema}.ottla_state`
    await using late = await openPostgres(url)
    await server.sql(
      `SET synchronous_commit = off; ${lock};
       DO $$ BEGIN UPDATE ${schema}.ottla_state SET revision = 9990;
       INSERT INTO ${schema}.ottla_revisions (revision) SELECT generate_series(1, 9990);
       FOR i IN 1..30 LOOP PERFORM ${schema}.ottla_write('[]', '[]', NULL, 5); END LOOP; END $$`,
    )
    const count = (table: string) => `(SELECT count(*)::integer FROM ${schema}.ottla_${table}) AS ${table}`
    const counts = await server.sql(`SELECT ${count('revisions')}, ${count('changes')}`)
    assert.deepEqual(counts, [{ revisions: 10_000, changes: 5 }])
    await assert.rejects(late.read(''), /cannot verify that none was lost/)
    await using store = await openPostgres(url)
    await server.sql(`${lock}; DROP SCHEMA ${schema} CASCADE`)
    await assert.rejects(keysOf(store), ROLLED_BACK)
  })
})
