import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import { clusterImage, partitionIn, TOPIC_ID, written } from '../../testing/plan-image.ts'
import type { ElectLeaders } from '../commands/controller-client.ts'
import {
  dueElections,
  isResponseValid,
  planBalanceLeaders,
  planElectLeaders,
  uncleanQueries,
} from './leader-election-plans.ts'
import { partitionKey } from './replica-logs.ts'

const CONFIG = loadConfig({ overrides: {} }).config

type Row = [
  promise: string,
  election: ElectLeaders['election'],
  before: Partial<PartitionImage>,
  fenced: readonly number[],
  expected: [error: string | null, leader: number, leaderEpoch: number],
]

const ROWS: readonly Row[] = [
  ['the preferred leader is elected', 'preferred', { leader: 2 }, [], [null, 1, 5]],
  [
    'no election is needed if the preferred replica is already the leader',
    'preferred',
    {},
    [],
    ['ELECTION_NOT_NEEDED', 1, 4],
  ],
  [
    ...(['an out-of-sync preferred replica is not elected', 'preferred', { leader: 2, isr: [2, 3] }, []] as const),
    ['PREFERRED_LEADER_NOT_AVAILABLE', 2, 4],
  ],
  [
    ...(['a fenced preferred replica is not elected', 'preferred', { leader: 2 }, [1]] as const),
    ['PREFERRED_LEADER_NOT_AVAILABLE', 2, 4],
  ],
  [
    'a preferred election for a leaderless partition elects the next in-sync replica',
    'preferred',
    { leader: -1, isr: [2, 3] },
    [],
    [null, 2, 5],
  ],
  [
    'a partition that has a leader needs no unclean election',
    'unclean',
    { leader: 2 },
    [],
    ['ELECTION_NOT_NEEDED', 2, 4],
  ],
  ['an unclean election chooses a live replica', 'unclean', { leader: -1, isr: [], elr: [1] }, [1], [null, 2, 5]],
  [
    'an unclean election prefers a replica with all committed records',
    'unclean',
    { leader: -1, isr: [], elr: [3] },
    [],
    [null, 3, 5],
  ],
  [
    ...([
      'an unclean election cannot choose a dead replica',
      'unclean',
      { leader: -1, isr: [], elr: [1] },
      [1, 2, 3],
    ] as const),
    ['ELIGIBLE_LEADERS_NOT_AVAILABLE', -1, 4],
  ],
]

function elect(image: MetadataImage, elections: ElectLeaders) {
  const queries = elections.election === 'unclean' ? uncleanQueries(image, elections.partitions, CONFIG) : []
  const log = { startOffset: 0, endOffset: 9, lastEpoch: 3 }
  const known = new Map(
    queries.map(({ topicId, index, leaderEpoch, brokerIds }) => {
      return [partitionKey(topicId, index), { leaderEpoch, states: new Map(brokerIds.map((id) => [id, log])) }]
    }),
  )
  const { sets, success } = planElectLeaders(image, elections, { config: CONFIG, known })
  return { sets, errors: success.map(({ index, error }) => [index, error]), after: written(image, sets) }
}

for (const [promise, election, before, fenced, expected] of ROWS) {
  test(promise, () => {
    const image = clusterImage([before], { fenced })
    const { errors, after } = elect(image, { election, partitions: [{ topic: 't', index: 0 }] })
    const { leader, leaderEpoch } = partitionIn(after)
    assert.deepEqual([errors, leader, leaderEpoch], [[[0, expected[0]]], expected[1], expected[2]])
  })
}

test('ElectLeaders returns results in request order, including for unknown and duplicate partitions', () => {
  const image = clusterImage([{ leader: 2 }, {}])
  const requested = [['u', 0] as const, ['t', 1] as const, ['t', 0] as const, ['t', 0] as const, ['t', 9] as const]
  const partitions = requested.map(([topic, index]) => ({ topic, index }))
  const { errors, sets } = elect(image, { election: 'preferred', partitions })
  assert.deepEqual(errors, [
    [0, 'UNKNOWN_TOPIC_OR_PARTITION'],
    [1, 'ELECTION_NOT_NEEDED'],
    [0, null],
    [0, 'ELECTION_NOT_NEEDED'],
    [9, 'UNKNOWN_TOPIC_OR_PARTITION'],
  ])
  assert.equal(sets.length, 1)
})

test('an election request for all partitions returns only the partitions that needed an election', () => {
  const image = clusterImage([{}, { leader: 2 }, { leader: 2, isr: [2] }])
  const { errors } = elect(image, { election: 'preferred', partitions: null })
  assert.deepEqual(errors, [
    [1, null],
    [2, 'PREFERRED_LEADER_NOT_AVAILABLE'],
  ])
})

test('elects the preferred replica only in partitions where it is eligible', () => {
  const image = clusterImage([
    { leader: 2 },
    { leader: 2, isr: [2, 3] },
    { leader: -1, isr: [], elr: [1] },
    { replicas: [3, 1, 2], leader: 1 },
    { replicas: [2, 1, 3], leader: 2 },
  ])
  const after = written(image, planBalanceLeaders(image, CONFIG))
  assert.deepEqual(
    after.topicsByName.get('t')!.partitions.map(({ leader }) => leader),
    [1, 2, -1, 3, 2],
  )
  assert.deepEqual(planBalanceLeaders(after, CONFIG), [])
})

