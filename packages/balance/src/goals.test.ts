import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancedPartition, ClusterState } from './cluster-state.ts'
import type { Goal } from './goals.ts'
import { Placement } from './placement.ts'
import { planBalance } from './plan.ts'
import { afterMoves } from './testing/generated-clusters.ts'

const GB = 1e9
const WAY = { from: 1, to: 2 }
const GOALS: readonly Goal[] = ['bytes', 'traffic', 'replicas', 'aim for bytes', 'leaders']

/** Partitions with one replica. Unless they name a topic, each has its own. */
type Row = {
  readonly on: number
  readonly gb: number
  readonly count?: number
  readonly readMb?: number
  readonly topic?: string
}

function stateOf(rows: readonly Row[], freeGb: readonly number[] = []): ClusterState {
  const partitions = rows
    .flatMap((row) => Array.from({ length: row.count ?? 1 }, () => row))
    .map(({ on, gb, readMb = 0, topic }, partition): BalancedPartition => {
      const placed = { topic: topic ?? `t${partition}`, partition, replicas: [on], leader: on, isMoving: false }
      return { ...placed, bytes: gb * GB, traffic: { bytesIn: 0, bytesOut: readMb * 1e6, requests: 0 } }
    })
  const brokers = [1, 2].map((id) => ({ id, rack: null, freeBytes: (freeGb[id - 1] ?? 1000) * GB }))
  return { brokers, partitions }
}

/** The first partition moves from broker 1 to broker 2. */
const MOVES: readonly (readonly [breaks: string, readonly Row[], allowed: readonly Goal[]])[] = [
  [
    'nothing',
    [
      { on: 1, gb: 10, count: 11 },
      { on: 2, gb: 10, count: 9 },
    ],
    GOALS,
  ],
  [
    'the limit for bytes',
    [
      { on: 1, gb: 20 },
      { on: 1, gb: 8, count: 10 },
      { on: 2, gb: 10, count: 10 },
    ],
    ['bytes'],
  ],
  [
    'a major topic',
    [
      { on: 1, gb: 10, topic: 'a' },
      { on: 2, gb: 10, topic: 'a' },
      { on: 1, gb: 10, count: 10 },
      { on: 2, gb: 10, count: 8 },
    ],
    ['bytes'],
  ],
  [
    'the traffic',
    [
      { on: 1, gb: 10, readMb: 1 },
      { on: 2, gb: 10, readMb: 1 },
      { on: 1, gb: 10, count: 10 },
      { on: 2, gb: 10, count: 8 },
    ],
    ['bytes', 'traffic'],
  ],
  [
    'the limit for replicas',
    [
      { on: 1, gb: 10, count: 11 },
      { on: 2, gb: 5, count: 18 },
    ],
    ['bytes', 'replicas'],
  ],
  [
    'the aim for bytes',
    [
      { on: 1, gb: 8 },
      { on: 1, gb: 9.2, count: 10 },
      { on: 2, gb: 10, count: 10 },
    ],
    ['bytes', 'traffic', 'replicas', 'aim for bytes'],
  ],
]

for (const [breaks, rows, allowed] of MOVES)
  test(`a move that breaks ${breaks} may serve only: ${allowed.join(', ')}`, () => {
    const placement = new Placement(stateOf(rows))
    assert.deepEqual(
      GOALS.filter((goal) => placement.mayMove(0, WAY, goal)),
      allowed,
    )
  })

test('replicas that each fit on a nearly full disk are exchanged only if they fit together', () => {
  const rows = [
    { on: 1, gb: 4, count: 15 },
    { on: 2, gb: 12, count: 5 },
  ]
  for (let freeGb = 4; freeGb <= 24; freeGb++) {
    const state = stateOf(rows, [1000, freeGb])
    const { moves } = planBalance(state)
    assert.ok(moves.length > 0)
    const arriving = moves.filter(({ to }) => to[0] === 2).reduce((sum, { bytes }) => sum + bytes, 0)
    assert.ok(arriving <= freeGb * GB, `${arriving / GB} GB arrive, and ${freeGb} GB are free`)
  }
})

test('a busy replica is exchanged for an idle one, because its move alone would break the limit for bytes', () => {
  const { after } = planBalance(
    stateOf([
      { on: 1, gb: 50, count: 2, readMb: 1 },
      { on: 2, gb: 50, count: 2 },
    ]),
  )
  assert.deepEqual(
    after.map(({ bytes, bytesPerSecond }) => [bytes, bytesPerSecond]),
    [
      [100 * GB, 1e6],
      [100 * GB, 1e6],
    ],
  )
})

test('a broker gets its share of the bytes, although every move makes the traffic less even', () => {
  const { after } = planBalance(
    stateOf([
      { on: 1, gb: 10, count: 9, readMb: 1 },
      { on: 2, gb: 10, readMb: 9 },
    ]),
  )
  assert.deepEqual(
    after.map(({ bytes }) => bytes),
    [50 * GB, 50 * GB],
  )
})

test('nothing is copied for the traffic of a topic whose partitions do not divide by the brokers', () => {
  for (const [count, size] of [
    [6, 5],
    [12, 5],
    [8, 7],
    [10, 4],
  ] as const) {
    const brokers = Array.from({ length: size }, (_, at) => ({ id: at + 1, rack: null }))
    const partitions = Array.from({ length: count }, (_, partition): BalancedPartition => {
      const replicas = [0, 1, 2].map((at) => 1 + ((3 * partition + at) % size))
      const traffic = { bytesIn: 1e6, bytesOut: 2e6, requests: 5 }
      return { topic: 't', partition, replicas, leader: replicas[0]!, bytes: GB, traffic, isMoving: false }
    })
    const { moves } = planBalance({ brokers, partitions })
    assert.deepEqual(
      moves.filter(({ bytes }) => bytes > 0),
      [],
      `${count} partitions on ${size} brokers`,
    )
    assert.deepEqual(planBalance(afterMoves({ brokers, partitions }, moves)).moves, [])
  }
})
