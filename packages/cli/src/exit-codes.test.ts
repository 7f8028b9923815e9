import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokersUnreachableError } from '@ottla/client/errors'
import { errorText } from './exit-codes.ts'

test('only an unanswered connection leads to the advice to start a broker', () => {
  for (const [cause, advice] of [
    ['Cannot connect to kafka1:9093: ECONNREFUSED', /ottla start/],
    ['Cannot fetch https://login.example.com/token: self-signed certificate', /^Check the identity provider/],
    ['Connection to kafka1:9093 was lost: the broker closed the connection', /its log says why/],
  ] as const)
    assert.match(errorText(new BrokersUnreachableError(`Cannot reach any broker (${cause})`)).split('\n')[1]!, advice)
})

test('the advice for an unreachable broker is given for no other error with the same words', () => {
  const message = 'Cannot fetch the records: the broker closed the connection'
  assert.equal(errorText(new Error(message)), message)
})
