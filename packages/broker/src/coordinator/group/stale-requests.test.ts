import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StaleRequests } from './stale-requests.ts'

/** For each of these connections in order, whether a request that would undo a change is rejected. */
function rejections(...connections: number[]): boolean[] {
  const copies = new StaleRequests()
  return connections.map((connectionId) => copies.isRejected('client', { connectionId }, true))
}

test('stale duplicates from two connections are both rejected, even back to back', () => {
  assert.deepEqual(rejections(1, 2, 3, 2, 1), [false, false, false, true, true])
})

test('a client that still uses older connections is served when it retries on them', () => {
  assert.deepEqual(rejections(3, 1, 2, 1, 2), [false, true, true, false, false])
})

test('an earlier rejection admits no stale duplicate after the client has used its newest connection again', () => {
  assert.deepEqual(rejections(2, 1, 2, 1), [false, true, false, true])
})
