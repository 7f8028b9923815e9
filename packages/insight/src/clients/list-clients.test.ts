import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { ConnectionClosedError, UnsupportedVersionError } from '@ottla/client/errors'
import { FIRST, onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { DescribeClients } from '@ottla/protocol/apis/10070-describe-clients.ts'
import { entryOf } from '../testing/client-entries.ts'
import { listClients } from './list-clients.ts'

const RETENTION_MS = 60_000
const PAGE = {
  errorCode: 0,
  nextCursor: -1,
  retentionMs: RETENTION_MS,
  uptimeMs: RETENTION_MS,
  evictedAgeMs: -1,
  removedBrokerId: -1,
  removedAgeMs: -1,
  hasHiddenTopics: false,
  entries: [],
}
const tooOld = () => Promise.reject(new UnsupportedVersionError('too old'))
const broken = () => Promise.reject(new Error('planted'))

/** Lists with the given pages of the two brokers. Times become ages. */
async function listWith({ faults, client, time }: TwoBrokers, [first, second]: object[], query = {}) {
  faults.clear()
  let nowMs = 0
  faults.on(DescribeClients, async (request, _, address) => {
    const page = address === FIRST ? first : second
    nowMs = time.wallMs()
    return { ...PAGE, ...(typeof page === 'function' ? await page(request) : page) }
  })
  const list = await listClients(client, query)
  const age = (atMs: number | null) => (atMs === null ? null : Math.round((nowMs - atMs) / 1000))
  const gaps = list.gaps.map(({ broker, reason, untilMs }) => `${broker} ${reason} ${age(untilMs)}`)
  return { ...list, completeForS: age(list.completeSinceMs), gaps }
}

test(
  'a list is complete since the latest start, eviction or removal within the time that brokers keep',
  onTwoBrokers(async (cluster) => {
    const outcome = async (...pages: object[]) => {
      const { completeForS, gaps } = await listWith(cluster, pages)
      return [completeForS, ...gaps]
    }
    assert.deepEqual(await outcome({}, { retentionMs: 30_000 }), [30])
    assert.deepEqual(await outcome({ uptimeMs: 50_000 }, { evictedAgeMs: 0 }), [0, '2 evicted 0', '1 started 50'])
    const removed = (removedAgeMs: number) => ({ removedBrokerId: 7, removedAgeMs })
    assert.deepEqual(await outcome(removed(9_000), removed(4_000)), [4, '7 removed 4'])
    assert.deepEqual(await outcome({ uptimeMs: 5_000, evictedAgeMs: 2_000 }, {}), [2, '1 evicted 2', '1 started 5'])
    const atOnce = { uptimeMs: 5_000, removedBrokerId: 0, removedAgeMs: 5_000 }
    assert.deepEqual(await outcome({}, atOnce), [5, '0 removed 5', '2 started 5'])
    assert.deepEqual(await outcome({ uptimeMs: 0 }, broken), [null, '2 no-response null', '1 started 0'])
    assert.deepEqual(await outcome(broken, tooOld), [null, '1 no-response null', '2 unsupported null'])
    await cluster.stopSecond()
    assert.deepEqual(await outcome({}, {}), [null, '2 stopped null'])
  }),
)

test(
  'only a cluster in which no broker answers and some are too old does not report its clients',
  onTwoBrokers(async (cluster) => {
    const isReported = async (...pages: object[]) => (await listWith(cluster, pages)).isReported
    assert.equal(await isReported({}, tooOld), true)
    assert.equal(await isReported(broken, broken), true)
    assert.equal(await isReported(broken, tooOld), false)
    const { isReported: ofTypo, hasHiddenTopics } = await listWith(cluster, [tooOld, tooOld], { topic: 'typo' })
    assert.deepEqual([ofTypo, hasHiddenTopics], [false, false])
  }),
)

test(
  'reads every page of each broker, but not without end',
  onTwoBrokers(async (cluster) => {
    const paged = ({ cursor }: { cursor: number }) => ({
      nextCursor: cursor < 2 ? cursor + 1 : -1,
      hasHiddenTopics: cursor === 1,
      entries: [entryOf({ clientId: `c${cursor}`, lastAgeMs: 3_000 })],
    })
    const { clients, hasHiddenTopics } = await listWith(cluster, [{}, paged])
    assert.deepEqual(
      clients.map(({ clientId, brokers }) => `${clientId} ${brokers}`),
      ['c0 2', 'c1 2', 'c2 2'],
    )
    assert.equal(Math.round((cluster.time.wallMs() - clients[0]!.lastSeenMs) / 1000), 3)
    assert.equal(hasHiddenTopics, true)
    const endless = await listWith(cluster, [{ nextCursor: 0, entries: [entryOf({ bytes: 1 })] }, {}])
    assert.deepEqual([endless.clients[0]!.activities[0]!.bytes, endless.hasHiddenTopics], [200, false])
  }),
)

test(
  'a denial, a mistyped topic and an abort are errors, but a deleted topic that has clients is not',
  onTwoBrokers(async (cluster) => {
    await createTopics(cluster.client, [{ name: 'idle', assignments: [[1]] }])
    const denied = { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED') }
    await assert.rejects(listWith(cluster, [{}, denied]), /list the clients: .*CLUSTER_AUTHORIZATION_FAILED/)
    await assert.rejects(listWith(cluster, [denied, {}], { topic: 't' }), /list the clients of topic "t"/)
    await assert.rejects(listWith(cluster, [{}, {}], { topic: 'typo' }), /UNKNOWN_TOPIC_OR_PARTITION/)
    assert.deepEqual((await listWith(cluster, [{}, {}], { topic: 'idle' })).clients, [])
    const ofTopic = ({ topic }: { topic: string }) => ({ entries: topic === 't' ? [entryOf()] : [] })
    assert.equal((await listWith(cluster, [ofTopic, {}], { topic: 't' })).clients.length, 1)
    const stop = new AbortController()
    const aborting = () => stop.abort(new Error('stopped'))
    await assert.rejects(listWith(cluster, [aborting, {}], { signal: stop.signal }), /stopped/)
  }),
)

test(
  'a broker that the client has not heard of yet is asked too',
  onTwoBrokers(async (cluster) => {
    await listWith(cluster, [{}, {}])
    const known = cluster.client.connections.brokers as Map<number, unknown>
    known.delete(2)
    assert.deepEqual((await listWith(cluster, [{}, {}])).gaps, [])
  }),
)

test(
  'does not look for the address of a stopped broker',
  onTwoBrokers(async ({ client, faults, stopSecond }) => {
    await stopSecond()
    await client.metadata.refresh()
    const known = client.connections.brokers as Map<number, unknown>
    known.delete(2)
    let refreshCount = 0
    faults.on(Metadata, (_, send) => {
      refreshCount++
      return send()
    })
    await listClients(client)
    assert.equal(refreshCount, 0)
  }),
)

test(
  'an abort ends each request at once',
  onTwoBrokers(async ({ client, faults }) => {
    for (const api of [DescribeCluster, DescribeClients, Metadata]) {
      const stop = new AbortController()
      faults.clear()
      let answerCount = 0
      faults.on(api, async (_, send) => {
        stop.abort(new Error('stopped'))
        const response = await send()
        answerCount++
        return response
      })
      await assert.rejects(listClients(client, { topic: 'idle', signal: stop.signal }), /stopped/)
      assert.equal(answerCount, 0, api.name)
    }
  }),
)

test(
  'a lost connection is no error and leaves no gap',
  onTwoBrokers(async ({ client, faults }) => {
    await createTopics(client, [{ name: 'idle', assignments: [[1]] }])
    for (const api of [DescribeCluster, DescribeClients, Metadata]) {
      let attemptCount = 0
      faults.clear()
      faults.on(api, (_, send) => (attemptCount++ === 0 ? Promise.reject(new ConnectionClosedError('lost')) : send()))
      assert.notEqual((await listClients(client, { topic: 'idle' })).completeSinceMs, null, api.name)
    }
  }),
)