const UNCLEAN = { 'unclean.leader.election.enable': 'true' }
const TOPIC_PARTITIONS = [{ topic: 't', index: 0 }]

test('an unclean election chooses the replica with the most complete log, and describes the log of each replica', () => {
  const image = clusterImage([{ leader: -1, isr: [], replicas: [1, 2, 3] }])
  const states = new Map([
    [1, { startOffset: 0, endOffset: 0, lastEpoch: null }],
    [2, { startOffset: 0, endOffset: 900, lastEpoch: 3 }],
    [3, { startOffset: 0, endOffset: 1000, lastEpoch: 3 }],
  ])
  const known = new Map([[partitionKey(TOPIC_ID, 0), { leaderEpoch: 4, states }]])
  const { sets, success } = planElectLeaders(
    image,
    { election: 'unclean', partitions: TOPIC_PARTITIONS },
    { config: CONFIG, known },
  )
  assert.equal(partitionIn(written(image, sets)).leader, 3)
  assert.equal(
    success[0]!.replicas,
    'broker 1 has no records; broker 2 has offsets 0 to 899, the last in leader epoch 3; broker 3 (elected) has offsets 0 to 999, the last in leader epoch 3',
  )
})

test('replica log information becomes stale if the leader epoch changes or a replica comes back online', () => {
  const before = clusterImage([{ leader: -1, isr: [] }], { fenced: [3] })
  const states = new Map([1, 2].map((id) => [id, { startOffset: 0, endOffset: 9, lastEpoch: 3 }]))
  const known = new Map([[partitionKey(TOPIC_ID, 0), { leaderEpoch: 4, states }]])
  const queryOf = (image: MetadataImage) => uncleanQueries(image, TOPIC_PARTITIONS, CONFIG)[0]!
  const isStillValid = (image: MetadataImage) => isResponseValid(queryOf(image), queryOf(before))
  assert.ok(isStillValid(before))
  assert.ok(isStillValid(clusterImage([{ leader: -1, isr: [] }], { fenced: [2, 3] })), 'broker 2 is offline')
  assert.ok(!isStillValid(clusterImage([{ leader: -1, isr: [] }])), 'broker 3 is back')
  const restarted = { ...before.brokers.get(2)!, epoch: 99 }
  assert.ok(
    !isStillValid({ ...before, brokers: new Map(before.brokers).set(2, restarted) }),
    'the restarted broker may have lost records',
  )
  const later = clusterImage([{ leader: -1, isr: [], leaderEpoch: 6 }], { fenced: [3] })
  assert.ok(!isStillValid(later))
  const plan = planElectLeaders(later, { election: 'unclean', partitions: TOPIC_PARTITIONS }, { config: CONFIG, known })
  assert.deepEqual([plan.sets, plan.success[0]!.error], [[], 'ELIGIBLE_LEADERS_NOT_AVAILABLE'])
})

test('automatic unclean elections run only if the topic allows them and no clean election is possible', () => {
  const due = (partition: Partial<PartitionImage>, configs = UNCLEAN, fenced: readonly number[] = [1]) => {
    const options = { config: CONFIG, isGraceOver: true, seenSessions: new Map() }
    return dueElections(clusterImage([partition], { configs, fenced }), options).length === 1
  }
  const leaderless = { leader: -1, isr: [], elr: [1] }
  assert.ok(due(leaderless))
  assert.ok(!due(leaderless, {} as typeof UNCLEAN))
  assert.ok(!due(leaderless, UNCLEAN, []), 'the eligible leader replica is live')
  assert.ok(!due(leaderless, UNCLEAN, [1, 2, 3]), 'no replica is live')
  assert.ok(!due({ leader: 2 }))
})

test('a new controller delays an unclean election during its grace period, unless it saw the candidate’s session expire', () => {
  const image = clusterImage([{ leader: -1, isr: [], elr: [1] }], { configs: UNCLEAN, fenced: [1] })
  const due = (isGraceOver: boolean, seen: readonly (readonly [number, string])[]) =>
    dueElections(image, { config: CONFIG, isGraceOver, seenSessions: new Map(seen) })
  const { leaderEpoch } = image.topicsByName.get('t')!.partitions[0]!
  const topicPartitions = TOPIC_PARTITIONS.map((topicPartition) => ({
    ...topicPartition,
    topicId: TOPIC_ID,
    leaderEpoch,
    isUnclean: true,
    awaited: [1],
  }))
  assert.deepEqual(due(false, []), [])
  assert.deepEqual(due(false, [[1, image.brokers.get(1)!.incarnation]]), topicPartitions)
  assert.deepEqual(due(true, []), topicPartitions)
})

test('a partition whose leader is fenced is treated as leaderless, and an election without a candidate returns an error', () => {
  const image = clusterImage([{ replicas: [1], isr: [1], leader: 1 }], { fenced: [1] })
  const errorOf = (election: ElectLeaders['election']) =>
    planElectLeaders(image, { election, partitions: TOPIC_PARTITIONS }, { config: CONFIG }).success[0]!.error
  assert.equal(errorOf('unclean'), 'ELIGIBLE_LEADERS_NOT_AVAILABLE')
  assert.equal(errorOf('preferred'), 'PREFERRED_LEADER_NOT_AVAILABLE')
})
