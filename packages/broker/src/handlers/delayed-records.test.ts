/**
 * Tests delayed delivery to share groups, with the header `ottla-deliver-at` and the topic setting
 * `share.delivery.delay.ms`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import type { TestBatch } from '@ottla/storage/testing/log-fixture.ts'
import { LEADER } from '../testing/partition-fixture.ts'
import { ACCEPT, deliveredOf, RELEASE, ShareFixture, TOPIC } from '../testing/share-fixture.ts'

const GROUP = { 'share.auto.offset.reset': 'earliest' }
const ID = { groupId: 'g', topicId: TOPIC, partition: 0 }

/** Builds a batch with one record per delivery time. A null time produces a record without the header. */
function batchOf(times: readonly (number | string | null)[], fields: TestBatch = {}): TestBatch {
  const headers = times.map((at) => (at === null ? [] : [{ key: 'ottla-deliver-at', value: String(at) }]))
  return { count: times.length, headers, ...fields }
}

test('a delayed record is delivered at its delivery time, and does not block other records', async () => {
  for (const codec of ['none', 'lz4'] as const) {
    const fixture = await ShareFixture.open({ group: GROUP })
    const nowMs = fixture.time.wallMs()
    const [a, b] = [fixture.consumer('a'), fixture.consumer('b')]
    await fixture.produce(batchOf([null, nowMs + 5000, nowMs + 5001, null], { codec }), batchOf([null]))
    assert.deepEqual((await a.fetch()).acquired, ['0-0 x1', '3-4 x1'], codec)
    await a.acknowledge([0, 0, ACCEPT], [3, 4, ACCEPT])
    assert.equal(fixture.states.of(ID)!.startOffset, 1)
    const sentMs = fixture.time.monotonicMs()
    const waiting = b.send({ maxWaitMs: 60_000 })
    assert.deepEqual(deliveredOf(await fixture.time.until(waiting)).acquired, ['1-1 x1'])
    assert.equal(fixture.time.wallMs(), nowMs + 5000)
    assert.deepEqual((await a.fetch({ maxWaitMs: 10 })).acquired, ['2-2 x1'])
    assert.ok(fixture.time.monotonicMs() - sentMs < 5002)
    assert.equal(await a.acknowledge([2, 2, ACCEPT]), 'NONE')
    assert.equal(await b.acknowledge([1, 1, ACCEPT]), 'NONE')
    assert.equal(fixture.states.of(ID)!.startOffset, 5)
  }
})

test('a released record that was removed by compaction does not block delivery of later records', async () => {
  const fixture = await ShareFixture.open({ group: GROUP })
  await fixture.produce(batchOf([null]), batchOf([fixture.time.wallMs() + DAY_MS]))
  const a = fixture.consumer('a')
  assert.deepEqual((await a.fetch()).acquired, ['0-0 x1'])
  await a.acknowledge([0, 0, RELEASE])
  const { partition } = fixture.source
  const read = partition.reads.read.bind(partition.reads)
  partition.reads.read = ({ offset, ...requested }, reader) =>
    read({ offset: Math.max(offset, 1), ...requested }, reader)
  await fixture.produce(batchOf([null]))
  assert.deepEqual((await a.fetch()).acquired, ['2-2 x1'])
  await a.acknowledge([2, 2, ACCEPT])
  assert.equal(fixture.states.of(ID)!.startOffset, 1)
})

test('a record with an invalid delivery time header is delivered without delay', async () => {
  const fixture = await ShareFixture.open({ group: GROUP })
  const nowMs = fixture.time.wallMs()
  const wrong = ['', 'soon', '-5', '1e15', `${nowMs + 5000},5`, `${(nowMs + 5000) * 1000}`, `${2 ** 70}`]
  await fixture.produce(batchOf([...wrong, null]), batchOf([` ${nowMs + 5000}\n`]))
  assert.deepEqual((await fixture.consumer('a').fetch()).acquired, ['0-7 x1'])
})

test('a record without a delay is delivered immediately, even if its producer’s clock is ahead', async () => {
  const fixture = await ShareFixture.open({ group: GROUP })
  await fixture.produce({ count: 1, timestampsMs: [fixture.time.wallMs() + DAY_MS / 48] })
  assert.deepEqual((await fixture.consumer('a').fetch()).acquired, ['0-0 x1'])
})

test('a topic-level delay applies to records without their own delivery time, and changes take effect immediately', async () => {
  const fixture = await ShareFixture.open({ group: GROUP, topic: { 'share.delivery.delay.ms': '60000' } })
  const nowMs = fixture.time.wallMs()
  const a = fixture.consumer('a')
  await fixture.produce({ count: 2, timestampsMs: [nowMs - 60_000, nowMs] }, batchOf([0, nowMs + 1000]))
  assert.deepEqual((await a.fetch()).acquired, ['0-0 x1', '2-2 x1'])
  await fixture.time.run(1000)
  assert.deepEqual((await a.fetch()).acquired, ['3-3 x1'])
  fixture.configure('share.delivery.delay.ms', '0')
  assert.deepEqual((await a.fetch()).acquired, ['1-1 x1'])
})

test('100,000 delayed records do not block the delivery of later records, even after a leader change', async () => {
  const image = { ...LEADER, replicas: [1, 2], isr: [1], leaderEpoch: 1 }
  const fixture = await ShareFixture.open({ group: GROUP, image })
  const dueMs = fixture.time.wallMs() + DAY_MS
  for (let i = 0; i < 100; i++)
    await fixture.produce(batchOf(Array.from({ length: 1000 }, (_, j) => dueMs + i * 1000 + j)))
  const a = fixture.consumer('a')
  for (let i = 0; i < 10; i++) {
    await fixture.produce({ count: 500 })
    const first = 100_000 + i * 500
    assert.deepEqual((await a.fetch()).acquired, [`${first}-${first + 499} x1`])
    await a.acknowledge([first, first + 499, ACCEPT])
  }
  const { startOffset, batches } = fixture.states.of(ID)!
  assert.deepEqual([startOffset, batches.length <= 5000], [0, true])
  // Bump the leader epoch, as if another broker had been the leader in the meantime.
  await fixture.publish({ ...image, leaderEpoch: 4 })
  await fixture.produce({ count: 1 })
  const b = fixture.consumer('b')
  assert.deepEqual((await b.fetch({ maxWaitMs: 1000 })).acquired, ['105000-105000 x1'])
  await b.acknowledge([105_000, 105_000, ACCEPT])
  await fixture.time.run(DAY_MS)
  assert.deepEqual((await b.fetch({ maxRecords: 10 })).acquired, ['0-0 x1'])
  await fixture.time.run(1000)
  assert.deepEqual((await b.fetch()).acquired, ['1-999 x1'])
})

test('a delayed record is delivered after the clock jumps past its delivery time, and is redelivered immediately if released', async () => {
  const fixture = await ShareFixture.open({ group: GROUP })
  const { time } = fixture
  await fixture.produce(batchOf([time.wallMs() + DAY_MS]))
  const a = fixture.consumer('a')
  const waiting = a.send({ maxWaitMs: 200_000 })
  await time.run(100_000)
  time.jumpWall(DAY_MS)
  const delivered = deliveredOf(await time.until(waiting))
  assert.deepEqual([delivered.acquired, time.monotonicMs()], [['0-0 x1'], 120_000])
  await a.acknowledge([0, 0, RELEASE])
  assert.deepEqual((await a.fetch()).acquired, ['0-0 x2'])
})
