/** Judges the planner only by its results: on generated clusters, and on small ones against an exhaustive search. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import type { BalancedPartition, ClusterState } from './cluster-state.ts'
import { type BrokerLoad, planBalance } from './plan.ts'
import { afterMoves, generatedCluster } from './testing/generated-clusters.ts'

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
const meanOf = (values: readonly number[]): number => sum(values) / values.length

/** The distance of the furthest value from the mean. */
function distanceOf(values: readonly number[]): number {
  const mean = meanOf(values)
  return Math.max(...values.map((value) => Math.abs(value - mean)))
}

/** The replicas that are left after the worst loss of a rack. */
function survivors({ brokers }: ClusterState, replicas: readonly number[]): number {
  const racks = Map.groupBy(replicas, (id) => brokers[id - 1]!.rack ?? id)
  return replicas.length - Math.max(...racks.values().map(({ length }) => length))
}

function assertEvenCounts(loads: readonly BrokerLoad[]): void {
  for (const measure of ['replicas', 'leaders'] as const) {
    const counts = loads.map((load) => load[measure])
    assert.ok(distanceOf(counts) <= meanOf(counts) / 5, `${measure}: ${counts}`)
  }
}

/** Returns a move within a rack that would even out the replica counts, and leave the bytes within a tenth of the mean. */
function missedMove({ partitions }: ClusterState, loads: readonly BrokerLoad[]): string | undefined {
  const mean = meanOf(loads.map(({ replicas }) => replicas))
  const meanBytes = meanOf(loads.map(({ bytes }) => bytes))
  const pairs = loads
    .filter(({ replicas }) => replicas > mean)
    .flatMap((from) => loads.filter((to) => to.replicas < mean && to.rack === from.rack).map((to) => ({ from, to })))
    .filter(({ from, to }) => from.replicas > 1.2 * mean || to.replicas < 0.8 * mean)
  for (const { from, to } of pairs) {
    const bytesMax = Math.min(from.bytes - 0.9 * meanBytes, 1.1 * meanBytes - to.bytes)
    const isMovable = ({ replicas, bytes }: BalancedPartition): boolean =>
      replicas.includes(from.broker) && !replicas.includes(to.broker) && bytes <= bytesMax
    if (partitions.some(isMovable)) return `from broker ${from.broker} to ${to.broker}`
  }
  return undefined
}

test('one plan evens out a grown cluster, weakens no partition, overfills no disk, and leaves nothing to plan', async () => {
  await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 1000 : 20 }, (seed) => {
    const { state, sizes, hasTraffic, isUnconstrained } = generatedCluster(seed)
    const { moves, after } = planBalance(state)
    for (const { from, to } of moves) assert.ok(survivors(state, to) >= survivors(state, from), `${from} -> ${to}`)
    const result = afterMoves(state, moves)
    assert.ok(result.brokers.every(({ freeBytes = 0 }) => freeBytes >= 0))
    if (isUnconstrained && !hasTraffic) {
      const bytes = after.map((load) => load.bytes)
      const largest = Math.max(...state.partitions.map((one) => one.bytes))
      assert.ok(distanceOf(bytes) <= Math.max(meanOf(bytes) / 10, largest), `bytes: ${bytes}`)
      // With two sizes, no partition is small, so the bytes can prevent even counts.
      const counts = after.map(({ replicas }) => replicas)
      if (sizes === 'two sizes' && distanceOf(counts) > meanOf(counts) / 5)
        assert.equal(missedMove(result, after), undefined)
      else assertEvenCounts(after)
    }
    assert.deepEqual(planBalance(result).moves, [])
  })
})

