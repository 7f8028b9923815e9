/** Tests retries and dead-lettering of failed records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { ProducerFencedError, SchemaRegistryError } from '../errors.ts'
import type { ProducerRecord } from '../producer/producer-record.ts'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END, nextFixture } from '../testing/group-fixture.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import { deadLetterOf } from './group/dead-letters.ts'
import type { GroupConsumerOptions } from './group-consumer-options.ts'

const FAILURE = new Error('the database is unavailable')
const ALL = [0, 1, 2, 3, 4, 5]
const BACKOFF = { firstMs: 1000, maxMs: 4000 }

async function member<Fixture extends Awaited<ReturnType<typeof classicFixture>>>(
  openFixture: () => Promise<Fixture>,
  options: Partial<GroupConsumerOptions> = {},
) {
  const fixture = await openFixture()
  const consumer = await fixture.join({ autoCommit: { everyMs: 100 }, ...options })
  fixture.happened()
  const seen: [number[], number[], number[]] = [[], [], []]
  const letters: string[] = []
  /** A producer whose send resolves after a second, or rejects with the error. */
  const producer = {
    error: null as Error | null,
    async send(topic: string, { value }: ProducerRecord): Promise<void> {
      await fixture.time.sleep(1000)
      if (producer.error !== null) throw producer.error
      letters.push(`${topic} ${value}`)
    },
  }
  const end = async (reading: Promise<void>): Promise<void> => {
    await settled(fixture.time, consumer.leave(), 5000)
    await reading
  }
  return { ...fixture, consumer, seen, letters, producer, end }
}

test('a failed record is retried after a backoff, while other partitions continue', async () => {
  const fixture = await member(classicFixture, { processingTimeoutMs: 4000 })
  const times: number[] = []
  const reading = fixture.consumer.forEach(
    ({ partition, offset }) => {
      fixture.seen[partition]!.push(offset)
      if (partition !== 0 || offset !== 2) return
      times.push(fixture.time.monotonicMs())
      if (times.length < 6) throw FAILURE
    },
    { attempts: 6, backoff: BACKOFF },
  )
  await fixture.time.run(500)
  assert.deepEqual(fixture.seen, [[0, 1, 2], ALL, ALL])
  assert.deepEqual([...fixture.committed].sort(), [
    [0, 2],
    [1, END],
    [2, END],
  ])
  await fixture.time.run(20_000)
  assert.deepEqual(fixture.seen[0], [0, 1, 2, 2, 2, 2, 2, 2, 3, 4, 5])
  const pauses = times.slice(1).map((atMs, index) => atMs - times[index]!)
  for (const [index, usualMs] of [1000, 2000, 4000, 4000, 4000].entries())
    assert.ok(Math.abs(pauses[index]! - usualMs) <= 0.2 * usualMs + 1, `${pauses}`)
  assert.equal(fixture.committed.get(0), END)
  await fixture.end(reading)
})

test('rejects with the handler error once all attempts are exhausted, and redelivers the record', async () => {
  const fixture = await member(classicFixture)
  let count = 0
  const fail = (): never => {
    count++
    throw FAILURE
  }
  const failing = fixture.consumer.forEach(fail, { attempts: 3, backoff: { firstMs: 10, maxMs: 10 } })
  await assert.rejects(settled(fixture.time, failing, 1000), (error) => error === FAILURE)
  assert.ok(count >= 3 && count <= 9)
  const reading = fixture.consumer.forEach(({ partition, offset }) => void fixture.seen[partition]!.push(offset))
  await fixture.time.run(2000)
  assert.deepEqual(fixture.seen, [ALL, ALL, ALL])
  await fixture.end(reading)
})

for (const way of ['forEach', 'forEachBatch'] as const) {
  test(`${way}: a permanently failed record is committed once it is stored in the dead-letter topic`, async () => {
    const fixture = await member(classicFixture)
    const reading = fixture.consumer[way](
      (item) => {
        const offset = 'offset' in item ? item.offset : item.records()[0]!.offset
        fixture.seen[item.partition]!.push(offset)
        if (item.partition === 1 && offset === 0) throw FAILURE
      },
      { deadLetters: { producer: fixture.producer, topic: ({ topic }) => `${topic}-dlt` } },
    )
    await fixture.time.run(900)
    assert.equal(fixture.committed.get(1) ?? 0, 0)
    assert.deepEqual(fixture.letters, [])
    await fixture.time.run(1100)
    assert.deepEqual(fixture.letters, ['t-dlt 0'])
    assert.deepEqual(fixture.seen[1], way === 'forEach' ? ALL : [0, 0, 0, 1, 3])
    assert.equal(fixture.committed.get(1), END)
    await fixture.end(reading)
  })
}

test('a record that cannot be stored in the dead-letter topic is not committed', async () => {
  const fixture = await member(classicFixture)
  fixture.producer.error = new Error('no such topic')
  const deadLetters = { producer: fixture.producer, topic: 'dead' }
  const fail = (): never => {
    throw FAILURE
  }
  const reading = fixture.consumer.forEach(fail, { deadLetters })
  await assert.rejects(settled(fixture.time, reading, 2000), /no such topic/)
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  assert.deepEqual([...fixture.committed.values()], [0, 0, 0])
})

test('a record is redelivered rather than dead-lettered while its schema registry is unavailable', async () => {
  const fixture = await member(classicFixture)
  const deadLetters = { producer: fixture.producer, topic: 'dead' }
  const fail = (): never => {
    throw new SchemaRegistryError('It is down', 'away')
  }
  const reading = fixture.consumer.forEach(fail, { attempts: 2, backoff: { firstMs: 10, maxMs: 10 }, deadLetters })
  await assert.rejects(settled(fixture.time, reading, 2000), /It is down/)
  assert.deepEqual(fixture.letters, [])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
  assert.deepEqual([...fixture.committed.values()], [0, 0, 0])
})

