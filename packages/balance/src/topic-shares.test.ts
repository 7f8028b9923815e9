/** Checks that a growth spreads each major topic, and not only the totals. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancedPartition, ClusterState } from './cluster-state.ts'
import { evenPlacement } from './continuous/aims.ts'
import { planBalance } from './plan.ts'
import { afterMoves } from './testing/generated-clusters.ts'
import { leastBytes } from './testing/mixed-topics.ts'
import { smallCluster } from './testing/small-clusters.ts'
import { Shares, topicsOf } from './topic-shares.ts'
import { unevenness, unevenTopic } from './unevenness.ts'

const GB = 1e9
const SIZES = { clicks: 8 * GB, orders: 2 * GB, payments: GB }

/** Three topics of 12 partitions. `place` returns the replicas of a partition of the topic at this position. */
function stateOf(size: number, place: (partition: number, topic: number) => number[]): ClusterState {
  const partitions = Object.entries(SIZES).flatMap(([topic, bytes], at) =>
    Array.from({ length: 12 }, (_, partition): BalancedPartition => {
      const replicas = place(partition, at)
      return { topic, partition, replicas, leader: replicas[0]!, bytes, isMoving: false }
    }),
  )
  return { brokers: Array.from({ length: size }, (_, at) => ({ id: at + 1, rack: null })), partitions }
}

const rotated = (first: number, size: number): number[] => [0, 1, 2].map((at) => 1 + ((first + at) % size))

/** Each topic's replicas and leaders on each broker. */
function countsOf({ brokers, partitions }: ClusterState) {
  return Array.from(
    Map.groupBy(partitions, ({ topic }) => topic),
    ([topic, own]) => ({
      topic,
      replicas: brokers.map(({ id }) => own.filter(({ replicas }) => replicas.includes(id)).length),
      leaders: brokers.map(({ id }) => own.filter(({ leader }) => leader === id).length),
    }),
  )
}

for (const [old, size] of [
  [3, 4],
  [3, 5],
  [3, 6],
  [4, 5],
  [4, 6],
  [5, 6],
  [6, 8],
  [3, 9],
] as const)
  test(`from ${old} brokers to ${size}, each gets between half and twice its share of each topic, for no more bytes`, () => {
    const state = stateOf(size, (partition) => rotated(partition, old))
    const { moves } = planBalance(state)
    for (const { topic, replicas, leaders } of countsOf(afterMoves(state, moves))) {
      assert.ok(
        replicas.every((count) => count >= 18 / size && count <= 72 / size),
        `${topic}: replicas ${replicas}`,
      )
      assert.ok(
        leaders.every((count) => count >= 6 / size && count <= 24 / size),
        `${topic}: leaders ${leaders}`,
      )
    }
    assert.ok(moves.reduce((sum, { bytes }) => sum + bytes, 0) <= 1.1 * leastBytes(state))
  })

test('if each broker leads one whole topic, the leaders are spread without a copy', () => {
  const state = stateOf(3, (_, topic) => rotated(topic, 3))
  const { moves } = planBalance(state)
  assert.ok(moves.every(({ bytes }) => bytes === 0))
  for (const { leaders } of countsOf(afterMoves(state, moves))) assert.deepEqual(leaders, [4, 4, 4])
})

test('leaders within half and twice their share stay, if nothing else moves', () => {
  const state = stateOf(3, (partition, topic) => rotated(topic + (partition < 6 ? 0 : 1 + (partition % 2)), 3))
  assert.deepEqual(planBalance(state).moves, [])
})

test("the first half of the balancer's plan already gives the new broker a part of each topic", () => {
  const state = stateOf(4, (partition) => rotated(partition, 3))
  const moves = evenPlacement(state, unevenness(state, { isAfterJoin: true }))
  for (const { topic, replicas } of countsOf(afterMoves(state, moves.slice(0, moves.length / 2))))
    assert.ok(replicas[3]! >= 2, `${topic}: ${replicas}`)
})

test('a broker without a replica of a major topic is named, unless it is cordoned', () => {
  const state = stateOf(4, (partition, topic) => rotated(partition, topic === 1 ? 3 : 4))
  assert.equal(unevenTopic(state), 'broker 4 has no replica of topic "orders"')
  assert.equal(unevenTopic({ ...state, brokers: state.brokers.with(3, { id: 4, rack: null, freeBytes: -1 }) }), null)
  assert.equal(unevenTopic(stateOf(4, (partition) => rotated(partition, 4))), null)
})

test('a broker is short under half of its share, and crowded over twice its share', () => {
  for (const [counts, change, expected] of [
    [[1, 3, 2], 0, 'fine'],
    [[1, 4, 2], 0, 'short'],
    [[1, 3, 2], -1, 'short'],
    [[0, 2, 1], 0, 'short'],
    [[0, 1, 1], 0, 'fine'],
    [[4, 1, 1], 0, 'fine'],
    [[4, 1, 1], 1, 'crowded'],
    [[1, 0, 0], 0, 'fine'],
    [[2, 0, 0], 0, 'crowded'],
  ] as const) {
    const shares = new Shares(3)
    for (const [id, count] of counts.entries()) shares.add(id, count)
    const found = shares.isShort(0, change) ? 'short' : shares.isCrowded(0, change) ? 'crowded' : 'fine'
    assert.equal(found, expected, `${counts} ${change}`)
    assert.equal(shares.surplus({ from: 0, to: 1 }), counts[0] - counts[1])
  }
})

test('a topic is major from a twentieth of the stored bytes, and none is in an empty cluster', () => {
  const majorsOf = (rows: string) =>
    Array.from(topicsOf(smallCluster('12', rows).partitions, 2)).flatMap(([name, { isMajor, indexes }]) =>
      isMajor ? `${name} ${indexes}` : [],
    )
  assert.deepEqual(majorsOf('12 a 2GB, 1 b 4GB, 1 c 91GB, 1 a'), ['a 0,3', 'c 2'])
  assert.deepEqual(majorsOf('1 a 0GB'), [])
})
