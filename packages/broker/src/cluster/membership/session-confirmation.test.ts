import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { emptyImage, type Snapshot, StoreUnavailable } from '@ottla/metadata'
import { LIVE_SESSION } from '../../testing/no-cluster.ts'
import { confirmSession } from './session-confirmation.ts'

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

test('a session is not confirmed while the store is unavailable', async () => {
  const { read, confirmed } = begin()
  read.reject(new StoreUnavailable('no connection'))
  assert.equal(await confirmed, false)
})

test('an unexpected error is rethrown while the broker is running', async () => {
  const { read, confirmed } = begin()
  read.reject(new TypeError('a bug'))
  await assert.rejects(confirmed, TypeError)
})
