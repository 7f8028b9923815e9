import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TransactionHistory } from './transaction-history.ts'

const OWNER = { producerId: 9, protocol: 2, requestedMs: 90 } as const

test('reports a request accepted from a fenced producer, unless it was sent before the fencing', () => {
  const history = new TransactionHistory()
  history.tookOver('id', { ...OWNER, host: 'new', epoch: 5, sinceMs: 100 })
  // The response to the older producer was delayed.
  history.tookOver('id', { ...OWNER, host: 'old', epoch: 3, sinceMs: 110 })
  const request = { host: 'old', api: 'EndTxn', producerId: 9, epoch: 3, sinceMs: 110, sentMs: 99 }
  history.obeyed('id', request)
  history.obeyed('id', { ...request, host: 'new', epoch: 6, sentMs: 200 })
  history.obeyed('other', { ...request, sentMs: 200 })
  assert.deepEqual(history.anomalies, [])
  history.obeyed('id', { ...request, sentMs: 101 })
  assert.match(history.anomalies.join(), /^zombie: EndTxn of old/)
})

test('does not treat a producer with a lower epoch as fenced if it has a new producer id', () => {
  const history = new TransactionHistory()
  history.tookOver('id', { ...OWNER, host: 'old', epoch: 27, sinceMs: 100 })
  const request = { host: 'new', api: 'EndTxn', producerId: 10, epoch: 3, sinceMs: 300, sentMs: 400 }
  history.obeyed('id', request)
  history.tookOver('id', { ...OWNER, producerId: 10, host: 'new', epoch: 3, requestedMs: 200, sinceMs: 300 })
  history.obeyed('id', request)
  assert.deepEqual(history.anomalies, [])
  history.obeyed('id', { ...request, host: 'old', producerId: 9, epoch: 27, sinceMs: 100 })
  assert.match(history.anomalies.join(), /^zombie: EndTxn of old/)
})
