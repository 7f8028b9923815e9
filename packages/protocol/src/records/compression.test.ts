import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { freeBuffer, seededRandom } from '@ottla/base'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { mutated, numbersFrom } from '../testing/mutate.ts'
import { Scratch } from './bounded-output.ts'
import {
  type Codec,
  codecOf,
  compress,
  compressInPool,
  compressionNumber,
  decompress,
  decompressBriefly,
  decompressInPieces,
} from './compression.ts'
import { DecompressionError } from './decompression-error.ts'
import { xxh32 } from './lz4-frame.ts'

const MEBI = 1024 * 1024
const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const
const MUTATIONS_EACH = 8_000
const text = Buffer.from(Array.from({ length: 400 }, (_, n) => `line ${(n * n) % 97}\n`).join(''))

function open(codec: Codec, blob: Buffer, maxBytes = MEBI): Buffer {
  return decompress(codec, blob, { maxBytes })
}

function assertRejected(codec: Codec, blob: Buffer, kind: string, maxBytes = MEBI): void {
  assert.throws(() => open(codec, blob, maxBytes), { name: 'DecompressionError', kind, codec })
}

test('codec ids match the values in the attributes of a batch', () => {
  assert.deepEqual([0, 1, 2, 3, 4, 5, 6, 7].map(codecOf), ['none', ...CODECS, undefined, undefined, undefined])
  assert.equal(compressionNumber('zstd'), 4)
})

test('data round-trips through compression, at sizes around each block size', () => {
  const sizes = [0, 1, 100, 32767, 32768, 32769, 65535, 65536, 65537, 300_000]
  const random = numbersFrom(3)
  for (const size of sizes) {
    const noise = Buffer.from(Array.from({ length: size }, () => random() & 0xff))
    for (const input of [noise, Buffer.alloc(size, 'abcabd')]) {
      for (const codec of ['none', ...CODECS] as const) assert.deepEqual(open(codec, compress(codec, input)), input)
    }
  }
})

test('data compressed in the thread pool round-trips, and its output buffers can be freed', async () => {
  const inputs = [Buffer.from('x'), Buffer.alloc(300_000, text), seededRandom(5).bytes(100_000)]
  for (const input of inputs) {
    const before = Buffer.from(input)
    for (const codec of CODECS) {
      const pieces = await compressInPool(codec, input)
      assert.deepEqual(open(codec, Buffer.concat(pieces)), input)
      for (const piece of pieces) freeBuffer(piece)
    }
    assert.deepEqual(input, before)
  }
})

test('random bytes round-trip with every codec', async () => {
  const input = fc.uint8Array({ maxLength: 5000 }).map((array) => Buffer.from(array))
  const property = fc.property(fc.constantFrom(...CODECS), input, (codec, bytes) =>
    open(codec, compress(codec, bytes)).equals(bytes),
  )
  await fc.assert(property, { numRuns: 300 })
})

test('the compression level affects the compressed size, but not the decompressed data', () => {
  for (const [codec, low, high] of [
    ['gzip', 1, 9],
    ['zstd', 1, 19],
  ] as const) {
    const best = compress(codec, text, high)
    assert.ok(best.length <= compress(codec, text, low).length)
    assert.deepEqual(open(codec, best), text)
  }
})

test('decompression succeeds if maxBytes equals the uncompressed size, and fails if maxBytes is one byte less', () => {
  for (const codec of ['none', ...CODECS] as const) {
    const blob = compress(codec, text)
    assert.deepEqual(open(codec, blob, text.length), text)
    assertRejected(codec, blob, 'too-large', text.length - 1)
  }
})

// Decompression bombs: each expands, or claims to expand, to a gibibyte or more.

function gzipBomb(): Buffer {
  const zeros = gzipSync(Buffer.alloc(64 * MEBI), { level: 9 })
  return Buffer.concat(Array.from({ length: 16 }, () => zeros))
}

