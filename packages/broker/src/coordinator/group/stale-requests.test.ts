import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StaleRequests } from './stale-requests.ts'

/**
 * Sends a request that would revert a change, once on each given connection in order. Returns whether each request was
 * rejected.
 */
function rejections(...connections: number[]): boolean[] {
  const detector = new StaleRequests()
  return connections.map((connectionId) => detector.isRejected('client', { connectionId }, { digest: 0, nowMs: 0 }))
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

test('accepts every request on the newest connection', () => {
  assert.deepEqual(rejections(2, 2, 3, 3), [false, false, false, false])
})

test('an accepted retry permits no further request on the older connection', () => {
  assert.deepEqual(rejections(3, 1, 1, 1), [false, true, false, true])
})

test('remembers the last eight rejected connections of a client', () => {
  const eight = [1, 2, 3, 4, 5, 6, 7, 8]
  const isRetryRejected = (...connections: number[]) => rejections(20, ...connections).at(-1)
  assert.deepEqual(
    [isRetryRejected(...eight, 1), isRetryRejected(...eight, 9, 1), isRetryRejected(...eight, 9, 2)],
    [false, true, false],
  )
})

test('rejects only a request that would undo a change of the same client', () => {
  const detector = new StaleRequests()
  const sent = [
    ['a', 2, false],
    ['a', 1, false],
    ['b', 1, true],
    ['a', 1, true],
  ] as const
  assert.deepEqual(
    sent.map(([client, connectionId, wouldUndo]) =>
      detector.isRejected(client, { connectionId }, wouldUndo ? { digest: 0, nowMs: 0 } : null),
    ),
    [false, false, false, true],
  )
})
