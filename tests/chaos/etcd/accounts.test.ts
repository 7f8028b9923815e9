/** Tests the metadata store while an operator enables, disables and changes authentication on a real etcd. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type MetadataStore, StoreBroken, StoreUnavailable } from '@ottla/metadata'
import { EtcdStore } from '@ottla/metadata/etcd'
import {
  COMPACT,
  type EtcdChannel,
  EtcdError,
  GRPC_CODE,
  type Method,
  RANGE,
  STATUS,
  WATCH,
} from '@ottla/metadata/testing/internals.ts'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import {
  committed,
  committedInTheEnd,
  openChannel,
  openStore,
  put,
  type StoreOptions,
  storeOptions,
  valuesUntil,
} from '../../support/etcd-store.ts'
import { HANG_MS, waitUntil } from '../../support/wait-until.ts'
import { Operator } from './accounts.ts'
import { TcpProxy } from './tcp-proxy.ts'

const options = await needs('etcd-server')
const TIMEOUT = { timeoutMs: HANG_MS }
const PREFIX = '/test'

test('the store works with a user that has read and write permission only on its prefix', options, async () => {
  await using etcd = await EtcdMember.start()
  using operator = await Operator.of(etcd)
  const account = await operator.addUserOf(PREFIX)
  await operator.enable()
  await using store = await openStore({ addresses: [etcd.address], prefix: PREFIX, account })
  const start = await committed(store, 'a', '1')
  const watching = valuesUntil(store, start, '2')
  await using lease = await store.lease(5_000)
  assert.equal((await store.commit({ ...put('a', '2'), lease })).type, 'committed')
  assert.deepEqual(await watching, ['2'])
  assert.deepEqual(
    (await store.read('')).entries.map(({ value }) => value),
    ['2'],
  )
})

test(
  'works with an etcd that restricts status and compaction to administrators, like 3.6.11, and logs that compaction needs the root role',
  options,
  async (t) => {
    await using etcd = await EtcdMember.start()
    const logger = new MemoryLogger()
    const store = await openWithDenied(t, { addresses: [etcd.address], compacts: true, logger }, [STATUS, COMPACT])
    await using _ = store
    const revision = await committed(store, 'a', '1')
    await store.compact(revision)
    const logged = logger.lines.filter(({ level }) => level === 'error')
    assert.equal(logged.length, 2, 'The store warns at startup, and again when compaction is due')
    for (const { message } of logged) assert.match(message, /compact .* requires the root role/)
  },
)

/**
 * Opens a store whose calls to the given etcd methods are denied. The denial is simulated, because the installed etcd
 * may allow these calls.
 */
async function openWithDenied(
  t: TestContext,
  options: StoreOptions,
  denied: readonly Method<never, unknown>[],
): Promise<EtcdStore> {
  const channel = await openChannel(options.addresses)
  const { call } = channel
  t.mock.method(channel, 'call', function (this: EtcdChannel, ...[method, request, rest]: Parameters<typeof call>) {
    if (!denied.some(({ path }) => path === method.path)) return call.call(this, method, request, rest)
    const denial = { code: GRPC_CODE.permissionDenied, details: 'etcdserver: permission denied' }
    return Promise.reject(new EtcdError(channel.endpoints, denial))
  })
  const store = new EtcdStore(storeOptions(options), channel)
  await store.check()
  return store
}

test(
  'a store with credentials keeps working when authentication is enabled, disabled and enabled again',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using operator = await Operator.of(etcd)
    const account = await operator.addUserOf(PREFIX)
    await using store = await openStore({ addresses: [etcd.address], prefix: PREFIX, account })
    const start = await committed(store, 'a', '0')
    const watching = valuesUntil(store, start, '3')
    const lease = await store.lease(5_000)
    await operator.enable()
    await committed(store, 'a', '1')
    await operator.disable()
    await committed(store, 'a', '2')
    await operator.enable()
    await committed(store, 'a', '3')
    assert.deepEqual(await watching, ['1', '2', '3'])
    assert.equal(lease.isLive(), true)
    await lease.release()
    assert.deepEqual((await store.read('~leases/')).entries, [])
  },
)

test('a watch authenticates if it starts after authentication was enabled', options, async () => {
  await using etcd = await EtcdMember.start()
  using operator = await Operator.of(etcd)
  const account = await operator.addUserOf(PREFIX)
  await using store = await openStore({ addresses: [etcd.address], prefix: PREFIX, account })
  const start = await committed(store, 'a', '0')
  await operator.enable()
  const watching = valuesUntil(store, start, '1')
  await using other = await openStore({ addresses: [etcd.address], prefix: PREFIX, account })
  await committed(other, 'a', '1')
  assert.deepEqual(await watching, ['1'])
})

test(
  'a running store without credentials treats etcd as unavailable while authentication is enabled',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using operator = await Operator.of(etcd)
    await using store = await openStore({ addresses: [etcd.address], prefix: PREFIX })
    const start = await committed(store, 'a', '0')
    await operator.enable()
    const watching = valuesUntil(store, start, '1')
    await assertUnavailable(store, /user name is empty/)
    await operator.disable()
    await committedInTheEnd(store, 'a', '1')
    assert.deepEqual(await watching, ['1'])
  },
)