function zstdBomb(): Buffer {
  const zeros = zstdCompressSync(Buffer.alloc(64 * MEBI))
  return Buffer.concat(Array.from({ length: 16 }, () => zeros))
}

function xerial(...blocks: Buffer[]): Buffer {
  const header = Buffer.from('82534e41505059000000000100000001', 'hex')
  const chunks = blocks.flatMap((block) => {
    const size = Buffer.alloc(4)
    size.writeInt32BE(block.length)
    return [size, block]
  })
  return Buffer.concat([header, ...chunks])
}

function snappyBomb(): Buffer {
  const block = compress('snappy', Buffer.alloc(32 * 1024)).subarray(20)
  return xerial(...Array.from({ length: 32 * 1024 }, () => block))
}

interface FrameParts {
  readonly flags?: number
  readonly descriptor?: number
  readonly body?: Buffer
  readonly extra?: Buffer
}

/** A frame with a valid header checksum around the given content. By default it is empty and valid. */
function lz4Frame(parts: FrameParts): Buffer {
  const { flags = 0x60, descriptor = 0x40, body = Buffer.alloc(4), extra = Buffer.alloc(0) } = parts
  const head = Buffer.concat([Buffer.from('04224d18', 'hex'), Buffer.from([flags, descriptor]), extra])
  return Buffer.concat([head, Buffer.from([(xxh32(head, 4, head.length) >>> 8) & 0xff]), body])
}

function lz4Block(size: number): Buffer {
  return compress('lz4', Buffer.alloc(size)).subarray(7, -4)
}

function lz4Bomb(): Buffer {
  const block = lz4Block(64 * 1024)
  return lz4Frame({ body: Buffer.concat([...Array.from({ length: 16 * 1024 }, () => block), Buffer.alloc(4)]) })
}

const BOMBS: Record<string, { codec: Codec; make: () => Buffer; maxBytes: number }> = {
  'gzip of zeros': { codec: 'gzip', make: gzipBomb, maxBytes: 32 * MEBI },
  'zstd of zeros': { codec: 'zstd', make: zstdBomb, maxBytes: 32 * MEBI },
  'snappy blocks of zeros': { codec: 'snappy', make: snappyBomb, maxBytes: 32 * MEBI },
  'a snappy header that declares a huge size': {
    codec: 'snappy',
    make: () => Buffer.from('ffffffff0700', 'hex'),
    maxBytes: 32 * MEBI,
  },
  'lz4 blocks of zeros': { codec: 'lz4', make: lz4Bomb, maxBytes: 32 * MEBI },
}
const BLOCKED_MS_MAX = 500
/**
 * The memory limit as a multiple of maxBytes, allowing for buffers that await garbage collection. Bombs expand to 30
 * times this limit.
 */
const HELD_SHARE_MAX = 4

/** This thread's CPU time, which excludes other processes. */
function busyMs(): number {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1000
}

/**
 * Returns this thread's off-heap memory use (buffers and native allocations), which excludes the test's own objects.
 */
function heldBytes(): number {
  return process.memoryUsage().external
}

for (const [name, { codec, make, maxBytes }] of Object.entries(BOMBS)) {
  test(`rejects a decompression bomb within bounded memory and time: ${name}`, () => {
    const bomb = make()
    assert.throws(() => open(codec, Buffer.from('warm')), DecompressionError)
    const heldBefore = heldBytes()
    const startedMs = busyMs()
    assertRejected(codec, bomb, 'too-large', maxBytes)
    assert.ok(busyMs() - startedMs < BLOCKED_MS_MAX)
    assert.ok(heldBytes() - heldBefore < HELD_SHARE_MAX * maxBytes, `${heldBytes() - heldBefore} bytes more`)
  })
}

