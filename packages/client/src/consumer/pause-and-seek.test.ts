import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, partitionsOf, take } from '../testing/group-fixture.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import { encodeAssignment } from './group/consumer-protocol.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

const ALL = [0, 1, 2, 3, 4, 5]

/** Creates a member of a classic group that collects the records that it receives from each partition. */
async function member(options: Partial<GroupConsumerOptions> = {}) {
  const it = await classicFixture()
  const consumer = await it.join({ autoCommit: { everyMs: 1000 }, ...options })
  it.happened()
  const seen: [number[], number[], number[]] = [[], [], []]
  const note = ({ partition, offset }: ConsumerRecord): void => void seen[partition]!.push(offset)
  const end = async (reading: Promise<void>): Promise<void> => {
    await settled(it.time, consumer.leave(), 1000)
    await reading
  }
  return { ...it, consumer, seen, note, end }
}

test('a paused partition delivers nothing until it is resumed, not even prefetched records', async () => {
  const it = await member()
  const reading = it.consumer.forEach((record) => {
    it.note(record)
    if (record.partition === 0 && record.offset === 1) it.consumer.pause(partitionsOf(0))
  })
  await it.time.run(2000)
  assert.deepEqual(it.seen, [[0, 1], ALL, ALL])
  assert.deepEqual(it.consumer.paused, partitionsOf(0))
  assert.equal(it.committed.get(0), 2)
  it.consumer.resume(partitionsOf(0))
  await it.time.run(1000)
  assert.deepEqual(it.seen[0], ALL)
  await it.end(reading)
})

test('pause and resume without arguments apply to all partitions, including those assigned later', async () => {
  const it = await member()
  it.consumer.pause()
  const reading = it.consumer.forEach(it.note)
  await it.time.run(1000)
  it.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await it.time.run(5000)
  assert.ok(it.happened().includes('assigned 0,1,2'))
  assert.deepEqual(it.seen, [[], [], []])
  it.consumer.resume()
  await it.time.run(1000)
  assert.deepEqual(it.seen, [ALL, ALL, ALL])
  await it.end(reading)
})

test('a paused partition that is revoked and reassigned is no longer paused', async () => {
  const it = await member({ assignors: ['range'] })
  it.consumer.pause(partitionsOf(0, 1))
  const reading = it.consumer.forEach(it.note)
  it.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await it.time.run(5000)
  assert.deepEqual(it.consumer.paused, [])
  assert.deepEqual(it.seen, [ALL, ALL, ALL])
  await it.end(reading)
})

test('the processing timeout is suspended only while all partitions are paused', async () => {
  for (const paused of [undefined, partitionsOf(0)]) {
    const it = await member({ processingTimeoutMs: 8000 })
    const database = deferred<void>()
    const reading = it.consumer.forEach(async (record) => {
      it.note(record)
      if (record.partition !== 0 || record.offset !== 1) return
      it.consumer.pause(paused)
      await database.promise
      it.consumer.resume(paused)
    })
    const outcome = paused === undefined ? reading : assert.rejects(reading, { name: 'ProcessingTimeoutError' })
    await it.time.run(60_000)
    assert.equal(it.happened().includes('leave m'), paused !== undefined)
    database.resolve()
    await it.time.run(1000)
    if (paused === undefined) assert.deepEqual(it.seen, [ALL, ALL, ALL])
    await settled(it.time, it.consumer.leave(), 1000)
    await outcome
  }
})

test('batches of paused partitions are evicted from a full buffer, and are fetched again later', async () => {
  const it = await member({ bufferBytesMax: 1 })
  const records = it.consumer.records()
  assert.equal(await take(it, records), '0:0')
  it.consumer.pause(partitionsOf(0, 1))
  const seen = []
  for (let count = 0; count < END; count++) seen.push(await take(it, records))
  assert.deepEqual(seen, ['2:0', '2:1', '2:2', '2:3', '2:4', '2:5'])
  it.consumer.resume()
  const rest = []
  for (let count = 0; count < 2 * END - 1; count++) rest.push(await take(it, records))
  assert.deepEqual(rest.sort(), ['0:1', '0:2', '0:3', '0:4', '0:5', '1:0', '1:1', '1:2', '1:3', '1:4', '1:5'])
  await settled(it.time, it.consumer.leave(), 1000)
})

