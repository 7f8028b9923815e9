import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LateCopies } from './stale-requests.ts'

/** Whether requests that would undo something are refused, on these connections in this order. */
function refusals(...connections: number[]): boolean[] {
  const copies = new LateCopies()
  return connections.map((connectionId) => copies.isRefused('client', { connectionId }, true))
}

test('late copies from two connections are both refused, also one right after the other', () => {
  assert.deepEqual(refusals(1, 2, 3, 2, 1), [false, false, false, true, true])
})

test('a client that still uses older connections is served when it asks again there', () => {
  assert.deepEqual(refusals(3, 1, 2, 1, 2), [false, true, true, false, false])
})

test('a refusal lets no late copy pass after the client has used its newest connection again', () => {
  assert.deepEqual(refusals(2, 1, 2, 1), [false, true, false, true])
})
