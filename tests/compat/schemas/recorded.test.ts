/** Tests against recorded output of Confluent's serializers (see run.ts). The serializers need not be installed. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { systemRandom } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { TypedTopic } from '@ottla/client'
import { SchemaRegistry } from '@ottla/client/registry'
import { FakeRegistry } from '@ottla/client/testing/fake-registry.ts'
import { formatOf, SCHEMA_CASES } from './cases.ts'
import { decodedBytes, type Recording, recordedBytes } from './recording.ts'

const recordings = JSON.parse(readFileSync(new URL('./recorded.json', import.meta.url), 'utf8')) as Recording[]
const fake = new FakeRegistry()
const ports = { clock: systemClock, timers: systemTimers, random: systemRandom, request: fake.request }
const registry = new SchemaRegistry({ url: 'http://recorded', ports })

for (const recording of recordings) {
  const { by, name, header } = recording
  test(`decodes and re-encodes ${name} as written by ${by}${header === null ? '' : ', with its schema in a header'}`, async () => {
    const one = SCHEMA_CASES.find((candidate) => candidate.name === name)!
    fake.intercept = (requestLine) => (requestLine.startsWith('GET') ? { status: 200, body: recording.schema } : null)
    for (const schema of [one.schema, 'latest']) {
      const topic = new TypedTopic('t', { value: formatOf(registry, { ...one, schema }) })
      const { error, value } = await decodedBytes(topic, recording)
      assert.deepEqual(error ?? value, one.value)
    }
    // JSON may differ in whitespace.
    if (one.type === 'JSON') return
    const bare = new TypedTopic('t', { value: formatOf(registry, one, { idIn: 'headers' }) })
    const { bytes } = recordedBytes(await bare.encode({ value: one.value }))
    assert.ok(recording.bytes.endsWith(bytes), `${recording.bytes} ends with ${bytes}`)
  })
}

test('the recorded fixtures cover every test case for both Confluent serializer packages', () => {
  assert.equal(recordings.length, 2 * 2 * SCHEMA_CASES.length)
})
