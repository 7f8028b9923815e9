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
  const fixture = await classicFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 1000 }, ...options })
  fixture.happened()
  const seen: [number[], number[], number[]] = [[], [], []]
  const note = ({ partition, offset }: ConsumerRecord): void => void seen[partition]!.push(offset)
  const end = async (reading: Promise<void>): Promise<void> => {
    await settled(fixture.time, consumer.leave(), 1000)
    await reading
  }
  return { ...fixture, consumer, seen, note, end }
}

test('a paused partition delivers nothing until it is resumed, not even prefetched records', async () => {
  const fixture = await member()
  const reading = fixture.consumer.forEach((record) => {
    fixture.note(record)
    if (record.partition === 0 && record.offset === 1) fixture.consumer.pause(partitionsOf(0))
  })
  await fixture.time.run(2000)
  assert.deepEqual(fixture.seen, [[0, 1], ALL, ALL])
  assert.deepEqual(fixture.consumer.paused, partitionsOf(0))
  assert.equal(fixture.committed.get(0), 2)
  fixture.consumer.resume(partitionsOf(0))
  await fixture.time.run(1000)
  assert.deepEqual(fixture.seen[0], ALL)
  await fixture.end(reading)
})

test('pause and resume without arguments apply to all partitions, including those assigned later', async () => {
  const fixture = await member()
  fixture.consumer.pause()
  const reading = fixture.consumer.forEach(fixture.note)
  await fixture.time.run(1000)
  fixture.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await fixture.time.run(5000)
  assert.ok(fixture.happened().includes('assigned 0,1,2'))
  assert.deepEqual(fixture.seen, [[], [], []])
  fixture.consumer.resume()
  await fixture.time.run(1000)
  assert.deepEqual(fixture.seen, [ALL, ALL, ALL])
  await fixture.end(reading)
})

test('a paused partition that is revoked and reassigned is no longer paused', async () => {
  const fixture = await member({ assignors: ['range'] })
  fixture.consumer.pause(partitionsOf(0, 1))
  const reading = fixture.consumer.forEach(fixture.note)
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(5000)
  assert.deepEqual(fixture.consumer.paused, [])
  assert.deepEqual(fixture.seen, [ALL, ALL, ALL])
  await fixture.end(reading)
})

test('the processing timeout is suspended only while all partitions are paused', async () => {
  for (const paused of [undefined, partitionsOf(0)]) {
    const fixture = await member({ processingTimeoutMs: 8000 })
    const database = deferred<void>()
    const reading = fixture.consumer.forEach(async (record) => {
      fixture.note(record)
      if (record.partition !== 0 || record.offset !== 1) return
      fixture.consumer.pause(paused)
      await database.promise
      fixture.consumer.resume(paused)
    })
    const outcome = paused === undefined ? reading : assert.rejects(reading, { name: 'ProcessingTimeoutError' })
    await fixture.time.run(60_000)
    assert.equal(fixture.happened().includes('leave m'), paused !== undefined)
    database.resolve()
    await fixture.time.run(1000)
    if (paused === undefined) assert.deepEqual(fixture.seen, [ALL, ALL, ALL])
    await settled(fixture.time, fixture.consumer.leave(), 1000)
    await outcome
  }
})

test('batches of paused partitions are evicted from a full buffer, and are fetched again later', async () => {
  const fixture = await member({ bufferBytesMax: 1 })
  const records = fixture.consumer.records()
  assert.equal(await take(fixture, records), '0:0')
  fixture.consumer.pause(partitionsOf(0, 1))
  const seen = []
  for (let count = 0; count < END; count++) seen.push(await take(fixture, records))
  assert.deepEqual(seen, ['2:0', '2:1', '2:2', '2:3', '2:4', '2:5'])
  fixture.consumer.resume()
  const rest = []
  for (let count = 0; count < 2 * END - 1; count++) rest.push(await take(fixture, records))
  assert.deepEqual(rest.sort(), ['0:1', '0:2', '0:3', '0:4', '0:5', '1:0', '1:1', '1:2', '1:3', '1:4', '1:5'])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

for (const [to, next] of [
  [4, 4],
  ['beginning', 0],
  ['end', END],
  [{ timestampMs: 7 }, 3],
  [{ timestampMs: 99 }, END],
] as const) {
  test(`seek to ${JSON.stringify(to)} in a handler resumes consumption at offset ${next} and commits that position`, async () => {
    const fixture = await member()
    fixture.broker.on(ListOffsets, ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => {
          const offset = timestamp === -1 ? END : timestamp === -2 ? 0 : timestamp === 7 ? 3 : -1
          return { partitionIndex, errorCode: 0, offset }
        }),
      })),
    }))
    let count = 0
    const reading = fixture.consumer.forEach(async (record) => {
      fixture.note(record)
      if (record.partition === 0 && record.offset === 1 && ++count === 1)
        await fixture.consumer.seek(to, partitionsOf(0))
    })
    await fixture.time.run(3000)
    assert.deepEqual(fixture.seen, [[0, 1, ...ALL.slice(next)], ALL, ALL])
    assert.equal(fixture.committed.get(0), END)
    await fixture.end(reading)
  })
}

