/**
 * Tests how the PostgreSQL store connects: wrong settings, passwords, the modes of TLS, and hosts that do not respond.
 */
import assert from 'node:assert/strict'
import { copyFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { inspect } from 'node:util'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { systemClock } from '@ottla/base/time'
import { CertificateAuthority } from '../../support/certificates.ts'
import { needs } from '../../support/debian.ts'
import { committed, committedInTheEnd } from '../../support/etcd-store.ts'
import { PostgresServer, ROLE } from '../../support/postgres-process.ts'
import { openPostgres, postgresUrl } from '../../support/postgres-store.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'

async function refused(url: string, expected: { name: string; message: RegExp }): Promise<void> {
  const opening = openPostgres(url, { retryMsMax: 0 }).then((store) => store[Symbol.asyncDispose]())
  await assert.rejects(opening, expected)
  const error = await opening.catch((thrown) => thrown)
  assert.doesNotMatch(inspect(error, { depth: null, showHidden: true }), /secret/)
}

const broken = (message: RegExp) => ({ name: 'StoreBroken', message })

describe('access to PostgreSQL', await needs('postgresql', 'openssl'), () => {
  const stack = new AsyncDisposableStack()
  let ca: CertificateAuthority
  let secure: PostgresServer
  let plain: PostgresServer
  before(async () => {
    ca = stack.use(await CertificateAuthority.make())
    secure = stack.use(await PostgresServer.start({ tls: { ...(await ca.certify('postgres')), ca: ca.cert } }))
    plain = stack.use(await PostgresServer.start())
  })
  after(() => stack.disposeAsync())

  test('a wrong password, database, schema, role or host list is named before anything is written', async () => {
    const schema = await plain.createSchema()
    const url = postgresUrl(plain.address, schema)
    const foreign = await plain.createSchema({ owner: 'postgres' })
    await secure.sql(`CREATE SCHEMA IF NOT EXISTS ${schema} AUTHORIZATION ${ROLE.user}`)
    await refused(url.replace(ROLE.password, 'wrong-secret'), broken(/password authentication failed for user "ottla"/))
    await refused(url.replace(`:${ROLE.password}`, ''), broken(/requires a password; add password-file/))
    await refused(`${url.replace(`:${ROLE.password}`, '')}&password-file=/missing`, broken(/\/missing/))
    await refused(postgresUrl(plain.address, schema, 'typo'), broken(/database "typo" does not exist/))
    await refused(postgresUrl(plain.address, 'typo'), broken(/no schema "typo".*CREATE SCHEMA "typo" AUTHORIZATION/))
    await refused(postgresUrl(plain.address, foreign), broken(/does not let the role "ottla" create tables/))
    await refused(postgresUrl(`${plain.address},${secure.address}`, schema), broken(/separate PostgreSQL servers/))
    await refused(`${url}&sslmode=require`, broken(/does not support SSL/))
    await refused(`${url}&channel_binding=require`, broken(/needs SCRAM over TLS/))
    await refused(url.replace(ROLE.user, 'kerberized'), broken(/pg_hba.conf asks this role for a password/))
    await secure.sql(`DROP SCHEMA ${schema}`)
    assert.deepEqual(await plain.sql("SELECT FROM pg_class WHERE relname LIKE 'ottla%'"), [])
  })

  test("a commit that fails or is slow leaves no value in the server's log", async () => {
    await plain.sql(`CREATE DATABASE logged`)
    await plain.sql('ALTER DATABASE logged SET log_parameter_max_length_on_error = -1')
    await plain.sql('ALTER DATABASE logged SET log_min_duration_statement = 4000')
    const schema = await plain.createSchema({ database: 'logged' })
    await using store = await openPostgres(postgresUrl(plain.address, schema, 'logged'))
    const lock = `BEGIN; LOCK TABLE ${schema}.ottla_entries IN SHARE MODE; SELECT pg_sleep(600)`
    const locking = plain.sql(lock, 'logged').catch(() => {})
    const sleepers = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    await waitUntil('the lock', async () => (await plain.sql(`SELECT ${sleepers}`)).length > 0)
    const password = 'the password of a link'
    const committing = committedInTheEnd(store, 'link', password)
    await waitUntil('the failure', () => /lock timeout.*STATEMENT/s.test(plain.log))
    await plain.sql(`SELECT pg_terminate_backend(pid) ${sleepers}`)
    await Promise.all([locking, committing])
    assert.equal((await store.read('link')).entries[0]!.value, password)
    for (const form of [password, Buffer.from(password).toString('base64')]) assert.ok(!plain.log.includes(form))
  })

  test('tables of another version are refused', async () => {
    const schema = await plain.createSchema()
    await (await openPostgres(postgresUrl(plain.address, schema)))[Symbol.asyncDispose]()
    await plain.sql(`UPDATE ${schema}.ottla_state SET version = 2`)
    await refused(postgresUrl(plain.address, schema), broken(/not of version 1. Upgrade Ottla/))
  })

  test('a service that withholds the system identifier can still be used', async () => {
    await plain.sql('CREATE DATABASE withheld')
    await plain.sql('REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC', 'withheld')
    const schema = await plain.createSchema({ database: 'withheld' })
    await using store = await openPostgres(postgresUrl(plain.address, schema, 'withheld'))
    assert.equal(await committed(store, 'a', '1'), 1)
  })

  test('sslmode has the meanings that it has in libpq', async () => {
    using other = await CertificateAuthority.make()
    const url = `${postgresUrl(secure.address, await secure.createSchema())}&`
    // The certificate names only the address.
    const byName = url.replace('127.0.0.1', 'localhost')
    const cases: readonly (readonly [url: string, expected: boolean | RegExp])[] = [
      [`${url}sslmode=disable`, false],
      [`${url}sslmode=allow`, false],
      [`${url}sslmode=prefer`, true],
      [`${url}sslmode=prefer&sslrootcert=${other.cert}`, false],
      [`${url}sslmode=require`, true],
      [`${url}sslmode=require&sslrootcert=${other.cert}`, /certificate/],
      [`${byName}sslmode=verify-ca&sslrootcert=${ca.cert}`, true],
      [`${url}sslmode=verify-ca&sslrootcert=${other.cert}`, /certificate/],
      [`${url}sslmode=verify-full&sslrootcert=${ca.cert}`, true],
      [`${byName}sslmode=verify-full&sslrootcert=${ca.cert}`, /does not match/],
      [`${url}sslrootcert=system`, /certificate/],
    ]
    for (const [index, [one, expected]] of cases.entries()) {
      if (expected instanceof RegExp) {
        await refused(one, broken(expected))
        continue
      }
      await using _store = await openPostgres(`${one}&application_name=case${index}`)
      const rows = await secure.sql(
        `SELECT DISTINCT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = 'case${index}'`,
      )
      assert.deepEqual(rows, [{ ssl: expected }], one)
    }
  })

  test('a role can authenticate with a certificate, and sslmode=allow uses TLS if the server requires it', async () => {
    await secure.sql("CREATE ROLE certified LOGIN; CREATE ROLE encrypted LOGIN PASSWORD 'a-secret'")
    const { cert, key } = await ca.certify('certified')
    const urlOf = async (owner: string) =>
      `postgres://${owner}@${secure.address}/postgres?schema=${await secure.createSchema({ owner })}`
    await using first = await openPostgres(`${await urlOf('certified')}&sslcert=${cert}&sslkey=${key}`)
    await using second = await openPostgres(`${await urlOf('encrypted')}&sslmode=allow&password=a-secret`)
    assert.deepEqual([await committed(first, 'a', '1'), await committed(second, 'a', '2')], [1, 1])
  })

  test('each connection reads the password file', async () => {
    using directory = new TempDirectory('password')
    const file = directory.write('password', [ROLE.password])
    const url = `postgres://ottla@${plain.address}/postgres?schema=${await plain.createSchema()}&password-file=${file}`
    await using store = await openPostgres(url, { retryMsMax: 0 })
    await plain.sql("ALTER ROLE ottla PASSWORD 'rotated'")
    try {
      await plain.sql("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'ottla'")
      await assert.rejects(store.read(''), { name: 'StoreUnavailable' })
      await assert.rejects(store.read(''), { name: 'StoreUnavailable', message: /password authentication failed/ })
      directory.write('password', ['rotated'])
      await committedInTheEnd(store, 'a', '1')
    } finally {
      await plain.sql(`ALTER ROLE ottla PASSWORD '${ROLE.password}'`)
    }
  })

  test('each connection reads the file of the trusted certificates', async () => {
    using directory = new TempDirectory('roots')
    using other = await CertificateAuthority.make()
    const file = directory.of('roots.pem')
    copyFileSync(ca.cert, file)
    const url = `${postgresUrl(secure.address, await secure.createSchema())}&sslmode=verify-full&sslrootcert=${file}`
    await using store = await openPostgres(url)
    copyFileSync(other.cert, file)
    await waitUntil('the server to be distrusted', async () => {
      await secure.sql("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'ottla'")
      return await store.read('').then(
        () => false,
        (error: Error) => /certificate/.test(error.message),
      )
    })
    copyFileSync(ca.cert, file)
    await committedInTheEnd(store, 'a', '1')
  })

  test('no connection stays idle, so none is silently dropped by a gateway', async () => {
    const url = `${postgresUrl(plain.address, await plain.createSchema())}&application_name=turns`
    await using store = await openPostgres(url)
    await Promise.all([store.read('a'), store.read('a'), store.read('a')])
    const [{ since }] = (await plain.sql('SELECT now()::text AS since')) as [{ since: string }]
    const idle = `SELECT FROM pg_stat_activity WHERE application_name = 'turns' AND query_start < '${since}'`
    await waitUntil('the periodic requests to use each connection', async () => (await plain.sql(idle)).length === 0)
  })

  test('the opening and a read each outlast a lost connection', async () => {
    await using proxy = await TcpProxy.to(plain.port)
    proxy.mute()
    const url = `${postgresUrl(proxy.address, await plain.createSchema())}&sslmode=disable`
    const opening = openPostgres(url, { retryMsMax: 60_000 })
    await waitUntil('the first attempt', () => proxy.requestBytes > 0)
    proxy.disconnect()
    proxy.heal()
    await using store = await opening
    proxy.disconnect()
    proxy.heal()
    assert.deepEqual(await store.read(''), { revision: 0, entries: [] })
  })

  test('the opening waits for a database that takes 45 s to wake', async () => {
    await using proxy = await TcpProxy.to(plain.port)
    proxy.mute()
    const url = `${postgresUrl(proxy.address, await plain.createSchema())}&sslmode=disable`
    let sleptMs = 0
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + sleptMs }
    const opening = openPostgres(url, { clock })
    await waitUntil('the first attempt', () => proxy.requestBytes > 0)
    sleptMs = 45_000
    proxy.disconnect()
    proxy.heal()
    await using store = await opening
    assert.deepEqual(await store.read(''), { revision: 0, entries: [] })
  })

  test('a request that gets no connection in time names the server once', async () => {
    await using proxy = await TcpProxy.to(plain.port)
    const timers = new FakeTime()
    const url = `${postgresUrl(proxy.address, await plain.createSchema())}&connect_timeout=5`
    await using store = await openPostgres(url, { timers, retryMsMax: 0 })
    proxy.stall()
    const reads = Promise.allSettled(Array.from({ length: 5 }, () => store.read('')))
    const reasons = (await timers.until(reads)).map((read) => read.status === 'rejected' && read.reason.message)
    for (const reason of reasons)
      assert.match(reason, /^PostgreSQL at [\d.:]+: no (connection|response) within 5000 ms$/)
  })

  test('an attempt to connect to a silent host ends at its timeout, and the next host is used', async () => {
    await using silent = await TcpProxy.to(plain.port)
    silent.mute()
    const schema = await plain.createSchema()
    const options = '&connect_timeout=1&sslmode=disable'
    await refused(postgresUrl(silent.address, schema) + options, {
      name: 'StoreUnavailable',
      message: /no connection within 1000 ms/,
    })
    await waitUntil('the socket to be closed', () => silent.connections === 0)
    const url = postgresUrl(`${silent.address},${plain.address}`, schema) + options
    await using store = await openPostgres(url, { retryMsMax: 60_000 })
    await committedInTheEnd(store, 'a', '1')
  })
})
