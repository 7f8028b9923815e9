/**
 * Tests what a transaction of the adapter leaves behind: the messages that a reader of committed data sees, and the
 * group's offsets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type * as Api from '../../types/index.js'
import { type Stage, staged } from './testing/stage.ts'

async function open(stage: Stage) {
  const topic = await stage.topic()
  const producer = await stage.producer({ transactionalId: topic, allowAutoTopicCreation: false })
  return {
    stage,
    topic,
    producer,
    send: (transaction: Api.Transaction, value: string) => transaction.send({ topic, messages: [{ value }] }),
    sendOffset: (transaction: Api.Transaction, offset: string) =>
      transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions: [{ partition: 0, offset }] }] }),
    /**
     * Returns the committed messages, and the group's offset. It reads up to a message of its own, so all transactions
     * have ended.
     */
    async outcome(): Promise<{ values: string[]; offset: string }> {
      await (await stage.producer()).send({ topic, messages: [{ value: 'end' }] })
      const values: string[] = []
      const reader = await stage.subscribed({ groupId: `${topic}-reader` })
      await reader.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) })
      await stage.until(() => values.includes('end'))
      // A consumer starts only when no transaction has a pending offset for its group.
      const member = await stage.subscribed()
      await member.run({ autoCommit: false, eachMessage: async () => {} })
      return { values: values.slice(0, -1), offset: (await stage.committed())[0]! }
    },
  }
}

function scenario(name: string, body: (opened: Awaited<ReturnType<typeof open>>) => Promise<void>): void {
  const settings = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
  test(name, () => staged(async (stage) => await body(await open(stage)), { settings }))
}

const NOTHING = { values: [], offset: '-1' }
const TOO_LARGE = { value: Buffer.alloc(1_100_000) }

/** Each of these sends fails at another step. */
const FAILING_SENDS: Readonly<Record<string, (topic: string) => Api.TopicMessages[]>> = {
  'a partition that is not a number': (topic) => [{ topic, messages: [{ partition: Number.NaN, value: 'v' }] }],
  'a partition that does not exist': (topic) => [{ topic, messages: [{ partition: 5, value: 'v' }] }],
  'a topic with an invalid name': () => [{ topic: 'not a name', messages: [{ value: 'v' }] }],
  'a message that the broker rejects': (topic) => [{ topic, messages: [TOO_LARGE] }],
  'a rejected message after a valid one': (topic) => [{ topic, messages: [{ value: 'v' }, TOO_LARGE] }],
  'an invalid topic beside a valid one': (topic) =>
    [topic, 'not a name'].map((name) => ({ topic: name, messages: [{ value: 'v' }] })),
}

for (const [what, messagesFor] of Object.entries(FAILING_SENDS)) {
  scenario(`nothing is committed after a send with ${what}, awaited or not`, async (opened) => {
    const { producer, topic, send, sendOffset } = opened
    for (const isAwaited of [true, false]) {
      const transaction = await producer.transaction()
      await send(transaction, 'before')
      await sendOffset(transaction, '1')
      const failing = assert.rejects(transaction.sendBatch({ topicMessages: messagesFor(topic) }))
      if (isAwaited) await failing
      // A later success must not hide the failure.
      if (isAwaited) await send(transaction, 'after').catch(() => {})
      await assert.rejects(transaction.commit(), { name: /^KafkaJS/ })
      await failing
      await transaction.abort()
      assert.equal(transaction.isActive(), false)
    }
    const next = await producer.transaction()
    await send(next, 'next')
    await next.commit()
    assert.deepEqual(await opened.outcome(), { values: ['next'], offset: '-1' })
  })
}

scenario('a commit includes the sends and offsets that the program has not waited for', async (opened) => {
  const transaction = await opened.producer.transaction()
  const calls = [opened.send(transaction, 'a'), opened.send(transaction, 'b'), opened.sendOffset(transaction, '1')]
  await transaction.commit()
  await Promise.all(calls)
  assert.deepEqual(await opened.outcome(), { values: ['a', 'b'], offset: '1' })
})

scenario('an abort discards messages and offsets, and an ended transaction accepts no call', async (opened) => {
  const { producer, send, sendOffset } = opened
  for (const [offset, end] of [['1', 'commit'] as const, ['2', 'abort'] as const]) {
    const transaction = await producer.transaction()
    await send(transaction, end)
    await sendOffset(transaction, offset)
    const ending = transaction[end]()
    const late = [send(transaction, 'late'), sendOffset(transaction, '3'), transaction.commit(), transaction.abort()]
    await Promise.all(late.map((call) => assert.rejects(call, /has ended/)))
    await ending
  }
  assert.deepEqual(await opened.outcome(), { values: ['commit'], offset: '1' })
})

scenario('a send that is still on its way at an abort does not join the next transaction', async (opened) => {
  const aborted = await opened.producer.transaction()
  const sending = opened.send(aborted, 'aborted').catch(() => {})
  await aborted.abort()
  const next = await opened.producer.transaction()
  await sending
  await opened.send(next, 'next')
  await next.commit()
  assert.deepEqual(await opened.outcome(), { values: ['next'], offset: '-1' })
})

scenario('a disconnect aborts the open transaction, and the producer works again after connect', async (opened) => {
  const { producer, send, sendOffset } = opened
  const abandoned = await producer.transaction()
  await send(abandoned, 'abandoned')
  await sendOffset(abandoned, '1')
  await producer.disconnect()
  await producer.connect()
  const next = await producer.transaction()
  await assert.rejects(abandoned.commit())
  await assert.rejects(producer.transaction(), /open transaction/)
  await send(next, 'next')
  await next.commit()
  assert.deepEqual(await opened.outcome(), { values: ['next'], offset: '-1' })
})

scenario('a fenced producer commits nothing, and is told so', async (opened) => {
  const { stage, topic, send, sendOffset } = opened
  const fenced = await opened.producer.transaction()
  await send(fenced, 'fenced')
  await (await (await stage.producer({ transactionalId: topic })).transaction()).abort()
  await assert.rejects(sendOffset(fenced, '1'), { name: /^KafkaJS/ })
  await assert.rejects(fenced.commit(), { name: /^KafkaJS/ })
  assert.deepEqual(await opened.outcome(), NOTHING)
})

scenario('a transaction refuses a send that does not wait for all replicas', async (opened) => {
  const transaction = await opened.producer.transaction()
  await assert.rejects(transaction.send({ topic: opened.topic, acks: 1, messages: [{ value: 'v' }] }), /Invalid acks/)
  await transaction.abort()
})

scenario('a consumer treats the offsets of a transaction as committed only once that has committed', async (opened) => {
  const { stage, topic, producer, sendOffset } = opened
  await (await stage.producer()).send({ topic, messages: [{ value: 'input' }] })
  const consumer = await stage.subscribed()
  const payloads: Api.EachBatchPayload[] = []
  await consumer.run({ autoCommit: false, eachBatch: async (payload) => void payloads.push(payload) })
  const isUncommitted = () => payloads[0]?.uncommittedOffsets().topics.length === 1
  await stage.until(isUncommitted)
  const states: boolean[] = []
  for (const end of ['abort', 'fail', 'commit']) {
    const transaction = await producer.transaction()
    await sendOffset(transaction, '1')
    states.push(isUncommitted())
    if (end === 'fail') await assert.rejects(transaction.send({ topic, messages: [{ partition: 5, value: 'v' }] }))
    if (end === 'fail') await assert.rejects(transaction.commit())
    else await (end === 'abort' ? transaction.abort() : transaction.commit())
    states.push(isUncommitted())
  }
  assert.deepEqual(states, [true, true, true, true, true, false])
})
