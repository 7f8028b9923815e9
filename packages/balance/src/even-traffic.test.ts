import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import type { BalancedPartition, ClusterState } from './cluster-state.ts'
import { type BalancePlan, planBalance } from './plan.ts'

const MB = 1e6

type Row = { replicas: number[]; bytesIn?: number; bytesOut?: number; requests?: number; bytes?: number }

function stateOf(brokers: number, rows: readonly Row[]): ClusterState {
  return {
    brokers: Array.from({ length: brokers }, (_, i) => ({ id: i + 1, rack: null })),
    partitions: rows.map(({ replicas, bytes = 100 * MB, ...traffic }, partition): BalancedPartition => {
      const placed = { topic: 't', partition, replicas, leader: replicas[0]!, bytes, isMoving: false }
      return { ...placed, traffic: { bytesIn: 0, bytesOut: 0, requests: 0, ...traffic } }
    }),
  }
}

function after(state: ClusterState, { moves }: BalancePlan): ClusterState {
  const partitions = state.partitions.map((one) => {
    const replicas = moves.find(({ partition }) => partition === one.partition)?.to ?? one.replicas
    return { ...one, replicas, leader: replicas[0]! }
  })
  return { ...state, partitions }
}

const copied = ({ moves }: BalancePlan): number => moves.reduce((sum, { bytes }) => sum + bytes, 0)
const rotated = (first: number): number[] => [0, 1, 2].map((i) => ((first + i) % 3) + 1)
/** Nine partitions with even bytes and leaders. Broker 1 leads the three that have this traffic. */
const skewed = (traffic: Partial<Row>): ClusterState =>
  stateOf(
    3,
    Array.from({ length: 9 }, (_, i) => ({ replicas: rotated(i), ...(i % 3 === 0 && traffic) })),
  )

for (const traffic of [{ bytesIn: MB }, { bytesOut: MB }, { bytesIn: 1000, requests: 1000 }]) {
  test(`leadership alone spreads ${JSON.stringify(traffic)}, and the leader counts stay even`, () => {
    const state = skewed(traffic)
    const plan = planBalance(state)
    const total = plan.before[0]!.bytesPerSecond
    assert.deepEqual(
      plan.after.map(({ bytesPerSecond, leaders }) => [bytesPerSecond, leaders]),
      Array.from({ length: 3 }, () => [total / 3, 3]),
    )
    assert.equal(copied(plan), 0)
    assert.deepEqual(planBalance(after(state, plan)).moves, [])
  })
}

test('a trickle of traffic moves nothing', () => {
  assert.deepEqual(planBalance(skewed({ bytesIn: 2000, requests: 1 })).moves, [])
})

test('a single busy partition stays where it is', () => {
  const rows = [0, 1, 2].map((i) => ({ replicas: rotated(i), bytesIn: i === 0 ? 50 * MB : 0 }))
  assert.deepEqual(planBalance(stateOf(3, rows)).moves, [])
})

test('replicas are copied if no other replica can lead, and the bytes stay even', () => {
  const rows = Array.from({ length: 9 }, (_, i) => ({ replicas: [(i % 3) + 1], bytesIn: i % 3 === 0 ? MB : 0 }))
  assert.deepEqual(
    planBalance(stateOf(3, rows)).after.map(({ bytesPerSecond, replicas }) => [bytesPerSecond, replicas]),
    Array.from({ length: 3 }, () => [MB, 3]),
  )
})

test('a cordoned broker gets no leadership', () => {
  const state = skewed({ bytesIn: MB })
  const brokers = state.brokers.map((one) => (one.id === 3 ? { ...one, freeBytes: -1 } : one))
  const { moves } = planBalance({ ...state, brokers })
  assert.ok(moves.length > 0 && moves.every(({ to }) => to[0] !== 3))
})

test('a cluster that doubles under skewed traffic gets even loads and bytes, and then needs no further move', () => {
  for (let seed = 0; seed < 20; seed++) {
    const random = seededRandom(seed)
    const rows = Array.from({ length: 120 }, (_, i) => {
      const bytesIn = MB * random.float() ** 4
      return { replicas: rotated(i), bytesIn, bytesOut: 2 * bytesIn, bytes: (50 + random.below(100)) * MB }
    })
    const state = stateOf(6, rows)
    const plan = planBalance(state)
    const moved = after(state, plan)
    const loads = state.brokers.map(({ id }) =>
      moved.partitions
        .filter(({ replicas }) => replicas.includes(id))
        .reduce((sum, { leader, traffic }) => sum + traffic!.bytesIn * (leader === id ? 5 : 1), 0),
    )
    // Nothing is copied for a broker that has too little load, so about one cluster in fifty has one just below 90 %.
    for (const [values, leastShare] of [
      [loads, 0.885],
      [plan.after.map(({ bytes }) => bytes), 0.899],
    ] as const) {
      const mean = values.reduce((sum, value) => sum + value) / values.length
      assert.ok(
        values.every((value) => value >= leastShare * mean && value <= 1.101 * mean),
        `seed ${seed}: ${values}`,
      )
    }
    const stored = plan.before.reduce((sum, { bytes }) => sum + bytes, 0)
    assert.ok(copied(plan) <= 0.55 * stored, `seed ${seed} copies ${copied(plan) / stored} of the bytes`)
    assert.deepEqual(planBalance(moved).moves, [], `seed ${seed}`)
  }
})
