import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { type Codec, decode, encode } from './codec.ts'
import { Reader } from './reader.ts'
import {
  type AnyMessage,
  arbitraryOf,
  completed,
  everyMessage,
  type Value,
  versionsOf,
} from './testing/every-message.ts'
import { type Form, interpretRead, interpretWrite } from './testing/interpret.ts'
import { DecodeError, EncodeError } from './wire.ts'
import { Writer } from './writer.ts'

const samplesPerVersion = 6
const seed = 20260427

function formOf(message: AnyMessage, version: number): Form {
  return { table: message.table, version, flexible: version >= message.flexible }
}

function codecOf(message: AnyMessage, version: number): Codec<Value, Value> {
  return message.at(version) as Codec<Value, Value>
}

function interpreted(form: Form, value: Value): Buffer {
  const writer = new Writer()
  interpretWrite(form, writer, value)
  return writer.toBuffer()
}

function everyVersion(): (readonly [AnyMessage, number])[] {
  return everyMessage.flatMap((message) => versionsOf(message).map((version) => [message, version] as const))
}

test('every version of every message round-trips through both the compiled and the interpreted codec', async () => {
  for (const [message, version] of everyVersion()) {
    const form = formOf(message, version)
    const codec = codecOf(message, version)
    const holds = fc.property(arbitraryOf(message.table, version), (value) => {
      const bytes = encode(codec, value)
      assert.deepEqual(interpreted(form, value), bytes)
      const expected = completed(message.table, version, value)
      assert.deepEqual(decode(codec, bytes), expected)
      assert.deepEqual(interpretRead(form, new Reader(bytes)), expected)
    })
    await fc.assert(holds, { numRuns: samplesPerVersion })
  }
})

function attempt(write: () => Buffer): Buffer | 'rejected' {
  try {
    return write()
  } catch (error) {
    assert.ok(error instanceof EncodeError)
    return 'rejected'
  }
}

test('compiled and interpreted codecs behave identically when encoding values generated for a different message version', async () => {
  let rejected = 0
  for (const [message, version] of everyVersion()) {
    const [first, last] = message.versions
    const other = version === last ? first : last
    const codec = codecOf(message, version)
    for (const value of await fc.sample(arbitraryOf(message.table, other), { numRuns: samplesPerVersion, seed })) {
      const compiled = attempt(() => encode(codec, value))
      assert.deepEqual(
        attempt(() => interpreted(formOf(message, version), value)),
        compiled,
        `${message.name} v${version}`,
      )
      if (compiled === 'rejected') rejected++
    }
  }
  assert.ok(rejected > 100 * samplesPerVersion, `${rejected} values were rejected`)
})

test('decoding fails for a message truncated at any position', async () => {
  for (const [message, version] of everyVersion()) {
    const codec = codecOf(message, version)
    const [value] = await fc.sample(arbitraryOf(message.table, version), { numRuns: 1, seed })
    const bytes = encode(codec, value!)
    for (let size = 0; size < Math.min(bytes.length, 300); size++) {
      assert.throws(() => decode(codec, bytes.subarray(0, size)), DecodeError, `${message.name} v${version} at ${size}`)
    }
  }
})
