/**
 * Tests schema interoperability in both directions: third-party serializers read what Ottla's client writes, and Ottla reads what they
 * write. `npm run interop -- schemas [--record] [NAME…]`; `--record` saves their bytes for recorded.test.ts.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { TypedTopic } from '@ottla/client'
import { SchemaRegistry } from '@ottla/client/registry'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { readMark } from '@ottla/schemas'
import { runParts } from '../../support/run-parts.ts'
import type { Step } from '../../support/transcript.ts'
import { formatOf, SCHEMA_CASES, type SchemaCase } from './cases.ts'
import { FOREIGN_SERIALIZERS, type RecordedBytes, runForeign } from './foreign-programs.ts'
import { decodedBytes, partOf, type Recording, recordedBytes } from './recording.ts'
import { serveRegistry } from './registry-server.ts'

const { values, positionals } = parseArgs({ allowPositionals: true, options: { record: { type: 'boolean' } } })
const recordings: Recording[] = []

process.exitCode = await runParts(
  FOREIGN_SERIALIZERS.map((one) => ({ name: one.name, run: (steps: Step[]) => compare(one, steps) })),
  { title: 'Records with schemas', facts: [], wanted: positionals },
)
if (values.record === true && process.exitCode === 0) {
  writeFileSync(new URL('./recorded.json', import.meta.url), `${JSON.stringify(recordings, null, 2)}\n`)
}

async function compare({ name, ready }: (typeof FOREIGN_SERIALIZERS)[number], steps: Step[]): Promise<string> {
  const command = await ready(steps)
  const registry = new FakeRegistry()
  await using server = await serveRegistry(registry)
  const url = `http://127.0.0.1:${server.port}`
  const all = SCHEMA_CASES.flatMap((of) => [false, true].map((inHeaders) => ({ of, inHeaders, topic: of.name })))
  const ours: RecordedBytes[] = []
  for (const { of, inHeaders, topic } of all) {
    const format = formatOf(new SchemaRegistry({ url }), of, { idIn: inHeaders ? 'headers' : 'value' })
    ours.push(recordedBytes(await new TypedTopic(topic, { value: format }).encode({ value: of.value })))
  }
  const read = all.map(({ of, topic }, index) => ({ of, topic, ...ours[index]! }))
  const theirs = await runForeign(command, url, { write: all, read })
  for (const [index, { of, topic }] of all.entries()) {
    assert.deepEqual(theirs.read[index], of.value, `${name} reads ${topic}`)
    const written = theirs.written[index]!
    await decodesTo(of, { url, topic, written })
    const { schema: path } = readMark(Buffer.from(written.bytes, 'hex'), partOf(topic, written))
    const { body: schema } = await registry.answer('GET', `/schemas/${path}`)
    recordings.push({ by: name, name: of.name, ...written, schema })
  }
  return `${all.length} records in both directions`
}

async function decodesTo(
  of: SchemaCase,
  { url, topic, written }: { url: string; topic: string; written: RecordedBytes },
): Promise<void> {
  const registry = new SchemaRegistry({ url })
  for (const format of [formatOf(registry, of), formatOf(registry, { ...of, schema: 'latest' })]) {
    const { error, value } = await decodedBytes(new TypedTopic(topic, { value: format }), written)
    assert.deepEqual(error ?? value, of.value, `Ottla reads ${topic}`)
  }
}
