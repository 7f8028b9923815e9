/** Compares the WebAssembly decoder with the native module. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import * as native from 'lz4-napi'
import { mutated, numbersFrom } from '../testing/mutate.ts'
import { type BlockFraming, Lz4Decoder } from './lz4-decoder.ts'
import { decompressLz4, decompressProducedLz4 } from './lz4-frame.ts'

const SMALL: BlockFraming = { header: Buffer.from('04224d18604082', 'hex'), blockBytesMax: 64 * 1024 }
const LARGE: BlockFraming = { header: Buffer.from('04224d18607073', 'hex'), blockBytesMax: 4 * 1024 * 1024 }
const MUTATIONS_EACH = 2_000
const text = Buffer.from(Array.from({ length: 400 }, (_, n) => `line ${(n * n) % 97}\n`).join(''))

function withSize(block: Buffer, size = block.length): Buffer {
  const sized = Buffer.concat([Buffer.alloc(4), block])
  sized.writeUInt32LE(size)
  return sized
}

function blockOf(content: Buffer): Buffer {
  return native.compressSync(content).subarray(4)
}

/** Returns the content, or the error message. */
function nativeOutcome(block: Buffer): Buffer | string {
  try {
    return native.uncompressSync(withSize(block, SMALL.blockBytesMax))
  } catch (error) {
    return (error as Error).message
  }
}

test('decodes blocks of each maximum in any order, also after a rejected one', () => {
  const decoder = new Lz4Decoder()
  const noise = seededRandom(1).bytes(20_000)
  for (const framing of [SMALL, LARGE, SMALL, LARGE]) {
    assert.equal(decoder.decode(withSize(Buffer.from('ffff', 'hex')), framing), null)
    for (const content of [text, noise, Buffer.alloc(framing.blockBytesMax, noise)]) {
      assert.ok(decoder.decode(withSize(blockOf(content)), framing)?.equals(content))
    }
    assert.equal(decoder.decode(withSize(blockOf(Buffer.alloc(framing.blockBytesMax + 1))), framing), null)
  }
})

test('an accepted damaged block has the content that the native module finds, and no block affects the next one', () => {
  const [decoder, other, random] = [new Lz4Decoder(), new Lz4Decoder(), numbersFrom(9)]
  const counts = { same: 0, rejected: 0, offsetZero: 0 }
  for (const content of [text, Buffer.alloc(500, 'hello ')]) {
    const intact = blockOf(content)
    for (let round = 0; round < MUTATIONS_EACH; round++) {
      const at = random() % (intact.length - 1)
      const damaged = round % 8 === 0 ? Buffer.from(intact).fill(0, at, at + 2) : mutated(intact, random)
      if (damaged.length === 0) continue
      const [actual, expected] = [decoder.decode(withSize(damaged), SMALL), nativeOutcome(damaged)]
      const kind = actual === null ? 'rejected' : expected === '0 is not a valid match offset' ? 'offsetZero' : 'same'
      counts[kind]++
      if (kind === 'same') assert.deepEqual(actual, expected, damaged.toString('hex'))
      if (kind === 'offsetZero') {
        // The output must not reveal what the buffer held before.
        other.decode(withSize(blockOf(Buffer.alloc(SMALL.blockBytesMax, 0xee))), SMALL)
        assert.deepEqual(other.decode(withSize(damaged), SMALL), actual, damaged.toString('hex'))
      }
      assert.ok(decoder.decode(withSize(intact), SMALL)?.equals(content), `after ${damaged.toString('hex')}`)
    }
  }
  assert.ok(counts.same > 200 && counts.rejected > 200 && counts.offsetZero > 10, JSON.stringify(counts))
})

test('a block that only the native module accepts is still decompressed, because earlier releases stored it', () => {
  // A literal, a match that repeats it four times, and one final literal instead of five.
  const block = withSize(Buffer.from('10610100' + '1062', 'hex'))
  assert.equal(new Lz4Decoder().decode(block, SMALL), null)
  assert.equal(decompressLz4(Buffer.concat([SMALL.header, block, Buffer.alloc(4)]), 100).toString(), 'aaaaab')
})

test('a produced frame with such a block is rejected, because Java and librdkafka cannot read it', () => {
  const block = withSize(Buffer.from('10610100' + '1062', 'hex'))
  const full = withSize(blockOf(Buffer.alloc(SMALL.blockBytesMax, text)))
  // 70 full blocks exceed the decoder's memory.
  for (const count of [0, 1, 70]) {
    const frameOf = (...last: Buffer[]) =>
      Buffer.concat([SMALL.header, ...Array<Buffer>(count).fill(full), ...last, Buffer.alloc(4)])
    assert.equal(decompressProducedLz4(frameOf(), 5_000_000).length, count * SMALL.blockBytesMax)
    assert.throws(() => decompressProducedLz4(frameOf(block), 5_000_000), { kind: 'corrupt' })
  }
})

test('a produced frame is rejected if a match has the offset 0', (t) => {
  // A literal, a match of four bytes, and twelve literals.
  const block = Buffer.from(`10610000c0${'62'.repeat(12)}`, 'hex')
  const frame = Buffer.concat([SMALL.header, withSize(block), Buffer.alloc(4)])
  assert.equal(nativeOutcome(block), '0 is not a valid match offset')
  t.todo('The broker accepts an invalid lz4 match that some clients cannot read')
  assert.throws(() => decompressProducedLz4(frame, 100), { kind: 'corrupt' })
})

test('without its WebAssembly, the decoder declines every block and tries to load it only once', () => {
  let reads = 0
  const decoder = new Lz4Decoder(() => Buffer.from(`not WebAssembly ${++reads}`))
  const outcomes = [1, 2].map(() => decoder.decode(withSize(blockOf(text)), SMALL))
  assert.deepEqual([outcomes, reads], [[null, null], 1])
})