test('does not allocate the declared uncompressed size if the input is too short to produce it', () => {
  const claims = Buffer.from('80808080' + '04' + '00', 'hex')
  const heldBefore = heldBytes()
  assertRejected('snappy', claims, 'corrupt', 2 ** 31)
  assertRejected('snappy', xerial(claims, claims), 'corrupt', 2 ** 33)
  assert.ok(heldBytes() - heldBefore < MEBI)
})

test('decompressing a megabyte of tiny blocks does not stall the event loop', () => {
  const tiny = { snappy: xerial(...Array(120_000).fill(Buffer.from('010061', 'hex'))) }
  const lz4Tiny = Buffer.from('020000001061', 'hex')
  const frame = lz4Frame({ descriptor: 0x70, body: Buffer.concat([...Array(120_000).fill(lz4Tiny), Buffer.alloc(4)]) })
  for (const [codec, blob] of [
    ['snappy', tiny.snappy],
    ['lz4', frame],
  ] as const) {
    const startedMs = busyMs()
    assert.equal(open(codec, blob).length, 120_000)
    assert.ok(busyMs() - startedMs < 4 * BLOCKED_MS_MAX, codec)
  }
})

test('lz4 decompression returns full blocks separately, merges small blocks, and enforces the size limit', () => {
  const blob = compress('lz4', Buffer.alloc(150_000, text))
  const pieces = decompressInPieces('lz4', blob, { maxBytes: 150_000 })
  assert.deepEqual(
    pieces.map(({ length }) => length),
    [65_536, 65_536, 18_928],
  )
  assert.deepEqual(Buffer.concat(pieces), Buffer.alloc(150_000, text))
  assert.throws(() => decompressInPieces('lz4', blob, { maxBytes: 149_999 }), { kind: 'too-large' })
  const tiny = lz4Frame({ body: Buffer.concat([lz4Block(9), lz4Block(8), Buffer.alloc(4)]) })
  assert.deepEqual(decompressInPieces('lz4', tiny, { maxBytes: MEBI }), [Buffer.alloc(17)])
})

test('corrupt data either decompresses or throws a DecompressionError, and never throws another error', () => {
  const random = numbersFrom(17)
  for (const codec of CODECS) {
    for (const blob of [compress(codec, text), compress(codec, Buffer.from('hello hello hello'))]) {
      for (let i = 0; i < MUTATIONS_EACH; i++) {
        const damaged = mutated(blob, random)
        try {
          open(codec, damaged)
        } catch (error) {
          assert.ok(error instanceof DecompressionError, `${codec} ${damaged.toString('hex')}: ${error}`)
        }
      }
    }
  }
})

test('data that is truncated at any position is rejected as corrupt', () => {
  for (const codec of ['gzip', 'lz4', 'zstd'] as const) {
    const blob = compress(codec, text)
    for (let end = 0; end < blob.length; end++) assertRejected(codec, blob.subarray(0, end), 'corrupt')
  }
})

test('concatenated gzip members or zstd frames are decompressed as one stream', () => {
  for (const codec of ['gzip', 'zstd'] as const) {
    const twice = Buffer.concat([compress(codec, text), compress(codec, text)])
    assert.deepEqual(open(codec, twice), Buffer.concat([text, text]))
    assertRejected(codec, twice, 'too-large', text.length)
  }
  const skippable = Buffer.from('502a4d1802000000' + '0909', 'hex')
  assert.deepEqual(open('zstd', Buffer.concat([skippable, compress('zstd', text), skippable])), text)
})

test('trailing bytes after compressed data are ignored or rejected, depending on the codec', () => {
  const junk = Buffer.from('5555555555555555', 'hex')
  for (const length of [1, 3, 8]) {
    const withTrailing = (codec: Codec): Buffer => Buffer.concat([compress(codec, text), junk.subarray(0, length)])
    assertRejected('zstd', withTrailing('zstd'), 'corrupt')
    assertRejected('gzip', withTrailing('gzip'), 'corrupt')
    assert.deepEqual(open('lz4', withTrailing('lz4')), text)
  }
  assert.deepEqual(open('gzip', Buffer.concat([compress('gzip', text), Buffer.alloc(9)])), text)
  assert.deepEqual(open('snappy', Buffer.concat([compress('snappy', text), junk.subarray(0, 3)])), text)
  assertRejected('snappy', Buffer.concat([compress('snappy', text), junk]), 'corrupt')
})

