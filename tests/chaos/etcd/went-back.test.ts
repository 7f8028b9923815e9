/**
 * Tests the metadata store when etcd returns older data than it returned before, because of a stale response or a
 * restored backup.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type Clock, systemClock } from '@ottla/base/time'
import { StoreBroken } from '@ottla/metadata'
import type { EtcdStore } from '@ottla/metadata/etcd'
import { needs } from '../../support/debian.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { committed, openStore, put } from '../../support/etcd-store.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { TcpProxy } from './tcp-proxy.ts'

const options = await needs('etcd-server')
const { signal } = new AbortController()
const WENT_BACK = { name: StoreBroken.name, message: /was rolled back/ }

/**
 * An accelerated clock for the store, so that the test does not have to wait for the maximum duration of an etcd
 * election.
 */
const QUICK_CLOCK: Clock = { ...systemClock, monotonicMs: () => 8 * systemClock.monotonicMs() }

/**
 * Creates a store that has already seen newer data than the etcd `older` holds, and then receives its responses from
 * `older`.
 */
async function withStaleResponses(
  clock: Clock,
  run: (fixture: {
    store: EtcdStore
    etcd: EtcdMember
    older: EtcdMember
    proxy: TcpProxy
    isRollbackSuspected: () => Promise<boolean>
  }) => Promise<void>,
): Promise<void> {
  await using etcd = await EtcdMember.start()
  const logger = new MemoryLogger()
  await using proxy = await TcpProxy.to(etcd.port)
  await using store = await openStore({ addresses: [proxy.address], clock, logger })
  await committed(store, 'a', '1')
  await using older = await etcd.copy()
  for (const value of ['2', '3']) while ((await store.commit(put('a', value))).type !== 'committed');
  assert.equal((await store.read('a')).entries[0]?.value, '3')
  proxy.redirect(older.port)
  const isRollbackSuspected = () =>
    waitUntil('the store to detect a stale response', async () =>
      logger.lines.some(({ message }) => /returned a stale revision/.test(message))
        ? { found: true }
        : { missing: 'nothing has been reported' },
    )
  await run({ store, etcd, older, proxy, isRollbackSuspected })
}

test('ignores a single stale response from etcd', options, async () => {
  await withStaleResponses(systemClock, async ({ store, etcd, proxy, isRollbackSuspected }) => {
    const reading = store.read('a')
    await isRollbackSuspected()
    const committing = store.commit(put('b', '1'))
    proxy.redirect(etcd.port)
    assert.equal((await reading).entries[0]?.value, '3')
    assert.notEqual((await committing).type, 'conflict')
    await committed(store, 'a', '4')
  })
})

test('rejects an etcd that was restored from a backup, and does not write to it', options, async () => {
  await withStaleResponses(QUICK_CLOCK, async ({ store, older }) => {
    await assert.rejects(async () => {
      for (;;) await store.read('').catch(unlessBroken)
    }, WENT_BACK)
    await assert.rejects(store.commit(put('a', 'lost')), WENT_BACK)
    await using fresh = await openStore({ addresses: [older.address] })
    assert.equal((await fresh.read('a')).entries[0]?.value, '1')
  })
})

test('a watch also detects a restored etcd, even if that etcd has since reached newer revisions', options, async () => {
  await withStaleResponses(systemClock, async ({ store, older }) => {
    await using other = await openStore({ addresses: [older.address], prefix: '/other' })
    for (let i = 0; i < 9; i++) await committed(other, 'x', `${i}`)
    await assert.rejects(Array.fromAsync(store.watch(4, { signal })), WENT_BACK)
  })
})

test('rejects a watch from a revision that etcd has not reached', options, async () => {
  await using etcd = await EtcdMember.start()
  await using store = await openStore({ addresses: [etcd.address], clock: QUICK_CLOCK })
  await assert.rejects(Array.fromAsync(store.watch(99, { signal })), WENT_BACK)
})

function unlessBroken(error: unknown): void {
  if (error instanceof StoreBroken) throw error
}

test(
  'notices that a name leads to another etcd cluster, although its connection to the first still works',
  options,
  async () => {
    await using first = await EtcdMember.start()
    await using second = await EtcdMember.start()
    await using name = await TcpProxy.to(first.port)
    await using store = await openStore({ addresses: [name.address] })
    await committed(store, 'a', '1')
    name.redirectNew(second.port)
    const failure = () =>
      store.read('').then(
        () => '',
        (error: Error) => error.message,
      )
    await waitUntil('the store to fail', async () => /different etcd clusters/.test(await failure()))
  },
)
