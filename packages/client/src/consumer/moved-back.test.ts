/**
 * Tests a log that ends before the committed offset, because an unclean election or a cluster restore has lost records.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode, type RequestOf } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { assignOffset, BatchBuilder } from '@ottla/protocol/records'
import { fakeCluster, metadataResponse, settled } from '../testing/fake-broker.ts'
import { classicFixture, END, partitionsOf } from '../testing/group-fixture.ts'
import { Fetcher } from './fetcher.ts'
import { PartitionPosition } from './partition-position.ts'

type FetchedRow = RequestOf<typeof Fetch>['topics'][number]['partitions'][number]

function records(offset: number, count: number): Buffer {
  const builder = new BatchBuilder()
  for (let at = 0; at < count; at++) builder.append({ timestampMs: 1, key: null, value: String(offset + at) })
  const bytes = Buffer.from(builder.build())
  assignOffset(bytes, 0, offset, 0)
  return bytes
}

/** Serves one batch with the offsets 0 to 5. A fetch beyond the end is rejected. */
async function truncatedFixture() {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  fixture.committed.set(0, 99)
  const log = records(0, END)
  fixture.broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const responseAt = (at: number) => ({
      highWatermark: END,
      abortedTransactions: null,
      errorCode: at > END ? errorCode('OFFSET_OUT_OF_RANGE') : 0,
      records: at < END ? log : Buffer.alloc(0),
    })
    const rows = topics.flatMap(({ partitions }) => partitions)
    if (rows.every(({ fetchOffset }) => fetchOffset === END)) await fixture.time.sleep(maxWaitMs)
    const responses = topics.map(({ topicId, partitions }) => ({
      topicId,
      partitions: partitions.map(({ partition, fetchOffset }) => ({
        partitionIndex: partition,
        ...responseAt(fetchOffset),
      })),
    }))
    return { responses }
  })
  return fixture
}

test('redelivers a failed batch even if the log end offset is below the committed offset', async () => {
  const fixture = await truncatedFixture()
  const consumer = await fixture.join({ from: 'beginning' })
  const failing = consumer.forEachBatch(() => {
    throw new Error('no')
  })
  await assert.rejects(settled(fixture.time, failing, 2000), /no/)
  const seen: number[] = []
  const end = new AbortController()
  const reading = consumer.forEach(({ offset }) => void seen.push(offset), { signal: end.signal })
  reading.catch(() => {})
  await fixture.time.run(2000)
  end.abort(new Error('enough'))
  await assert.rejects(settled(fixture.time, reading, 1000), /enough/)
  assert.deepEqual(seen, [0, 1, 2, 3, 4, 5])
  await settled(fixture.time, consumer.leave(), 1000)
  assert.equal(fixture.committed.get(0), END)
})

test('records are not skipped if the log is truncated twice before any record is read', async () => {
  const { time, broker, open } = await fakeCluster()
  // The end offset of epoch 0. Each new leader has fewer records of that epoch, followed by records of its own epoch.
  let [epoch, end] = [1, 6]
  const response = metadataResponse({ names: ['t'], partitions: 1 })
  broker.on(Metadata, () => ({
    ...response,
    topics: response.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((row) => ({ ...row, leaderEpoch: epoch })),
    })),
  }))
  const responseFor = ({ currentLeaderEpoch, lastFetchedEpoch, fetchOffset }: FetchedRow) => {
    if (currentLeaderEpoch < epoch) return { errorCode: errorCode('FENCED_LEADER_EPOCH'), records: null }
    if (lastFetchedEpoch === 0 && fetchOffset > end) {
      const divergingEpoch = { epoch: 0, endOffset: end }
      if (epoch === 1) [epoch, end] = [2, 4]
      return { errorCode: 0, records: null, divergingEpoch }
    }
    return { errorCode: 0, records: records(fetchOffset, 1) }
  }
  broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    const { topicId, partitions } = topics[0]!
    if (position.highWatermark >= 0) await time.sleep(maxWaitMs)
    const row = { partitionIndex: 0, highWatermark: 9, abortedTransactions: null, ...responseFor(partitions[0]!) }
    return { responses: [{ topicId, partitions: [row] }] }
  })
  const position = new PartitionPosition({ topic: 't', partition: 0, offset: 9, untilOffset: Infinity })
  position.lastEpoch = 0
  const client = await open()
  await settled(time, client.metadata.find('t', { timeoutMs: 0, autoCreate: false }))
  const fetcher = new Fetcher(client, { onOutOfRange: 'beginning' })
  fetcher.add([position])
  const batch = await settled(time, fetcher.next({ ends: false }), 5000)
  assert.equal(batch?.header.baseOffset, 4)
  await fetcher[Symbol.asyncDispose]()
})
