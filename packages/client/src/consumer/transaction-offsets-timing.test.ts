/**
 * Tests `sendOffsets(consumer)` while the member's state changes: during a rebalance, between two attempts, and after
 * the member has left.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextTurn } from '@ottla/base/time'
import { Producer } from '../producer/producer.ts'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, partitionsOf } from '../testing/group-fixture.ts'
import { serveTransactions } from '../testing/transaction-fixture.ts'
import { EventLoopShare } from './event-loop-share.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import type { HandlerContext } from './group/handler-call.ts'

/** Simulates an application that buffers records and writes them in one transaction. */
async function collecting(onRevoked = (flush: (last?: ConsumerRecord) => Promise<void>) => flush(), onLost = () => {}) {
  const fixture = await classicFixture()
  const served = serveTransactions(fixture, 2)
  // A connection discovers the broker's API versions when it opens.
  fixture.broker.hangUp()
  await fixture.time.run(1000)
  fixture.script.assigned = partitionsOf(0, 1)
  const producer = new Producer(fixture.client, { transactionalId: 'copy' })
  const collected: string[] = []
  const flush = async (last?: ConsumerRecord): Promise<void> =>
    await producer.transaction(async (transaction) => {
      for (const value of collected.splice(0)) void transaction.send('t', { partition: 2, value })
      await transaction.sendOffsets(consumer, last)
    })
  const consumer = await fixture.join({
    autoCommit: false,
    processingTimeoutMs: 20_000,
    drainTimeoutMs: 5_000,
    onRevoked: () => onRevoked(flush),
    onLost,
  })
  return { ...fixture, served, id: served.id, consumer, producer, collected, flush }
}

for (const isBusy of [false, true]) {
  test(`onRevoked commits the buffered records while the handler of another partition is ${isBusy ? 'running' : 'idle'}`, async () => {
    const { time, script, consumer, collected, id } = await collecting()
    consumer.pause(partitionsOf(1))
    const reading = consumer.forEach(async ({ partition, offset }) => {
      if (isBusy && partition === 1 && offset === 2) await time.sleep(10_000)
      collected.push(`${partition}:${offset}`)
    })
    await time.run(1000)
    consumer.resume()
    await time.run(1000)
    script.assigned = partitionsOf(1)
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    await time.run(5000)
    assert.deepEqual(Object.fromEntries(id.offsets), { 'g 0': END, 'g 1': isBusy ? 2 : END })
    assert.equal(id.committed.length, END + (isBusy ? 2 : END))
    await time.run(5000)
    await settled(time, Promise.all([consumer.leave(), reading]), 1000)
    assert.deepEqual([id.committed.length, id.offsets.get('g 1')], [2 * END, END])
  })
}

test('sendOffsets rejects a revoked partition outside onRevoked, and after the transaction in onRevoked has aborted', async () => {
  const { time, script, served, consumer, collected, flush, id } = await collecting(async (own) => {
    await time.sleep(5000)
    await own().catch(() => {})
  })
  const reading = consumer.forEach(({ partition, offset }) => void collected.push(`${partition}:${offset}`))
  await time.run(1000)
  script.assigned = partitionsOf(1)
  script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await time.run(4000)
  await assert.rejects(settled(time, flush(), 100), /lost "t-0"/)
  served.script.before = (api) => (api === 'TxnOffsetCommit' ? 'GROUP_AUTHORIZATION_FAILED' : null)
  await time.run(5000)
  await assert.rejects(settled(time, flush(), 100), /lost "t-0"/)
  assert.equal(id.offsets.size, 0)
  await settled(time, Promise.all([consumer.leave(), reading]), 10_000)
})

