/** Tests how a reader distinguishes a recreated topic from a broker with stale metadata. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { OffsetCommit } from '@ottla/protocol/apis/08-offset-commit.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { FakeBroker, fakeCluster, metadataResponse, settled, TOPIC_ID } from '../testing/fake-broker.ts'
import { classicFixture, partitionsOf, take } from '../testing/group-fixture.ts'
import { Fetcher } from './fetcher.ts'
import { PartitionPosition } from './partition-position.ts'

const OTHER_ID = 'bbbbbbbbbbbbbbbbbbbbbA'
const HOSTS = ['broker', 'b2', 'b3']
const END = 10
/** The time needed to refresh the metadata and confirm it with other brokers. */
const REFRESH_MS = 5000

/**
 * `reportedIds` holds the topic id that each broker reports. The last listed broker is the leader, and has ten records.
 */
async function openFixture(listed: readonly number[] = [1, 2, 3], offset = 0) {
  const { time, network, broker, open } = await fakeCluster()
  const others = [await FakeBroker.start(network.join('b2'), 9092), await FakeBroker.start(network.join('b3'), 9092)]
  const reportedIds = [TOPIC_ID, TOPIC_ID, TOPIC_ID]
  for (const [index, one] of [broker, ...others].entries()) {
    one.on(Metadata, () => metadataOf(reportedIds[index]!, listed))
    one.on(ListOffsets, () => ({
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, offset: 0 }] }],
    }))
    one.on(Fetch, async ({ topics, maxWaitMs }) => {
      const { topicId, partitions } = topics[0]!
      const { fetchOffset } = partitions[0]!
      const isKnown = topicId === reportedIds[index]
      if (isKnown && fetchOffset >= END) await time.sleep(maxWaitMs)
      const row = { partitionIndex: 0, highWatermark: END, abortedTransactions: null }
      const records = isKnown && fetchOffset < END ? record(fetchOffset) : null
      const error = errorCode(isKnown ? 'NONE' : 'UNKNOWN_TOPIC_ID')
      return { responses: [{ topicId, partitions: [{ ...row, records, errorCode: error }] }] }
    })
  }
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const fetcher = new Fetcher(client, { onOutOfRange: 'beginning' })
  fetcher.add([new PartitionPosition({ topic: 't', partition: 0, offset, untilOffset: Infinity })])
  return {
    reportedIds,
    refresh: () => settled(time, client.metadata.refresh(), REFRESH_MS),
    next: async () => {
      const batch = (await settled(time, fetcher.next({ ends: false }), REFRESH_MS))!
      fetcher.release(batch)
      return batch.nextOffset - 1
    },
  }
}

function metadataOf(topicId: string, listed: readonly number[]) {
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  const topics = response.topics.map((topic) => ({
    ...topic,
    topicId,
    partitions: topic.partitions.map((row) => ({ ...row, leaderId: listed.at(-1)! })),
  }))
  return { ...response, topics, brokers: listed.map((nodeId) => ({ nodeId, host: HOSTS[nodeId - 1]!, port: 9092 })) }
}

function record(offset: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 1000, key: null, value: `v${offset}` })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}

test('a reader keeps its position if only one broker reports a different topic id', async () => {
  const { reportedIds, refresh, next } = await openFixture()
  assert.equal(await next(), 0)
  for (const [offset, topicId] of [OTHER_ID, TOPIC_ID, OTHER_ID].entries()) {
    reportedIds[0] = topicId
    await refresh()
    assert.equal(await next(), offset + 1)
  }
})

test('a reader resets its position when a majority of brokers report a different topic id', async () => {
  const { reportedIds, refresh, next } = await openFixture()
  assert.deepEqual([await next(), await next()], [0, 1])
  Object.assign(reportedIds, [OTHER_ID, TOPIC_ID, OTHER_ID])
  await refresh()
  // The records that were already fetched are delivered first.
  while ((await next()) !== 0) {}
  assert.equal(await next(), 1)
})

test('a reader resets its position if the only remaining broker reports a different topic id', async () => {
  const { reportedIds, refresh, next } = await openFixture([1])
  assert.deepEqual([await next(), await next()], [0, 1])
  reportedIds[0] = OTHER_ID
  await refresh()
  while ((await next()) !== 0) {}
  assert.equal(await next(), 1)
})

