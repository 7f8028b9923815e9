import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { type ControllerMethod, decodeResult, encodeResult, failAll } from './forwarded-call.ts'
import { QuotaExceededError } from './mutation-quota.ts'

const RESULTS: readonly (readonly [method: ControllerMethod, result: Parameters<typeof encodeResult>[1]])[] = [
  [
    'createTopics',
    [{ id: 'id', configs: new Map([['a', '1']]) }, new ProtocolError('TOPIC_ALREADY_EXISTS', 'It is there')],
  ],
  ['deleteTopics', [null, null]],
  ['deleteTopics', [{ pauseMs: 20 }, new QuotaExceededError(20)]],
  ['createPartitions', []],
  ['updateFeatures', null],
  ['allocateProducerIds', { first: 1000, count: 1000 }],
  ['alterPartitions', ['INELIGIBLE_REPLICA', { isr: [1], leader: 1 }]],
  ['alterPartitions', new ProtocolError('STALE_BROKER_EPOCH')],
  ['electLeaders', [{ topic: 't', index: 0, error: null }]],
  ['electLeaders', []],
  ['alterReassignments', [{ topic: 't', index: 0, error: { name: 'INVALID_REPLICA_ASSIGNMENT', message: 'No' } }]],
  ['listReassignments', [{ topic: 't', index: 0, replicas: [2, 1], adding: [2], removing: [1] }]],
  ['unregisterBroker', null],
]

for (const [method, result] of RESULTS) {
  test(`the result of ${method} survives a serialization round trip: ${JSON.stringify(result)}`, () => {
    assert.deepEqual(decodeResult(method, encodeResult(method, result)), result)
  })
}

test('a request-level error is converted to the result type of the forwarded method', () => {
  const error = new ProtocolError('NOT_CONTROLLER')
  assert.deepEqual(failAll({ method: 'deleteTopics', args: [['a', 'b']] }, error), [error, error])
  assert.equal(failAll({ method: 'electLeaders', args: [{ election: 'preferred', partitions: [] }] }, error), error)
})
