/**
 * Tests against bytes written by Kafka's own classes, for each field type in each of its encodings
 * (testing/golden.ndjson).
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { type Codec, decode, encode } from './codec.ts'
import { readRequestHeader, readResponseHeader, writeRequestHeader, writeResponseHeader } from './frame.ts'
import { Reader } from './reader.ts'
import { everyMessage, type Value } from './testing/every-message.ts'
import { interpretRead, interpretWrite, zeroOf } from './testing/interpret.ts'
import type { FieldType, Table } from './types.ts'
import { Writer } from './writer.ts'

type Golden = { name: string; version: number; value: Value; hex: string }

const text = readFileSync(new URL('./testing/golden.ndjson', import.meta.url), 'utf8')
const golden = text
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Golden)
const headers = golden.filter(({ name }) => /^Re(quest|sponse)Header$/.test(name))

/**
 * JSON has neither bytes nor bigints, so the table determines which values to convert. An omitted key means the
 * default.
 */
function fromJson(table: Table, value: Value): Value {
  assert.deepEqual(
    Object.keys(value).filter((name) => !(name in table)),
    [],
  )
  return Object.fromEntries(
    Object.entries(table).map(([name, field]) => {
      return [name, name in value ? convert(field.type, value[name]) : zeroOf(field)]
    }),
  )
}

function convert(type: FieldType, value: unknown): unknown {
  if (value === null) return null
  if (type.kind === 'array') return (value as unknown[]).map((element) => convert(type.element, element))
  if (type.kind === 'struct') return fromJson(type.table, value as Value)
  if (type.kind === 'bytes' || type.kind === 'records') return Buffer.from(value as string, 'base64')
  return type.kind === 'bigint64' ? BigInt(value as number) : value
}

test('compiled and interpreted codecs encode and decode exactly the same bytes as Kafka', () => {
  for (const { name, version, value, hex } of golden.filter((one) => !headers.includes(one))) {
    const message = everyMessage.find((one) => one.name === name)!
    const given = fromJson(message.table, value)
    const codec = message.at(version) as Codec<Value, Value>
    const form = { table: message.table, version, flexible: version >= message.flexible }
    const bytes = Buffer.from(hex, 'hex')
    assert.equal(encode(codec, given).toString('hex'), hex, `${name} v${version}`)
    const writer = new Writer()
    interpretWrite(form, writer, given)
    assert.equal(writer.toBuffer().toString('hex'), hex, `${name} v${version} interpreted`)
    const read = decode(codec, bytes)
    assert.deepEqual(interpretRead(form, new Reader(bytes)), read, `${name} v${version} interpreted`)
    assert.equal(encode(codec, read).toString('hex'), hex, `${name} v${version} read and written`)
  }
})

test('headers are encoded to the same bytes as in Kafka, and round-trip', () => {
  for (const { name, version, value, hex } of headers) {
    const writer = new Writer()
    const reader = new Reader(Buffer.from(hex, 'hex'))
    const correlationId = value['correlationId'] as number
    if (name === 'ResponseHeader') {
      writeResponseHeader(writer, version as 0 | 1, correlationId)
      assert.equal(readResponseHeader(reader, version as 0 | 1), correlationId)
    } else {
      const [apiKey, apiVersion] = [value['requestApiKey'] as number, value['requestApiVersion'] as number]
      const clientId = value['clientId'] as string | null
      writeRequestHeader(writer, version as 1 | 2, { apiKey, apiVersion, correlationId, clientId })
      const header = readRequestHeader(reader, () => (version === 2 ? apiVersion : Number.POSITIVE_INFINITY))
      assert.deepEqual(header, { apiKey, apiVersion, correlationId, clientId: clientId ?? '' })
    }
    assert.equal(writer.toBuffer().toString('hex'), hex, `${name} v${version}`)
    reader.finish()
  }
})
