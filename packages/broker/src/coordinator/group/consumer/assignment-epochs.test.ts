import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignmentEpoch } from './assignment-epochs.ts'

test('a member owns only the partitions that it has or revokes, each since its own epoch', () => {
  const owner = {
    epoch: 9,
    assigned: new Map([['t', new Set([0, 1])]]),
    revoking: new Map([['u', new Set([1])]]),
    since: new Map([
      ['t', new Map([[1, 3]])],
      ['u', new Map([[1, 5]])],
    ]),
  }
  const epochsOf = (topicId: string) => [0, 1, 2].map((partition) => assignmentEpoch(owner, topicId, partition))
  assert.deepEqual(epochsOf('t'), [9, 3, null])
  assert.deepEqual(epochsOf('u'), [null, 5, null])
  assert.deepEqual(epochsOf('v'), [null, null, null])
})
