import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { type Connection, type ConnectionHandlers, MemoryNetwork, type Network } from '@ottla/base/network'
import type { Timers } from '@ottla/base/time'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { emptyImage } from '@ottla/metadata'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { assignOffset } from '@ottla/protocol/records'
import { testBatch } from '@ottla/storage/testing/log-fixture.ts'
import { brokerConfig } from '../../testing/broker-fixture.ts'
import { broker, FetchFixture, TOPIC_ID } from '../../testing/fetch-fixture.ts'
import { LIVE_SESSION } from '../../testing/no-cluster.ts'
import { LEADER } from '../../testing/partition-fixture.ts'
import { ReplicationQuota } from '../throttle/replication-quota.ts'
import {
  CHECKS_PER_SESSION,
  type FollowedLeader,
  type LivenessChange,
  ReplicaFetchers,
  UnresponsiveLeaderWatch,
} from './replica-fetchers.ts'

/** The network's bandwidth. Small responses are not limited. */
const BYTES_PER_SECOND = 10_000

function slow(network: Network, timers: Timers): Network {
  return {
    listen: (options) => network.listen(options),
    connect: async (to) => slowed(await network.connect(to), timers),
  }
}

function slowed(connection: Connection, timers: Timers): Connection {
  let handlers: ConnectionHandlers
  let onItsWay = Buffer.alloc(0)
  const arrive = (): void => {
    const bytes = onItsWay.subarray(0, BYTES_PER_SECOND)
    onItsWay = onItsWay.subarray(bytes.length)
    handlers.onData(bytes)
    if (onItsWay.length > 0) timers.after(1000, arrive)
  }
  const onData = (bytes: Buffer): void => {
    const isFirst = onItsWay.length === 0
    onItsWay = Buffer.concat([onItsWay, bytes])
    if (isFirst) arrive()
  }
  return Object.defineProperty(connection, 'handlers', {
    get: () => ({ onData, onClose: (error: Error | null) => handlers.onClose(error) }),
    set: (given: ConnectionHandlers) => {
      handlers = given
    },
  })
}

/** Builds a fetch response with the pending records, and clears them so that they are sent only once. */
function withRecords(state: { records: Buffer | null }) {
  const row = { partitionIndex: 0, errorCode: 0, highWatermark: 0, logStartOffset: 0, abortedTransactions: null }
  const partitions = [{ ...row, records: state.records }]
  state.records = null
  return { sessionId: 7, responses: [{ topic: '', topicId: TOPIC_ID, partitions }] }
}

/**
 * Creates the fetchers of broker 1, which follows one partition led by broker 2, and records their reports on the
 * leader's liveness.
 */
async function fixture(settings: { readonly [name: string]: string }) {
  const image = { ...LEADER, replicas: [1, 2], isr: [1, 2], leader: 2 }
  const { partition, log } = await FetchFixture.open({ image })
  const { time, logger } = log
  const network = new MemoryNetwork({ timers: time })
  const leader = await FakeBroker.start(network.join('b2'), 9092)
  const state = { fetches: 0, answers: true, transferMs: 0, records: null as Buffer | null }
  leader.on(Fetch, async ({ maxWaitMs }) => {
    state.fetches++
    if (!state.answers) return null
    if (state.records !== null) return withRecords(state)
    await time.sleep(maxWaitMs + state.transferMs)
    return { sessionId: 7, responses: [] }
  })
  const reported: string[] = []
  const config = brokerConfig(settings)
  const fetchers = new ReplicaFetchers({
    brokerId: 1,
    session: LIVE_SESSION,
    config: () => config,
    image: () => ({ ...emptyImage, brokers: new Map([[2, broker(2)]]) }),
    onRefused: () => {},
    onUnresponsive: (id) => void reported.push(`${id} is silent`),
    onResponsive: (id) => void reported.push(`${id} is heard`),
    network: slow(network.join('b1'), time),
    clock: time,
    timers: time,
    random: seededRandom(1),
    logger,
    quota: new ReplicationQuota(),
  })
  fetchers.update(partition)
  return {
    time,
    state,
    reported,
    partition,
    async [Symbol.asyncDispose]() {
      const disposed = fetchers[Symbol.asyncDispose]()
      await time.run(1)
      await disposed
    },
  }
}

