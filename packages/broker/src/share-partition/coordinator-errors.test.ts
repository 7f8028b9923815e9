import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import { clientError, errorOf, FINAL_ERRORS } from './coordinator-errors.ts'

const ERRORS: [error: ErrorName, forClient: ErrorName, isFinal: boolean][] = [
  ['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE', false],
  ['COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_NOT_AVAILABLE', false],
  ['COORDINATOR_LOAD_IN_PROGRESS', 'COORDINATOR_NOT_AVAILABLE', false],
  ['KAFKA_STORAGE_ERROR', 'KAFKA_STORAGE_ERROR', false],
  ['MESSAGE_TOO_LARGE', 'UNKNOWN_SERVER_ERROR', false],
  ['FENCED_LEADER_EPOCH', 'NOT_LEADER_OR_FOLLOWER', true],
  ['FENCED_STATE_EPOCH', 'NOT_LEADER_OR_FOLLOWER', true],
  ['GROUP_ID_NOT_FOUND', 'GROUP_ID_NOT_FOUND', true],
  ['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_OR_PARTITION', true],
  ['INVALID_REQUEST', 'UNKNOWN_SERVER_ERROR', true],
]

for (const [error, forClient, isFinal] of ERRORS) {
  test(`${error} ${isFinal ? 'closes' : 'does not close'} the share partition, and the client receives ${forClient}`, () => {
    const name = errorOf(new ProtocolError(error))
    assert.deepEqual([clientError(name), FINAL_ERRORS.has(name)], [forClient, isFinal])
  })
}

test('a bug is not reported as an error of the coordinator', () => {
  assert.throws(() => errorOf(new TypeError('A bug')), TypeError)
})
