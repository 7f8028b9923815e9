/**
 * Tests consumers when the leader's log is behind the object store and the leader has not read the manifest yet. No
 * consumer may lose its position.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, electLeaders, incrementalAlterConfigs, listOffsets } from '@ottla/client/admin'
import { ShareConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { errorName } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { OffsetForLeaderEpoch } from '@ottla/protocol/apis/23-offset-for-leader-epoch.ts'
import { TIERED, TOPIC, TOPIC_PARTITION, tieredFixture } from './testing/tiered-fixture.ts'

type Fixture = Awaited<ReturnType<typeof tieredFixture>>

/**
 * Broker 2 has the first `localCount` of ten records, and the object store has nine. `atSeven` runs after the seventh
 * record is written.
 */
async function withStaleReplica(localCount: number, atSeven?: (w: Fixture) => Promise<void>): Promise<Fixture> {
  const w = await tieredFixture({ replicas: [1, 2] })
  await w.put(localCount)
  await w.cluster.stopBroker(2)
  await w.put(7 - localCount)
  await atSeven?.(w)
  await w.put(3)
  await w.cluster.time.run(5000)
  return w
}

/** Resolves with the jobs that a share consumer receives during `meanwhile` and the 30 s after it. */
async function jobs({ cluster: { time }, client }: Fixture, meanwhile?: () => Promise<void>): Promise<number[]> {
  const numbers: number[] = []
  const consumer = ShareConsumer.join(client, { group: 'queue', topics: [TOPIC] })
  const stop = new AbortController()
  const ended = consumer.forEach(({ value }) => void numbers.push(Number.parseInt(`${value}`, 10)), {
    signal: stop.signal,
  })
  await meanwhile?.()
  await time.run(30_000)
  stop.abort()
  await time.until(ended.catch(() => undefined))
  await time.until(consumer.leave())
  return numbers
}

async function loseLeader({ cluster }: Fixture): Promise<void> {
  cluster.crashBroker(1, { power: false })
  cluster.replaceDisk(1)
  for (const id of [2, 1]) await cluster.startBroker(id)
  await cluster.time.run(1000)
}

async function electStaleReplica({ cluster, client, held }: Fixture): Promise<void> {
  cluster.objects.latencyMs.get = 1000
  const elected = electLeaders(client, 'unclean', { partitions: [TOPIC_PARTITION] })
  await cluster.time.untilTrue(() => held(2)?.isLeader === true)
  void elected.catch(() => undefined)
}

for (const localCount of [0, 2]) {
  test(`a stale leader with ${localCount} local records does not reset a consumer positioned in the remote log`, async () => {
    await using w = await withStaleReplica(localCount)
    const { time } = w.cluster
    await loseLeader(w)
    await electStaleReplica(w)
    const leader = await time.until(w.client.connections.to(2, 'main'))
    const fetch = async (fetchOffset: number, lastFetchedEpoch: number) => {
      const partitions = [{ partition: 0, fetchOffset, lastFetchedEpoch, partitionMaxBytes: 1000 }]
      const request = { maxWaitMs: 0, minBytes: 0, topics: [{ topic: TOPIC, partitions }] }
      const { responses } = await leader.request(Fetch, request, { versionMax: 12 })
      return errorName(responses[0]!.partitions[0]!.errorCode)
    }
    const validate = async () => {
      const topics = [{ topic: TOPIC, partitions: [{ partition: 0, leaderEpoch: 0 }] }]
      return errorName((await leader.request(OffsetForLeaderEpoch, { topics })).topics[0]!.partitions[0]!.errorCode)
    }
    // Every successful response, with or without records, would expose the stale high watermark.
    const errors = await time.until(Promise.all([fetch(7, -1), fetch(7, 0), fetch(0, -1), validate()]))
    assert.deepEqual(errors, Array(4).fill('NOT_LEADER_OR_FOLLOWER'))
    const [end] = await time.until(listOffsets(w.client, [{ ...TOPIC_PARTITION, at: 'end' }]))
    assert.equal(end!.offset, 9)
  })

  test(`a stale leader with ${localCount} local records delivers only unfinished jobs from the remote log`, async () => {
    await using w = await withStaleReplica(localCount, async (fixture) => {
      const changes = [{ name: 'share.auto.offset.reset', operation: 'set', value: 'earliest' }] as const
      const resource = { type: 'group', name: 'queue' } as const
      await fixture.cluster.time.until(incrementalAlterConfigs(fixture.client, [{ resource, changes }]))
      assert.equal((await jobs(fixture)).length, 7)
    })
    await loseLeader(w)
    const delivered = await jobs(w, async () => {
      await w.cluster.time.run(20_000)
      await electStaleReplica(w)
    })
    assert.deepEqual(delivered, [7, 8])
  })
}

test('an empty partition that fails over during an object store outage does not block the consumers of its topic', async () => {
  await using w = await tieredFixture({ replicas: [2] })
  const { cluster, client } = w
  const { time } = cluster
  const assignments = [
    [2, 3, 1],
    [1, 2, 3],
  ]
  await time.until(createTopics(client, [{ name: 'sparse', assignments, configs: TIERED }]))
  const producer = new Producer(client)
  await time.until(producer.send('sparse', { partition: 0, value: 'local' }))
  await time.until(producer[Symbol.asyncDispose]())
  cluster.objects.isDown = true
  await cluster.stopBroker(1)
  assert.deepEqual(await time.until(readValues(client, 'sparse')), ['local'])
})

test('during an object store outage, a leader with an empty, unverified log serves offset 0 and rejects higher offsets', async () => {
  await using w = await tieredFixture({ replicas: [2] })
  const { cluster } = w
  const { time } = cluster
  cluster.objects.isDown = true
  await cluster.stopBroker(2)
  await cluster.startBroker(2)
  await time.run(10_000)
  const leader = await time.until(w.client.connections.to(2, 'main'))
  const fetch = async (fetchOffset: number) => {
    const topics = [{ topic: TOPIC, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1000 }] }]
    const { responses } = await leader.request(Fetch, { maxWaitMs: 0, minBytes: 0, topics }, { versionMax: 12 })
    return errorName(responses[0]!.partitions[0]!.errorCode)
  }
  assert.deepEqual(await time.until(Promise.all([fetch(0), fetch(1)])), ['NONE', 'NOT_LEADER_OR_FOLLOWER'])
})
