import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ErrorName } from '@ottla/protocol'
import { type Step, step } from './state-machine.ts'
import { isLoss, isStepCommitted, mappedWriteError } from './step-outcomes.ts'

const records = [{ key: Buffer.from('key'), value: null }]

/** The state ends at offset 50. `committedAt` is the lowest high watermark at which the responses may be sent. */
const STEPS: [rule: string, parts: Partial<Step>, committedAt: number][] = [
  ['a write waits for its records', { records }, 50],
  ['a write waits for its records even if it names an earlier offset', { records, requiredHighWatermark: 30 }, 50],
  ['a read waits for the whole state', {}, 50],
  ['a read that names an offset waits only for that offset', { requiredHighWatermark: 30 }, 30],
  ['a read of state that was never changed does not wait', { requiredHighWatermark: 0 }, 0],
]

for (const [rule, parts, committedAt] of STEPS) {
  test(rule, () => {
    const isCommitted = (highWatermark: number) => isStepCommitted(step(parts), { highWatermark, stateEndOffset: 50 })
    assert.deepEqual([committedAt - 1, committedAt, committedAt + 1].map(isCommitted), [false, true, true])
  })
}

test('maps log append errors to the same client errors as Kafka', () => {
  const expected: readonly (readonly [ErrorName, ErrorName, boolean])[] = [
    ['UNKNOWN_TOPIC_OR_PARTITION', 'COORDINATOR_NOT_AVAILABLE', false],
    ['NOT_ENOUGH_REPLICAS', 'COORDINATOR_NOT_AVAILABLE', false],
    ['NOT_ENOUGH_REPLICAS_AFTER_APPEND', 'COORDINATOR_NOT_AVAILABLE', false],
    ['REQUEST_TIMED_OUT', 'COORDINATOR_NOT_AVAILABLE', false],
    ['NOT_LEADER_OR_FOLLOWER', 'NOT_COORDINATOR', true],
    ['KAFKA_STORAGE_ERROR', 'NOT_COORDINATOR', true],
    ['INVALID_TXN_STATE', 'INVALID_TXN_STATE', false],
    ['INVALID_PRODUCER_EPOCH', 'INVALID_PRODUCER_EPOCH', false],
    ['MESSAGE_TOO_LARGE', 'UNKNOWN_SERVER_ERROR', false],
    ['RECORD_LIST_TOO_LARGE', 'UNKNOWN_SERVER_ERROR', false],
    ['INVALID_RECORD', 'UNKNOWN_SERVER_ERROR', false],
  ]
  for (const [error, mapped, loss] of expected)
    assert.deepEqual([mappedWriteError(error), isLoss(error)], [mapped, loss])
})
