import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Deferred, deferred } from '@ottla/base'
import type { ConsumerRecord } from './consumer/fetched-batch.ts'
import { SchemaRegistryError } from './errors.ts'
import type { AsyncFormat } from './formats.ts'
import { settled } from './testing/fake-broker.ts'
import { transactionFixture } from './testing/transaction-fixture.ts'
import { TypedTopic } from './typed-topic.ts'

/** A format that blocks on each value that begins with `?`, as if its schema were not cached yet. */
class Slow implements AsyncFormat<string> {
  readonly isAsync = true
  readonly waiting: Deferred<string>[] = []

  encode(value: string): string | Promise<string> {
    if (value === 'bad') throw new TypeError('It is bad')
    if (!value.startsWith('?')) return value
    this.waiting.push(deferred<string>())
    return this.waiting.at(-1)!.promise
  }

  async decode(bytes: Buffer): Promise<string> {
    const text = bytes.toString()
    if (text === 'away') throw new SchemaRegistryError('It is down', 'away')
    if (text === 'bad') throw new TypeError('It is bad')
    return text
  }
}

function slowTopic() {
  const format = new Slow()
  return { format, topic: new TypedTopic('t', { value: format }) }
}

test('a record with a cached schema does not overtake an earlier record that waits for its schema', async () => {
  const { format, topic } = slowTopic()
  const sent: unknown[] = []
  const to = {
    send: async (name: string, { value }: { value: unknown }) => {
      sent.push(value)
      return { topic: name, partition: 0, offset: sent.length - 1, logAppendTimeMs: -1 }
    },
  }
  const all = ['?', '?', 'c', 'd'].map((value) => topic.send(to, { value }))
  format.waiting[1]!.resolve('b')
  format.waiting[0]!.resolve('a')
  const offsets = (await Promise.all(all)).map(({ offset }) => offset)
  assert.deepEqual(
    [sent, offsets],
    [
      ['a', 'b', 'c', 'd'],
      [0, 1, 2, 3],
    ],
  )
  // A record that cannot be encoded does not block other records.
  const failed = topic.send(to, { value: '?' })
  const next = topic.send(to, { value: 'e' })
  format.waiting[2]!.reject(new Error('No schema'))
  await assert.rejects(failed, /No schema/)
  await next
  void topic.send(to, { value: 'f' })
  // No earlier record is pending, so the producer accepts this record synchronously.
  assert.deepEqual(sent.slice(4), ['e', 'f'])
})

test('a transaction waits for records that are still being encoded', async () => {
  const { format, topic } = slowTopic()
  const { time, producer, id } = await transactionFixture(2, { lingerMs: 1000 })
  const done = producer.transaction((transaction) => {
    for (const value of ['?', 'b']) void topic.send(transaction, { value })
  })
  await time.run(100)
  assert.deepEqual(id.committed, [])
  format.waiting[0]!.resolve('a')
  await settled(time, done, 100)
  assert.deepEqual(id.committed, ['a', 'b'])
})

test('a record that cannot be encoded fails its transaction, and no record leaks into the next transaction', async () => {
  const { format, topic } = slowTopic()
  const { time, producer, id } = await transactionFixture(2)
  for (const value of ['?', 'bad']) {
    const failed = producer.transaction((transaction) => void topic.send(transaction, { value }))
    failed.catch(() => {})
    await time.run(100)
    format.waiting[0]!.reject(new TypeError('It is bad'))
    await assert.rejects(settled(time, failed, 1000), /It is bad/)
  }
  const aborted = producer.transaction((transaction) => {
    void topic.send(transaction, { value: '?' })
    throw new Error('Changed my mind')
  })
  await assert.rejects(settled(time, aborted, 1000), /Changed my mind/)
  const next = producer.transaction(async (transaction) => {
    format.waiting[1]!.resolve('late')
    await topic.send(transaction, { value: 'next' })
  })
  await settled(time, next, 1000)
  assert.deepEqual(id.committed, ['next'])
})

test('asynchronous deserialization rejects only if the schema registry is unavailable', async () => {
  const { topic } = slowTopic()
  const record = (value: string | null): ConsumerRecord => {
    const bytes = value === null ? null : Buffer.from(value)
    return { topic: 't', partition: 0, offset: 7, timestampMs: 0, key: null, value: bytes, headers: [] }
  }
  const good = await topic.decode(record('x'))
  assert.ok(good.error === null)
  assert.equal(good.value?.toUpperCase(), 'X')
  const tombstone = topic.decode(record(null))
  assert.ok(tombstone instanceof Promise)
  assert.equal((await tombstone).value, null)
  assert.match((await topic.decode(record('bad'))).error!.message, /offset 7 of "t-0": It is bad/)
  await assert.rejects(topic.decode(record('away')), SchemaRegistryError)
})
