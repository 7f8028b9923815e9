import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture, partitionsOf, take } from '../testing/group-fixture.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import type { GroupConsumer } from './group-consumer.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

type Fixture = Awaited<ReturnType<typeof classicFixture>>

const FAILURE = new Error('the database is unavailable')
const STOP = new Error('enough')

/** Creates a member that is assigned only partition 0, which has six records in two batches. */
async function member(
  options: Partial<GroupConsumerOptions> = {},
  openFixture: () => Promise<Fixture> = classicFixture,
) {
  const fixture = await openFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join({ autoCommit: { everyMs: 1000 }, ...options })
  fixture.happened()
  return { ...fixture, consumer }
}

/** Handles records until the given record, fails on it, and returns the records that the handler received. */
async function failAt(
  fixture: Fixture & { consumer: GroupConsumer },
  failing: number,
  first = (_: ConsumerRecord) => {},
): Promise<number[]> {
  const seen: number[] = []
  const reading = fixture.consumer.forEach(async (record) => {
    seen.push(record.offset)
    await fixture.time.sleep(10)
    if (record.offset !== failing) return
    first(record)
    throw FAILURE
  })
  await assert.rejects(settled(fixture.time, reading, 5000), (error) => error === FAILURE)
  return seen
}

/** Handles all remaining records, and then stops. */
async function rest(fixture: Fixture & { consumer: GroupConsumer }): Promise<number[]> {
  const seen: number[] = []
  const stop = new AbortController()
  const reading = fixture.consumer.forEach(({ offset }) => void seen.push(offset), { signal: stop.signal })
  const stopped = assert.rejects(reading, (error) => error === STOP)
  await fixture.time.run(2000)
  stop.abort(STOP)
  await settled(fixture.time, stopped, 100)
  return seen
}

for (const failing of [0, 1, 2, END - 1]) {
  test(`forEach: a handler failure at record ${failing} leaves the record uncommitted and redelivers it`, async () => {
    const fixture = await member()
    assert.deepEqual(await failAt(fixture, failing), [0, 1, 2, 3, 4, 5].slice(0, failing + 1))
    // While the application waits to retry, the member stays in the group and commits the processed records.
    await fixture.time.run(20_000)
    assert.equal(fixture.committed.get(0) ?? 0, failing)
    assert.deepEqual(await rest(fixture), [0, 1, 2, 3, 4, 5].slice(failing))
    await settled(fixture.time, fixture.consumer.leave(), 1000)
    assert.equal(fixture.committed.get(0), END)
  })
}

