/**
 * Writes and reads records with Confluent's package for JavaScript: `schemas.js URL`, where URL is that of the registry. The input and the
 * output are those of tests/compat/schemas/foreign-programs.ts.
 */
const { readFileSync } = require('node:fs')
const { create, createFileRegistry, fromBinary, fromJson, toJson } = require('@bufbuild/protobuf')
const { FileDescriptorProtoSchema } = require('@bufbuild/protobuf/wkt')
const confluent = require('@confluentinc/schemaregistry')

const client = new confluent.SchemaRegistryClient({ baseURLs: [process.argv[2]] })
const { write, read } = JSON.parse(readFileSync(0, 'utf8'))
const KINDS = { AVRO: 'Avro', JSON: 'Json', PROTOBUF: 'Protobuf' }

function optionsOf({ inHeaders }) {
  const place = inHeaders ? { schemaIdSerializer: confluent.HeaderSchemaIdSerializer } : {}
  return { useLatestVersion: true, validate: true, subjectNameStrategyType: 'TOPIC', ...place }
}

function messageOf(descriptor, name) {
  const file = fromBinary(FileDescriptorProtoSchema, Buffer.from(descriptor, 'base64'))
  return createFileRegistry(file, () => undefined).getMessage(name)
}

async function written(one) {
  const serializer = new confluent[`${KINDS[one.type]}Serializer`](client, 'VALUE', optionsOf(one))
  let { value } = one
  if (one.type === 'PROTOBUF') {
    const message = messageOf(one.descriptor, one.message)
    serializer.registry.add(message)
    value = create(message, fromJson(message, value))
  }
  const headers = {}
  const bytes = await serializer.serialize(one.topic, value, headers)
  const header = headers.__value_schema_id
  return { bytes: bytes.toString('hex'), header: header === undefined ? null : header.toString('hex') }
}

async function readValue(one) {
  const deserializer = new confluent[`${KINDS[one.type]}Deserializer`](client, 'VALUE', {
    subjectNameStrategyType: 'TOPIC',
  })
  const headers = one.header === null ? {} : { __value_schema_id: Buffer.from(one.header, 'hex') }
  const value = await deserializer.deserialize(one.topic, Buffer.from(one.bytes, 'hex'), headers)
  return one.type === 'PROTOBUF' ? toJson(messageOf(one.descriptor, one.message), value) : value
}

async function main() {
  const output = { written: [], read: [] }
  for (const one of write) output.written.push(await written(one))
  for (const one of read) output.read.push(await readValue(one))
  process.stdout.write(JSON.stringify(output))
}

main()
