import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StaleRequests } from './stale-requests.ts'

/** Sends a request that would revert a change, once on each given connection in order. Returns whether each request was rejected. */
function rejections(...connections: number[]): boolean[] {
  const detector = new StaleRequests()
  return connections.map((connectionId) => detector.isRejected('client', { connectionId }, true))
}

test('rejects stale duplicates from two different older connections, even if they arrive consecutively', () => {
  assert.deepEqual(rejections(1, 2, 3, 2, 1), [false, false, false, true, true])
})

test('accepts a retry on an older connection that the client is still using', () => {
  assert.deepEqual(rejections(3, 1, 2, 1, 2), [false, true, true, false, false])
})

test('resumes rejecting stale duplicates once the client has used its newest connection again', () => {
  assert.deepEqual(rejections(2, 1, 2, 1), [false, true, false, true])
})
