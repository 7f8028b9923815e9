/** Compares the kept contexts with Node's public functions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { constants, gzipSync, zstdCompressSync } from 'node:zlib'
import { seededRandom } from '@ottla/base'
import { mutated, numbersFrom } from '../testing/mutate.ts'
import { Scratch } from './bounded-output.ts'
import { decompress } from './compression.ts'
import { DecompressionError } from './decompression-error.ts'
import { streamFor, ZlibDecoder } from './zlib-decoder.ts'
import { windowBytes, zstdFrames } from './zstd-frames.ts'

const LIMITS = { maxBytes: 1024 * 1024 }
const MUTATIONS_EACH = 1_500
const text = Buffer.from(Array.from({ length: 2000 }, (_, n) => `line ${(n * n) % 997}\n`).join(''))
const { ZSTD_c_checksumFlag, ZSTD_c_contentSizeFlag } = constants

const INPUTS = {
  gzip: [gzipSync(text), gzipSync('hello'), Buffer.concat([gzipSync(text), gzipSync('hello'), Buffer.alloc(3)])],
  zstd: [
    zstdCompressSync(text),
    // The Java client writes no content size, so zstd copies the output from its window.
    zstdCompressSync(text, { params: { [ZSTD_c_contentSizeFlag]: 0 } }),
    zstdCompressSync('hello', { params: { [ZSTD_c_checksumFlag]: 1 } }),
  ],
}

function outcomeOf(decode: () => Buffer): Buffer | 'rejected' {
  try {
    return decode()
  } catch (error) {
    if (error instanceof DecompressionError) return 'rejected'
    throw error
  }
}

for (const codec of ['gzip', 'zstd'] as const) {
  test(`${codec}: this version of Node passes the self-test`, () => {
    assert.equal(new ZlibDecoder(codec).keepsContext, true)
  })

  test(`${codec}: a kept context treats damaged data as a new one does, and then decompresses intact data`, () => {
    const [decoder, random, scratch] = [new ZlibDecoder(codec), numbersFrom(5), new Scratch()]
    const outcomes = { accepted: 0, rejected: 0 }
    for (const intact of INPUTS[codec]) {
      const content = decoder.decodeInNewContext(intact, LIMITS)
      for (let round = 0; round < MUTATIONS_EACH; round++) {
        const damaged = mutated(intact, random)
        if (codec === 'zstd' && zstdFrames(damaged, 1)?.[0]?.length !== damaged.length) continue
        const expected = outcomeOf(() => decoder.decodeInNewContext(damaged, { ...LIMITS, scratch: new Scratch() }))
        const actual = outcomeOf(() => decoder.decode(damaged, { ...LIMITS, scratch }))
        assert.deepEqual(actual, expected, damaged.toString('hex'))
        assert.ok(decoder.decode(intact, LIMITS).equals(content), `after ${damaged.toString('hex')}`)
        outcomes[actual === 'rejected' ? 'rejected' : 'accepted']++
      }
    }
    assert.ok(outcomes.accepted > 50 && outcomes.rejected > 500, JSON.stringify(outcomes))
  })

  test(`${codec}: output that fills the buffer exactly, or exceeds the limit, does not affect the next input`, () => {
    const decoder = new ZlibDecoder(codec)
    for (const input of INPUTS[codec]) {
      const content = decoder.decodeInNewContext(input, LIMITS)
      for (const bytes of [content.length - 1, content.length, content.length + 1]) {
        const scratch = new Scratch()
        scratch.keep(Buffer.alloc(bytes))
        assert.deepEqual(decoder.decode(input, { ...LIMITS, scratch }), content)
        assert.throws(() => decoder.decode(input, { maxBytes: content.length - 1, scratch }), { kind: 'too-large' })
      }
    }
  })
}

test('if the handle is missing or behaves differently, the public functions are used', () => {
  const internals = [{ _handle: undefined }, { _writeState: undefined }, { _writeState: Uint32Array.of(1, 0) }]
  for (const changed of internals) {
    const decoder = new ZlibDecoder('gzip', () => Object.assign(streamFor('gzip'), changed))
    assert.equal(decoder.keepsContext, false)
    assert.deepEqual(decoder.decode(INPUTS.gzip[0]!, LIMITS), text)
    assert.throws(() => decoder.decode(text, LIMITS), { kind: 'corrupt' })
  }
})

test('zstd rejects a frame that needs a dictionary or a window above 128 MiB, and then decompresses the next frame', () => {
  const frame = (header: string) => Buffer.from(`28b52ffd${header}1b000007`, 'hex')
  const headers = { '0058': true, '0088': true, '0090': false, '00f8': false, '015809': false }
  for (const [header, isValid] of Object.entries(headers)) {
    const outcome = outcomeOf(() => decompress('zstd', frame(header), LIMITS))
    assert.deepEqual(outcome, isValid ? Buffer.alloc(3, 7) : 'rejected', header)
    assert.deepEqual(decompress('zstd', INPUTS.zstd[1]!, LIMITS), text)
  }
})

test('the window of a zstd frame is its declared window, or the content of a single segment', () => {
  assert.equal(windowBytes(Buffer.from('28b52ffd0059', 'hex')), 2.25 * 1024 * 1024)
  assert.equal(windowBytes(Buffer.from('28b52ffde1090000000001000000', 'hex')), 2 ** 32)
  for (const bytes of [0, 255, 256, 65_791, 65_792]) {
    assert.equal(windowBytes(zstdCompressSync(seededRandom(1).bytes(bytes))), bytes)
  }
})
