import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerRecord } from './consumer/fetched-batch.ts'
import { formats, type StandardSchema } from './formats.ts'
import type { ProducerRecord } from './producer/producer-record.ts'
import { DecodingError, TypedTopic } from './typed-topic.ts'

interface Order {
  readonly book: string
  readonly count: number
}

/** A schema that also accepts counts as strings and converts them to numbers, like a transforming schema. */
const orderSchema: StandardSchema<{ book: string; count: number | string }, Order> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => {
      const { book, count } = (value ?? {}) as Record<string, unknown>
      if (typeof book !== 'string') return { issues: [{ message: 'no text', path: [{ key: 'book' }] }] }
      return { value: { book, count: Number(count) } }
    },
  },
}

const orders = new TypedTopic('orders', { value: formats.json(orderSchema) })

/** Converts a sent record to the form in which a consumer receives it. */
function received({ key = null, value, headers = [] }: ProducerRecord): ConsumerRecord {
  const bytes = (part: typeof key): Buffer | null => (part === null ? null : Buffer.from(part as string))
  const position = { topic: 'orders', partition: 0, offset: 7, timestampMs: 0 }
  return { ...position, key: bytes(key), value: bytes(value), headers: headers as ConsumerRecord['headers'] }
}

test('a value round-trips through a typed topic, and the schema transforms it', async () => {
  const sent: ProducerRecord[] = []
  const producer = {
    send: async (topic: string, record: ProducerRecord) => {
      assert.equal(topic, 'orders')
      sent.push(record)
      return { topic, partition: 0, offset: 7, logAppendTimeMs: -1 }
    },
  }
  await orders.send(producer, { key: 'Anna', value: { book: 'Emma', count: '2' } })
  const order = orders.decode(received(sent[0]!))
  assert.ok(order.error === null)
  const { key, value, offset }: { key: string | null; value: Order | null; offset: number } = order
  assert.deepEqual([key, value, offset], ['Anna', { book: 'Emma', count: 2 }, 7])
  const wrong = orders.send(producer, { value: { title: 'Emma' } as never })
  await assert.rejects(wrong, /book: no text/)
  assert.equal(sent.length, 1)
})

test('null keys and null values are not passed to the deserializer', () => {
  const order = orders.decode(received(orders.encode({ value: null })))
  assert.deepEqual([order.error, order.key, order.value], [null, null, null])
})

test("a decoding error includes the record's position and bytes", () => {
  for (const [record, reason] of [
    [{ value: '{"book"' }, /value of the record at offset 7 of "orders-0": .*JSON/],
    [{ value: '{"count":1}' }, /value .*book: no text/],
    [{ key: Buffer.from([0xff]), value: '{"book":"x"}' }, /Cannot decode the key/],
  ] as const) {
    const given = received(record as ProducerRecord)
    const order = orders.decode(given)
    assert.ok(order.error instanceof DecodingError)
    assert.match(order.error.message, reason)
    assert.equal(order.value, given.value)
  }
})

test('formats reject values that they cannot encode', () => {
  assert.throws(() => formats.json().encode(undefined), /Cannot encode a value of type undefined as JSON/)
  const slow = { '~standard': { version: 1, vendor: 'test', validate: async (value: unknown) => ({ value }) } } as const
  assert.throws(() => formats.json(slow).encode({}), /use a synchronous schema/)
  assert.equal(formats.text.decode(Buffer.from('Grüße')), 'Grüße')
})