test('revokes a partition immediately while one of its records is in retry backoff', async () => {
  const fixture = await member(nextFixture, { autoCommit: { everyMs: 1e6 } })
  const reading = fixture.consumer.forEach(
    ({ partition, offset }) => {
      if (partition === 0 && offset === 1) throw FAILURE
    },
    { attempts: Number.POSITIVE_INFINITY, backoff: { firstMs: 1e6, maxMs: 1e6 } },
  )
  await fixture.time.run(100)
  fixture.assignedOnce([1, 2], 1)
  await fixture.time.run(1500)
  assert.deepEqual(fixture.happened(), ['commit 0@1 as 1', 'revoked 0', 'beat 1 with [1,2]'])
  await fixture.end(reading)
  await fixture.client[Symbol.asyncDispose]()
  await fixture.time.run(60_000)
  assert.equal(fixture.time.pendingTimers, 0)
})

test('an invalid number of attempts is rejected', async () => {
  const fixture = await member(classicFixture)
  for (const attempts of [0, 1.5, Number.NaN])
    await assert.rejects(
      fixture.consumer.forEach(() => void assert.fail(), { attempts }),
      RangeError,
    )
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

const RECORD: ConsumerRecord = {
  topic: 'orders',
  partition: 3,
  offset: 2 ** 33 + 1,
  timestampMs: 1_700_000_000_000,
  key: Buffer.from('k'),
  value: null,
  headers: [{ key: 'trace', value: Buffer.from('x') }],
}

test('a dead-letter record has the same headers and header encodings as in Spring Kafka', () => {
  const error = new TypeError('no number', { cause: new RangeError('why') })
  const letter = deadLetterOf(RECORD, { error, group: 'billing', isLogAppendTime: false })
  assert.deepEqual([letter.key, letter.value, letter.timestampMs], [RECORD.key, null, undefined])
  const headers = letter.headers!.map(({ key, value }) => [key, Buffer.from(value!).toString('latin1')])
  assert.deepEqual(headers, [
    ['trace', 'x'],
    ['kafka_dlt-original-topic', 'orders'],
    ['kafka_dlt-original-partition', '\0\0\0\x03'],
    ['kafka_dlt-original-offset', '\0\0\0\x02\0\0\0\x01'],
    ['kafka_dlt-original-timestamp', '\0\0\x01\x8b\xcf\xe5\x68\0'],
    ['kafka_dlt-original-timestamp-type', 'CreateTime'],
    ['kafka_dlt-original-consumer-group', 'billing'],
    ['kafka_dlt-ottla-replays', 'billing'],
    ['kafka_dlt-exception-fqcn', 'TypeError'],
    ['kafka_dlt-exception-cause-fqcn', 'RangeError'],
    ['kafka_dlt-exception-message', 'no number'],
    ['kafka_dlt-exception-stacktrace', error.stack!],
  ])
})

test('a record that is dead-lettered again keeps all origin headers but only the latest error', () => {
  const first = deadLetterOf(RECORD, { error: new Error('one'), group: 'a', isLogAppendTime: true })
  const headers = first.headers!.map(({ key, value }) => ({ key, value: Buffer.from(value!) }))
  const second = deadLetterOf(
    { ...RECORD, topic: 'dead', headers },
    { error: 'two', group: 'b', isLogAppendTime: true },
  )
  const of = (name: string) => second.headers!.filter(({ key }) => key === name).map(({ value }) => String(value))
  assert.deepEqual(of('kafka_dlt-exception-message'), ['two'])
  assert.deepEqual(of('kafka_dlt-original-topic'), ['orders', 'dead'])
  assert.deepEqual(of('kafka_dlt-original-timestamp-type'), ['LogAppendTime', 'LogAppendTime'])
})

test('a dead-letter record includes the message of a thrown non-Error object', () => {
  const messageOf = (error: unknown) =>
    deadLetterOf(RECORD, { error, group: 'a', isLogAppendTime: false }).headers!.at(-1)!.value
  assert.equal(messageOf({ status: 'error', message: 'no such customer' }), 'no such customer')
  assert.equal(messageOf({ code: 7 }), '{ code: 7 }')
})

test('a rebalance error does not count as a delivery attempt, and a fenced producer fails forEach without dead-lettering the record', async () => {
  const fixture = await member(classicFixture)
  const attempts: number[] = []
  const reading = fixture.consumer.forEach(
    ({ partition }, { attempt }) => {
      if (partition !== 0) return
      throw attempts.push(attempt) < 5 ? new ProtocolError('ILLEGAL_GENERATION') : new ProducerFencedError('fenced')
    },
    { attempts: 2, backoff: { firstMs: 10, maxMs: 10 }, deadLetters: { producer: fixture.producer, topic: 'dead' } },
  )
  await assert.rejects(settled(fixture.time, reading, 2000), ProducerFencedError)
  assert.deepEqual([attempts, fixture.letters], [[1, 1, 1, 1, 1], []])
  await settled(fixture.time, fixture.consumer.leave(), 1000)
})

test('a seek cancels the backoff before the next attempt', async () => {
  const fixture = await member(classicFixture)
  const reading = fixture.consumer.forEach(
    ({ partition, offset }) => {
      if (partition === 0 && offset === 1) throw FAILURE
    },
    { attempts: 2, backoff: { firstMs: 1e6, maxMs: 1e6 } },
  )
  await fixture.time.run(100)
  await fixture.consumer.seek(2, [{ topic: 't', partition: 0 }])
  await fixture.time.run(1000)
  assert.equal(fixture.committed.get(0), END)
  await fixture.end(reading)
})
