import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Goal } from './goals.ts'
import { Placement } from './placement.ts'
import { smallCluster } from './testing/small-clusters.ts'
import type { TopicFilter } from './topic-shares.ts'

const WAY = { from: 1, to: 2 }
const placementOf = (rows: string, brokers = '12') => new Placement(smallCluster(brokers, rows))

test("a topic's replicas and leaders are counted on each broker, also after a move", () => {
  const placement = placementOf('2x 13 a, 31 a, 2 b', '123')
  placement.move(0, WAY, { goal: 'bytes' })
  const { replicas, leaders } = placement.topicOf(0)
  assert.deepEqual(
    [1, 2, 3].map((id) => `${replicas.on(id)} ${leaders.on(id)}`),
    ['2 1', '1 1', '3 1'],
  )
})

/** Broker 2 is overloaded, and the first partition is small and light. */
const LIGHT = '1 0GB 0.05MB/s, 2 0GB, 10x 1 1MB/s, 10x 2 2MB/s, 1 0GB'

/** The first partition moves from broker 1 to broker 2. */
const MOVES: readonly (readonly [rule: string, rows: string, Goal, isAllowed: boolean])[] = [
  ['a light load holds up a move for the aim for bytes', LIGHT, 'aim for bytes', false],
  ['a light load holds up no move for a count', LIGHT, 'replicas', true],
  ['a heavy load holds up a move for a count', '1 0GB 1MB/s, 1 1MB/s, 2 3MB/s', 'replicas', false],
  ['the bytes of a small partition do not count', '1 0.01GB, 1, 2 2GB', 'replicas', true],
  ['the bytes of a large partition count', '1 0.5GB, 1, 2 2GB', 'replicas', false],
  ['a broker may lose its last replica of a minor topic', '1 a 0GB, 2 a 0GB, 2x 1, 2 2GB', 'replicas', true],
  ['the move of a leader must keep the leaders even', '13 0GB, 2 0GB, 31 0GB', 'leaders of a topic', false],
  ['a leader may move to a broker that leads too few', '13 0GB, 1 0GB, 31 0GB', 'leaders of a topic', true],
  ['the move of a follower does not change the leaders', '31 0GB, 2 0GB, 13 0GB', 'leaders of a topic', true],
  ['a pinned partition stays', '1 pinned, 1', 'bytes', false],
]

for (const [rule, rows, goal, isAllowed] of MOVES)
  test(rule, () => assert.equal(placementOf(rows, rows.includes('31') ? '123' : '12').mayMove(0, WAY, goal), isAllowed))

/** The first partition on broker 1 is exchanged for the second, which is on broker 2. */
const EXCHANGES: readonly (readonly [rule: string, rows: string, Goal, isAllowed: boolean])[] = [
  ['a light load holds up no exchange', LIGHT, 'aim for bytes', true],
  ['an exchange shifts only the difference of bytes and loads', '1 5MB/s, 2 5MB/s', 'leaders of a topic', true],
  ['an exchange must keep the bytes even', '1 2GB, 2, 2', 'replicas', false],
  ['an exchange must keep the loads even', '1, 2 1MB/s, 1 1MB/s', 'replicas', false],
  ['an exchange within a topic keeps its shares', '1 a, 2 a', 'replicas', true],
  ['an exchange must keep the share of the given topic', '1 a, 2 b, 2 a, 1', 'replicas', false],
  ['an exchange must keep the share of the taken topic', '1 a, 2 b, 1 b, 2', 'replicas', false],
]

for (const [rule, rows, goal, isAllowed] of EXCHANGES)
  test(rule, () => assert.equal(placementOf(rows).mayExchange({ ...WAY, given: [0], taken: 1 }, goal), isAllowed))

test('of similar replicas, that of the least even topic moves, unless the filter rejects it', () => {
  const placement = placementOf('1 a, 3x 1 b, 2x 1 c')
  const best = (options: { filter?: TopicFilter }) =>
    placement.bestForTopics(placement.heldBy(1), WAY, { goal: 'bytes', ...options })
  assert.equal(best({}), 1)
  assert.equal(best({ filter: (topic) => topic !== placement.topics.get('b') }), 4)
  assert.equal(best({ filter: () => false }), null)
})