test('seeking back replays committed records, including from forEachBatch and from outside a handler', async () => {
  const fixture = await member()
  const seen: string[] = []
  const reading = fixture.consumer.forEachBatch(async (batch) => {
    seen.push(`${batch.partition}:${batch.records()[0]!.offset}`)
    if (seen.length === 1) await fixture.consumer.seek(3)
  })
  await fixture.time.run(3000)
  assert.deepEqual(seen, ['0:0', '0:3', '1:3', '2:3'])
  seen.length = 0
  await settled(fixture.time, fixture.consumer.seek(0, partitionsOf(1)), 100)
  await fixture.time.run(3000)
  assert.deepEqual(seen[0], '1:0')
  assert.equal(fixture.committed.get(1), END)
  await fixture.end(reading)
})

test('onAssigned can choose the start position', async () => {
  const joined = deferred<GroupConsumer>()
  const fixture = await member({ onAssigned: async () => await (await joined.promise).seek(5) })
  joined.resolve(fixture.consumer)
  await fixture.time.run(1000)
  const reading = fixture.consumer.forEach(fixture.note)
  await fixture.time.run(1000)
  assert.deepEqual(fixture.seen, [[5], [5], [5]])
  await fixture.end(reading)
})

test('seek rejects an unassigned partition and an invalid offset', async () => {
  const fixture = await member()
  assert.throws(
    () => fixture.consumer.pause(partitionsOf(7)),
    /Cannot pause "t-7": the partition is not assigned to this member/,
  )
  await assert.rejects(fixture.consumer.seek(0, partitionsOf(7)), /Cannot seek in "t-7"/)
  for (const offset of [-1, 1.5, Number.NaN]) await assert.rejects(fixture.consumer.seek(offset), RangeError)
  fixture.consumer.resume(partitionsOf(7))
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

for (const event of ['leave', 'rebalance'] as const) {
  test(`a record is not treated as processed if its handler seeks back to it while the member ${event === 'leave' ? 'leaves' : 'rebalances'}`, async () => {
    const fixture = await member({ assignors: ['range'], autoCommit: { everyMs: 1e6 } })
    const database = deferred<void>()
    const reading = fixture.consumer.forEach(async (record) => {
      if (record.partition !== 0 || record.offset !== 2) return
      await database.promise
      fixture.consumer.pause()
      await fixture.consumer.seek(record.offset, [record])
    })
    await fixture.time.run(100)
    if (event === 'leave') void fixture.consumer.leave()
    else fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
    await fixture.time.run(4000)
    database.resolve()
    await fixture.time.run(1000)
    assert.equal(fixture.committed.get(0), 2)
    await fixture.end(reading)
  })
}

test('seek inside a record loop does not deadlock with a pending rebalance', async () => {
  const fixture = await member({ assignors: ['range'], autoCommit: { everyMs: 1e6 } })
  const records = fixture.consumer.records()
  fixture.consumer.pause(partitionsOf(1, 2))
  assert.deepEqual([await take(fixture, records), await take(fixture, records)], ['0:0', '0:1'])
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(4000)
  await settled(fixture.time, fixture.consumer.seek(1), 100)
  await settled(fixture.time, records.next(), 5000)
  assert.equal(fixture.committed.get(0), 1)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('seek rejects after a fatal member error instead of being silently ignored', async () => {
  const fixture = await member({ processingTimeoutMs: 8000 })
  await fixture.time.run(20_000)
  await assert.rejects(fixture.consumer.seek(0), { name: 'ProcessingTimeoutError' })
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('a seek before the first assignment does not wait for the committed offsets', async () => {
  const fixture = await classicFixture()
  const synced = deferred<void>()
  fixture.broker.on(SyncGroup, async () => {
    await synced.promise
    return { errorCode: 0, assignment: encodeAssignment(partitionsOf(0)) }
  })
  fixture.broker.on(OffsetFetch, () => null)
  const consumer = await fixture.join()
  const seeking = consumer.seek(4)
  synced.resolve()
  await settled(fixture.time, seeking, 100)
  assert.deepEqual(consumer.assignment, [{ topic: 't', partition: 0, offset: 4 }])
})