test('7 large partitions and 120 nearly empty ones spread evenly over four brokers, and then over six', () => {
  for (const smallBytes of [0, 100, 100_000, 500_000, 2e6, 1e7]) {
    const partitions = Array.from({ length: 127 }, (_, partition): BalancedPartition => {
      const replicas = [0, 1, 2].map((step) => 1 + ((partition + step) % 3))
      return {
        topic: 't',
        partition,
        replicas,
        leader: replicas[0]!,
        bytes: partition < 7 ? 1e8 : smallBytes,
        isMoving: false,
      }
    })
    let state: ClusterState = { brokers: [], partitions }
    for (const length of [4, 6]) {
      state = { ...state, brokers: Array.from({ length }, (_, at) => ({ id: at + 1, rack: null })) }
      const { moves, after } = planBalance(state)
      assertEvenCounts(after)
      // The large partitions alone leave a broker a seventh from the mean.
      const bytes = after.map((load) => load.bytes)
      assert.ok(distanceOf(bytes) <= 0.15 * meanOf(bytes), `${smallBytes}: ${bytes}`)
      state = afterMoves(state, moves)
    }
  }
})

test('brokers that lead a hot partition still get their share of the followers of small, busy ones', () => {
  const partitions = Array.from({ length: 62 }, (_, partition): BalancedPartition => {
    const replicas = [0, 1, 2].map((step) => 1 + ((partition + step) % 3))
    const rate = partition < 2 ? 4e6 : 1e3
    const traffic = { bytesIn: rate, bytesOut: rate, requests: 30 }
    return { topic: 't', partition, replicas, leader: replicas[0]!, bytes: 1000 * rate, traffic, isMoving: false }
  })
  const { after } = planBalance({ brokers: [1, 2, 3, 4, 5, 6].map((id) => ({ id, rack: null })), partitions })
  const counts = after.map(({ replicas }) => replicas)
  assert.ok(distanceOf(counts) <= meanOf(counts) / 5, `${counts}`)
})

const PAIRS = [
  [1, 2],
  [1, 3],
  [2, 3],
  [1, 4],
  [2, 4],
  [3, 4],
] as const

/** Tries every placement on four brokers, and returns the fewest bytes to copy for one that is as even as `reached`. */
function fewestBytes(partitions: readonly BalancedPartition[], reached: readonly BrokerLoad[]): number {
  const bytes = [0, 0, 0, 0]
  const counts = [0, 0, 0, 0]
  const bytesMax = distanceOf(reached.map((load) => load.bytes))
  const countMax = distanceOf(reached.map((load) => load.replicas))
  let fewest = Number.POSITIVE_INFINITY
  const place = (index: number, copied: number): void => {
    if (copied >= fewest) return
    const one = partitions[index]
    if (one === undefined) {
      if (distanceOf(bytes) <= bytesMax && distanceOf(counts) <= countMax) fewest = copied
      return
    }
    const add = (pair: readonly number[], sign: number): void => {
      for (const id of pair) {
        bytes[id - 1]! += sign * one.bytes
        counts[id - 1]! += sign
      }
    }
    for (const pair of PAIRS) {
      add(pair, 1)
      place(index + 1, copied + one.bytes * pair.filter((id) => !one.replicas.includes(id)).length)
      add(pair, -1)
    }
  }
  place(0, 0)
  return fewest
}

test('a plan copies little more than the least that an equally even result needs', (t) => {
  const cases = Array.from({ length: IS_NIGHTLY ? 100 : 20 }, (_, seed) => {
    const random = seededRandom(`small ${seed}`)
    const partitions = Array.from({ length: 8 }, (_, partition): BalancedPartition => {
      const replicas = PAIRS[partition % 3]!
      const bytes = 1 + Math.floor(1000 * random.float() ** 2)
      return { topic: 't', partition, replicas, leader: replicas[0], bytes, isMoving: false }
    })
    const { moves, after } = planBalance({ brokers: [1, 2, 3, 4].map((id) => ({ id, rack: null })), partitions })
    return { copied: sum(moves.map(({ bytes }) => bytes)), least: fewestBytes(partitions, after) }
  })
  const overall = sum(cases.map(({ copied }) => copied)) / sum(cases.map(({ least }) => least))
  const worst = Math.max(...cases.map(({ copied, least }) => copied / least))
  t.diagnostic(`copied ${overall.toFixed(2)} times the optimum, and at most ${worst.toFixed(2)} times`)
  assert.ok(overall <= 1.25 && worst <= 2.5, `${overall}, at most ${worst}`)
})
