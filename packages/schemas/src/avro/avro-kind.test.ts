import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KindOptions } from '../schema-kind.ts'
import { AvroKind } from './avro-kind.ts'

const DATE = { type: 'AVRO', text: '{"type":"int","connect.name":"io.debezium.time.Date"}', references: [] }

test("by default, Kafka Connect's types are converted only in JSON input", () => {
  const encode = (options: Partial<KindOptions>) => {
    const kind = new AvroKind({ wanted: null, longs: 'number', message: null, ...options })
    return [...kind.writer(DATE).encode('1970-01-03')]
  }
  assert.deepEqual([encode({ input: { bytesOf: Buffer.from } }), encode({ connectTypes: true })], [[4], [4]])
  for (const options of [{}, { input: 'values' }, { input: { bytesOf: Buffer.from }, connectTypes: false }] as const)
    assert.throws(() => encode(options), /int/)
})
