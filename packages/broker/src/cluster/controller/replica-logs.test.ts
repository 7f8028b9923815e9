import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import { mostComplete, type ReplicaState, recovered } from './replica-logs.ts'

const log = (endOffset: number, lastEpoch: number | null = 5, startOffset = 0): ReplicaState => {
  return { startOffset, endOffset, lastEpoch }
}
const EMPTY = log(0, null)

/** The states of brokers 1, 2, …, which are the replicas in this order. */
function elected(states: readonly ReplicaState[], fields: Partial<PartitionImage> = {}): number | undefined {
  const replicas = states.map((_, i) => i + 1)
  const base = { index: 0, replicas, isr: [], leader: -1, leaderEpoch: 6, partitionEpoch: 1, ...fields }
  return mostComplete(base, { leaderEpoch: 6, states: new Map(states.map((state, i) => [i + 1, state])) })
}

const ROWS: readonly (readonly [promise: string, states: readonly ReplicaState[], expected: number | undefined])[] = [
  ['the longest log leads', [log(7), log(9), log(8)], 2],
  ['a later epoch takes precedence over the length', [log(9, 4), log(7, 5)], 2],
  ['an empty replica leads only if all are empty', [EMPTY, log(1, 0)], 2],
  ['records that another replica has deleted are ignored', [log(3), log(500, null, 500)], 2],
  ['records above the start of an empty replica are considered', [log(500, null, 500), log(501)], 2],
  ['with equal end offsets, the higher start offset wins', [log(9), log(9, 5, 4)], 2],
  ['among empty replicas, the highest end offset wins', [EMPTY, log(500, null, 500)], 2],
  ['among equal replicas, the preferred one leads', [log(9), log(9)], 1],
  ['an unresponsive replica may have records, so it ranks above an empty one', [EMPTY, 'silent'], 2],
  ['a replica that is known to have records ranks above an unresponsive one', ['silent', log(1)], 2],
  ['a failed log cannot lead', ['failed', EMPTY], 2],
  ['if all logs have failed, no replica leads', ['failed', 'failed'], undefined],
  ['if any version does not report its epoch, only lengths are compared', [log(9, 4), log(10, null), log(8, 5)], 2],
  ['an empty replica has no epoch, and the epochs of the others are compared', [EMPTY, log(9, 4), log(7, 5)], 3],
]
for (const [promise, states, expected] of ROWS) {
  test(promise, () => {
    assert.equal(elected(states), expected)
  })
}

test('a replica that has returned since the query may have records, so it ranks above an empty one', () => {
  assert.equal(elected([EMPTY], { replicas: [1, 2] }), 2)
  assert.equal(elected([log(1)], { replicas: [1, 2] }), 1)
})

test('an adding replica leads if it has more records, but not if it has the same', () => {
  assert.equal(elected([log(9), log(9)], { addingReplicas: [1] }), 2)
  assert.equal(elected([log(9), log(8)], { addingReplicas: [1] }), 1)
})

type Recovered = readonly [leader: number, isComplete: boolean] | undefined

/** Brokers 1 and 2 are the candidates, and 3 is another replica. */
const RECOVERIES: readonly (readonly [promise: string, states: readonly ReplicaState[], expected: Recovered])[] = [
  ['the best candidate leads', [log(7), log(9), log(3)], [2, true]],
  ['an unresponsive candidate is missing, and does not lead', [EMPTY, 'silent', 'silent'], [1, false]],
  ['a candidate with a failed log is missing', ['failed', log(9), EMPTY], [2, false]],
  ['another replica does not lead in place of the candidates', ['failed', 'failed', log(9)], undefined],
  [
    'if no candidate responds, an unresponsive one can lead after the timeout',
    ['failed', 'silent', log(9)],
    [2, false],
  ],
  ['another replica leads if it extends the best log', [log(7), log(8), log(9)], [3, true]],
  ['any log extends one that ends at 0', [EMPTY, EMPTY, log(9)], [3, true]],
  ['a higher epoch of another replica proves nothing', [log(7, 4), log(8, 4), log(9, 5)], [2, true]],
  ['another replica does not restore deleted records', [log(8, 5, 4), log(8, 5, 4), log(9)], [1, true]],
]
for (const [promise, answers, expected] of RECOVERIES) {
  test(`unclean recovery: ${promise}`, () => {
    const live = [1, 2, 3]
    const sets = { replicas: live, isr: [], lastKnownElr: [1, 2] }
    const states = { leaderEpoch: 6, states: new Map(answers.map((state, i) => [i + 1, state])) }
    const best = recovered({ index: 0, ...sets, leader: -1, leaderEpoch: 6, partitionEpoch: 1 }, { live, states })
    assert.deepEqual(best && [best.leader, best.isComplete], expected)
  })
}
