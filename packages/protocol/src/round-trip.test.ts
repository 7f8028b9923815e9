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

function forEachVersion(run: (message: AnyMessage, version: number) => void): void {
  for (const message of everyMessage) for (const version of versionsOf(message)) run(message, version)
}

test('every version of every message round-trips through both the compiled and the interpreted codec', () => {
  forEachVersion((message, version) => {
    const form = formOf(message, version)
    const codec = codecOf(message, version)
    const holds = fc.property(arbitraryOf(message.table, version), (value) => {
      const bytes = encode(codec, value)
      assert.deepEqual(interpreted(form, value), bytes)
      const expected = completed(message.table, version, value)
      assert.deepEqual(decode(codec, bytes), expected)
      assert.deepEqual(interpretRead(form, new Reader(bytes)), expected)
    })
    fc.assert(holds, { numRuns: samplesPerVersion })
  })
})

function attempt(write: () => Buffer): Buffer | 'rejected' {
  try {
    return write()
  } catch (error) {
    assert.ok(error instanceof EncodeError)
    return 'rejected'
  }
}

test('compiled and interpreted codecs behave identically when encoding values generated for a different message version', () => {
  let rejected = 0
  forEachVersion((message, version) => {
    const [first, last] = message.versions
    const other = version === last ? first : last
    const codec = codecOf(message, version)
    for (const value of fc.sample(arbitraryOf(message.table, other), { numRuns: samplesPerVersion, seed })) {
      const compiled = attempt(() => encode(codec, value))
      assert.deepEqual(
        attempt(() => interpreted(formOf(message, version), value)),
        compiled,
        `${message.name} v${version}`,
      )
      if (compiled === 'rejected') rejected++
    }
  })
  assert.ok(rejected > 100 * samplesPerVersion, `${rejected} values were rejected`)
})

test('decoding fails for a message truncated at any position', () => {
  forEachVersion((message, version) => {
    const codec = codecOf(message, version)
    const [value] = fc.sample(arbitraryOf(message.table, version), { numRuns: 1, seed })
    const bytes = encode(codec, value!)
    for (let size = 0; size < Math.min(bytes.length, 300); size++) {
      assert.throws(() => decode(codec, bytes.subarray(0, size)), DecodeError, `${message.name} v${version} at ${size}`)
    }
  })
})
