/** Tests handlers that run concurrently for several partitions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Deferred, deferred } from '@ottla/base'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture, partitionsOf } from '../testing/group-fixture.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

const FAILURE = new Error('the database is unavailable')

/** A member with three partitions of six records, and a handler that can be blocked at given records. */
async function member<Fixture extends Awaited<ReturnType<typeof classicFixture>>>(
  openFixture: () => Promise<Fixture>,
  options: Partial<GroupConsumerOptions> = {},
) {
  const fixture = await openFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 1000 }, ...options })
  fixture.happened()
  const seen: string[] = []
  const gates = new Map<string, Deferred<void>>()
  const handle = async ({ partition, offset }: ConsumerRecord): Promise<void> => {
    const name = `${partition}:${offset}`
    seen.push(name)
    await gates.get(name)?.promise
  }
  /** Blocks the handler at the named record until the returned deferred is resolved. */
  const keepAt = (name: string): Deferred<void> => {
    const gate = deferred<void>()
    gates.set(name, gate)
    return gate
  }
  const offsetsOf = (partition: number) =>
    seen.filter((name) => name.startsWith(`${partition}:`)).map((name) => Number(name.slice(2)))
  return { ...fixture, consumer, seen, handle, keepAt, offsetsOf }
}

const ALL = [0, 1, 2, 3, 4, 5]

test('a slow record blocks processing and commits only for its own partition', async () => {
  const fixture = await member(classicFixture)
  const gate = fixture.keepAt('1:2')
  const reading = fixture.consumer.forEach(fixture.handle, { concurrency: 3 })
  await fixture.time.run(3000)
  assert.deepEqual([0, 1, 2].map(fixture.offsetsOf), [ALL, [0, 1, 2], ALL])
  assert.deepEqual([...fixture.committed].sort(), [
    [0, END],
    [1, 2],
    [2, END],
  ])
  gate.resolve()
  await fixture.time.run(3000)
  assert.deepEqual(fixture.offsetsOf(1), ALL)
  assert.equal(fixture.committed.get(1), END)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await reading
})

for (const [way, concurrency, most] of [
  ['forEach', 1, 1],
  ['forEach', 2, 2],
  ['forEach', 100, 3],
  ['forEachBatch', 2, 2],
] as const) {
  test(`${way}: with concurrency ${concurrency}, ${most} of 3 partitions are processed at a time`, async () => {
    const fixture = await member(classicFixture)
    const running = new Set<number>()
    let runningMax = 0
    let count = 0
    const handle = async ({ partition }: { partition: number }): Promise<void> => {
      assert.ok(!running.has(partition), 'only one handler runs per partition')
      running.add(partition)
      runningMax = Math.max(runningMax, running.size)
      await fixture.time.sleep(10)
      running.delete(partition)
      count++
    }
    const reading = fixture.consumer[way](handle, { concurrency })
    await fixture.time.run(2000)
    assert.equal(runningMax, most)
    assert.ok(count >= (way === 'forEach' ? 3 * END : 3))
    assert.deepEqual([...fixture.committed.values()], [END, END, END])
    await settled(fixture.time, fixture.consumer.leave(), 1000)
    await reading
  })
}

