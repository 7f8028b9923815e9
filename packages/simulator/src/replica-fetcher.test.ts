import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type FollowedPartition, ReplicaFetcher, ReplicationQuota } from '@ottla/broker/testing/internals.ts'
import { FakeBroker } from '@ottla/client/testing/fake-broker.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'

const SETTINGS = {
  waitMaxMs: 500,
  minBytes: 1,
  partitionBytesMax: 1024,
  isPartitionBytesMaxGiven: true,
  responseBytesMax: 4096,
  backoffMs: 100,
  socketTimeoutMs: 1000,
}

/** A stub partition that becomes the leader, and loses its follower role, as soon as `leads` is true. */
function partitionThat(state: { leads: boolean }): FollowedPartition {
  return {
    topicId: 'AAAAAAAAAAAAAAAAAAAAAQ',
    topicName: 't',
    storage: { extendsBelowLog: false },
    index: 0,
    leaderEpoch: 3,
    highWatermark: 0,
    image: { isr: [2], leader: 2 },
    rules: { throttle: { leader: null, follower: null } },
    isNearlyInSync: () => false,
    get followerRole() {
      assert.equal(state.leads, false, 'the fetcher requested the follower state of a leader')
      return {
        isSettled: true,
        fetchPosition: { fetchOffset: 0, syncedOffset: 0, lastFetchedEpoch: -1, logStartOffset: 0, cleanOffset: -1 },
        settled: async () => {},
        appendFetched: async () => {},
        appendAhead: () => null,
        observeLeader: () => {},
        truncateToShared: async () => {},
        resetTo: async () => {},
      }
    },
  }
}

test('the fetcher skips a partition whose local replica became leader while the fetcher was connecting', async () => {
  const time = new FakeTime()
  const network = new MemoryNetwork({ timers: time })
  const leader = await FakeBroker.start(network.join('leader'), 9092)
  leader.on(Fetch, () => null)
  const logger = new MemoryLogger()
  const fetcher = new ReplicaFetcher({
    localBrokerId: 1,
    session: { epoch: 7, isLive: true, isExpired: false },
    leaderId: 2,
    address: () => ({ host: 'leader', port: 9092 }),
    settings: () => SETTINGS,
    onRefused: () => {},
    network: network.join('follower'),
    clock: time,
    timers: time,
    random: seededRandom('fetcher'),
    logger,
    quota: new ReplicationQuota(),
  })
  const state = { leads: false }
  const partition = partitionThat(state)
  network.cut('leader', 'follower')
  fetcher.add(partition)
  await time.run(10)
  fetcher.remove(partition)
  state.leads = true
  network.heal('leader', 'follower')
  await time.run(2000)
  assert.equal(leader.count(Fetch), 0)
  assert.deepEqual(
    logger.lines.map(({ fields }) => String(fields['error'])).filter((error) => error.includes('Assertion')),
    [],
  )
  await fetcher[Symbol.asyncDispose]()
})
