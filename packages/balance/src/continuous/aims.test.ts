import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogDirectory } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
import type { BalancedBroker, BalancedPartition, ClusterState } from '../cluster-state.ts'
import { NO_CAPACITY } from '../snapshot.ts'
import { smallCluster } from '../testing/small-clusters.ts'
import { unevenness, unevenTraffic } from '../unevenness.ts'
import * as aims from './aims.ts'
import { heal } from './healing.ts'
import type { ReasonedMove } from './status.ts'

const GB = 1e9

/** A partition is its replicas, one digit each, with 1 GB unless it says otherwise. */
type Row = string | readonly [replicas: string, Partial<BalancedPartition>]

/** `brokers` has a digit for each running broker. */
function stateOf(
  brokers: string,
  rows: readonly Row[],
  of: Record<number, Partial<BalancedBroker>> = {},
): ClusterState {
  const ids = Array.from(brokers, Number)
  const partitions = rows.map((row, partition) => {
    const [digits, more] = typeof row === 'string' ? [row, {}] : row
    const replicas = Array.from(digits, Number)
    const leader = replicas.find((id) => ids.includes(id)) ?? -1
    return { topic: 't', partition, replicas, leader, bytes: GB, isMoving: false, ...more }
  })
  return { brokers: ids.map((id) => ({ id, rack: null, ...of[id] })), partitions }
}

/** A disk of 10 GB for each broker, with the given used shares. */
function disksOf({ partitions }: ClusterState, shares: readonly number[]): LogDirectory[] {
  return shares.map((share, index) => {
    const held = partitions.filter(({ replicas }) => replicas.includes(index + 1))
    const replicas = held.map((one) => ({ ...one, sizeBytes: one.bytes, offsetLag: 0, isFuture: false }))
    const sizes = { totalBytes: 10 * GB, usableBytes: Math.round(10 * GB * (1 - share)) }
    return { nodeId: index + 1, path: '/data', error: null, isCordoned: false, ...sizes, replicas }
  })
}

const textOf = (moves: readonly ReasonedMove[]) =>
  moves.map(({ partition, to }) => `${partition}:${to.join('')}`).join(' ')
const busy = (replicas: string): Row => [replicas, { traffic: { bytesIn: 1e6, bytesOut: 0, requests: 0 } }]
const racks = (names: string) => Object.fromEntries(Array.from(names, (rack, index) => [index + 1, { rack }]))

/** Broker 9 has failed, and broker 8 is only absent. */
const HEALING: readonly (readonly [rule: string, ClusterState, moves: string, obstacle?: RegExp])[] = [
  ['a new replica takes the position of the failed one', stateOf('123', ['912', '12']), '0:312'],
  ['the least loaded broker gets a replica', stateOf('123', ['19', '2']), '0:13'],
  ['another rack is preferred to an empty broker', stateOf('123', ['19', '3'], racks('aab')), '0:13'],
  ['a cordoned broker gets no replica', stateOf('12', ['19'], { 2: { freeBytes: NO_CAPACITY } }), '', /fits on no/],
  [
    'the largest partition gets the space',
    stateOf('12', ['19', ['19', { bytes: 2 * GB }]], { 2: { freeBytes: 2.5 * GB } }),
    '1:12',
    /: 1\. t-0 fits on no/,
  ],
  ['the replication factor is not lowered', stateOf('12', ['129']), '', /fits on no other broker/],
  ['a partition without a leader stays', stateOf('12', ['9']), '', /has no leader/],
  ['a partition that is being moved stays', stateOf('12', [['19', { isMoving: true }]]), '', /is being reassigned/],
  ['no move waits for an absent broker', stateOf('12', ['189']), '', /another replica on a broker that is not/],
]

for (const [rule, state, moves, obstacle] of HEALING) {
  test(`healing: ${rule}`, () => {
    const repair = heal(state, (_, id) => id === 9)
    assert.equal(textOf(repair.moves), moves)
    assert.match(`${repair.obstacle}`, obstacle ?? /^null$/)
  })
}

