import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PartitionImage } from '@ottla/metadata'
import {
  contenders,
  describeReplicas,
  mostComplete,
  partitionKey,
  type ReplicaState,
  recovered,
} from './replica-logs.ts'

const log = (endOffset: number, lastEpoch: number | null = 5, startOffset = 0): ReplicaState => {
  return { startOffset, endOffset, lastEpoch }
}
const EMPTY = log(0, null)
/** Has epoch 5 from offset 3 on, and then epoch 6. */
const continuing = ({ fromOffset }: { fromOffset: number }): ReplicaState => {
  const epochs = [0, 3, fromOffset].map((startOffset, at) => ({ epoch: 4 + at, startOffset }))
  return { startOffset: 0, endOffset: 9, lastEpoch: 6, epochs }
}

/** The log states of brokers 1, 2, …, which are the replicas of the partition in this order. */
function elected(states: readonly ReplicaState[], fields: Partial<PartitionImage> = {}): number | undefined {
  const replicas = states.map((_, i) => i + 1)
  const base = { index: 0, replicas, isr: [], leader: -1, leaderEpoch: 6, partitionEpoch: 1, ...fields }
  return mostComplete(base, { leaderEpoch: 6, states: new Map(states.map((state, i) => [i + 1, state])) })
}

const ROWS: readonly (readonly [promise: string, states: readonly ReplicaState[], expected: number | undefined])[] = [
  ['elects the replica with the longest log', [log(7), log(9), log(8)], 2],
  ['prefers a log with a later leader epoch over a longer log', [log(9, 4), log(7, 5)], 2],
  ['elects an empty replica only if all replicas are empty', [EMPTY, log(1, 0)], 2],
  ['ignores records that another replica has already deleted', [log(3), log(500, null, 500)], 2],
  ['counts records above the log start offset of an empty replica', [log(500, null, 500), log(501)], 2],
  ['prefers the higher log start offset if the end offsets are equal', [log(9), log(9, 5, 4)], 2],
  ['elects the replica with the highest end offset if all replicas are empty', [EMPTY, log(500, null, 500)], 2],
  ['elects the preferred replica if the logs are equal', [log(9), log(9)], 1],
  ['prefers an unresponsive replica over an empty replica, because it may have records', [EMPTY, 'silent'], 2],
  ['prefers a replica that is known to have records over an unresponsive replica', ['silent', log(1)], 2],
  ['ignores the epoch of records that another replica has already deleted', [log(3, 5), log(9, 4, 3)], 2],
  ['does not elect a replica whose log has failed', ['failed', EMPTY], 2],
  ['elects no replica if all logs have failed', ['failed', 'failed'], undefined],
  [
    'compares only log lengths if any replica does not report the epoch of its last record',
    [log(9, 4), log(10, null), log(8, 5)],
    2,
  ],
  [
    'still compares the epochs of the other replicas if an empty replica has no epoch',
    [EMPTY, log(9, 4), log(7, 5)],
    3,
  ],
]
for (const [promise, states, expected] of ROWS) {
  test(promise, () => {
    assert.equal(elected(states), expected)
  })
}

test('a replica that came online after the log query is preferred over a replica known to be empty', () => {
  assert.equal(elected([EMPTY], { replicas: [1, 2] }), 2)
  assert.equal(elected([log(1)], { replicas: [1, 2] }), 1)
})

test('elects a replica added by a reassignment only if it has more records than the original replicas', () => {
  assert.equal(elected([log(9), log(9)], { addingReplicas: [1] }), 2)
  assert.equal(elected([log(9), log(8)], { addingReplicas: [1] }), 1)
})

type Recovered = readonly [leader: number, isComplete: boolean] | undefined

/** Brokers 1 and 2 are the leader candidates, and broker 3 is a replica that is not a candidate. */
const RECOVERIES: readonly (readonly [promise: string, states: readonly ReplicaState[], expected: Recovered])[] = [
  ['elects the candidate with the most complete log', [log(7), log(9), log(3)], [2, true]],
  [
    'does not elect an unresponsive candidate, and reports the comparison as incomplete',
    [EMPTY, 'silent', 'silent'],
    [1, false],
  ],
  ['reports the comparison as incomplete if the log of a candidate has failed', ['failed', log(9), EMPTY], [2, false]],
  ['does not elect a non-candidate if the logs of all candidates have failed', ['failed', 'failed', log(9)], undefined],
  [
    'an unresponsive candidate can be elected after the timeout if no candidate responds',
    ['failed', 'silent', log(9)],
    [2, false],
  ],
  ['does not elect a non-candidate whose log is shorter', [log(7), log(8), log(7)], [2, true]],
  ['does not elect a non-candidate whose log is as long', [log(7), log(8), log(8, 5, 2)], [2, true]],
  ['does not elect a non-candidate if the epochs are unknown', [log(7, null), log(8, null), log(9, null)], [2, true]],
  ['elects a non-candidate if its log extends the best candidate’s log', [log(7), log(8), log(9)], [3, true]],
  [
    'elects a non-candidate with records if the logs of the candidates end at offset 0',
    [EMPTY, EMPTY, log(9)],
    [3, true],
  ],
  [
    'does not elect a non-candidate just because it has a higher leader epoch',
    [log(7, 4), log(8, 4), log(9, 5)],
    [2, true],
  ],
  [
    'elects a non-candidate with a later epoch that has the last record of the best candidate',
    [log(8), log(7), continuing({ fromOffset: 8 })],
    [3, true],
  ],
  [
    'but not one whose later epoch begins before that record',
    [log(8), log(7), continuing({ fromOffset: 7 })],
    [1, true],
  ],
  ['nor one that has an earlier epoch there', [log(3), log(2), continuing({ fromOffset: 8 })], [1, true]],
  [
    'does not elect a non-candidate that would restore deleted records',
    [log(8, 5, 4), log(8, 5, 4), log(9)],
    [1, true],
  ],
]
for (const [promise, responses, expected] of RECOVERIES) {
  test(`unclean recovery: ${promise}`, () => {
    const live = [1, 2, 3]
    const sets = { replicas: live, isr: [], lastKnownElr: [1, 2] }
    const states = { leaderEpoch: 6, states: new Map(responses.map((state, i) => [i + 1, state])) }
    const best = recovered({ index: 0, ...sets, leader: -1, leaderEpoch: 6, partitionEpoch: 1 }, { live, states })
    assert.deepEqual(best && [best.leader, best.isComplete], expected)
  })
}

