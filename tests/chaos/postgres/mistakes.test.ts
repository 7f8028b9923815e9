/**
 * Tests that an operator's mistake harms nothing that works, and that its correction ends its effect: clones, names,
 * passwords, dumps.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type Lease, type MetadataStore, StoreRolledBack } from '@ottla/metadata'
import type { PostgresStore, PostgresStoreOptions } from '@ottla/metadata/postgres'
import { saltedPassword, scramCredential } from '@ottla/protocol/sasl'
import { needs } from '../../support/debian.ts'
import { committedInTheEnd, put } from '../../support/etcd-store.ts'
import { PostgresServer, ROLE } from '../../support/postgres-process.ts'
import { openPostgres as openOnce, postgresUrl } from '../../support/postgres-store.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'

/** Repeats an opening that has timed out on a busy machine. Any other error is final. */
function openPostgres(url: string, options: Partial<PostgresStoreOptions> = {}) {
  return waitUntil<PostgresStore>('the store to open', () =>
    openOnce(`${url}&connect_timeout=5`, options).then(
      (found) => ({ found }),
      (error) => (/ within \d+ ms/.test(error.message) ? { missing: error.message } : Promise.reject(error)),
    ),
  )
}

const failureOf = (store: MetadataStore): Promise<unknown> =>
  store.read('').then(
    () => null,
    (error) => error,
  )
const untilRolledBack = (store: MetadataStore) =>
  waitUntil('the store to fail', async () => (await failureOf(store)) instanceof StoreRolledBack)

/** Returns a `waitUntil` that holds a lease meanwhile. A busy machine may lose the lease, which is then replaced. */
function leasing(store: MetadataStore) {
  let lease: Lease | null = null
  return (what: string, check: () => Promise<boolean>) =>
    waitUntil(what, async () => {
      if (lease?.isLive() !== true) lease = await store.lease(9_000).catch(() => null)
      return await check()
    })
}

/** Starts a server with a store that reaches it through a name. `clone` promotes a copy of the server. */
async function production(stack: AsyncDisposableStack) {
  const server = stack.use(await PostgresServer.start())
  const schema = await server.createSchema()
  const name = stack.use(await TcpProxy.to(server.port))
  const logger = new MemoryLogger()
  const open = async (hosts: readonly { address: string }[], options: Partial<PostgresStoreOptions> = {}) =>
    stack.use(await openPostgres(postgresUrl(hosts.map(({ address }) => address).join(','), schema), options))
  const store = await open([name], { logger, retryMsMax: 0 })
  const stateOf = async (one: PostgresServer) => (await one.sql(`SELECT * FROM ${schema}.ottla_state`))[0]!
  const clone = async (): Promise<PostgresServer> => {
    const copy = stack.use(await server.startStandby())
    await copy.caughtUpWith(server)
    await copy.promote()
    return copy
  }
  const untilLogged = (event: string) =>
    waitUntil(event, () => logger.lines.some(({ fields }) => fields['event'] === event))
  return { server, schema, name, store, open, clone, stateOf, untilLogged }
}

