import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import {
  type ChangedFields,
  type Cluster,
  changedFields,
  clusterImage,
  partitionIn,
  TOPIC_ID,
  written,
} from '../../testing/plan-image.ts'
import type { ElectLeaders } from '../commands/controller-client.ts'
import {
  type DueElection,
  dueElections,
  electionOutlooks,
  isResponseValid,
  planBalanceLeaders,
  planElectLeaders,
  type Recovery,
  uncleanQueries,
} from './leader-election-plans.ts'
import { partitionKey, type ReplicaState } from './replica-logs.ts'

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

const LEADERLESS = { leader: -1, isr: [] }
const IN_DOUBT = { ...LEADERLESS, lastKnownElr: [1, 2] }
const DAMAGED = { ...LEADERLESS, damagedReplica: 1 }

const DUE: readonly [rule: string, Partial<PartitionImage>, Cluster, expected: Partial<DueElection> | null][] = [
  ['candidates in doubt are compared', IN_DOUBT, { fenced: [3] }, {}],
  ['a candidate that is offline is awaited', IN_DOUBT, { fenced: [2] }, { awaited: [2] }],
  ['nothing is compared while all candidates are offline', IN_DOUBT, { fenced: [1, 2] }, null],
  ['a partition without candidates needs an operator', LEADERLESS, {}, { needsOperator: true }],
  [
    'a partition without candidates needs no operator if it allows unclean elections',
    LEADERLESS,
    { configs: UNCLEAN },
    { isUnclean: true },
  ],
  ['a damaged partition awaits all its replicas', DAMAGED, { fenced: [3] }, { awaited: [3], isDamaged: true }],
  ['the timeout of a damaged partition does not start without the damaged replica', DAMAGED, { fenced: [1] }, null],
  [
    'a damaged partition that allows unclean elections awaits no offline replica',
    DAMAGED,
    { fenced: [1], configs: UNCLEAN },
    { isDamaged: true },
  ],
  ['a damaged partition needs a live replica', DAMAGED, { fenced: [1, 2, 3], configs: UNCLEAN }, null],
  [
    'a fenced leader is not replaced uncleanly before it is removed',
    { isr: [1] },
    { fenced: [1], configs: UNCLEAN },
    null,
  ],
]
for (const [rule, partition, cluster, expected] of DUE) {
  test(`due elections: ${rule}`, () => {
    const due = dueElections(clusterImage([{}, partition], cluster), {
      config: CONFIG,
      isGraceOver: true,
      seenSessions: new Map(),
    })
    const usual = { topicId: TOPIC_ID, topic: 't', index: 1, leaderEpoch: 4, isUnclean: false, awaited: [] }
    assert.deepEqual(due, expected === null ? [] : [{ ...usual, ...expected }])
  })
}

const OUTLOOKS: readonly [
  rule: string,
  Partial<PartitionImage>,
  Cluster,
  [awaited: number[], dueInMs: number] | null,
][] = [
  ['a running candidate is elected after the timeout', IN_DOUBT, { fenced: [2] }, [[2], 7000]],
  ['a replica that was out of sync is never elected', { ...LEADERLESS, elr: [3] }, { fenced: [3] }, [[3], -1]],
  ['nobody is elected while all candidates are offline', IN_DOUBT, { fenced: [1, 2] }, [[1, 2], -1]],
  ['an only replica is awaited', { replicas: [1], isr: [1], leader: 1 }, { fenced: [1], configs: UNCLEAN }, [[1], -1]],
  ['a damaged replica is awaited', DAMAGED, { fenced: [1] }, [[1], -1]],
  ['an unclean election waits for nobody', { ...LEADERLESS, elr: [3] }, { fenced: [3], configs: UNCLEAN }, null],
  ['a clean election waits for nobody', { ...LEADERLESS, elr: [2, 3] }, { fenced: [3] }, null],
  ['a partition with a leader waits for nobody', { isr: [1], elr: [3], leader: 1 }, { fenced: [3] }, null],
  ['no replica is awaited for an unclean election', LEADERLESS, { fenced: [1, 2, 3], configs: UNCLEAN }, null],
  ['no broker helps a partition without candidates', LEADERLESS, { fenced: [3] }, null],
]
for (const [rule, partition, cluster, expected] of OUTLOOKS) {
  test(`election outlooks: ${rule}`, () => {
    const image = clusterImage([partition], cluster)
    for (const isGraceOver of [true, false]) {
      const outlooks = electionOutlooks(image, { config: CONFIG, isGraceOver, seenSessions: new Map() }, () => 7000)
      assert.deepEqual(
        outlooks.map(({ topic, partition, awaited, dueInMs }) => [`${topic}-${partition}`, awaited, dueInMs]),
        expected === null ? [] : [['t-0', ...expected]],
      )
    }
  })
}

/** The responses of brokers 1, 2 and 3. A number is the end offset of a log. */
type Logs = readonly (number | 'silent' | 'failed')[]
/** `risky`: the new leader may lack acknowledged records, so the outcome describes the logs. */
type Elected = readonly [leader: number, 'safe' | 'risky'] | 'nobody'

