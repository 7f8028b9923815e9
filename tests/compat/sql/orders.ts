/**
 * The data of the SQL comparison: the same orders as a file of JSON lines and as three topics, encoded by third-party
 * libraries.
 */
import { appendFileSync } from 'node:fs'
import type { Client } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { withId } from '@ottla/schemas'
import avro from 'avsc'
import protobuf from 'protobufjs'

export const FORMATS = ['json', 'avro', 'protobuf'] as const
export const PARTITIONS = 8
export const START_MS = Date.UTC(2024, 0, 1)
const BATCH_RECORDS = 2_000

const AVRO = JSON.stringify({
  type: 'record',
  name: 'Order',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'customer', type: 'long' },
    { name: 'country', type: 'string' },
    { name: 'total', type: 'double' },
    { name: 'paid', type: 'boolean' },
    { name: 'coupon', type: ['null', 'string'] },
    { name: 'items', type: { type: 'array', items: 'long' } },
    { name: 'address', type: { type: 'record', name: 'Address', fields: [{ name: 'city', type: 'string' }] } },
  ],
})
const PROTOBUF = `syntax = "proto3";
  message Order {
    int64 id = 1; int64 customer = 2; string country = 3; double total = 4; bool paid = 5;
    optional string coupon = 6; repeated int64 items = 7; Address address = 8;
  }
  message Address { string city = 1; }`
const COUNTRIES = ['DE', 'FR', 'US', 'JP', 'BR', 'IN', 'CN']
const CITIES = ['Köln', 'Paris', '東京', 'São Paulo', 'New "York"']

/** Totals are multiples of 0.25, so that their sum does not depend on the order of the additions. */
function orderOf(id: number) {
  const hash = Math.imul(id, 0x9e3779b1) >>> 4
  return {
    id,
    customer: hash % 100_003,
    country: COUNTRIES[hash % COUNTRIES.length]!,
    total: (hash % 4_001) / 4,
    paid: hash % 3 > 0,
    coupon: hash % 11 === 0 ? `SAVE${hash % 13}` : null,
    items: hash % 2 === 0 ? [hash % 97] : [hash % 89, hash % 83],
    address: { city: CITIES[hash % CITIES.length]! },
  }
}

/**
 * Order N is at offset N / 8 of partition N % 8, is keyed by its customer, and has a timestamp N × 10 ms after the
 * start.
 */
export async function writeOrders(
  client: Client,
  { count, file, registry }: { count: number; file: string; registry: string },
): Promise<void> {
  const configs = { 'retention.ms': '-1' }
  await createTopics(
    client,
    FORMATS.map((name) => ({ name, partitions: PARTITIONS, configs })),
  )
  const avroId = await register(`${registry}/subjects/avro-value`, { schema: AVRO })
  const protobufId = await register(`${registry}/subjects/protobuf-value`, { schema: PROTOBUF, schemaType: 'PROTOBUF' })
  const avroType = avro.Type.forSchema(JSON.parse(AVRO))
  const message = protobuf.parse(PROTOBUF).root.lookupType('Order')
  const [noPlace, firstMessage] = [Buffer.alloc(0), Buffer.alloc(1)]
  await using producer = new Producer(client)
  let sending: Promise<unknown> = Promise.resolve()
  for (let first = 0; first < count; first += BATCH_RECORDS) {
    const orders = Array.from({ length: Math.min(BATCH_RECORDS, count - first) }, (_, i) => orderOf(first + i))
    const json = orders.map((order) => JSON.stringify(order))
    appendFileSync(file, `${json.join('\n')}\n`)
    const values = {
      json,
      avro: orders.map((order) => withId(avroId, noPlace, avroType.toBuffer(order))),
      protobuf: orders.map((order) => withId(protobufId, firstMessage, message.encode(order).finish())),
    }
    const recordsOf = (format: (typeof FORMATS)[number]) =>
      orders.map(({ id, customer }, i) => ({
        partition: id % PARTITIONS,
        timestampMs: START_MS + 10 * id,
        key: `c${customer}`,
        value: values[format][i]!,
      }))
    await producer.writable()
    sending = Promise.all([sending, ...FORMATS.map((format) => producer.sendBatch(format, recordsOf(format)))]).then(
      () => {},
    )
  }
  await sending
}

async function register(subject: string, schema: object): Promise<number> {
  const headers = { 'content-type': 'application/vnd.schemaregistry.v1+json' }
  const response = await fetch(`${subject}/versions`, { method: 'POST', headers, body: JSON.stringify(schema) })
  if (!response.ok) throw new Error(`Cannot register a schema: ${await response.text()}`)
  return ((await response.json()) as { id: number }).id
}