test('decompresses snappy data in one or several xerial streams, and as a raw block', () => {
  const stream = compress('snappy', Buffer.concat(Array(20).fill(text)))
  assert.equal(stream.toString('hex', 0, 16), '82534e41505059000000000100000001')
  const short = compress('snappy', text)
  assert.deepEqual(open('snappy', Buffer.concat([short, short])), Buffer.concat([text, text]))
  assert.deepEqual(open('snappy', short.subarray(20)), text)
  const incompatible = Buffer.from(short)
  incompatible.writeInt32BE(0, 12)
  assertRejected('snappy', incompatible, 'corrupt')
})

test('rejects the same malformed lz4 frames as Kafka', () => {
  assert.deepEqual(open('lz4', lz4Frame({})), Buffer.alloc(0))
  const rejected = {
    'linked blocks': lz4Frame({ flags: 0x40 }),
    'another version': lz4Frame({ flags: 0xa0 }),
    'a reserved flag': lz4Frame({ flags: 0x62 }),
    'a block maximum below 4': lz4Frame({ descriptor: 0x30 }),
    'a reserved descriptor bit': lz4Frame({ descriptor: 0x41 }),
    'a block above the maximum': lz4Frame({
      body: Buffer.concat([Buffer.from('01000180', 'hex'), Buffer.alloc(70_000)]),
    }),
    'no end mark': lz4Frame({ body: lz4Block(100) }),
    'no content checksum': lz4Frame({ flags: 0x64 }),
  }
  for (const blob of Object.values(rejected)) assertRejected('lz4', blob, 'corrupt')
  const wrongHeader = lz4Frame({})
  wrongHeader[6]! ^= 1
  assertRejected('lz4', wrongHeader, 'corrupt')
})

test('an lz4 block larger than the frame’s maximum block size is rejected', () => {
  const large = Buffer.from(`1f000100${'ff'.repeat(300)}00500000000000`, 'hex')
  const size = Buffer.alloc(4)
  size.writeUInt32LE(large.length)
  const body = Buffer.concat([size, large, Buffer.alloc(4)])
  assertRejected('lz4', lz4Frame({ descriptor: 0x40, body }), 'corrupt')
  assert.ok(open('lz4', lz4Frame({ descriptor: 0x50, body })).length > 64 * 1024)
})

test('lz4 block checksums are verified, while the content size and content checksum are ignored', () => {
  const block = lz4Block(1000)
  const checksum = Buffer.alloc(4)
  checksum.writeUInt32LE(xxh32(block, 4, block.length))
  const body = Buffer.concat([block, checksum, Buffer.alloc(4), Buffer.alloc(4, 0xee)])
  const frame = lz4Frame({ flags: 0x7c, extra: Buffer.alloc(8, 0x77), body })
  assert.deepEqual(open('lz4', frame), Buffer.alloc(1000))
  frame[frame.length - 12]! ^= 1
  assertRejected('lz4', frame, 'corrupt')
})

test('decompressing into a Scratch buffer yields the same result as decompressing into a new buffer, and does not modify the input', () => {
  const scratch = new Scratch()
  const texts = ['a'.repeat(300_000), 'Ottla '.repeat(20), '', Array.from({ length: 9000 }, (_, i) => i).join()]
  for (const codec of ['lz4', 'snappy', 'gzip', 'zstd'] as const) {
    for (const text of texts) {
      const input = compress(codec, Buffer.from(text))
      const before = Buffer.from(input)
      assert.equal(decompress(codec, input, { maxBytes: 1e6, scratch }).toString(), text)
      assert.deepEqual(input, before)
    }
  }
})

