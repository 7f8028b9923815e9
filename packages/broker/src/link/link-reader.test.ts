import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { fakeCluster, metadataResponse } from '@ottla/client/testing/fake-broker.ts'
import { errorCode, type RequestOf, ZERO_UUID } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { buildMirrorEndBatch } from '@ottla/protocol/records'
import type { Partition } from '../partition/partition.ts'
import { LinkReader } from './link-reader.ts'
import { Mirror } from './mirror.ts'

const EMPTY = {
  index: 0,
  logStartOffset: 0,
  logEndOffset: 0,
  highWatermark: 0,
  log: { isUsable: true, lastRecordEpoch: -1 },
}

/**
 * Creates an empty mirror partition that this broker leads. `steps` records each appended batch and the end of
 * mirroring.
 */
function ledMirror(fields: object): { partition: Partition; steps: string[] } {
  const steps: string[] = []
  const log = {
    logEndOffset: 0,
    lastRecordEpoch: -1,
    producers: { describedOpen: () => [] },
    append: () => steps.push('end'),
    appendAsFollower: () => steps.push('append'),
  }
  const led = {
    log,
    topicId: ZERO_UUID,
    appendError: null,
    rules: { isMirror: true },
    leaderRole: { appended: () => null },
  }
  return { partition: { ...EMPTY, ...led, ...fields } as unknown as Partition, steps }
}

test('starts a thousand mirrors without sending a separate request for each topic', async () => {
  const { broker, open, time } = await fakeCluster()
  broker.on(Metadata, ({ topics }) => {
    const response = metadataResponse({ names: ['t'], partitions: 1 })
    return { ...response, topics: (topics ?? []).map(({ name }) => ({ ...response.topics[0]!, name })) }
  })
  broker.on(Fetch, () => null, [4, 12])
  const client = await open()
  const before = broker.count(Metadata)
  const deleteRecords = async () => undefined
  await using reader = new LinkReader({ client, link: 'old', logger: new MemoryLogger(), deleteRecords })
  const topics = Array.from({ length: 1000 }, (_, number) => `topic-${number}`)
  const wanted = topics.map((topicName) => {
    return { partition: { ...EMPTY, topicName } as unknown as Partition, sourceId: ZERO_UUID, promotion: null }
  })
  reader.publish(wanted)
  await time.run(100)
  assert.equal(broker.count(Metadata), before + 1)
  const fetches = broker.requests.filter(({ name }) => name === Fetch.name)
  assert.deepEqual(
    fetches.map(({ value }) => (value as RequestOf<typeof Fetch>).topics.length),
    [1000],
  )
})

test('a mirror that is stopped during a retry backoff does not resume', async () => {
  const { open, time } = await fakeCluster()
  const client = await open()
  const deleteRecords = async () => undefined
  await using reader = new LinkReader({ client, link: 'old', logger: new MemoryLogger(), deleteRecords })
  const { partition, steps } = ledMirror({ topicName: 'orders' })
  reader.publish([{ partition, sourceId: ZERO_UUID, promotion: null }])
  await time.run(100)
  const [mirror] = reader.mirrors
  mirror!.fail('The source does not have the topic', 700)
  reader.publish([{ partition, sourceId: ZERO_UUID, promotion: 'now' }])
  await time.run(3000)
  assert.deepEqual([mirror!.state, steps], ['ended', ['end']])
})

test('the end of mirroring is not appended to a partition that already accepts producers', async () => {
  const { open, time } = await fakeCluster()
  const client = await open()
  const deleteRecords = async () => undefined
  await using reader = new LinkReader({ client, link: 'old', logger: new MemoryLogger(), deleteRecords })
  const { partition, steps } = ledMirror({ topicName: 'orders', rules: { isMirror: false } })
  reader.publish([{ partition, sourceId: ZERO_UUID, promotion: 'now' }])
  await time.run(3000)
  const [mirror] = reader.mirrors
  assert.deepEqual([mirror!.error, steps], ['Cannot stop mirroring this partition: NOT_LEADER_OR_FOLLOWER', []])
})

test('a mirror that is stopped while it looks up the source’s start offset does not resume', async () => {
  const { broker, open, time } = await fakeCluster()
  const outOfRange = {
    partitionIndex: 0,
    errorCode: errorCode('OFFSET_OUT_OF_RANGE'),
    highWatermark: -1,
    records: null,
  }
  broker.on(Fetch, () => ({ responses: [{ topic: 't', partitions: [outOfRange] }] }), [4, 12])
  const requested = deferred<void>()
  broker.on(ListOffsets, async () => {
    await requested.promise
    return { topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, offset: 9 }] }] }
  })
  const client = await open()
  const deleteRecords = async () => undefined
  await using reader = new LinkReader({ client, link: 'old', logger: new MemoryLogger(), deleteRecords })
  const { partition, steps } = ledMirror({ topicName: 't' })
  reader.publish([{ partition, sourceId: ZERO_UUID, promotion: null }])
  await time.run(200)
  assert.equal(broker.count(ListOffsets), 1)
  reader.publish([{ partition, sourceId: ZERO_UUID, promotion: 'now' }])
  await time.run(1000)
  requested.resolve()
  await time.run(1000)
  assert.deepEqual([[...reader.mirrors][0]!.state, steps], ['ended', ['end']])
})

test('a new leader distinguishes the mirror’s own end-of-mirroring record from an end-of-mirroring record copied from the source', async () => {
  for (const [topicId, ends] of [
    ['this topic', 0],
    ['the topic in the source', 1],
  ] as const) {
    const { open, time } = await fakeCluster()
    const client = await open()
    const deleteRecords = async () => undefined
    await using reader = new LinkReader({ client, link: 'old', logger: new MemoryLogger(), deleteRecords })
    const batchAt = async () => buildMirrorEndBatch({ topicId, timestampMs: 1 })
    const led = { topicName: 't', topicId: 'this topic', reads: { batchAt } }
    const { partition, steps } = ledMirror({ ...led, logEndOffset: 1, highWatermark: 1 })
    reader.publish([{ partition, sourceId: ZERO_UUID, promotion: 'now' }])
    await time.run(2000)
    assert.deepEqual([[...reader.mirrors][0]!.state, steps.length], ['ended', ends])
  }
})

test('a mirror’s fetch position is stale if it was set while the log was being truncated', () => {
  const log = { truncations: 1, isUsable: false }
  const { partition } = ledMirror({ log })
  const mirror = new Mirror(partition, { sourceId: 'id', clock: new FakeTime() })
  mirror.begin()
  log.isUsable = true
  assert.equal(mirror.isPositionStale, true)
})