test('a new reader starts at its offset, even if the client has cached a deleted topic of the same name', async () => {
  const { reportedIds, next } = await openFixture([1, 2, 3], 5)
  reportedIds.fill(OTHER_ID)
  assert.deepEqual([await next(), await next()], [5, 6])
})

test('an offset of a deleted topic is not committed for the recreated topic', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  // The coordinator sees the new topic before the consumer does.
  const stored: number[] = []
  fixture.broker.on(OffsetCommit, ({ topics }) => {
    const { name, topicId, partitions } = topics[0]!
    const { partitionIndex, committedOffset } = partitions[0]!
    if (topicId !== TOPIC_ID) stored.push(committedOffset)
    const code = errorCode(topicId === TOPIC_ID ? 'UNKNOWN_TOPIC_ID' : 'NONE')
    return { topics: [{ name, topicId, partitions: [{ partitionIndex, errorCode: code }] }] }
  })
  const consumer = await fixture.join({ autoCommit: false })
  const records = consumer.records()
  assert.equal(await take(fixture, records), '0:0')
  await assert.rejects(settled(fixture.time, consumer.commit(), 1000), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
  await records.return()
  await settled(fixture.time, consumer.leave(), 10_000)
  assert.deepEqual(stored, [])
})

test('ignores an offset committed for a deleted topic of the same name', async () => {
  const fixture = await classicFixture()
  let current = TOPIC_ID
  fixture.broker.on(Metadata, () => {
    const response = metadataResponse({ names: ['t'], partitions: 3 })
    return { ...response, topics: response.topics.map((topic) => ({ ...topic, topicId: current })) }
  })
  fixture.broker.on(OffsetFetch, ({ groups }) => {
    const { topicId, partitionIndexes } = groups[0]!.topics![0]!
    const isOld = topicId === TOPIC_ID
    // The topic is recreated before the member fetches.
    current = OTHER_ID
    const partitions = partitionIndexes.map((partitionIndex) => {
      return { partitionIndex, committedOffset: isOld ? 3 : -1, metadata: '', errorCode: 0 }
    })
    return { groups: [{ groupId: 'g', topics: [{ name: 't', topicId, partitions }] }] }
  })
  fixture.broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const { topicId, partitions } = topics[0]!
    const isKnown = topicId === current
    const rows = partitions.map(({ partition: partitionIndex, fetchOffset }) => {
      const records = isKnown && fetchOffset < END ? record(fetchOffset) : null
      const error = errorCode(isKnown ? 'NONE' : 'UNKNOWN_TOPIC_ID')
      return { partitionIndex, highWatermark: END, abortedTransactions: null, records, errorCode: error }
    })
    if (isKnown && rows.every(({ records }) => records === null)) await fixture.time.sleep(maxWaitMs)
    return { responses: [{ topicId, partitions: rows }] }
  })
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join()
  const records = consumer.records()
  const { value } = await settled(fixture.time, records.next(), 10 * REFRESH_MS)
  assert.equal(value?.offset, 0)
  await records.return()
  await settled(fixture.time, consumer.leave(), 10_000)
})

test('offsets are committed with their topic id even if another offset in the same commit has no topic id', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0, 1)
  const sent: string[] = []
  fixture.broker.on(OffsetCommit, ({ topics }) => {
    const { name, topicId, partitions } = topics[0]!
    sent.push(...partitions.map(({ partitionIndex }) => `${partitionIndex} ${name || topicId}`))
    const rows = partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: 0 }))
    return { topics: [{ name, topicId, partitions: rows }] }
  })
  const consumer = await fixture.join({ autoCommit: false })
  await fixture.time.run(1000)
  const offsets = [
    { topic: 't', partition: 0, offset: 1, topicId: TOPIC_ID },
    { topic: 't', partition: 1, offset: 2 },
  ]
  await settled(fixture.time, consumer.commit(offsets), 1000)
  await settled(fixture.time, consumer.leave(), 10_000)
  assert.deepEqual(sent, [`0 ${TOPIC_ID}`, '1 t'])
})
