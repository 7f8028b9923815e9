/**
 * Tests the context of a handler call, and `leave` within a handler.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { AsyncValue } from '@ottla/base/call-scope'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { Producer } from '../producer/producer.ts'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture, partitionsOf } from '../testing/group-fixture.ts'
import { serveTransactions } from '../testing/transaction-fixture.ts'
import type { HandlerContext } from './group/handler-call.ts'

const FAILURE = new Error('the database is unavailable')
const BACKOFF = { firstMs: 10, maxMs: 10 }

async function transactional(options: { groupInstanceId?: string } = {}) {
  const fixture = await classicFixture()
  const { id } = serveTransactions(fixture, 2)
  // A connection discovers the broker's API versions when it opens.
  fixture.broker.hangUp()
  await fixture.time.run(1000)
  const producer = new Producer(fixture.client, { transactionalId: 'copy' })
  return { ...fixture, id, producer, consumer: await fixture.join({ ...options, autoCommit: false }) }
}

for (const concurrency of [1, 3, { keys: 3 }]) {
  test(`concurrency ${JSON.stringify(concurrency)}: the handler context reports the attempt number and commits only its own partition`, async () => {
    const fixture = await classicFixture()
    const consumer = await fixture.join({ autoCommit: false })
    const attempts: number[] = []
    const reading = consumer.forEach(
      async ({ partition, offset }, { attempt, commit }) => {
        if (partition !== 1 || offset !== 0) return
        attempts.push(attempt)
        if (attempt < 3) throw FAILURE
        await commit()
      },
      { concurrency, attempts: 3, backoff: BACKOFF },
    )
    await fixture.time.run(1000)
    assert.deepEqual(attempts, [1, 2, 3])
    assert.deepEqual([...fixture.committed.keys()], [1])
    await settled(fixture.time, Promise.all([consumer.leave(), reading]), 1000)
  })
}

for (const autoCommit of [false, { everyMs: 1e6 }] as const) {
  for (const setAt of [-1, 0, 1]) {
    test(`autoCommit ${autoCommit !== false}: a commit from a timer set at offset ${setAt} excludes the record being processed`, async () => {
      const fixture = await classicFixture()
      fixture.script.assigned = partitionsOf(0)
      const consumer = await fixture.join({ autoCommit })
      const commitLater = (): void => void fixture.time.sleep(100).then(async () => await consumer.commit())
      if (setAt < 0) commitLater()
      const handle = ({ offset }: { offset: number }): Promise<never> | undefined => {
        if (offset === setAt) commitLater()
        return offset === 2 ? fixture.time.sleep(300).then(() => Promise.reject(FAILURE)) : undefined
      }
      await assert.rejects(settled(fixture.time, consumer.forEach(handle), 1000), FAILURE)
      assert.equal(fixture.committed.get(0), 2)
      await settled(fixture.time, consumer.leave(), 1000)
    })
  }
}

test('the context of a failed handler call does not commit the failed record', async () => {
  const fixture = await transactional()
  const failed = deferred<HandlerContext>()
  const reading = fixture.consumer.forEach(({ offset }, context) => {
    if (offset < 2) return
    failed.resolve(context)
    throw FAILURE
  })
  await assert.rejects(settled(fixture.time, reading, 1000), FAILURE)
  const context = await failed.promise
  await settled(fixture.time, context.commit(), 1000)
  assert.deepEqual([...fixture.committed], [[0, 2]])
  const sending = fixture.producer.transaction((transaction) => transaction.sendOffsets(context))
  await assert.rejects(settled(fixture.time, sending, 1000), /after the handler has failed/)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('a revocation waits for the handler, whose failure then causes no dead letter', async () => {
  const fixture = await nextFixture()
  const consumer = await fixture.join()
  const deadLetters = { topic: 'dead', producer: { send: async () => assert.fail() } }
  const reading = consumer.forEach(
    async ({ partition, offset }, { signal }) => {
      if (partition === 0 && offset === 1) throw await fixture.time.sleep(60_000, { signal }).then(() => FAILURE)
    },
    { deadLetters },
  )
  await fixture.time.run(100)
  fixture.happened()
  fixture.assignedOnce([1, 2], 1)
  await fixture.time.run(59_000)
  assert.ok(!fixture.happened().includes('revoked 0'))
  await fixture.time.run(1500)
  assert.deepEqual(fixture.happened(), ['revoked 0', 'beat 1 with [1,2]'])
  assert.equal(fixture.committed.get(0), 1)
  await settled(fixture.time, Promise.all([consumer.leave(), reading]), 1000)
  assert.equal(fixture.committed.get(2), END)
})

for (const waitsAfterwards of [false, true]) {
  test(`a handler that stops forEach itself and ${waitsAfterwards ? 'goes on' : 'returns'} has finished`, async () => {
    const fixture = await classicFixture()
    const consumer = await fixture.join()
    const stop = new AbortController()
    const reading = consumer.forEach(
      async ({ offset }, { signal }) => {
        await fixture.time.sleep(10, { signal })
        if (offset === 1) stop.abort(FAILURE)
        if (waitsAfterwards) await fixture.time.sleep(10, { signal })
      },
      { signal: stop.signal },
    )
    await assert.rejects(settled(fixture.time, reading, 1000), FAILURE)
    await settled(fixture.time, consumer.leave(), 1000)
    assert.equal(fixture.committed.get(0), 2)
  })
}

test('a handler that outlasts drainTimeoutMs is aborted, and its partition is still revoked cleanly', async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join({ drainTimeoutMs: 8000, autoCommit: { everyMs: 1e6 } })
  void consumer.forEach(
    async ({ offset }, { signal }) => await fixture.time.sleep(offset * 60_000, { signal }).catch(() => {}),
  )
  await fixture.time.run(100)
  fixture.happened()
  const leaving = consumer.leave()
  await fixture.time.run(7900)
  assert.deepEqual(fixture.happened(), ['commit 0@1 as 1'])
  await settled(fixture.time, leaving, 200)
  assert.deepEqual(fixture.happened(), ['revoked 0', 'leave m'])
})

for (const from of ['context', 'consumer'] as const) {
  test(`with concurrency, sendOffsets(${from}) sends only the offset of the handler's partition`, async () => {
    const { consumer, producer, time, id } = await transactional()
    const reading = consumer.forEach(
      async (record, context) => {
        if (record.partition === 1)
          await producer.transaction((one) =>
            from === 'context' ? one.sendOffsets(context) : one.sendOffsets(consumer, record),
          )
      },
      { concurrency: 3 },
    )
    await time.run(2000)
    assert.deepEqual([...id.offsets], [['g 1', END]])
    await settled(time, Promise.all([consumer.leave(), reading]), 1000)
  })

  test(`with concurrency by key, sendOffsets(${from}) makes forEach reject immediately without dead-lettering the record`, async () => {
    const { consumer, producer, time, id } = await transactional()
    const reading = consumer.forEach(
      async (_, context) =>
        await producer.transaction((one) => one.sendOffsets(from === 'context' ? context : consumer)),
      {
        concurrency: { keys: 3 },
        attempts: 9,
        deadLetters: { topic: 'dead', producer: { send: async () => assert.fail() } },
      },
    )
    await assert.rejects(settled(time, reading, 500), { name: 'RangeError', message: /concurrency \{ keys \}/ })
    assert.equal(id.offsets.size, 0)
    await settled(time, consumer.leave(), 1000)
  })
}

test('a commit omits an offset that is part of an open transaction', async () => {
  const { consumer, producer, time, committed } = await transactional()
  const reading = consumer.forEach(async ({ partition, offset }, context) => {
    if (partition !== 0 || offset !== 2) return
    await producer.transaction(async (transaction) => {
      await transaction.sendOffsets(context)
      await time.sleep(1000)
    })
  })
  await time.run(500)
  await settled(time, consumer.commit(), 100)
  assert.equal(committed.get(0), undefined)
  await settled(time, Promise.all([consumer.leave(), reading]), 2000)
})

test('a transaction fails if its consumer left the group before sendOffsets, so that no output is committed without offsets', async () => {
  const { consumer, producer, time, id } = await transactional({ groupInstanceId: 'one' })
  const copying = producer.transaction(async (transaction) => {
    for await (const { value } of consumer.records()) void transaction.send('t', { partition: 1, value })
    await transaction.sendOffsets(consumer)
  })
  const rejected = assert.rejects(copying, { error: 'ILLEGAL_GENERATION' })
  await time.run(1000)
  await settled(time, Promise.all([consumer.leave(), rejected]), 2000)
  assert.deepEqual(id.committed, [])
})

async function longRun() {
  const fixture = await classicFixture()
  const builder = new BatchBuilder()
  for (let count = 0; count < 10_010; count++) builder.append({ timestampMs: 1, key: null, value: null })
  const records = Buffer.from(builder.build())
  fixture.broker.on(Fetch, async ({ topics, maxWaitMs }) => {
    await fixture.time.sleep(maxWaitMs)
    const row = { partitionIndex: 0, errorCode: 0, highWatermark: 10_010, abortedTransactions: null, records }
    return { responses: [{ topicId: topics[0]!.topicId, partitions: [row] }] }
  })
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join({ autoCommit: { everyMs: 1e6 } })
  fixture.happened()
  return { fixture, consumer }
}

test("leave() called from an earlier handler's timer waits for the running handler", async () => {
  const { fixture, consumer } = await longRun()
  const reading = consumer.forEach(async ({ offset }) => {
    if (offset === 10_003) void fixture.time.sleep(150).then(async () => await consumer.leave())
    if (offset >= 10_003) await fixture.time.sleep(100)
  })
  await settled(fixture.time, reading, 2000)
  assert.equal(fixture.committed.get(0), 10_005)
})

test('a commit includes the current record only if it names it, however many have preceded it', async () => {
  const { fixture, consumer } = await longRun()
  const reading = consumer.forEach(async (record) => {
    const { offset } = record
    if (offset === 10_003) void fixture.time.sleep(10).then(async () => await consumer.commit())
    if (offset >= 10_005) await fixture.time.sleep(20)
    if (offset === 10_007) await consumer.commit(record)
  })
  await fixture.time.run(1000)
  assert.deepEqual(fixture.happened(), ['commit 0@10005 as 1', 'commit 0@10008 as 1'])
  await settled(fixture.time, Promise.all([consumer.leave(), reading]), 1000)
})

test("with concurrency by key, calling leave() in a handler waits for the partition's other handlers and commits their records", async () => {
  const fixture = await classicFixture()
  fixture.script.assigned = partitionsOf(0)
  const consumer = await fixture.join()
  const reading = consumer.forEach(
    async ({ offset }) => {
      await fixture.time.sleep(offset === 2 ? 10 : 300)
      if (offset === 2) await consumer.leave()
    },
    { concurrency: { keys: 3 } },
  )
  await settled(fixture.time, reading, 1000)
  assert.equal(fixture.committed.get(0), 2)
})

test('concurrent handlers that all call leave() do not deadlock', async () => {
  const fixture = await classicFixture()
  const consumer = await fixture.join({ onLost: (lost) => assert.deepEqual(lost, []) })
  const reading = consumer.forEach(
    async ({ partition }) => {
      await fixture.time.sleep(100 + partition)
      await consumer.leave()
    },
    { concurrency: 3 },
  )
  await settled(fixture.time, reading, 1000)
})

test('leave() disables the async context so that the application’s context does not retain the consumer', async (t) => {
  const disable = t.mock.method(AsyncValue.prototype, 'disable')
  const fixture = await classicFixture()
  const consumer = await fixture.join()
  await settled(fixture.time, consumer.leave(), 1000)
  assert.equal(disable.mock.callCount(), 1)
})

test('sendOffsets(consumer) without explicit offsets is rejected if it is called outside a handler while a handler is running', async () => {
  const { consumer, producer, time, id } = await transactional()
  const reading = consumer.forEach(async ({ partition, offset }) => {
    if (partition === 0 && offset === 2) await time.sleep(3000)
  })
  await time.run(100)
  const guessing = producer.transaction((one) => one.sendOffsets(consumer))
  await assert.rejects(settled(time, guessing, 1000), { name: 'RangeError', message: /is in progress/ })
  assert.equal(id.offsets.size, 0)
  const giving = producer.transaction((one) => one.sendOffsets(consumer, [{ topic: 't', partition: 0, offset: 2 }]))
  await settled(time, giving, 1000)
  assert.deepEqual([...id.offsets], [['g 0', 2]])
  await time.run(6000)
  const idle = () =>
    settled(
      time,
      producer.transaction((one) => one.sendOffsets(consumer)),
      1000,
    )
  // The rejected transaction may have had buffered output, so it has rewound the consumer.
  await assert.rejects(idle(), /has rewound/)
  await time.run(9000)
  await idle()
  assert.equal(id.offsets.get('g 0'), END)
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('a consumer knows whether the calling code is one of its handlers', async () => {
  const { time, join } = await classicFixture()
  const consumer = await join()
  const inside = new Set<boolean>()
  void consumer.forEach(() => void inside.add(consumer.isInHandler))
  await time.run(100)
  assert.deepEqual([[...inside], consumer.isInHandler], [[true], false])
})