const RELIEF: readonly (readonly [rule: string, ClusterState, shares: number[], moves: string, isBlocked?: true])[] = [
  ['a disk within the margin keeps its replicas', stateOf('12', ['1']), [0.84, 0.1], ''],
  ['replicas move until the disk is at the ceiling', stateOf('12', ['1', '1', '1']), [0.95, 0.1], '0:2 1:2'],
  ['disks that are equally full keep their replicas', stateOf('12', ['1', '2']), [0.88, 0.88], ''],
  ['a replica that has left the ISR moves', stateOf('123', [['21', { lagging: [1] }]]), [1, 0.1, 0.1], '0:23'],
  ['no move waits for another lagging replica', stateOf('123', [['12', { lagging: [2] }]]), [1, 0.1, 0.1], '', true],
  ['no partition loses a rack', stateOf('123', ['12'], racks('abb')), [0.9, 0.1, 0.1], '', true],
  [
    'no other disk is filled beyond the ceiling',
    stateOf('123', ['1'], { 2: { freeBytes: 1.5 * GB }, 3: { freeBytes: NO_CAPACITY } }),
    [0.9, 0.75, 0],
    '',
    true,
  ],
]

for (const [rule, state, shares, moves, isBlocked = false] of RELIEF) {
  test(`relief: ${rule}`, () => {
    const disks = disksOf(state, shares)
    const repair = aims.relieve(aims.belowCeiling(state, disks), disks, aims.diskCeiling(disks))
    assert.deepEqual([textOf(repair.moves), repair.obstacle !== null], [moves, isBlocked])
  })
}

const evenBytes = (state: ClusterState) => aims.evenPlacement(state, unevenness(state, { isAfterJoin: true }))
const PLANS: readonly (readonly [rule: string, typeof aims.spread, ClusterState, moves: string])[] = [
  ['a follower leaves the rack of its leader', aims.spread, stateOf('123', ['12'], racks('aab')), '0:13'],
  ['replicas share a rack if there is no other', aims.spread, stateOf('123', ['12'], racks('aaa')), ''],
  [
    'traffic is evened out by leaders',
    aims.evenLeadership,
    stateOf('12', [busy('12'), busy('12'), '21', '21']),
    '0:21 2:12',
  ],
  ['a change of leaders copies nothing', aims.evenLeadership, stateOf('12', [busy('1'), busy('1')]), ''],
  [
    'traffic is evened out by copies if leaders cannot do it',
    aims.evenTraffic,
    stateOf('12', [busy('1'), busy('1')]),
    '0:2',
  ],
  [
    'nothing is copied for traffic that leaders can even out',
    aims.evenTraffic,
    stateOf('12', [busy('12'), busy('12')]),
    '',
  ],
  ['an empty broker gets its share of the bytes', evenBytes, stateOf('12', ['1', '1']), '0:2'],
  ['a pinned partition is not copied', evenBytes, stateOf('12', [['1', { isPinned: true }], '1']), '1:2'],
]

for (const [rule, plan, state, moves] of PLANS) test(rule, () => assert.equal(textOf(plan(state)), moves))

const sized = (...bytes: number[]) =>
  stateOf(
    '12',
    bytes.map((size, index) => [`${index + 1}`, { bytes: size }]),
  )
const UNEVEN: readonly (readonly [rule: string, ClusterState, isAfterJoin: boolean, RegExp])[] = [
  ['9 % from the mean is even', sized(109 * GB, 91 * GB), false, /^null$/],
  ['12 % from the mean is uneven', sized(112 * GB, 88 * GB), false, /^broker 1 has 112% of the mean/],
  ['a few records make no difference', sized(3000, 1000), false, /^null$/],
  ['a few records count after a broker has joined', sized(3000, 1000), true, /^broker 1 has 150%/],
  ['a cordoned broker may be empty', stateOf('12', ['1'], { 2: { freeBytes: NO_CAPACITY } }), true, /^null$/],
]