describe('mistakes with PostgreSQL', { ...(await needs('postgresql')), concurrency: 2 }, () => {
  test('a clone that lacks commits fences nothing, neither through a name nor from a process on hold', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, name, store, open, clone, stateOf } = await production(stack)
    const copy = await clone()
    await committedInTheEnd(store, 'a', 'only in production')
    const before = await stateOf(server)
    name.redirectNew(copy.port)
    await untilRolledBack(store)
    const held = await open([name], { purpose: 'restart', retryMsMax: 0 })
    await committedInTheEnd(held, 'hold', '1')
    name.redirectNew(server.port)
    await untilRolledBack(held)
    assert.deepEqual(await stateOf(server), before)
    await committedInTheEnd(await open([name]), 'a', 'next')
  })

  test('a recovery removes the mark of a former primary, and a running process obeys', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, name, store, open, clone, stateOf } = await production(stack)
    name.redirectNew((await clone()).port)
    await waitUntil('the mark', async () => (await stateOf(server))['superseded'] !== null)
    name.redirectNew(server.port)
    await waitUntil('the remedy', async () =>
      /former primary.*"ottla cluster recover URL --execute"/.test(`${await failureOf(store)}`),
    )
    await assert.rejects(open([name], { purpose: 'inspect', retryMsMax: 0 }), /is a former primary/)
    const recovery = await open([name], { purpose: 'recover' })
    assert.equal(recovery.wasFenced, true)
    await recovery[Symbol.asyncDispose]()
    await committedInTheEnd(store, 'a', '1')
    assert.equal((await stateOf(server))['superseded'], null)
    assert.equal((await open([name], { purpose: 'recover' })).wasFenced, false)
  })

  test('an inspection creates no tables, fences no server, and records no rollback', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, schema, name, store, open, clone, stateOf } = await production(stack)
    const empty = await server.createSchema()
    await using early = await openPostgres(postgresUrl(server.address, empty), { purpose: 'inspect' })
    assert.deepEqual(await early.read(''), { revision: 0, entries: [] })
    assert.deepEqual(await server.sql(`SELECT FROM pg_tables WHERE schemaname = '${empty}'`), [])
    await committedInTheEnd(stack.use(await openPostgres(postgresUrl(server.address, empty))), 'a', '1')
    assert.equal((await early.read('')).entries.length, 1)

    const copy = await clone()
    await committedInTheEnd(store, 'a', '1')
    await store[Symbol.asyncDispose]()
    await server.sql(`INSERT INTO ${schema}.ottla_leases (id, ttl_ms) VALUES (1, 0)`)
    const before = [await stateOf(server), await stateOf(copy)]
    await (await open([server, copy], { purpose: 'inspect' })).read('')
    const moved = await open([name], { purpose: 'inspect' })
    name.redirect(copy.port)
    assert.equal((await moved.read('')).revision, 0)
    assert.deepEqual([await stateOf(server), await stateOf(copy)], before)
    assert.equal((await server.sql(`SELECT FROM ${schema}.ottla_leases`)).length, 1)
  })

  test('when a name moves to a copy with the same timeline, commits and renewals follow, and the log says so', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, schema, name, store, stateOf, untilLogged } = await production(stack)
    const hasRenewals = async (one: PostgresServer) =>
      (await one.sql(`SELECT FROM ${schema}.ottla_leases WHERE renewals > 0`)).length > 0
    const untilWithLease = leasing(store)
    await untilWithLease('a renewal', () => hasRenewals(server))
    const copy = stack.use(await server.startCopy())
    name.redirectNew(copy.port)
    await untilLogged('postgres.server-changed')
    await committedInTheEnd(store, 'a', '1')
    assert.equal((await stateOf(server))['revision'], '0')
    const left = "SELECT FROM pg_stat_activity WHERE usename = 'ottla'"
    await untilWithLease('all connections to move', async () => (await server.sql(left)).length === 0)
    await copy.sql(`UPDATE ${schema}.ottla_leases SET renewals = 0`)
    await untilWithLease('a renewal on the new server', () => hasRenewals(copy))
    assert.equal((await stateOf(server))['superseded'], null)
  })

  test('while new connections are refused, the last open one carries requests and renewals, and outlasts an error', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, schema, store } = await production(stack)
    await Promise.all([store.read('a'), store.read('a'), store.read('a')])
    await server.sql("ALTER ROLE ottla PASSWORD 'changed'")
    await server.sql(`SELECT pg_terminate_backend(pid, 60000) FROM (
      SELECT pid FROM pg_stat_activity WHERE usename = 'ottla' ORDER BY backend_start OFFSET 1) others`)
    await committedInTheEnd(store, 'a', '1')
    await server.sql(`ALTER TABLE ${schema}.ottla_entries ADD CHECK (value <> 'refused')`)
    assert.equal((await store.commit(put('a', 'refused'))).type, 'unknown')
    await Promise.all(Array.from({ length: 10 }, (_, i) => committedInTheEnd(store, `key/${i}`, '1')))
    const renewed = `SELECT FROM ${schema}.ottla_leases WHERE renewals > 1`
    await leasing(store)('two renewals', async () => (await server.sql(renewed)).length > 0)
  })

  test('a lease ends when only the connection of its renewals works, or when the role may no longer write', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, schema, store } = await production(stack)
    const denied = await store.lease(3_000)
    await server.sql(`REVOKE INSERT ON ${schema}.ottla_entries FROM ottla`)
    assert.equal((await store.commit(put('a', '1'))).type, 'unknown')
    await waitUntil('the lease to end', () => denied.lost.aborted)
    await server.sql(`GRANT INSERT ON ${schema}.ottla_entries TO ottla`)
    await committedInTheEnd(store, 'a', '1')
    const lease = await store.lease(3_000)
    await server.sql("ALTER ROLE ottla PASSWORD 'changed'")
    await waitUntil('the lease to end', async () => {
      await server.sql(
        `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'ottla' AND query NOT LIKE '%"renew"%'`,
      )
      return lease.lost.aborted
    })
  })

  test('a dump without data and a renamed schema are refused with a remedy, which works', async () => {
    await using stack = new AsyncDisposableStack()
    const { server, schema, store, open } = await production(stack)
    await store[Symbol.asyncDispose]()
    await server.sql(`ALTER SCHEMA ${schema} RENAME TO renamed`)
    const rename = `ALTER SCHEMA "renamed" RENAME TO "${schema}"`
    await assert.rejects(openPostgres(postgresUrl(server.address, 'renamed')), {
      name: 'StoreBroken',
      message: new RegExp(rename),
    })
    await server.sql(`${rename}; TRUNCATE ${schema}.ottla_state`)
    const error = await open([server], { retryMsMax: 0 }).catch((thrown) => thrown)
    await server.sql(/a dump without data.*(DROP SCHEMA .*)/.exec(error.message)![1]!)
    await committedInTheEnd(await open([server]), 'a', '1')
  })

  test('a restarting broker creates no tables in a schema that is being restored, but does in one that stays empty', async () => {
    await using server = await PostgresServer.start()
    const [restored, empty] = [await server.createSchema(), await server.createSchema()]
    const timers = new FakeTime()
    let pauses = 0
    const sleep = timers.sleep.bind(timers)
    timers.sleep = (...args) => {
      pauses++
      return sleep(...args)
    }
    const restart = (schema: string) =>
      openOnce(postgresUrl(server.address, schema), { purpose: 'restart', timers, retryMsMax: 0 })
    const [refused, opening] = [assert.rejects(restart(restored), /during a restore/), restart(empty)]
    await waitUntil('both stores to wait', () => pauses === 2)
    await server.sql(`CREATE FUNCTION ${restored}.ottla_refusal() RETURNS integer LANGUAGE sql AS 'SELECT 1'`)
    timers.advance(3_000)
    await refused
    await using store = await opening
    await committedInTheEnd(store, 'a', '1')
    assert.deepEqual(await server.sql(`SELECT FROM pg_tables WHERE schemaname = '${restored}'`), [])
  })

  test('passwords that libpq accepts work', async () => {
    await using server = await PostgresServer.start()
    const schema = await server.createSchema()
    const url = (password: string) =>
      postgresUrl(server.address, schema).replace(ROLE.password, encodeURIComponent(password))
    // These are a ligature alone and with an emoji, a mathematical letter, and a currency sign that is newer than
    // Unicode 3.2.
    for (const password of ['\ufb01x', '\ufb01x\u{1f600}', '\u{1d400}x', '\ufb01x\u20b9']) {
      await server.sql(`ALTER ROLE ottla PASSWORD '${password}'`)
      await (await openPostgres(url(password)))[Symbol.asyncDispose]()
      await assert.rejects(openPostgres(url(`${password}!`)), /password authentication failed/)
    }
    const [salt, iterations] = [Buffer.from('salt'), 100_001]
    const salted = saltedPassword('SCRAM-SHA-256', { password: 'slow', salt, iterations })
    const { storedKey, serverKey } = scramCredential('SCRAM-SHA-256', { salted, salt, iterations })
    const keys = [storedKey, serverKey].map((key) => key.toString('base64')).join(':')
    await server.sql(`ALTER ROLE ottla PASSWORD 'SCRAM-SHA-256$${iterations}:${salt.toString('base64')}$${keys}'`)
    await (await openPostgres(url('slow')))[Symbol.asyncDispose]()
  })
})
