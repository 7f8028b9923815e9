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
  ['a later epoch counts more than the length', [log(9, 4), log(7, 5)], 2],
  ['an empty replica leads only if all are empty', [EMPTY, log(1, 0)], 2],
  ['records that another replica has deleted do not count', [log(3), log(500, null, 500)], 2],
  ['records above the start of an empty replica count', [log(500, null, 500), log(501)], 2],
  ['between equal ends the replica leads that has deleted more', [log(9), log(9, 5, 4)], 2],
  ['of empty replicas the one leads that ends last', [EMPTY, log(500, null, 500)], 2],
  ['equal replicas: the preferred one leads', [log(9), log(9)], 1],
  ['a silent replica may have records, so it goes before an empty one', [EMPTY, 'silent'], 2],
  ['a replica that is known to have records goes before a silent one', ['silent', log(1)], 2],
  ['a failed log cannot lead', ['failed', EMPTY], 2],
  ['if all logs have failed, no replica leads', ['failed', 'failed'], undefined],
  ['if a version does not tell its epoch, the length decides among all', [log(9, 4), log(10, null), log(8, 5)], 2],
  ['an empty replica has no epoch, and the epochs of the others count', [EMPTY, log(9, 4), log(7, 5)], 3],
]
for (const [promise, states, expected] of ROWS) {
  test(promise, () => {
    assert.equal(elected(states), expected)
  })
}

test('a replica that has come back since the question may have records, so it goes before an empty one', () => {
  assert.equal(elected([EMPTY], { replicas: [1, 2] }), 2)
  assert.equal(elected([log(1)], { replicas: [1, 2] }), 1)
})

test('a replica that a reassignment adds leads if it has more, and not if it has the same', () => {
  assert.equal(elected([log(9), log(9)], { addingReplicas: [1] }), 2)
  assert.equal(elected([log(9), log(8)], { addingReplicas: [1] }), 1)
})

type Recovered = readonly [leader: number, isComplete: boolean] | undefined

/** Brokers 1 and 2 are the candidates, and 3 is another replica. */
const RECOVERIES: readonly (readonly [promise: string, states: readonly ReplicaState[], expected: Recovered])[] = [
  ['the best candidate leads', [log(7), log(9), log(3)], [2, true]],
  ['a silent candidate is missing, and does not lead', [EMPTY, 'silent', 'silent'], [1, false]],
  ['a candidate with a failed log is missing', ['failed', log(9), EMPTY], [2, false]],
  ['another replica does not lead in place of the candidates', ['failed', 'failed', log(9)], undefined],
  ['if no candidate answers, a silent one can lead after the timeout', ['failed', 'silent', log(9)], [2, false]],
  ['another replica leads if it continues the best log', [log(7), log(8), log(9)], [3, true]],
  ['any log continues one that ends at 0', [EMPTY, EMPTY, log(9)], [3, true]],
  ['a higher epoch of another replica proves nothing', [log(7, 4), log(8, 4), log(9, 5)], [2, true]],
  ['another replica does not bring deleted records back', [log(8, 5, 4), log(8, 5, 4), log(9)], [1, true]],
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