test('a brief result is the same as one with its own memory, for intact, damaged and oversized data', () => {
  const random = numbersFrom(23)
  const outcomeOf = (act: () => Buffer): Buffer | string => {
    try {
      return Buffer.from(act())
    } catch (error) {
      return (error as DecompressionError).kind
    }
  }
  const mixed = Buffer.concat([Buffer.alloc(70_000, text), seededRandom(2).bytes(140_000), text])
  for (const codec of CODECS) {
    const blobs = [mixed, Buffer.alloc(0), Buffer.alloc(5 * MEBI, text)].map((content) => compress(codec, content))
    for (const blob of [...blobs, ...Array.from({ length: 40 }, () => mutated(blobs[0]!, random))]) {
      for (const maxBytes of [mixed.length - 1, mixed.length, 5 * MEBI]) {
        const brief = outcomeOf(() => decompressBriefly(codec, blob, maxBytes))
        assert.deepEqual(
          brief,
          outcomeOf(() => open(codec, blob, maxBytes)),
          codec,
        )
      }
    }
    const [first, second] = [1, 2].map(() => decompressBriefly(codec, blobs[0]!, MEBI).buffer)
    assert.ok(first === second, codec)
  }
})

test('a failed block decompression leaves the input unchanged', () => {
  const input = compress('lz4', Buffer.from('Ottla '.repeat(200)))
  input.fill(0xff, 11, input.length - 4)
  const before = Buffer.from(input)
  assert.throws(() => decompress('lz4', input, { maxBytes: 1e6 }), DecompressionError)
  assert.deepEqual(input, before)
})

test('a Scratch buffer does not retain the memory allocated for a decompression bomb', () => {
  const scratch = new Scratch()
  for (const codec of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    decompress(codec, compress(codec, Buffer.alloc(16 << 20)), { maxBytes: 64 << 20, scratch })
    assert.ok(scratch.heldBytes <= 4 << 20, codec)
  }
})

test('decompressing into a Scratch buffer reuses the memory of the previous result, and a result without one has its own', () => {
  const content = Buffer.alloc(3 * MEBI, text)
  for (const codec of CODECS) {
    const [input, options] = [compress(codec, content), { maxBytes: 64 * MEBI, scratch: new Scratch() }]
    const last = decompress(codec, input, options)
    assert.ok(decompress(codec, input, options).buffer === last.buffer, codec)
    const own = open(codec, input, 4 * MEBI)
    const pieces = decompressInPieces(codec, input, { maxBytes: 4 * MEBI })
    open(codec, compress(codec, Buffer.alloc(MEBI, 7)))
    for (const result of [last, own, Buffer.concat(pieces)]) assert.ok(result.equals(content), codec)
  }
})

test('decompressing into a Scratch buffer frees a previous result that had its own memory', () => {
  const scratch = new Scratch()
  const content = Buffer.alloc(32 * 1024, 'Ottla ')
  // A window of 64 MiB, and one block that repeats a byte 32,768 times.
  const largeWindow = Buffer.from('28b52ffd' + '0080' + '030004' + '07', 'hex')
  // Some clients send snappy as a raw block, which is equivalent to a single-chunk xerial stream without its header and
  // chunk size.
  const bareBlock = compress('snappy', content).subarray(20)
  const inputs = [
    ['zstd', largeWindow, Buffer.alloc(32 * 1024, 7)],
    ['snappy', bareBlock, content],
  ] as const
  for (const [codec, input, expected] of inputs) {
    const last = decompress(codec, input, { maxBytes: 1e6, scratch })
    assert.deepEqual(decompress(codec, input, { maxBytes: 1e6, scratch }), expected, codec)
    assert.equal(last.length, 0, codec)
  }
})
