/**
 * Generated clusters have topics of mixed sizes, whose traffic follows the time of day. Most of them have just grown. The
 * planner and the balancer must spread the topics, copy little more than the least, and then come to rest.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { type ClusterState, keyOf } from '../cluster-state.ts'
import { type Move, planBalance } from '../plan.ts'
import { runDays } from '../testing/balancer-days.ts'
import { afterMoves } from '../testing/generated-clusters.ts'
import { leastBytes, mixedCluster, skippedTopics } from '../testing/mixed-topics.ts'
import { withTraffic } from '../traffic.ts'

interface Growth {
  readonly hasSkipped: boolean
  /** The copied bytes as a multiple of the least. */
  readonly cost: number
}

function growthOf(before: ClusterState, { state, moves }: { state: ClusterState; moves: readonly Move[] }): Growth {
  const copiedBytes = moves.reduce((sum, { bytes }) => sum + bytes, 0)
  return { hasSkipped: skippedTopics(state).length > 0, cost: copiedBytes / leastBytes(before) }
}

/** Shares say little about a few clusters, such as one that is replayed. */
function assertGrowths(t: TestContext, growths: readonly Growth[]): void {
  const spread = growths.filter(({ hasSkipped }) => !hasSkipped).length
  const cheap = growths.filter(({ cost }) => cost <= 1.15).length
  const text = `of ${growths.length} growths, ${spread} spread each major topic, and ${cheap} copied at most 1.15 times the least`
  t.diagnostic(text)
  if (growths.length >= 60) assert.ok(spread >= 0.95 * growths.length && cheap >= 0.9 * growths.length, text)
}

for (const isBusy of [false, true])
  test(`one plan for a ${isBusy ? 'busy' : 'quiet'} cluster that has grown spreads each major topic, and copies little`, async (t) => {
    const growths: Growth[] = []
    await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 1000 : 100 }, (seed) => {
      const cluster = mixedCluster(seed, { hasGrown: true })
      const before = isBusy ? withTraffic(cluster.state, cluster.trafficAt(10)) : cluster.state
      const { moves } = planBalance(before)
      growths.push(growthOf(before, { state: afterMoves(before, moves), moves }))
    })
    assertGrowths(t, growths)
  })

test('under traffic that changes with the time of day, the balancer copies nothing after its third day', async (t) => {
  const growths: Growth[] = []
  await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 200 : 12 }, (seed) => {
    const hasGrown = seed % 4 !== 0
    const cluster = mixedCluster(seed, { hasGrown })
    const days = { count: 6, startHour: (7 * seed) % 24, movingMinutes: seed % 2 === 0 ? 6 : 1, idleMinutes: 50 }
    const { state, copies } = runDays(cluster, days)
    assert.deepEqual(copies.slice(3).flat(), [])
    if (hasGrown) growths.push(growthOf(cluster.state, { state, moves: copies.flat() }))
  })
  assertGrowths(t, growths)
})

test('one topic with traffic by day only, whose partitions do not divide by the brokers, is never copied', () => {
  const brokers = [1, 2, 3, 4, 5].map((id) => ({ id, rack: null }))
  const partitions = Array.from({ length: 12 }, (_, partition) => {
    const replicas = [0, 1, 2].map((at) => 1 + ((3 * partition + at) % 5))
    return { topic: 't', partition, replicas, leader: replicas[0]!, bytes: 50e9, isMoving: false }
  })
  const busy = new Map(
    partitions.map(({ partition }) => [`t-${partition}`, { bytesIn: 1e6, bytesOut: 2e6, requests: 5 }]),
  )
  const trafficAt = (hour: number) => (hour >= 8 && hour < 20 ? busy : new Map())
  const days = { count: 3, startHour: 9, movingMinutes: 1, idleMinutes: 30 }
  assert.deepEqual(runDays({ state: { brokers, partitions }, trafficAt }, days).copies.flat(), [])
})

test('noise in the traffic causes no later copies, although a few large partitions keep the load uneven', () => {
  const random = seededRandom(1)
  const brokers = Array.from({ length: 9 }, (_, at) => ({ id: at + 1, rack: null }))
  const partitions = Array.from({ length: 24 }, (_, at) => {
    const replicas = [0, 1, 2].map((next) => 1 + ((at + next) % 6))
    const topic = at < 12 ? 'small' : 'large'
    const bytes = Math.round((at < 12 ? 35e9 : 110e9) * (0.9 + 0.2 * random.float()))
    return { topic, partition: at % 12, replicas, leader: replicas[0]!, bytes, isMoving: false }
  })
  const trafficAt = () =>
    new Map(
      partitions.map((one) => {
        const bytesIn = (one.bytes / (one.topic === 'large' ? 14_000 : 50_000)) * (0.75 + 0.5 * random.float())
        return [keyOf(one), { bytesIn, bytesOut: 2 * bytesIn, requests: 5 }]
      }),
    )
  const days = { count: 6, startHour: 0, movingMinutes: 1, idleMinutes: 55 }
  assert.deepEqual(runDays({ state: { brokers, partitions }, trafficAt }, days).copies.slice(3).flat(), [])
})

test('a new broker gets replicas although the traffic suggests other leaders after each round of them', () => {
  const brokers = [1, 2, 3, 4].map((id) => ({ id, rack: null }))
  const partitions = Array.from({ length: 18 }, (_, partition) => {
    const replicas = [0, 1, 2].map((at) => 1 + ((partition + at) % 3))
    return { topic: 't', partition, replicas, leader: replicas[0]!, bytes: 1e9, isMoving: false }
  })
  const state = { brokers, partitions }
  const random = seededRandom(1)
  const trafficAt = () =>
    new Map(partitions.map((one) => [keyOf(one), { bytesIn: 0, bytesOut: 1e7 * random.float() ** 4, requests: 0 }]))
  const { copies } = runDays({ state, trafficAt }, { count: 1, startHour: 0, movingMinutes: 10, idleMinutes: 55 })
  assert.ok(copies.flat().some(({ to }) => to.includes(4)))
})
