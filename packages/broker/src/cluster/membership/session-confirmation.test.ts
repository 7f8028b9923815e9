import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { emptyImage, imageOf, type Snapshot, StoreBroken, StoreUnavailable } from '@ottla/metadata'
import { copyAfter, DOCUMENT_REVISION } from '../../testing/metadata-copies.ts'
import { LIVE_SESSION } from '../../testing/no-cluster.ts'
import { confirmSession, ImageFreshness } from './session-confirmation.ts'

/** Starts a confirmation whose read from the store is still in flight. */
function begin() {
  const read = deferred<Snapshot>()
  const watcher = { isClosed: false, reached: async () => emptyImage }
  const confirmed = confirmSession(1, { store: { read: () => read.promise }, watcher, session: LIVE_SESSION })
  return { read, watcher, confirmed }
}

test('a session is not confirmed if a shutdown aborts the read', async () => {
  const { read, watcher, confirmed } = begin()
  watcher.isClosed = true
  read.reject(AbortSignal.abort().reason)
  assert.equal(await confirmed, false)
})

for (const error of [new StoreUnavailable('no connection'), new StoreBroken('unreadable')]) {
  test(`a session is not confirmed after ${error.name}`, async () => {
    const { read, confirmed } = begin()
    read.reject(error)
    assert.equal(await confirmed, false)
  })
}

test('an unexpected error is rethrown while the broker is running', async () => {
  const { read, confirmed } = begin()
  read.reject(new TypeError('a bug'))
  await assert.rejects(confirmed, TypeError)
})

type Meanwhile = { brokers?: number[]; epoch?: number; isLive?: boolean; isClosed?: boolean }

const CONFIRMATIONS: [rule: string, Meanwhile, isConfirmed: boolean][] = [
  ['a live session of the registered process is confirmed', {}, true],
  ['a session that ends during the confirmation is not confirmed', { isLive: false }, false],
  ['a process that was replaced is not confirmed', { epoch: DOCUMENT_REVISION - 1 }, false],
  ['a broker that was unregistered is not confirmed', { brokers: [1, 3] }, false],
  ['a stopping broker is not confirmed, and does not read the store', { isClosed: true }, false],
]

for (const [rule, meanwhile, isConfirmed] of CONFIRMATIONS) {
  test(rule, async () => {
    const { brokers = [2], epoch = DOCUMENT_REVISION, isLive = true, isClosed = false } = meanwhile
    const [session, calls] = [{ ...LIVE_SESSION, epoch }, [] as unknown[]]
    const read = async (key: string) => {
      calls.push(key)
      return { revision: 77, entries: [] }
    }
    const reached = async (revision: number) => {
      calls.push(revision)
      session.isLive = isLive
      return imageOf(copyAfter('a', { brokers }).snapshot)
    }
    const confirmed = await confirmSession(2, { store: { read }, watcher: { isClosed, reached }, session })
    assert.deepEqual([confirmed, calls], [isConfirmed, isClosed ? [] : ['brokers/2', 77]])
  })
}

test('an image is current as of the start of its last successful confirmation, and refreshes do not overlap', async () => {
  const [time, outcomes] = [new FakeTime(), [false, true, false, true]]
  const confirm = async () => {
    const isConfirmed = outcomes.shift()!
    await time.sleep(100)
    return isConfirmed
  }
  const freshness = new ImageFreshness(confirm, time)
  for (const currentAtMs of [Number.NEGATIVE_INFINITY, 1_000, 1_000, 3_000]) {
    freshness.refresh()
    await time.run(50)
    freshness.refresh()
    await time.run(950)
    assert.equal(freshness.currentAtMs, currentAtMs)
  }
})