test('a concurrency that is not a positive integer is rejected', async () => {
  const fixture = await member(classicFixture)
  for (const concurrency of [0, -1, 1.5, Number.POSITIVE_INFINITY, Number.NaN])
    for (const requested of [concurrency, { keys: concurrency }, { keys: 1, partitions: concurrency }])
      await assert.rejects(fixture.consumer.forEach(fixture.handle, { concurrency: requested }), RangeError)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('with concurrency by key, later records can finish before a slow record, but offsets are committed in order', async () => {
  const fixture = await member(classicFixture)
  const gate = fixture.keepAt('1:2')
  const reading = fixture.consumer.forEach(fixture.handle, { concurrency: { keys: 4, partitions: 3 } })
  await fixture.time.run(3000)
  assert.deepEqual([0, 1, 2].map(fixture.offsetsOf), [ALL, ALL, ALL])
  assert.equal(fixture.committed.get(1), 2)
  gate.resolve()
  await fixture.time.run(3000)
  assert.equal(fixture.committed.get(1), END)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await reading
})

test('with concurrency by key, only the failed record is redelivered', async () => {
  const fixture = await member(classicFixture)
  const fail = async (record: ConsumerRecord): Promise<void> => {
    await fixture.handle(record)
    if (record.partition === 0 && record.offset === 1 && fixture.offsetsOf(0).filter((one) => one === 1).length < 3)
      throw FAILURE
  }
  const options = { concurrency: { keys: 10 }, attempts: 3, backoff: { firstMs: 10, maxMs: 10 } }
  const reading = fixture.consumer.forEach(fail, options)
  await fixture.time.run(3000)
  assert.deepEqual(fixture.offsetsOf(0).toSorted(), [0, 1, 1, 1, 2, 3, 4, 5])
  assert.equal(fixture.committed.get(0), END)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await reading
})

test('forEachBatch does not support concurrency by key', async () => {
  const fixture = await member(classicFixture)
  await assert.rejects(
    fixture.consumer.forEachBatch(() => {}, { concurrency: { keys: 2 } }),
    RangeError,
  )
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('revoking a partition waits only for the handler of that partition', async () => {
  const fixture = await member(nextFixture, { autoCommit: { everyMs: 1e6 } })
  const [own, other] = [fixture.keepAt('0:1'), fixture.keepAt('1:1')]
  const reading = fixture.consumer.forEach(fixture.handle, { concurrency: 3 })
  await fixture.time.run(100)
  fixture.assignedOnce([1, 2], 1)
  await fixture.time.run(5000)
  assert.deepEqual(fixture.happened(), ['commit 0@1 as 1'])
  own.resolve()
  await fixture.time.run(1000)
  assert.deepEqual(fixture.happened(), ['commit 0@2 as 1', 'revoked 0', 'beat 1 with [1,2]'])
  other.resolve()
  await fixture.time.run(1000)
  assert.deepEqual([0, 1, 2].map(fixture.offsetsOf), [[0, 1], ALL, ALL])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await reading
})

test('the processing timeout detects a hung handler even while other partitions make progress', async () => {
  const fixture = await member(classicFixture, { processingTimeoutMs: 8000 })
  const reading = fixture.consumer.forEach(
    async ({ partition, offset }) => await fixture.time.sleep(partition === 0 && offset === 1 ? 60_000 : 3000),
    { concurrency: 3 },
  )
  const ended = assert.rejects(reading, { name: 'ProcessingTimeoutError' })
  await fixture.time.run(7000)
  assert.ok(!fixture.happened().includes('leave m'), 'three records of 3 s each do not count as one record of 9 s')
  await fixture.time.run(11_000)
  assert.ok(fixture.happened().includes('leave m'))
  assert.equal(fixture.committed.get(0), 1)
  assert.ok(fixture.committed.get(1)! >= 3)
  await settled(fixture.time, ended, 60_000)
})

test('a handler failure rejects forEach once the other handlers finish, and only the failed record is redelivered', async () => {
  const fixture = await member(classicFixture)
  const gate = fixture.keepAt('1:2')
  const reading = fixture.consumer.forEach(
    async (record) => {
      await fixture.handle(record)
      if (record.partition === 0 && record.offset === 3 && fixture.offsetsOf(0).length === 4) throw FAILURE
      await fixture.time.sleep(10)
    },
    { concurrency: 3 },
  )
  const failed = assert.rejects(reading, (error) => error === FAILURE)
  await fixture.time.run(1000)
  const before = fixture.seen.length
  await fixture.time.run(1000)
  assert.equal(fixture.seen.length, before, 'no further record is handled')
  gate.resolve()
  await settled(fixture.time, failed, 100)
  const again = fixture.consumer.forEach(fixture.handle, { concurrency: 3 })
  await fixture.time.run(3000)
  assert.deepEqual([0, 1, 2].map(fixture.offsetsOf), [[0, 1, 2, 3, 3, 4, 5], ALL, ALL])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await again
  assert.deepEqual([...fixture.committed.values()], [END, END, END])
})

test('commits in a handler include the record that they name, but not the records of other handlers', async () => {
  const fixture = await member(classicFixture, { autoCommit: false })
  fixture.keepAt('1:2')
  const reading = fixture.consumer.forEach(
    async (record) => {
      await fixture.handle(record)
      if (record.partition === 0 && record.offset === 4) {
        await fixture.time.sleep(100)
        await fixture.consumer.commit(record)
        await fixture.consumer.commit()
        throw FAILURE
      }
    },
    { concurrency: 3 },
  )
  reading.catch(() => {})
  await fixture.time.run(1000)
  assert.deepEqual([...fixture.committed].sort(), [
    [0, 5],
    [1, 2],
    [2, END],
  ])
})

test('leave() called from a handler waits for all other handlers', async () => {
  for (const isInside of [false, true]) {
    const fixture = await member(classicFixture, { autoCommit: { everyMs: 1e6 } })
    const gates = [0, 1, 2].map((partition) => fixture.keepAt(`${partition}:1`))
    let leaving: Promise<void> = Promise.resolve()
    const reading = fixture.consumer.forEach(
      async (record) => {
        if (!isInside || record.partition !== 0 || record.offset !== 1) return await fixture.handle(record)
        await fixture.time.sleep(50)
        await fixture.consumer.leave()
      },
      { concurrency: 3 },
    )
    const ended = reading
    await fixture.time.run(100)
    if (!isInside) leaving = fixture.consumer.leave()
    await fixture.time.run(3000)
    assert.ok(!fixture.happened().includes('leave m'))
    for (const gate of gates) gate.resolve()
    await settled(fixture.time, Promise.all([ended, leaving]), 100)
    assert.deepEqual([...fixture.committed.values()], isInside ? [1, 2, 2] : [2, 2, 2])
    assert.deepEqual(fixture.happened().slice(-2), ['revoked 0,1,2', 'leave m'])
  }
})

test('batches queued for a slow handler do not starve other partitions when the buffer is full', async () => {
  const fixture = await member(classicFixture, { bufferBytesMax: 1 })
  const gate = fixture.keepAt('0:0')
  const reading = fixture.consumer.forEach(fixture.handle, { concurrency: 2 })
  await fixture.time.run(5000)
  assert.deepEqual([0, 1, 2].map(fixture.offsetsOf), [[0], ALL, ALL])
  gate.resolve()
  await fixture.time.run(5000)
  assert.deepEqual(fixture.offsetsOf(0), ALL)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await reading
})

test('a rebalance revokes each partition only after its running handler has finished', async () => {
  const fixture = await member(classicFixture, { autoCommit: { everyMs: 1e6 }, assignors: ['range'] })
  const gate = fixture.keepAt('2:3')
  const reading = fixture.consumer.forEach(fixture.handle, { concurrency: 3 })
  await fixture.time.run(100)
  fixture.script.assigned = partitionsOf(2)
  fixture.script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await fixture.time.run(5000)
  gate.resolve()
  await fixture.time.run(5000)
  assert.deepEqual([0, 1, 2].map(fixture.offsetsOf), [ALL, ALL, ALL])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  await reading
})
