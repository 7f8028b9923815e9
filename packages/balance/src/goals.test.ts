import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancedPartition, ClusterState } from './cluster-state.ts'
import { byteRangeOf, type Goal, keepsRanks, type Shift } from './goals.ts'
import { Placement } from './placement.ts'
import { planBalance } from './plan.ts'
import { afterMoves } from './testing/generated-clusters.ts'
import { smallCluster } from './testing/small-clusters.ts'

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

const RANKED: readonly Goal[] = [
  'bytes',
  'topics',
  'traffic',
  'aim for bytes',
  'aim for replicas',
  'leaders',
  'leaders of a topic',
]

/** The highest goal that may not make this shift. */
function vetoed(placement: Placement, shift: Partial<Shift>): Goal | undefined {
  return RANKED.find((goal) => !keepsRanks(placement, { goal, shift: { ...WAY, ...shift } }))
}

test('a shift between even brokers is vetoed just beyond each tolerance, in either direction', () => {
  const placement = new Placement(smallCluster('12', '100x 1 1MB/s, 100x 2 1MB/s'))
  for (const [measure, amount, goal] of [
    ['bytes', 5 * GB, undefined],
    ['bytes', 6 * GB, 'aim for replicas'],
    ['bytes', 10 * GB, 'aim for replicas'],
    ['bytes', 11 * GB, 'topics'],
    ['load', 10e6, undefined],
    ['load', 11e6, 'aim for bytes'],
    ['replicas', 5, undefined],
    ['replicas', 6, 'leaders'],
    ['replicas', 20, 'leaders'],
    ['replicas', 21, 'traffic'],
    ['leaders', 5, undefined],
    ['leaders', 6, 'leaders of a topic'],
  ] as const)
    for (const sign of [1, -1])
      assert.equal(vetoed(placement, { [measure]: sign * amount }), goal, `${sign * amount} ${measure}`)
})

test('brokers beyond the tolerance of a count may trade, unless they end further from it', () => {
  const placement = new Placement(smallCluster('1234', '115x 1, 105x 2, 95x 3, 85x 4'))
  for (const [from, to, leaders, isAllowed] of [
    [1, 4, 30, true],
    [1, 4, 31, false],
    [1, 2, 5, true],
    [3, 4, 5, true],
    [2, 1, 1, false],
    [4, 3, 1, false],
    [2, 3, 10, true],
  ] as const)
    assert.equal(vetoed(placement, { from, to, leaders }) === undefined, isAllowed, `${leaders} from ${from} to ${to}`)
})

test('the broker that loses replicas of a major topic must keep half of its share', () => {
  const placement = new Placement(smallCluster('12', '2x 1 a, 6x 2 a, 4x 1 b'))
  const goalsFor = (topic: string, counts: readonly number[]) =>
    counts.map((count) => vetoed(placement, { topics: [{ replicas: placement.topics.get(topic)!.replicas, count }] }))
  assert.deepEqual(goalsFor('a', [1, -4, -5]), ['traffic', undefined, 'traffic'])
  assert.deepEqual(goalsFor('b', [0, 3, 4]), [undefined, undefined, 'traffic'])
})

test('bytes may shift as far as both brokers stay within the tolerance, or no further beyond it', () => {
  const placement = new Placement(smallCluster('123', '1 140GB, 2 60GB, 3 100GB'))
  for (const [from, to, least, most] of [
    [1, 2, 0, 65],
    [2, 1, -65, 0],
    [1, 3, 0, 25],
    [3, 1, -25, 0],
    [3, 2, 0, 25],
    [2, 3, -25, 0],
  ] as const)
    assert.deepEqual(byteRangeOf(placement, { from, to, tolerance: 0.25 }), { least: least * GB, most: most * GB })
})