for (const [rule, state, isAfterJoin, expected] of UNEVEN)
  test(`bytes: ${rule}`, () => assert.match(`${unevenness(state, { isAfterJoin }).bytes}`, expected))

test('the counts of replicas and leaders are uneven beyond a fifth of their mean', () => {
  const countsOf = (...rows: string[]) => {
    const { replicas, leaders } = unevenness(stateOf('123', rows), { isAfterJoin: false })
    return [replicas, leaders]
  }
  const times = (count: number, row: string) => Array.from({ length: count }, () => row)
  assert.deepEqual(countsOf(...times(12, '1'), ...times(10, '2'), ...times(8, '3')), [null, null])
  assert.deepEqual(countsOf(...times(12, '1'), ...times(11, '2'), ...times(7, '3')), [
    'broker 3 has 70% of the mean of 10 replicas',
    'broker 3 has 70% of the mean of 10 leaders',
  ])
  assert.deepEqual(countsOf(...times(6, '123')), [null, 'broker 1 has 300% of the mean of 2 leaders'])
})

test('the ceiling follows the mean of the disks that report a size, and each broker keeps a share of its own disks free', () => {
  const state = stateOf('1234', [], { 1: { freeBytes: 5 * GB }, 2: { freeBytes: 0 }, 3: { freeBytes: NO_CAPACITY } })
  const [disk] = disksOf(state, [0.5]) as [LogDirectory]
  const unsized = [{ totalBytes: 0 }, { usableBytes: -1 }, { error: new ProtocolError('KAFKA_STORAGE_ERROR') }].map(
    (more) => ({ ...disk, ...more }),
  )
  const ceilings = [[], [disk], [...disksOf(state, [1, 0.7]), ...unsized]].map((disks) =>
    aims.diskCeiling(disks).toFixed(3),
  )
  assert.deepEqual(ceilings, ['0.800', '0.800', '0.875'])
  const { brokers } = aims.belowCeiling(state, [disk, disk, { ...disk, nodeId: 2 }, ...unsized])
  assert.deepEqual(
    brokers.map(({ freeBytes }) => freeBytes && Math.round(freeBytes)),
    [3 * GB, 0, NO_CAPACITY, undefined],
  )
})

test('the brokers on a full disk each move their share, and only replicas of that directory that have bytes', () => {
  const relieved = (state: ClusterState, stored = state) =>
    textOf(aims.relieve(state, disksOf(stored, [0.95]), 0.8).moves)
  assert.equal(
    relieved(stateOf('123', ['1', '1', '1'], { 1: { disk: 'a' }, 2: { disk: 'b' }, 3: { disk: 'a' } })),
    '0:2',
  )
  assert.equal(relieved(stateOf('12', ['1', '1']), stateOf('12', ['2', '1'])), '1:2')
  assert.equal(relieved(stateOf('12', ['1', ['1', { bytes: 0 }]])), '0:2')
})

test('a status names the broker that is furthest from the mean, and a move the brokers that it replaces', () => {
  const state = stateOf('123', [
    ['1', { bytes: 8 * GB }],
    ['2', { bytes: 15 * GB }],
    ['3', { bytes: 7 * GB }],
  ])
  assert.match(unevenness(state, { isAfterJoin: false }).bytes!, /^broker 2 has 150%/)
  assert.equal(unevenness(sized(110 * GB, 90 * GB), { isAfterJoin: false }).bytes, null)
  assert.deepEqual(
    [unevenTraffic(stateOf('12', [busy('2')])), unevenTraffic(stateOf('', []))],
    ['broker 2 has 200% of the mean load', null],
  )
  assert.equal(heal(stateOf('12', ['19']), (_, id) => id === 9).moves[0]!.reason, 'replaces failed broker 9')
})

