/** Tests consumers of typed topics, and their filter. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SchemaRegistryError } from '../errors.ts'
import { formats } from '../formats.ts'
import type { Kafka } from '../kafka.ts'
import { type Application, runApplication } from '../testing/queue-fixture.ts'
import { TypedTopic } from '../typed-topic.ts'
import type { TypedConsumerRecord } from './decoding.ts'
import type { ConsumerRecord } from './fetched-batch.ts'
import type { DeadLetterOptions } from './group/dead-letters.ts'

interface Order {
  readonly count: number
}
type Decoded = TypedConsumerRecord<Order, string>

const GROUP = { group: 'g', from: 'beginning' } as const
const JSON_FORMAT = formats.json<Order>()
const later = { ...formats.text, isAsync: true as const, decode: async (bytes: Buffer) => `${bytes}` }
const TOPICS = {
  synchronous: new TypedTopic('t', { value: JSON_FORMAT }),
  asynchronous: new TypedTopic('t', { key: later, value: JSON_FORMAT }),
}
const filter = ({ headers }: ConsumerRecord): boolean => !headers.some(({ key }) => key === 'foreign')

/** Writes an order, a record for the filter, a tombstone, an invalid record, an order, and another for the filter. */
async function fill({ open }: Application) {
  const kafka = open()
  const admin = await kafka.admin()
  await admin.createTopics([{ name: 't' }, { name: 'raw' }, { name: 'dead' }])
  const producer = await kafka.producer()
  const foreign = { value: '<order/>', headers: { foreign: '1' } }
  const values = [{ value: '{"count":1}' }, foreign, { value: null }, { value: '{' }, { value: '{"count":2}' }, foreign]
  await producer.sendBatch(
    't',
    values.map((record, index) => ({ key: `k${index}`, ...record })),
  )
  const committed = async () => (await admin.listGroupOffsets('g')).find(({ topic }) => topic === 't')?.offset
  return { kafka, committed, deadLetters: { producer, topic: 'dead' } }
}

const textOf = ({ key, value }: Decoded): string => `${key?.toUpperCase()}=${value?.count}`

for (const [kind, topic] of Object.entries(TOPICS)) {
  const options = { ...GROUP, topics: [topic], filter }
  type Start = (kafka: Kafka, use: (records: Decoded[]) => void, deadLetters: DeadLetterOptions) => Promise<void>
  const handlers: Record<string, Start> = {
    forEach: async (kafka, use, deadLetters) =>
      (await kafka.consumer(options)).forEach((record) => void use([record]), { deadLetters }),
    forEachBatch: async (kafka, use, deadLetters) =>
      (await kafka.consumer(options)).forEachBatch((batch) => use(batch.records()), { deadLetters }),
    bulk: async (kafka, use, deadLetters) => (await kafka.bulkConsumer(options)).forEach(use, { deadLetters }),
  }

  for (const [way, start] of Object.entries(handlers)) {
    test(`${way}, ${kind}: decodes what the filter admits, and makes a dead letter of the bytes that it cannot`, (t) =>
      runApplication(async (application) => {
        t.mock.method(process, 'emitWarning', () => {})
        const { kafka, committed, deadLetters } = await fill(application)
        const calls: string[] = []
        void start(kafka, (records) => void calls.push(records.map(textOf).join(' ')), deadLetters)
        await application.time.sleep(20_000)
        assert.deepEqual([calls.join(' '), await committed()], ['K0=1 K2=undefined K4=2', 6])
        const [letter, ...others] = await application.records('dead')
        const error = letter!.headers.find(({ key }) => key.endsWith('exception-fqcn'))?.value
        assert.deepEqual([`${letter!.key} ${letter!.value} ${error}`, others], ['k3 { DecodingError', []])
      }))
  }

  for (const way of ['records', 'batches'] as const) {
    test(`${way}, ${kind}: a record that cannot be decoded ends the loop, and is not committed`, () =>
      runApplication(async (application) => {
        const { kafka, committed } = await fill(application)
        const consumer = await kafka.consumer({ ...options, autoCommit: false, batchRecordsMax: 1 })
        const seen: string[] = []
        const read = async (): Promise<void> => {
          for await (const item of consumer[way]()) {
            seen.push(...('records' in item ? item.records() : [item]).map(textOf))
            await consumer.commit()
          }
        }
        for (let count = 0; count < 2; count++)
          await assert.rejects(read, { name: 'DecodingError', message: /value of the record at offset 3 of "t-0"/ })
        assert.deepEqual([seen, await committed()], [['K0=1', 'K2=undefined'], 3])
      }))
  }
}

test('an unavailable registry makes no dead letter', (t) =>
  runApplication(async (application) => {
    t.mock.method(process, 'emitWarning', () => {})
    const { kafka, deadLetters } = await fill(application)
    const value = { ...later, decode: () => Promise.reject(new SchemaRegistryError('down', 'away')) }
    const consumer = await kafka.consumer({ ...GROUP, topics: [new TypedTopic('t', { value })] })
    await assert.rejects(
      consumer.forEach(async () => assert.fail(), { deadLetters }),
      SchemaRegistryError,
    )
    assert.deepEqual(await application.records('dead'), [])
  }))

test('a filter that returns no boolean skips nothing', (t) =>
  runApplication(async (application) => {
    t.mock.method(process, 'emitWarning', () => {})
    const { kafka, committed, deadLetters } = await fill(application)
    await assert.rejects(kafka.consumer({ ...GROUP, topics: ['t'], filter: {} as never }), /Invalid filter/)
    for (const wrong of [() => {}, async () => false]) {
      await using consumer = await kafka.consumer({ ...GROUP, topics: ['t'], filter: wrong as never })
      await assert.rejects(
        consumer.forEach(async () => assert.fail(), { deadLetters }),
        /must return true or false/,
      )
    }
    assert.deepEqual([await committed(), await application.records('dead')], [0, []])
  }))

test('a name beside a typed topic gives bytes, and subscribe adds a typed topic', () =>
  runApplication(async (application) => {
    const { kafka } = await fill(application)
    await kafka.send('raw', { value: 'bytes' })
    await kafka.send('dead', { value: '{"count":7}' })
    const topics = [TOPICS.synchronous, 'raw']
    const consumer = await kafka.consumer({ ...GROUP, topics, filter: ({ offset }) => offset === 0 })
    const seen: unknown[] = []
    void consumer.forEach(({ value }) => void seen.push(Buffer.isBuffer(value) ? `${value}` : value?.count))
    await consumer.subscribe([...topics, new TypedTopic('dead', { value: JSON_FORMAT })])
    await application.time.sleep(20_000)
    assert.deepEqual(seen.sort(), [1, 7, 'bytes'])

    const plain = await kafka.consumer({ group: 'other', topics: ['raw'] })
    void plain.forEach(() => {})
    await plain.ready()
    await assert.rejects(plain.subscribe([TOPICS.synchronous as never]), /subscribe before you read/)
  }))