test('forEach: after a handler failure, records() and batches() also resume at the failed record', async () => {
  const fixture = await member()
  await failAt(fixture, 1)
  const records = fixture.consumer.records()
  assert.equal(await take(fixture, records), '0:1')
  await records.return()
  await failAt(fixture, 4)
  const { value } = await settled(fixture.time, fixture.consumer.batches().next(), 100)
  assert.deepEqual(
    value?.records().map(({ offset }) => offset),
    [4, 5],
  )
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('forEach: a failed record is committed neither by commit() nor by leave()', async () => {
  const fixture = await member({ autoCommit: false })
  await failAt(fixture, 4)
  await settled(fixture.time, fixture.consumer.commit(), 100)
  assert.equal(fixture.committed.get(0), 4)
  const other = await member()
  await failAt(other, 4)
  await settled(other.time, other.consumer.leave(), 1000)
  assert.equal(other.committed.get(0), 4)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('forEach: does not redeliver a record that the handler committed before failing', async () => {
  const fixture = await member({ autoCommit: false })
  await failAt(fixture, 1, (record) => void fixture.consumer.commit(record))
  assert.equal(fixture.committed.get(0), 2)
  assert.deepEqual(await rest(fixture), [2, 3, 4, 5])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('forEach: rejects after an abort, once the current record has been processed', async () => {
  for (const last of [1, 2, END - 1]) {
    const fixture = await member({ autoCommit: { everyMs: 1e6 } })
    const stop = new AbortController()
    const reading = fixture.consumer.forEach(
      async ({ offset }) => {
        if (offset === last) stop.abort(STOP)
        await fixture.time.sleep(10)
      },
      { signal: stop.signal },
    )
    await assert.rejects(settled(fixture.time, reading, 5000), (error) => error === STOP)
    await settled(fixture.time, fixture.consumer.leave(), 1000)
    assert.equal(fixture.committed.get(0), last + 1)
  }
})

test('forEachBatch: an already aborted signal delivers nothing, not even a redelivered batch', async () => {
  const fixture = await member()
  const failing = fixture.consumer.forEachBatch(() => Promise.reject(FAILURE))
  await assert.rejects(settled(fixture.time, failing, 5000), (error) => error === FAILURE)
  const reading = fixture.consumer.forEachBatch(() => assert.fail('handled'), { signal: AbortSignal.abort(STOP) })
  await assert.rejects(settled(fixture.time, reading, 100), (error) => error === STOP)
  assert.deepEqual(await rest(fixture), [0, 1, 2, 3, 4, 5])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('forEachBatch: a batch whose handler fails is redelivered from its first uncommitted record', async () => {
  for (const committed of [null, 4]) {
    const fixture = await member()
    const seen: number[][] = []
    const handle = async () =>
      await fixture.consumer.forEachBatch(async (batch) => {
        seen.push(batch.records().map(({ offset }) => offset))
        if (seen.length !== 2) return
        if (committed !== null) await fixture.consumer.commit([{ topic: 't', partition: 0, offset: committed }])
        throw FAILURE
      })
    await assert.rejects(settled(fixture.time, handle(), 5000), (error) => error === FAILURE)
    await fixture.time.run(5000)
    assert.equal(fixture.committed.get(0), committed ?? 3)
    const reading = handle()
    await fixture.time.run(2000)
    assert.deepEqual(seen, [[0, 1, 2], [3, 4, 5], committed === null ? [3, 4, 5] : [4, 5]])
    await settled(fixture.time, fixture.consumer.leave(), 1000)
    await reading
    assert.equal(fixture.committed.get(0), END)
  }
})

for (const isFailing of [true, false]) {
  const outcome = isFailing ? 'fails, and commits only the earlier records' : 'returns, and commits its record'
  test(`forEach: a revocation waits until the handler ${outcome}`, async () => {
    const fixture = await nextFixture()
    fixture.script.assigned = partitionsOf(0, 1)
    const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
    fixture.happened()
    const work = deferred<void>()
    const reading = consumer.forEach(async ({ partition, offset }) => {
      if (partition === 0 && offset === 1) await work.promise
    })
    const ended = isFailing ? assert.rejects(reading, (error) => error === FAILURE) : reading
    fixture.assignedOnce([1], 1)
    await fixture.time.run(10_000)
    assert.deepEqual(
      fixture.happened(),
      ['commit 0@1 as 1'],
      'the handler is still processing a record of the partition',
    )
    if (isFailing) work.reject(FAILURE)
    else work.resolve()
    await fixture.time.run(1000)
    assert.deepEqual(fixture.happened(), [...(isFailing ? [] : ['commit 0@2 as 1']), 'revoked 0', 'beat 1 with [1]'])
    await settled(fixture.time, consumer.leave(), 1000)
    await ended
  })
}

test('forEach: a failed record of a lost partition is redelivered when the partition is reassigned', async () => {
  const fixture = await member()
  const work = deferred<void>()
  const reading = fixture.consumer.forEach(async () => await work.promise)
  const failed = assert.rejects(reading, (error) => error === FAILURE)
  await fixture.time.run(100)
  fixture.script.heartbeat = 'UNKNOWN_MEMBER_ID'
  await fixture.time.run(5000)
  assert.deepEqual(fixture.happened().slice(0, 1), ['lost 0'])
  work.reject(FAILURE)
  await settled(fixture.time, failed, 100)
  assert.deepEqual(await rest(fixture), [0, 1, 2, 3, 4, 5])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('forEach: the member leaves the group without committing the record if the processing timeout expires', async () => {
  const fixture = await member({ processingTimeoutMs: 8000 })
  const reading = fixture.consumer.forEach(async ({ offset }) => await fixture.time.sleep(offset === 1 ? 20_000 : 10))
  const ended = assert.rejects(reading, /the application did not poll for records within 8000 ms/)
  await fixture.time.run(15_000)
  assert.deepEqual(fixture.happened().slice(-2), ['lost 0', 'leave m'])
  await settled(fixture.time, ended, 20_000)
  assert.equal(fixture.committed.get(0), 1)
})

for (const way of ['forEach', 'forEachBatch'] as const) {
  test(`${way}: leave() waits for the handler and commits the processed records`, async () => {
    const fixture = await member({ autoCommit: { everyMs: 1e6 } })
    const work = deferred<void>()
    const reading = fixture.consumer[way](async () => await work.promise)
    await fixture.time.run(100)
    const leaving = fixture.consumer.leave()
    await fixture.time.run(4000)
    work.resolve()
    await settled(fixture.time, Promise.all([reading, leaving]), 100)
    assert.equal(fixture.committed.get(0), way === 'forEach' ? 1 : 3)
    assert.deepEqual(fixture.happened().slice(-2), ['revoked 0', 'leave m'])
  })
}

test('forEach: leave() gives up on a hung handler, and does not wait for the handler that called leave()', async () => {
  for (const isInside of [false, true]) {
    const fixture = await member({ autoCommit: { everyMs: 1e6 } })
    const leave = async (): Promise<void> => await fixture.consumer.leave()
    const reading = fixture.consumer.forEach(async () => await (isInside ? leave() : fixture.time.sleep(60_000)))
    const ended = reading
    await fixture.time.run(100)
    if (!isInside) await settled(fixture.time, leave(), 21_000)
    await settled(fixture.time, ended, isInside ? 100 : 60_000)
    assert.equal(fixture.committed.get(0), 0)
    assert.deepEqual(fixture.happened().slice(-2), [isInside ? 'revoked 0' : 'lost 0', 'leave m'])
  }
})

for (const [program, workMs, expected] of [
  ['fast', 10, ['0:0-2', '0:3-5', '1:0-5', '2:0-5']],
  ['slow', 10_000, ['0:0-2', '1:0-2', '2:0-2', '0:3-5', '1:3-5', '2:3-5']],
] as const) {
  test(`forEachBatch: buffered batches are ${workMs < 1000 ? 'merged' : 'not merged'} for a ${program} handler`, async () => {
    const fixture = await classicFixture()
    const consumer = await fixture.join()
    const seen: string[] = []
    const reading = consumer.forEachBatch(async (batch) => {
      const offsets = batch.records().map(({ offset }) => offset)
      seen.push(`${batch.partition}:${offsets[0]}-${offsets.at(-1)}`)
      await fixture.time.sleep(workMs)
    })
    const ended = reading
    await fixture.time.run(7 * workMs)
    await settled(fixture.time, consumer.leave(), 1000)
    await ended
    assert.deepEqual(seen, expected)
    assert.deepEqual([...fixture.committed.values()], [END, END, END])
  })
}