test('only a cordoned broker without replicas is left out, and a plan for bytes needs a copy', () => {
  const cordoned = { freeBytes: NO_CAPACITY }
  assert.deepEqual(
    aims.withoutDrained(stateOf('123', ['1'], { 1: cordoned, 2: cordoned })).brokers.map(({ id }) => id),
    [1, 3],
  )
  assert.deepEqual(evenBytes(stateOf('12', ['12', '12'])), [])
})

test('each move for evenness names its measure, and the broker that is beyond the limit of that', () => {
  const reasonsOf = (rows: string) => [...new Set(evenBytes(smallCluster('12', rows)).map(({ reason }) => reason))]
  const bytes = 'out bytes: broker 1 has 127% of the mean of 15.4 GiB'
  assert.deepEqual(reasonsOf('1, 2x 1 10GB, 2x 2 6GB'), [`evens ${bytes}`, `makes room for a move that evens ${bytes}`])
  assert.match(reasonsOf('1 83GB, 1 15GB, 1 14GB, 2x 2 44GB').join(), /^evens out bytes: broker 1 has 112% [^,]*$/)
})

const withFirstCordoned = (state: ClusterState) =>
  aims.evenTraffic({ ...state, brokers: state.brokers.with(0, { id: 1, rack: null, freeBytes: NO_CAPACITY }) })
const longAfterJoin = (state: ClusterState) => aims.evenPlacement(state, unevenness(state, { isAfterJoin: false }))

for (const [rule, plan, brokers, rows, moves] of [
  ['nothing is copied for a few bytes', longAfterJoin, '12', '3x 1 0.00001GB, 2 0.00001GB', ''],
  ['no large partition is copied for a count', evenBytes, '12', '1 4GB, 4x 2', ''],
  ['no large partition is copied for the current traffic', evenBytes, '12', '2x 1 5MB/s, 2x 2', ''],
  ['a plan with a copy also has its changes of leaders', evenBytes, '12', '2, 21 5MB/s, 2 2MB/s', '0:1 1:12'],
  ['small partitions are copied for leaders that no order makes even', evenBytes, '123', '31, 2x 2 0GB', '2:1'],
  [
    'nothing is copied for leaders that only the traffic keeps uneven',
    evenBytes,
    '12',
    '12 9MB/s, 9x 21 1MB/s, 2x 2 0GB',
    '',
  ],
  ['nothing is copied for traffic that another leader can take', aims.evenTraffic, '12', '2, 21 2MB/s, 2 2MB/s', ''],
  ['a plan for traffic has only copies', aims.evenTraffic, '12', '2x 2 5MB/s, 21', '0:1'],
  ['a plan for traffic starts from leaders in rotation', aims.evenTraffic, '12', '21, 2x 2 3MB/s', '1:1'],
  ['a plan for traffic starts from replicas in order', aims.evenTraffic, '1234', '3x 43 3MB/s', '0:14'],
  ['a cordoned broker gives its busy replicas', withFirstCordoned, '12', '2x 1 1MB/s', '0:2'],
  ['a cordoned broker is not taken for a leader', withFirstCordoned, '12', '2 5MB/s, 3x 21 5MB/s', ''],
  [
    'no copy is made that the current leaders do not need',
    withFirstCordoned,
    '1234',
    '31 2MB/s, 5x 12 0.05MB/s, 32 1MB/s',
    '',
  ],
  [
    'a moving partition keeps its leader in a plan for traffic',
    withFirstCordoned,
    '123',
    '12 1MB/s, 13, 13, 1, 3x 321 5MB/s moving',
    '',
  ],
] as const)
  test(rule, () => assert.equal(textOf(plan(smallCluster(brokers, rows))), moves))

test('all topics of a plan advance at the same pace', () => {
  const moves = evenBytes(smallCluster('12', '8x 1 a, 4x 1 b'))
  assert.equal(moves.map(({ topic }) => topic).join(''), 'abaaba')
})
