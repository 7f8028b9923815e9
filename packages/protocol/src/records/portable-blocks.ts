/**
 * Compresses and decompresses LZ4 and snappy blocks where the native modules cannot be loaded, as in a bundled
 * application. The functions have the interfaces of the native modules, and reject the same input. They run on the
 * calling thread, and throw MissingModuleError if their library cannot be loaded either.
 */
import { errorMessageOf, MissingModuleError } from '@ottla/base'
import codecs from './portable-codecs.cjs'

interface Lz4Library {
  /** The block begins with its decompressed size, as a little-endian uint32. */
  compress(block: Uint8Array): Uint8Array
  /** Throws unless the block has exactly the size in its prefix. */
  decompress(sizedBlock: Uint8Array): Uint8Array
}

interface SnappyLibrary {
  compress(block: Uint8Array): Uint8Array
  uncompress(block: Uint8Array): Uint8Array
}

const load = { lz4: () => library('lz4') as Lz4Library, snappy: () => library('snappy') as SnappyLibrary }
const SIZE_BYTES = 4
const LZ4_MATCH_MIN = 4

export const PORTABLE_LZ4 = {
  compressSync: (block: Buffer): Buffer => bufferOf(load.lz4().compress(block)),
  compress: async (block: Buffer): Promise<Buffer> => PORTABLE_LZ4.compressSync(block),
  uncompressSync: (sizedBlock: Buffer): Buffer => {
    const size = lz4Size(sizedBlock)
    if (size > sizedBlock.readUInt32LE(0)) throw new RangeError('The block is larger than its frame allows')
    const exact = Buffer.from(sizedBlock)
    exact.writeUInt32LE(size, 0)
    return bufferOf(load.lz4().decompress(exact))
  },
}

export const PORTABLE_SNAPPY = {
  compressSync: (block: Buffer): Buffer => bufferOf(load.snappy().compress(block)),
  compress: async (block: Buffer): Promise<Buffer> => PORTABLE_SNAPPY.compressSync(block),
  uncompressSync: (block: Buffer): Buffer => {
    const output = bufferOf(load.snappy().uncompress(block))
    // The library pads or truncates a block whose elements do not add up to its declared size.
    if (snappySize(block) !== output.length) throw new RangeError('The block does not have its declared size')
    return output
  },
}

function library(codec: keyof typeof codecs): unknown {
  try {
    // A bundler returns the incomplete exports of a library that has failed to load before, so the usual cause is
    // checked first.
    if (codec === 'lz4' && typeof WebAssembly === 'undefined') throw new Error('this runtime has no WebAssembly')
    return codecs[codec]()
  } catch (cause) {
    const reason = `its native module is missing, and its fallback cannot be loaded: ${errorMessageOf(cause)}`
    throw new MissingModuleError(`Cannot use the codec ${codec}: ${reason}`, { cause })
  }
}

/**
 * Adds up the lengths of an LZ4 block's sequences, because a frame does not store the decompressed size. Throws if one
 * is truncated.
 */
function lz4Size(block: Buffer): number {
  let [at, size] = [SIZE_BYTES, 0]
  const lengthFrom = (nibble: number): number => {
    let length = nibble
    for (let more = nibble === 0x0f ? 0xff : 0; more === 0xff; length += more) more = block.readUInt8(at++)
    return length
  }
  for (;;) {
    const token = block.readUInt8(at++)
    const literals = lengthFrom(token >> 4)
    at += literals
    size += literals
    if (at === block.length) return size
    const distance = block.readUInt16LE(at)
    if (distance === 0 || distance > size) throw new RangeError('A match begins outside the block')
    at += 2
    size += lengthFrom(token & 0x0f) + LZ4_MATCH_MIN
  }
}

/** Adds up the lengths of a snappy block's elements. Returns −1 if the last one is truncated. */
function snappySize(block: Buffer): number {
  let [at, size] = [block.findIndex((byte) => byte < 0x80) + 1, 0]
  while (at < block.length) {
    const tag = block[at++]!
    const [kind, upper] = [tag & 3, tag >> 2]
    const lengthBytes = kind === 0 ? Math.max(0, upper - 59) : 0
    const length = kind === 1 ? (upper & 7) + 4 : (lengthBytes > 0 ? block.readUIntLE(at, lengthBytes) : upper) + 1
    at += kind === 0 ? lengthBytes + length : 1 << (kind - 1)
    size += length
  }
  return at === block.length ? size : -1
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length)
}