test('a retried commit excludes records processed after the original call', async () => {
  const { time, served, consumer, collected, flush, id } = await collecting()
  consumer.pause(partitionsOf(1))
  const reading = consumer.forEach(({ partition, offset }) => void collected.push(`${partition}:${offset}`))
  await time.run(1000)
  let rejections = 0
  served.script.before = (api) => {
    if (api !== 'TxnOffsetCommit' || rejections === 4) return null
    rejections++
    consumer.resume()
    return 'ILLEGAL_GENERATION'
  }
  await settled(time, flush(), 10_000)
  assert.deepEqual([id.committed.length, collected.length], [END, END])
  assert.deepEqual(Object.fromEntries(id.offsets), { 'g 0': END, 'g 1': 0 })
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('after the member has left, sendOffsets reports the lost partition, even if a handler is still running', async () => {
  const { time, consumer, flush } = await collecting()
  const reading = assert.rejects(
    consumer.forEach(async () => await time.sleep(60_000)),
    { name: 'ProcessingTimeoutError' },
  )
  await time.run(50_000)
  await assert.rejects(settled(time, flush(), 1000), { error: 'ILLEGAL_GENERATION' })
  await settled(time, reading, 20_000)
})

for (const cause of ['a rebalance', 'leave'] as const) {
  test(`records that onRevoked discarded during ${cause} are never committed by a periodic transaction`, async () => {
    const { time, script, consumer, collected, flush, id } = await collecting(async () => {
      collected.length = 0
      await time.sleep(5000)
    })
    const reading = consumer.forEach(({ partition, offset }) => void collected.push(`${partition}:${offset}`))
    await time.run(1000)
    if (cause === 'leave') void consumer.leave()
    else {
      script.assigned = []
      script.heartbeat = 'REBALANCE_IN_PROGRESS'
    }
    await time.run(4000)
    assert.equal(collected.length, 0)
    const attempt = () => settled(time, flush(), 100).catch((error: Error) => error.message)
    const outcomes = [await attempt(), await attempt()]
    assert.deepEqual(Object.fromEntries(id.offsets), {})
    for (const outcome of outcomes) assert.match(String(outcome), /(lost|rewound) "t-0"/)
    await settled(time, Promise.all([consumer.leave(), reading]), 10_000)
  })
}

test('when leaving the group, onRevoked does not commit records that onLost has discarded', async () => {
  const { time, consumer, collected, id } = await collecting(undefined, () => void collected.splice(END))
  consumer.pause(partitionsOf(1))
  const reading = consumer.forEach(async ({ partition, offset }) => {
    if (partition === 1 && offset === 2) await time.sleep(15_000)
    collected.push(`${partition}:${offset}`)
  })
  await time.run(1000)
  consumer.resume()
  await time.run(1000)
  await settled(time, Promise.all([consumer.leave(), reading]), 20_000)
  assert.deepEqual([id.committed, Object.fromEntries(id.offsets)], [[], {}])
})

test('onRevoked does not commit the record that the loop body is still processing', async () => {
  const { time, script, consumer, collected, id } = await collecting()
  consumer.pause(partitionsOf(1))
  const reading = (async () => {
    for await (const { partition, offset } of consumer.records()) {
      if (partition === 1 && offset === 2) await time.sleep(10_000)
      collected.push(`${partition}:${offset}`)
    }
  })()
  await time.run(1000)
  consumer.resume()
  await time.run(1000)
  script.assigned = partitionsOf(1)
  script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await time.run(5000)
  assert.deepEqual([id.committed.length, Object.fromEntries(id.offsets)], [END + 2, { 'g 0': END, 'g 1': 2 }])
  await time.run(5000)
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('a seek between two commit attempts does not make the transaction commit its output without offsets', async () => {
  const { time, served, consumer, collected, flush, id } = await collecting(async () => {})
  const reading = consumer.forEach(({ partition, offset }) => void collected.push(`${partition}:${offset}`))
  await time.run(1000)
  served.script.before = (api) => {
    if (api !== 'TxnOffsetCommit') return null
    served.script.before = () => null
    void consumer.seek(END, partitionsOf(0))
    return 'ILLEGAL_GENERATION'
  }
  await assert.rejects(settled(time, flush(), 10_000), /position in "t-0" was reset/)
  assert.deepEqual(id.committed, [])
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('detects a revocation even after a seek past the partition’s uncommitted records', async () => {
  const { time, script, consumer, collected, flush, id } = await collecting(async () => {})
  const reading = consumer.forEach(({ partition, offset }) => void collected.push(`${partition}:${offset}`))
  await time.run(1000)
  await settled(time, consumer.seek(END, partitionsOf(0)), 100)
  script.assigned = partitionsOf(1)
  script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await time.run(5000)
  await assert.rejects(settled(time, flush(), 1000), /lost "t-0"/)
  assert.deepEqual(id.committed, [])
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('the context of a finished handler does not commit records that were delivered after a seek', async () => {
  const { time, consumer, producer, id } = await collecting(async () => {})
  consumer.pause(partitionsOf(1))
  const contexts: HandlerContext[] = []
  const reading = consumer.forEach((_, context) => void contexts.push(context))
  await time.run(1000)
  await settled(time, consumer.seek(3, partitionsOf(0)), 100)
  await time.run(2000)
  const committing = producer.transaction((transaction) => transaction.sendOffsets(contexts[0]!))
  await assert.rejects(settled(time, committing, 1000), /position in "t-0" was reset/)
  assert.equal(id.offsets.size, 0)
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

for (const loop of ['records', 'batches'] as const) {
  test(`onRevoked commits the records that were already processed when a loop over ${loop} yields to the event loop`, async (t) => {
    const { time, consumer, collected, id } = await collecting()
    consumer.pause(partitionsOf(1))
    t.mock.method(EventLoopShare.prototype, 'next', () => (collected.length > 0 ? time.sleep(3000) : null))
    const reading = (async () => {
      for await (const item of consumer[loop]())
        for (const { offset } of 'records' in item ? item.records() : [item]) collected.push(`0:${offset}`)
    })()
    await time.run(1000)
    await settled(time, Promise.all([consumer.leave(), reading]), 10_000)
    assert.notEqual(id.committed.length, 0)
    assert.equal(id.offsets.get('g 0'), id.committed.length)
  })
}

test('onRevoked commits the record of an async handler that has just returned', async () => {
  const cases = ['nothing', 'turn', 'tick'].flatMap((awaits) =>
    Array.from({ length: 12 }, (_, microtasks) => ({ awaits, microtasks })),
  )
  for (const { awaits, microtasks } of cases) {
    const { time, script, consumer, collected, flush, id } = await collecting()
    await settled(time, flush(), 1000)
    consumer.pause(partitionsOf(1))
    const reading = consumer.forEach(async ({ partition, offset }) => {
      if (partition === 0) await time.sleep(8000)
      else if (awaits === 'turn' && offset === 0) await nextTurn(time)
      else if (awaits === 'tick') await new Promise<void>((resolve) => time.soon(resolve))
      for (let left = microtasks; left > 0; left--) await Promise.resolve()
      collected.push(`${partition}:${offset}`)
    })
    await time.run(1000)
    consumer.resume()
    script.assigned = partitionsOf(1)
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    await time.run(8000)
    assert.equal(id.offsets.get('g 0'), 1)
    assert.equal(id.offsets.get('g 1') ?? 0, id.committed.length - 1, `after ${awaits} and ${microtasks} microtasks`)
    await settled(time, Promise.all([consumer.leave(), reading]), 10_000)
  }
})

test('a slow handler’s context does not commit records that onLost has discarded', async () => {
  const lost = Promise.withResolvers<void>()
  const { time, consumer, producer, id } = await collecting(undefined, async () => {
    lost.resolve()
    await time.sleep(3000)
  })
  consumer.pause(partitionsOf(1))
  let outcome: unknown
  const reading = consumer.forEach(async ({ offset }, context) => {
    if (offset < 2) return
    await lost.promise
    outcome = await producer.transaction((transaction) => transaction.sendOffsets(context)).catch(String)
  })
  await time.run(1000)
  await settled(time, Promise.all([consumer.leave(), reading]), 20_000)
  assert.deepEqual(Object.fromEntries(id.offsets), {})
  assert.match(String(outcome), /lost "t-0"/)
})

for (const isNamed of [false, true]) {
  test(`onRevoked commits ${isNamed ? 'the record that it names' : 'nothing, and warns,'} while a handler awaits leave()`, async (t) => {
    const { mock } = t.mock.method(process, 'emitWarning', () => {})
    let last: ConsumerRecord | undefined
    const { time, consumer, id, collected } = await collecting((flush) => flush(isNamed ? last : undefined))
    consumer.pause(partitionsOf(1))
    const reading = consumer.forEach(async (record) => {
      last = record
      if (collected.push(`0:${record.offset}`) === 3) await consumer.leave()
    })
    await settled(time, reading, 20_000)
    assert.deepEqual([id.committed.length, id.offsets.get('g 0')], isNamed ? [3, 3] : [0, undefined])
    assert.equal(/is in progress.*OTTLA_FAILED_AT_STOP/.test(`${mock.calls[0]?.arguments}`), !isNamed)
  })
}

test('when leaving the group, consumer.commit() in onRevoked omits the records that onLost has discarded', async () => {
  const { time, consumer, committed } = await collecting(() => consumer.commit())
  consumer.pause(partitionsOf(1))
  const reading = consumer.forEach(async ({ partition, offset }) => {
    if (partition === 1 && offset === 2) await time.sleep(15_000)
  })
  await time.run(1000)
  consumer.resume()
  await time.run(1000)
  await settled(time, Promise.all([consumer.leave(), reading]), 20_000)
  assert.deepEqual(Object.fromEntries(committed), { 0: END })
})

for (const cause of ['the session timeout', 'the processing timeout'] as const) {
  for (const slowOffset of [0, 2]) {
    test(`output is not committed twice if records are redelivered after ${cause} expires at offset ${slowOffset}`, async () => {
      const { time, script, consumer, collected, flush, id } = await collecting(async () => {})
      consumer.pause(partitionsOf(1))
      const delaysMs = [cause === 'the session timeout' ? 10_000 : 30_000]
      const read = () =>
        consumer.forEach(async ({ partition, offset }) => {
          if (offset === slowOffset) await time.sleep(delaysMs.pop() ?? 0)
          collected.push(`${partition}:${offset}`)
        })
      const reading = read().catch(read)
      await time.run(1000)
      script.assigned = partitionsOf(0)
      if (cause === 'the session timeout') script.heartbeat = 'UNKNOWN_MEMBER_ID'
      await time.run(40_000)
      assert.equal(collected.length, slowOffset + 1 + END)
      // The aborted transaction rewinds the partition, and a seek of the application does no harm.
      const failing = flush().catch(async (error) => (slowOffset === 0 ? error : consumer.seek(0).then(() => error)))
      assert.match(String(await settled(time, failing, 1000)), /lost "t-0"/)
      assert.deepEqual(id.committed, [])
      await time.run(2000)
      await settled(time, flush(), 1000)
      assert.deepEqual([id.committed.length, id.offsets.get('g 0')], [END, END])
      await settled(time, Promise.all([consumer.leave(), reading]), 1000)
    })
  }
}

for (const way of ['a handler', 'a loop'] as const) {
  test(`onRevoked commits the last record that ${way} processed before calling leave()`, async () => {
    const { time, consumer, id, collected } = await collecting()
    consumer.pause(partitionsOf(1))
    const loop = async (): Promise<void> => {
      for await (const { offset } of consumer.records()) if (collected.push(`0:${offset}`) === 2) void consumer.leave()
    }
    const handle = async ({ offset }: { offset: number }): Promise<void> => {
      if (collected.push(`0:${offset}`) === 2) void consumer.leave()
    }
    await settled(time, way === 'a loop' ? loop() : consumer.forEach(handle), 20_000)
    assert.deepEqual([id.committed.length, id.offsets.get('g 0')], [2, 2])
  })
}

for (const way of ['a transaction', 'consumer.commit()'] as const) {
  for (const first of ['a handler', 'other code'] as const) {
    test(`${way} in onRevoked commits no record of the handlers that are awaiting leave() (first caller: ${first})`, async () => {
      const fixture = await collecting((flush) => (way === 'a transaction' ? flush() : fixture.consumer.commit()))
      const { time, consumer, collected } = fixture
      const handle = async ({ partition, offset }: { partition: number; offset: number }): Promise<void> => {
        if (offset === 2) await time.sleep(2000 + 1000 * partition)
        collected.push(`${partition}:${offset}`)
        if (offset === 2) await consumer.leave()
      }
      const reading = consumer.forEach(handle, { concurrency: 2 })
      await time.run(1000)
      if (first === 'other code') void consumer.leave()
      await settled(time, reading, 20_000)
      if (way === 'a transaction') assert.deepEqual([fixture.id.committed, fixture.id.offsets.size], [[], 0])
      else assert.deepEqual([...fixture.committed.values()], [2, 2])
    })
  }
}

test('the context of a finished handler does not send the offsets of records that onRevoked has discarded', async () => {
  const { time, consumer, producer, id } = await collecting(async () => await time.sleep(3000))
  const contexts: HandlerContext[] = []
  const reading = consumer.forEach((_, context) => void contexts.push(context))
  await time.run(1000)
  void consumer.leave()
  await time.run(1000)
  const committing = producer.transaction((transaction) => transaction.sendOffsets(contexts.at(-1)!))
  await assert.rejects(settled(time, committing, 1000), /has lost "t-/)
  assert.equal(id.offsets.size, 0)
  await settled(time, reading, 10_000)
})

for (const cause of ['lost', 'revoked', 'lost before a rejoin'] as const) {
  test(`explicit offsets do not overwrite the new owner’s commits after a partition was ${cause}`, async () => {
    const { time, script, consumer, producer, committed, id } = await collecting(async () => {})
    const at = (...offsets: number[]) => offsets.map((offset, partition) => ({ topic: 't', partition, offset }))
    const commit = (...offsets: number[]) => settled(time, consumer.commit(at(...offsets)), 1000)
    const send = (...offsets: number[]) => {
      const sending = producer.transaction((transaction) => transaction.sendOffsets(consumer, at(...offsets)))
      return settled(time, sending, 1000)
    }
    await commit(1, 1)
    script.assigned = partitionsOf(1)
    if (cause === 'lost before a rejoin') await time.run(30_000)
    else script.heartbeat = cause === 'lost' ? 'UNKNOWN_MEMBER_ID' : 'REBALANCE_IN_PROGRESS'
    const reading = consumer.forEach(() => {})
    consumer.pause()
    await time.run(5000)
    committed.set(0, END)

    await commit(1, 2)
    assert.deepEqual(Object.fromEntries(committed), { 0: END, 1: 2 })
    for (let attempt = 0; attempt < 2; attempt++) await assert.rejects(send(3, 3), /lost "t-/)
    await send(1, 3)
    assert.deepEqual(Object.fromEntries(id.offsets), { 'g 1': 3 })
    if (cause === 'revoked') await commit(3, 4)
    else await assert.rejects(commit(3, 4), /lost "t-0"/)
    assert.deepEqual(Object.fromEntries(committed), { 0: cause === 'revoked' ? 3 : END, 1: 4 })

    script.assigned = partitionsOf(0, 1)
    script.heartbeat = 'REBALANCE_IN_PROGRESS'
    await time.run(5000)
    await commit(4)
    assert.equal(committed.get(0), 4)
    await settled(time, Promise.all([consumer.leave(), reading]), 1000)
  })
}

test("another producer's transaction does not overwrite an offset pending in a handler's transaction", async () => {
  const { time, consumer, producer, id } = await collecting(async () => {})
  const reading = consumer.forEach(
    async ({ partition, offset }, context) => {
      if (partition !== 0) return
      await producer.transaction(async (transaction) => {
        await transaction.sendOffsets(context)
        if (offset === END - 1) await time.sleep(3000)
      })
    },
    { concurrency: 2 },
  )
  await time.run(1000)
  const sent: string[] = []
  const other = consumer.commitInTransaction({
    given: undefined,
    named: undefined,
    carries: () => false,
    carry: () => {},
    send: async ({ offsets }) => void sent.push(...offsets.map(({ partition, offset }) => `${partition}@${offset}`)),
  })
  const pending = await settled(time, other, 100)
  pending.stored()
  await time.run(3000)
  assert.deepEqual([sent, id.offsets.get('g 0')], [[`1@${END}`], END])
  await settled(time, Promise.all([consumer.leave(), reading]), 1000)
})

test('after a partition is revoked, does not resend its already committed explicit offset', async () => {
  const { time, script, consumer, producer, id } = await collecting(async () => {})
  const send = (offsets: number[], openMs: number) =>
    producer.transaction(async (transaction) => {
      const given = offsets.map((offset, partition) => ({ topic: 't', partition, offset }))
      await transaction.sendOffsets(consumer, given)
      await time.sleep(openMs)
    })
  const first = send([2, 2], 8000)
  await time.run(1000)
  script.assigned = partitionsOf(1)
  script.heartbeat = 'REBALANCE_IN_PROGRESS'
  await settled(time, first, 10_000)
  id.offsets.set('g 0', END)

  await settled(time, send([2, 3], 0), 1000)
  assert.deepEqual(Object.fromEntries(id.offsets), { 'g 0': END, 'g 1': 3 })
  await settled(time, consumer.leave(), 1000)
})