test(
  'a running store treats etcd as unavailable while its user’s password is invalid or its permissions are revoked',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using operator = await Operator.of(etcd)
    const account = await operator.addUserOf(PREFIX)
    await operator.enable()
    await using store = await openStore({ addresses: [etcd.address], prefix: PREFIX, account })
    const start = await committed(store, 'a', '0')
    await operator.revokePermissions(account)
    const watching = valuesUntil(store, start, '2')
    await assertUnavailable(store, /permission denied/)
    await operator.grantPermissions(account)
    await committedInTheEnd(store, 'a', '1')
    await operator.changePassword(account, 'changed')
    await assertUnavailable(store, /authentication failed/)
    await operator.changePassword(account, account.password)
    await committedInTheEnd(store, 'a', '2')
    assert.deepEqual(await watching, ['1', '2'])
  },
)

async function assertUnavailable(store: MetadataStore, message: RegExp): Promise<void> {
  const [commit] = await Promise.all([
    store.commit(put('a', 'refused')),
    assert.rejects(store.read(''), { name: StoreUnavailable.name, message }),
  ])
  assert.deepEqual(commit, { type: 'unknown' })
}

test(
  'opening a store without the required permissions fails with an error that lists those permissions',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using operator = await Operator.of(etcd)
    const account = await operator.addUserOf('/another')
    await operator.enable()
    const assertRejected = async (given: typeof account | null, message: RegExp): Promise<void> => {
      const opening = openStore({ addresses: [etcd.address], prefix: PREFIX, account: given })
      await assert.rejects(opening, { name: StoreBroken.name, message })
    }
    await assertRejected(account, /no permission to read and write keys with the prefix "\/test\/"/)
    await assertRejected({ ...account, password: 'guessed' }, /authentication failed/)
    await assertRejected(null, /requires authentication: set a user in metadata.store/)
  },
)

test('reauthenticates when its token expires, even if only a watch is active', options, async () => {
  await using etcd = await EtcdMember.start({ args: ['--auth-token-ttl', '1'] })
  using operator = await Operator.of(etcd)
  await operator.enable()
  const account = operator.root
  await using store = await openStore({ addresses: [etcd.address], account })
  const start = await committed(store, 'a', '1')
  await using lease = await store.lease(1_000)
  await etcd.restart()
  const watching = valuesUntil(store, start, '2')
  await committedInTheEnd(store, 'a', '2')
  assert.equal((await watching).at(-1), '2')
  assert.ok(lease.epoch > start)
  await etcd.restart()
  // Only the watch is active, so the watch itself must detect the expired token.
  const watchingAlone = valuesUntil(store, start, '3')
  await using other = await openStore({ addresses: [etcd.address], account })
  await committedInTheEnd(other, 'a', '3')
  assert.equal((await watchingAlone).at(-1), '3')
})

test(
  'a watch recovers when etcd reports an expired token as "permission denied", as versions before 3.5.6 do',
  options,
  async () => {
    await using etcd = await EtcdMember.start()
    using operator = await Operator.of(etcd)
    await operator.enable()
    const account = operator.root
    await using proxy = await TcpProxy.to(etcd.port)
    proxy.reword('invalid auth token', 'permission denied ')
    await using store = await openStore({ addresses: [proxy.address], account })
    const start = await committed(store, 'a', '1')
    await etcd.restart()
    const watching = valuesUntil(store, start, '2')
    await using other = await openStore({ addresses: [etcd.address], account })
    await committedInTheEnd(other, 'a', '2')
    assert.equal((await watching).at(-1), '2')
  },
)

test('retries a rejected request with a new token after a watch has discarded the old token', options, async () => {
  await using etcd = await EtcdMember.start()
  using operator = await Operator.of(etcd)
  const account = await operator.addUserOf(PREFIX)
  await operator.enable()
  await using proxy = await TcpProxy.to(etcd.port)
  using channel = await openChannel([proxy.address], account)
  const key = `${PREFIX}/a`
  const watch = await channel.stream(WATCH, { create: { key } }, TIMEOUT)
  for await (const { created } of watch.messages) if (created) break
  await operator.changePassword(account, account.password)
  etcd.pause()
  const before = proxy.requestBytes
  const pending = channel.call(RANGE, { key }, TIMEOUT)
  await waitUntil('the request to be sent', async () =>
    proxy.requestBytes > before ? { found: true } : { missing: 'the proxy has forwarded no request' },
  )
  watch.signOut()
  etcd.resume()
  assert.deepEqual((await pending).kvs, [])
})

test('a lease ends when its user may no longer read, although etcd would still renew it', options, async () => {
  await using etcd = await EtcdMember.start()
  using operator = await Operator.of(etcd)
  const account = await operator.addUserOf(PREFIX)
  await operator.enable()
  await using store = await openStore({ addresses: [etcd.address], prefix: PREFIX, account })
  const lease = await store.lease(2_000)
  await operator.revokePermissions(account)
  await waitUntil('the lease to end', () => lease.lost.aborted)
})

test('notices a new etcd, which delays the requests of an old token', { ...options, concurrency: true }, async (t) => {
  const notices = (move: 'redirect' | 'redirectNew') => async () => {
    await using first = await EtcdMember.start()
    await using second = await EtcdMember.start()
    using operator = await Operator.of(first)
    const account = await operator.addUserOf(PREFIX)
    await operator.enable()
    await using name = await TcpProxy.to(first.port)
    await using store = await openStore({ addresses: [name.address], prefix: PREFIX, account })
    name[move](second.port)
    const isNoticed = (error: Error) => /different etcd clusters/.test(error.message)
    await waitUntil('the store to fail', () => store.read('').then(() => false, isNoticed))
  }
  await Promise.all([
    t.test('at the address of the old one', notices('redirect')),
    t.test('to which only the name has moved', notices('redirectNew')),
  ])
})
