import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemRandom } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { SchemaRegistry } from '@ottla/client/registry'
import { BYTES_FORMS } from '@ottla/schemas/text'
import { jsonEncoder, valueEncoder } from './json-encoder.ts'
import { protobufJsonConversion } from './protobuf-json.ts'

const PLACE = { topic: 't', part: 'value', headers: [] } as const
const FILES = 'syntax = "proto3"; message A { int32 n = 1; } message File { bytes digest = 1; }'
const PARTS = {
  type: 'record',
  name: 'Row',
  fields: [
    { name: 'parts', type: { type: 'array', items: ['null', 'bytes'] } },
    { name: 'size', type: 'double' },
  ],
}

function registryOf(type: string, schema: unknown, status = 200) {
  const urls: string[] = []
  const request = async ({ url }: { url: URL }) => {
    urls.push(url.pathname + url.search)
    const text = type === 'PROTOBUF' ? schema : JSON.stringify(schema)
    return { status, body: JSON.stringify({ schemaType: type, schema: text }) }
  }
  const ports = { clock: systemClock, timers: systemTimers, random: systemRandom, request }
  return { urls, registry: new SchemaRegistry({ url: 'http://registry', ports }) }
}

/** The second time, the schema is known, and the encoder does not wait. */
async function payloadOf(type: string, schema: unknown, json: string, options = {}): Promise<Buffer> {
  const encode = jsonEncoder(registryOf(type, schema).registry, { id: 1, type, ...options })
  const first = await encode(json, PLACE as never)
  assert.deepEqual(await encode(json, PLACE as never), first)
  return first.subarray(5)
}

const hexOf = async (...args: Parameters<typeof payloadOf>) => (await payloadOf(...args)).toString('hex')

test('an object with base64 is bytes, at any depth, unless the schema takes it as it is', async () => {
  const json = '{"parts":[{"base64":"QQ=="},null,"B"],"size":1.0000000000000000001}'
  assert.equal(await hexOf('AVRO', PARTS, json), '060202410002024200000000000000f03f')
  assert.equal(
    await hexOf('AVRO', { type: 'map', values: 'string' }, '{"base64":"QQ=="}'),
    '020c6261736536340851513d3d00',
  )
  await assert.rejects(hexOf('AVRO', 'bytes', '{"base64":"Q"}'), /expected a Buffer/)
  await assert.rejects(hexOf('JSON', { type: 'string' }, '{"base64":"QQ=="}'), /string/)
  await assert.rejects(hexOf('JSON', { properties: { base64: { type: 'number' } } }, '{"base64":"QQ=="}'), /number/)
  await assert.rejects(hexOf('AVRO', 'bytes', `${'['.repeat(3000)}${']'.repeat(3000)}`), /expected a Buffer/)
  await assert.rejects(hexOf('AVRO', 'bytes', `${'{"a":'.repeat(3000)}1${'}'.repeat(3000)}`), /expected a Buffer/)
})

test('bytes that a caller has built stay bytes beside base64', async () => {
  const { encode } = valueEncoder(registryOf('AVRO', PARTS).registry, { id: 1, type: 'AVRO' })
  const bytes = await encode({ parts: [Buffer.from('A'), { base64: 'Qg==' }], size: 0 }, PLACE as never)
  assert.equal(bytes.toString('hex', 5, 12), '04020241020242')
})

test('text in a field of bytes has the form that the caller has chosen', async () => {
  assert.deepEqual([await hexOf('AVRO', 'bytes', '"41"'), await hexOf('AVRO', 'bytes', '"0x41"')], ['3431', '41'])
  assert.equal(await hexOf('AVRO', 'bytes', '"41"', { bytesOf: BYTES_FORMS.hex }), '41')
  const convert = await protobufJsonConversion({ type: 'PROTOBUF', text: FILES, references: [] }, 'File')
  assert.equal(await hexOf('PROTOBUF', FILES, '{"digest":"QUJD"}', { message: 'File', convert }), '02020a03414243')
  assert.equal(await hexOf('PROTOBUF', FILES, '{"n":1}'), '000801')
})

test("a JSON schema gets each number as it was written, and Avro's long all of its digits", async () => {
  for (const json of ['7', '1.10', '1e400', '12345678901234567890', '{"a":[1.0,2]}', '"x"'])
    assert.equal(String(await payloadOf('JSON', {}, json, { bytesOf: BYTES_FORMS.hex })), json)
  await assert.rejects(payloadOf('JSON', {}, 'Infinity'), SyntaxError)
  assert.equal(await hexOf('AVRO', 'long', '9223372036854775807'), 'feffffffffffffffff01')
})

test('an id is looked up in the context of the given subject, and only once if the registry rejects it', async () => {
  const { registry, urls } = registryOf('AVRO', 'int', 403)
  const encode = jsonEncoder(registry, { id: 1, type: 'AVRO', subject: ':.eu:s' })
  await assert.rejects(encode('1', PLACE as never), { name: 'SchemaRegistryError' })
  assert.deepEqual(urls.map(decodeURIComponent), ['/schemas/ids/1?subject=:.eu:s'])
})