for (const [to, next] of [
  [4, 4],
  ['beginning', 0],
  ['end', END],
  [{ timestampMs: 7 }, 3],
  [{ timestampMs: 99 }, END],
] as const) {
  test(`seek to ${JSON.stringify(to)} in a handler resumes consumption at offset ${next} and commits that position`, async () => {
    const it = await member()
    it.broker.on(ListOffsets, ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => {
          const offset = timestamp === -1 ? END : timestamp === -2 ? 0 : timestamp === 7 ? 3 : -1
          return { partitionIndex, errorCode: 0, offset }
        }),
      })),
    }))
    let count = 0
    const reading = it.consumer.forEach(async (record) => {
      it.note(record)
      if (record.partition === 0 && record.offset === 1 && ++count === 1) await it.consumer.seek(to, partitionsOf(0))
    })
    await it.time.run(3000)
    assert.deepEqual(it.seen, [[0, 1, ...ALL.slice(next)], ALL, ALL])
    assert.equal(it.committed.get(0), END)
    await it.end(reading)
  })
}

test('seeking back replays committed records, including from forEachBatch and from outside a handler', async () => {
  const it = await member()
  const seen: string[] = []
  const reading = it.consumer.forEachBatch(async (batch) => {
    seen.push(`${batch.partition}:${batch.records()[0]!.offset}`)
    if (seen.length === 1) await it.consumer.seek(3)
  })
  await it.time.run(3000)
  assert.deepEqual(seen, ['0:0', '0:3', '1:3', '2:3'])
  seen.length = 0
  await settled(it.time, it.consumer.seek(0, partitionsOf(1)), 100)
  await it.time.run(3000)
  assert.deepEqual(seen[0], '1:0')
  assert.equal(it.committed.get(1), END)
  await it.end(reading)
})

test('onAssigned can choose the start position', async () => {
  const joined = deferred<GroupConsumer>()
  const it = await member({ onAssigned: async () => await (await joined.promise).seek(5) })
  joined.resolve(it.consumer)
  await it.time.run(1000)
  const reading = it.consumer.forEach(it.note)
  await it.time.run(1000)
  assert.deepEqual(it.seen, [[5], [5], [5]])
  await it.end(reading)
})

test('seek rejects an unassigned partition and an invalid offset', async () => {
  const it = await member()
  assert.throws(
    () => it.consumer.pause(partitionsOf(7)),
    /Cannot pause "t-7": the partition is not assigned to this member/,
  )
  await assert.rejects(it.consumer.seek(0, partitionsOf(7)), /Cannot seek in "t-7"/)
  for (const offset of [-1, 1.5, Number.NaN]) await assert.rejects(it.consumer.seek(offset), RangeError)
  it.consumer.resume(partitionsOf(7))
  await settled(it.time, it.consumer.leave(), 1000)
})

for (const event of ['leave', 'rebalance'] as const) {
  test(`a record is not treated as processed if its handler seeks back to it while the member ${event === 'leave' ? 'leaves' : 'rebalances'}`, async () => {
    const it = await member({ assignors: ['range'], autoCommit: { everyMs: 1e6 } })
    const database = deferred<void>()
    const reading = it.consumer.forEach(async (record) => {
      if (record.partition !== 0 || record.offset !== 2) return
      await database.promise
      it.consumer.pause()
      await it.consumer.seek(record.offset, [record])
    })
    await it.time.run(100)
    if (event === 'leave') void it.consumer.leave()
    else it.script.heartbeat = 'REBALANCE_IN_PROGRESS'
    await it.time.run(4000)
    database.resolve()
    await it.time.run(1000)
    assert.equal(it.committed.get(0), 2)
    await it.end(reading)
  })
}

test('seek inside a record loop does not deadlock with a pending rebalance', async () => {
  const it = await member({ assignors: ['range'], autoCommit: { everyMs: 1e6 } })
  const records = it.consumer.records()
  assert.deepEqual([await take(it, records), await take(it, records)], ['0:0', '0:1'])
  it.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await it.time.run(4000)
  await settled(it.time, it.consumer.seek(1), 100)
  await settled(it.time, records.next(), 5000)
  assert.equal(it.committed.get(0), 1)
  await settled(it.time, it.consumer.leave(), 1000)
})

test('seek rejects after a fatal member error instead of being silently ignored', async () => {
  const it = await member({ processingTimeoutMs: 8000 })
  await it.time.run(20_000)
  await assert.rejects(it.consumer.seek(0), { name: 'ProcessingTimeoutError' })
  await settled(it.time, it.consumer.leave(), 1000)
})

test('a seek before the first assignment does not wait for the committed offsets', async () => {
  const it = await classicFixture()
  const synced = deferred<void>()
  it.broker.on(SyncGroup, async () => {
    await synced.promise
    return { errorCode: 0, assignment: encodeAssignment(partitionsOf(0)) }
  })
  it.broker.on(OffsetFetch, () => null)
  const consumer = await it.join()
  const seeking = consumer.seek(4)
  synced.resolve()
  await settled(it.time, seeking, 100)
  assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0, offset: 4 }])
})