test('polls an idle leader every second and does not report it as unresponsive, regardless of the maximum fetch wait', async () => {
  await using w = await fixture({ 'replica.fetch.wait.max.ms': '20000' })
  await w.time.run(30_000)
  assert.deepEqual(w.reported, [])
  assert.ok(w.state.fetches >= 30, `${w.state.fetches} fetches in thirty seconds`)
})

test('an unresponsive leader is reported as recovered as soon as it responds', async () => {
  for (const [sessionMs, transferMs] of [
    [3000, 0],
    [9000, 2000],
  ] as const) {
    await using w = await fixture({ 'broker.session.timeout.ms': `${sessionMs}` })
    w.state.answers = false
    await w.time.run(2 * sessionMs)
    assert.equal(w.reported.at(-1), '2 is silent')
    Object.assign(w.state, { answers: true, transferMs })
    await w.time.run(2 * sessionMs)
    assert.equal(w.reported.at(-1), '2 is heard', `${sessionMs}`)
  }
})

test('does not report a leader as unresponsive while a large response is being received', async () => {
  await using w = await fixture({})
  const records = testBatch({ valueBytes: 20 * BYTES_PER_SECOND })
  assignOffset(records, 0, 0, 0)
  w.state.records = records
  await w.time.run(25_000)
  assert.deepEqual([w.reported, w.partition.logEndOffset], [[], 1])
})

const NOTHING: LivenessChange = { unresponsive: [], stuck: [], recovered: [] }
const leader = (responseCount: number, count = 1): ReadonlyMap<number, FollowedLeader> =>
  new Map([[1, { responseCount, count }]])

function runChecks(watch: UnresponsiveLeaderWatch, count: number, responseCount = 0): LivenessChange[] {
  return Array.from({ length: count }, () => watch.check(leader(responseCount)))
}

test('reports a leader as unresponsive within one session timeout, and keeps reporting it until it responds', () => {
  const watch = new UnresponsiveLeaderWatch()
  const all = runChecks(watch, CHECKS_PER_SESSION + 2)
  assert.deepEqual(all.slice(0, 8), Array(8).fill(NOTHING))
  assert.deepEqual(
    all.slice(8).map(({ unresponsive }) => unresponsive),
    Array(3).fill([1]),
  )
})

test('each new connection to an unresponsive leader gets the same response timeout as the first connection', () => {
  const all = runChecks(new UnresponsiveLeaderWatch(), 30)
  assert.deepEqual(
    all.flatMap(({ stuck }, at) => (stuck.length > 0 ? [at] : [])),
    [8, 16, 24],
  )
})

test('a fetch response resets the leader’s liveness timeout and marks the leader as recovered', () => {
  const watch = new UnresponsiveLeaderWatch()
  runChecks(watch, 8)
  assert.deepEqual(watch.check(leader(1)), NOTHING)
  runChecks(watch, 8, 1)
  assert.deepEqual(watch.check(leader(2)), { ...NOTHING, recovered: [1] })
  assert.deepEqual(watch.check(leader(2)), NOTHING)
})

test('stops reporting a leader as unresponsive once no partitions are fetched from it', () => {
  const watch = new UnresponsiveLeaderWatch()
  for (let i = 0; i < 20; i++) assert.deepEqual(watch.check(leader(0, 0)), NOTHING)
  runChecks(watch, 9)
  assert.deepEqual(watch.check(leader(0, 0)), { ...NOTHING, recovered: [1] })
  runChecks(watch, 9)
  assert.deepEqual(watch.check(new Map()), { ...NOTHING, recovered: [1] })
  assert.deepEqual(watch.check(new Map()), NOTHING)
})