test('only a longer log competes with that of a damaged replica', () => {
  const live = [1, 2, 3, 4]
  const partition = { index: 0, replicas: live, isr: [], leader: -1, leaderEpoch: 6, partitionEpoch: 1 }
  const states = new Map([log(7, 4), log(7, 5), log(8, 4), 'silent' as const].map((state, i) => [i + 1, state]))
  const known = { live, states: { leaderEpoch: 6, states } }
  assert.deepEqual(contenders({ ...partition, damagedReplica: 1 }, known), [1, 3])
  assert.deepEqual(contenders(partition, known), live)
})

test('of two logs with the same last record, the one with fewer missing offsets wins, even over the damaged replica', () => {
  const live = [1, 2, 3, 4]
  const lacking = (missingCount: number, endOffset = 9, lastEpoch = 5) => ({
    startOffset: 0,
    endOffset,
    lastEpoch,
    missingCount,
  })
  const states = statesOf([lacking(3), lacking(3), log(9), lacking(0, 9, 6)])
  assert.deepEqual(contenders({ ...LEADERLESS, replicas: live, damagedReplica: 1 }, { live, states }), [1, 3])
  assert.deepEqual(contenders({ ...LEADERLESS, replicas: live, damagedReplica: 3 }, { live, states }), [3])
  assert.equal(elected([lacking(3), lacking(1), lacking(2)]), 2)
  assert.equal(elected([log(8), lacking(3)]), 2, 'the shorter log would make the longer one truncate')
  assert.equal(
    describeReplicas(statesOf([lacking(3)])),
    'broker 1 has offsets 0 to 8 except 3, the last in leader epoch 5',
  )
})

const LEADERLESS = { index: 0, replicas: [1, 2, 3], isr: [], leader: -1, leaderEpoch: 6, partitionEpoch: 1 }
const statesOf = (states: readonly ReplicaState[]) => ({
  leaderEpoch: 6,
  states: new Map(states.map((state, i) => [i + 1, state])),
})

test('a sole candidate that is live leads even if it does not respond, and one that is offline never does', () => {
  const sole = { ...LEADERLESS, lastKnownElr: [1] }
  const states = statesOf(['silent', log(9)])
  assert.deepEqual(recovered(sole, { live: [1, 2], states }), { leader: 1, isComplete: true })
  assert.equal(recovered(sole, { live: [2], states }), undefined)
})

test('all live replicas compete if the damaged replica is silent or offline', () => {
  const damaged = { ...LEADERLESS, damagedReplica: 1 }
  assert.deepEqual(contenders(damaged, { live: [1, 2], states: statesOf(['silent', log(5)]) }), [1, 2])
  assert.deepEqual(contenders(damaged, { live: [2], states: statesOf([log(7), log(5)]) }), [2])
  assert.deepEqual(contenders(damaged, { live: [1, 2], states: statesOf([log(7)]) }), [1])
})

test('each log is described, in the order of the broker ids', () => {
  const { states } = statesOf(['silent', 'failed', EMPTY, log(8, null, 8), log(9, null, 2), log(9, 5, 8)])
  assert.deepEqual(describeReplicas({ leaderEpoch: 6, states: new Map([...states].toReversed()) }, 5).split('; '), [
    'broker 1 did not respond',
    'broker 2 has an offline log',
    'broker 3 has no records',
    'broker 4 has no records, and ends at offset 8',
    'broker 5 (elected) has offsets 2 to 8',
    'broker 6 has offsets 8 to 8, the last in leader epoch 5',
  ])
})

test('the responses of different partitions have different keys', () => {
  assert.equal(new Set([partitionKey('a', 1), partitionKey('a', 11), partitionKey('1a', 1)]).size, 3)
})