const COMPARISONS: readonly [rule: string, Recovery, Partial<PartitionImage>, Cluster, Logs, Elected][] = [
  ['the best candidate leads once all have reported', 'complete', IN_DOUBT, {}, [7, 9, 'silent'], [2, 'safe']],
  ['nobody leads while a candidate is silent', 'complete', IN_DOUBT, {}, [7, 'silent', 5], 'nobody'],
  [
    'the report of a candidate that has since gone offline does not count',
    'complete',
    IN_DOUBT,
    { fenced: [2] },
    [7, 9, 5],
    'nobody',
  ],
  [
    'nobody leads while an ELR member is offline',
    'complete',
    { ...LEADERLESS, elr: [2], lastKnownElr: [1] },
    { fenced: [2] },
    [7, 'silent', 5],
    'nobody',
  ],
  [
    'a partition without candidates gets no leader, although all logs are known',
    'complete',
    LEADERLESS,
    {},
    [7, 9, 5],
    'nobody',
  ],
  [
    'a live ELR member leads, whatever the logs are',
    'unclean',
    { ...LEADERLESS, elr: [3] },
    {},
    [7, 9, 5],
    [3, 'safe'],
  ],
  [
    'a live ELR member leads, even if it is silent',
    'complete',
    { ...LEADERLESS, elr: [3] },
    {},
    [7, 9, 'silent'],
    [3, 'safe'],
  ],
  ['the best candidate that has reported leads', 'timeout', IN_DOUBT, {}, [7, 'silent', 5], [1, 'risky']],
  [
    'a replica that is no candidate does not replace failed candidates',
    'timeout',
    IN_DOUBT,
    {},
    ['failed', 'failed', 5],
    'nobody',
  ],
  ['a complete comparison is not unclean', 'unclean', IN_DOUBT, {}, [7, 9, 5], [2, 'safe']],
  ['any live replica replaces failed candidates', 'unclean', IN_DOUBT, {}, ['failed', 'failed', 5], [3, 'risky']],
  ['an offline replica does not win', 'unclean', LEADERLESS, { fenced: [2] }, [7, 9, 5], [1, 'risky']],
  ['nobody leads if all logs have failed', 'unclean', LEADERLESS, {}, ['failed', 'failed', 'failed'], 'nobody'],
  ['a damaged partition elects the longest of all logs', 'complete', DAMAGED, {}, [7, 9, 5], [2, 'risky']],
  ['a damaged partition waits for a silent replica', 'complete', DAMAGED, {}, [7, 9, 'silent'], 'nobody'],
  ['a damaged partition waits for an offline replica', 'complete', DAMAGED, { fenced: [3] }, [7, 9, 5], 'nobody'],
  [
    'a damaged partition that allows unclean elections compares its live replicas',
    'complete',
    DAMAGED,
    { fenced: [3], configs: UNCLEAN },
    [7, 9],
    [2, 'risky'],
  ],
  ['a damaged partition gives up its other replicas', 'timeout', DAMAGED, {}, [7, 'silent', 'silent'], [1, 'risky']],
  ['a damaged partition never gives up the damaged replica', 'timeout', DAMAGED, {}, ['failed', 9, 5], 'nobody'],
  [
    'a damaged partition that allows unclean elections gives up the damaged replica',
    'timeout',
    DAMAGED,
    { configs: UNCLEAN },
    ['failed', 9, 5],
    [2, 'risky'],
  ],
]
for (const [rule, recovery, partition, cluster, logs, expected] of COMPARISONS) {
  test(`${recovery} recovery: ${rule}`, () => {
    const image = clusterImage([partition], cluster)
    const stateOf = (log: Logs[number]): ReplicaState =>
      typeof log === 'number' ? { startOffset: 0, endOffset: log, lastEpoch: 3 } : log
    const states = new Map(logs.map((log, i) => [i + 1, stateOf(log)]))
    const known = new Map([[partitionKey(TOPIC_ID, 0), { leaderEpoch: 4, states }]])
    const request = { election: 'unclean', partitions: TOPIC_PARTITIONS } as const
    const { sets, success } = planElectLeaders(image, request, { config: CONFIG, known, recovery })
    const changed = changedFields(partitionIn(image), partitionIn(written(image, sets)))
    const outcome = [success[0]!.error, 'replicas' in success[0]!]
    if (expected === 'nobody')
      return assert.deepEqual([outcome, changed], [['ELIGIBLE_LEADERS_NOT_AVAILABLE', true], {}])
    const [leader, risk] = expected
    const dropped = Object.keys(partition).map((name) => [name, undefined])
    const elected: ChangedFields = {
      ...Object.fromEntries(dropped),
      leader,
      isr: [leader],
      leaderEpoch: 5,
      partitionEpoch: 8,
    }
    assert.deepEqual([outcome, changed], [[null, risk === 'risky'], elected])
  })
}

test('the logs are queried on the live replicas of the requested partitions that no clean election can help', () => {
  const image = clusterImage([{}, IN_DOUBT, { ...LEADERLESS, elr: [1] }, LEADERLESS], { fenced: [2] })
  const query = { topicId: TOPIC_ID, topic: 't', leaderEpoch: 4, brokerIds: [1, 3], brokerEpochs: [11, 13] }
  assert.deepEqual(uncleanQueries(image, null, CONFIG), [
    { ...query, index: 1 },
    { ...query, index: 3 },
  ])
  const requested = [{ topic: 'u', index: 1 }, ...[0, 3, 3, 9].map((index) => ({ topic: 't', index }))]
  assert.deepEqual(uncleanQueries(image, requested, CONFIG), [{ ...query, index: 3 }])
})

test('balancing leaves a partition alone if its preferred replica cannot lead, or leads already', () => {
  const image = clusterImage([{ replicas: [3, 1, 2], isr: [1, 2] }, {}], { stopping: [1] })
  assert.deepEqual(planBalanceLeaders(image, CONFIG), [])
  assert.deepEqual(planBalanceLeaders(clusterImage([{ isr: [1], elr: [2] }]), CONFIG), [])
})
