/**
 * Tests the built-in registry with third-party serializers. Each serializer registers its schemas and writes records
 * that Ottla's client reads, and reads the records that Ottla's client has written.
 * `npm run interop -- schemas [--record] [NAME…]`; `--record` saves bytes for recorded.test.ts.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { RegistryConnection, type SchemaReference, type SchemaRegistry } from '@ottla/client/registry'
import { splitSchemaId } from '@ottla/schemas'
import { Broker } from '@ottla/server/embedded'
import { runParts } from '../../support/run-parts.ts'
import type { Step } from '../../support/transcript.ts'
import { formatOf, REFERRING_CASES, SCHEMA_CASES, type SchemaCase } from './cases.ts'
import { FOREIGN_SERIALIZERS, type ForeignSerializer, runForeign } from './foreign-programs.ts'
import { decodedBytes, partOf, type Recording, recordedBytes } from './recording.ts'

const { values, positionals } = parseArgs({ allowPositionals: true, options: { record: { type: 'boolean' } } })
const recordings: Recording[] = []

const hasPassed = await runParts(
  FOREIGN_SERIALIZERS.map((one) => ({ name: one.name, run: (steps: Step[]) => compare(one, steps) })),
  { wanted: positionals },
)
if (values.record === true && hasPassed) {
  writeFileSync(new URL('./recorded.json', import.meta.url), `${JSON.stringify(recordings, null, 2)}\n`)
}

async function compare(serializer: ForeignSerializer, steps: Step[]): Promise<string> {
  const { name, isConfluent, skips = [] } = serializer
  const command = await serializer.ready(steps)
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using kafka = new Kafka({ brokers: broker.bootstrap })
  const registry = await kafka.registry()
  const url = `http://${broker.bootstrap}/registry`
  const connection = new RegistryConnection({ urls: [url], login: null })
  const cases = [...SCHEMA_CASES, ...REFERRING_CASES].filter((one) => !skips.includes(one.name))
  const all = cases.flatMap((of) => (isConfluent ? [false, true] : [false]).map((inHeaders) => ({ of, inHeaders })))
  const read = []
  for (const { of, inHeaders } of all) {
    const [topic, references] = [`ottla-${of.name}`, await registerImports(connection, of)]
    const format = formatOf(registry, of, { idIn: inHeaders ? 'headers' : 'value', references })
    read.push({
      of,
      topic,
      ...recordedBytes(await new TypedTopic(topic, { value: format }).encode({ value: of.value })),
    })
  }
  const write = all.map((one) => ({ ...one, topic: `foreign-${one.of.name}` }))
  const theirs = await runForeign(command, url, { write, read })
  for (const [index, { of, topic }] of write.entries()) {
    assert.deepEqual(theirs.read[index], of.value, `${name} reads ${of.name}: ${JSON.stringify(theirs.read[index])}`)
    const written = theirs.written[index]!
    for (const format of formatsOf(registry, of, await registerImports(connection, of))) {
      const { error, value } = await decodedBytes(new TypedTopic(topic, { value: format }), written)
      assert.deepEqual(error ?? value, of.value, `Ottla reads ${topic}: ${error ?? JSON.stringify(value)}`)
    }
    if (!isConfluent || !SCHEMA_CASES.includes(of)) continue
    const { schema: path } = splitSchemaId(Buffer.from(written.bytes, 'hex'), partOf(topic, written))
    recordings.push({
      by: name,
      name: of.name,
      ...written,
      schema: await connection.requestObject({ path: `/schemas/${path}` }),
    })
  }
  return `${all.length} records in both directions`
}

async function registerImports(
  connection: RegistryConnection,
  { type, imports = [] }: SchemaCase,
): Promise<SchemaReference[]> {
  const references = []
  for (const { name, text } of imports) {
    const path = `/subjects/${encodeURIComponent(name)}/versions`
    const { version } = await connection.requestObject({ path, body: { schemaType: type, schema: text } })
    references.push({ name, subject: name, version: Number(version) })
  }
  return references
}

/** Ottla decodes each record with its own reader schema, and with the writer's schema. */
function formatsOf(registry: SchemaRegistry, of: SchemaCase, references: readonly SchemaReference[]) {
  return [formatOf(registry, of, { references }), formatOf(registry, { ...of, schema: 'latest' })]
}
