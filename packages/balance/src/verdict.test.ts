import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancedBroker, ClusterState } from './cluster-state.ts'
import { planBalance } from './plan.ts'
import { NO_CAPACITY } from './snapshot.ts'
import { brokersLackingRoom, countUnsized } from './verdict.ts'

const GB = 1e9

type Limits = Pick<BalancedBroker, 'freeBytes' | 'replicaBytesMax' | 'disk'>

/** Twelve partitions of 1 GB with one replica, spread evenly over the first brokers. */
function stateOf(holders: number, limits: readonly Limits[]): ClusterState {
  const partitions = Array.from({ length: 12 }, (_, partition) => {
    const leader = 1 + (partition % holders)
    return { topic: 't', partition, replicas: [leader], leader, bytes: GB, isMoving: false }
  })
  return { brokers: limits.map((limit, i) => ({ id: i + 1, rack: null, ...limit })), partitions }
}

const FULL = { freeBytes: 0 }
const ROOMY = { freeBytes: 100 * GB }
const SHARED = { freeBytes: 3.5 * GB, disk: 'd' }

for (const [what, holders, limits, drain, expected] of [
  ['a new broker has room', 2, [ROOMY, ROOMY, ROOMY], [], []],
  ['a new broker has just enough room', 2, [ROOMY, ROOMY, { freeBytes: 4.5 * GB }], [], []],
  ['the free space is unknown', 2, [{}, {}, {}], [], []],
  ['full brokers are even', 3, [FULL, FULL, FULL], [], []],
  ['only the brokers that give up replicas are full', 2, [FULL, FULL, ROOMY], [], []],
  ['a new broker is cordoned', 2, [ROOMY, ROOMY, { freeBytes: NO_CAPACITY }], [], []],
  ['a drained broker is full', 3, [ROOMY, ROOMY, FULL], [3], []],
  ['all brokers are full', 2, [FULL, FULL, FULL], [], [3]],
  ['a new broker has room for a part of its share', 2, [ROOMY, ROOMY, { freeBytes: 2.5 * GB }], [], [3]],
  ['no log directory has room for a replica', 2, [ROOMY, ROOMY, { ...ROOMY, replicaBytesMax: GB / 2 }], [], [3]],
  ['one of two new brokers is full', 2, [ROOMY, ROOMY, ROOMY, FULL], [], [4]],
  ['a drain must avoid a full broker', 3, [ROOMY, FULL, ROOMY], [3], [2]],
] as const) {
  test(`the brokers that lack room are [${expected}] if ${what}`, () => {
    const state = stateOf(holders, limits)
    assert.deepEqual(brokersLackingRoom(state, { moves: planBalance(state, { drain }).moves, drain }), expected)
  })
}

test('brokers lack room if the disk that they share has room for only one of them', () => {
  const state = stateOf(2, [ROOMY, ROOMY, SHARED, SHARED])
  const found = brokersLackingRoom(state, { moves: planBalance(state).moves, drain: [] })
  assert.ok(found.length > 0 && found.every((id) => id >= 3), `${found}`)
})

test('the size of a partition is unknown if none of its brokers is running', () => {
  assert.equal(countUnsized(stateOf(3, [ROOMY, ROOMY, ROOMY])), 0)
  assert.equal(countUnsized(stateOf(3, [ROOMY, ROOMY])), 4)
})

test('a full broker lacks room for empty replicas too', () => {
  const { brokers, partitions } = stateOf(2, [ROOMY, ROOMY, FULL])
  const state = { brokers, partitions: partitions.map((one) => ({ ...one, bytes: 0 })) }
  assert.deepEqual(brokersLackingRoom(state, { moves: planBalance(state).moves, drain: [] }), [3])
})
