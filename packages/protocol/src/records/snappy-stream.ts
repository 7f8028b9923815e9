/**
 * The two formats of snappy-compressed records. Java clients write a xerial stream. Some other clients write one raw
 * block. Data that does not start with the xerial magic is a raw block.
 *
 * | bytes  | field of a xerial stream                                                                      |
 * | ------ | --------------------------------------------------------------------------------------------- |
 * | 8      | magic 82 53 4e 41 50 50 59 00                                                                 |
 * | 4      | version = 1                                                                                   |
 * | 4      | oldest compatible version = 1                                                                 |
 * | chunks | each: int32 size, a raw block of that size                                                    |
 *
 * Integers are big-endian. A raw block starts with its decompressed size, an unsigned LEB128 of at most 5 bytes. Like
 * xerial's own reader, this reader accepts a header between chunks (concatenated streams), and ignores one to three
 * bytes at the end.
 */

import { LazyModule, MissingModuleError } from '@ottla/base'
import { BoundedOutput, type Scratch } from './bounded-output.ts'
import { checkSizeLimit, DecompressionError } from './decompression-error.ts'
import { PORTABLE_SNAPPY } from './portable-blocks.ts'
import { STEPS, type StepBudget } from './step-budget.ts'

interface SnappyModule {
  compressSync(block: Buffer, options: { readonly copyOutputData: boolean }): Buffer
  /** Runs in Node's thread pool. */
  compress(block: Buffer, options: { readonly copyOutputData: boolean }): Promise<Buffer>
  uncompressSync(block: Buffer, options: { readonly copyOutputData: boolean }): Buffer
}

const snappyModule = new LazyModule<SnappyModule>('snappy')

/**
 * Copies the results into V8's memory. Otherwise V8 frees them too late, and memory usage grows by hundreds of
 * megabytes.
 */
const NATIVE_OPTIONS = { copyOutputData: true } as const

const HEADER = Buffer.from('82534e4150505900' + '00000001' + '00000001', 'hex')
const MAGIC_BYTES = 8
const COMPATIBLE_VERSION_AT = 12
const VERSION = 1
/**
 * The first four bytes of the magic. They would be negative if read as a chunk size, which distinguishes a header from
 * a chunk.
 */
const MAGIC_WORD = HEADER.readInt32BE(0)
const WORD_BYTES = 4
const WRITTEN_BLOCK_BYTES_MAX = 32 * 1024
const SIZE_BYTES_MAX = 5
/** The maximum expansion factor of a snappy block: its densest element takes 3 bytes and expands to 64 bytes. */
const EXPANSION_MAX = 22

/** Writes a xerial stream with 32 KiB blocks, like the Java client. Returns consecutive chunks. */
export function compressSnappy(input: Buffer): Buffer[] {
  const snappy = blockCodec()
  return streamOf(blocksToWrite(input).map((block) => snappy.compressSync(block, NATIVE_OPTIONS)))
}

/** Like `compressSnappy`, but runs in Node's thread pool. */
export async function compressSnappyInPool(input: Buffer): Promise<Buffer[]> {
  const snappy = blockCodec()
  return streamOf(await Promise.all(blocksToWrite(input).map((block) => snappy.compress(block, NATIVE_OPTIONS))))
}

function blocksToWrite(input: Buffer): Buffer[] {
  const blocks: Buffer[] = []
  for (let at = 0; at < input.length; at += WRITTEN_BLOCK_BYTES_MAX) {
    blocks.push(input.subarray(at, at + WRITTEN_BLOCK_BYTES_MAX))
  }
  return blocks
}

function streamOf(compressed: readonly Buffer[]): Buffer[] {
  const pieces: Buffer[] = [Buffer.from(HEADER)]
  for (const block of compressed) {
    const size = Buffer.allocUnsafe(WORD_BYTES)
    size.writeInt32BE(block.length, 0)
    pieces.push(size, block)
  }
  return pieces
}

/**
 * Decompresses snappy data. Checks the declared sizes against `maxBytes` first, and throws DecompressionError on
 * failure.
 */
export function decompressSnappy(input: Buffer, maxBytes: number, scratch?: Scratch): Buffer {
  if (!startsWithMagic(input, 0)) return decompressBare(input, maxBytes, scratch)
  let totalBytes = 0
  forEachBlock(input, (block) => {
    totalBytes += decompressedSize(block)
    checkSizeLimit('snappy', totalBytes, maxBytes)
  })
  return joinBlocks(input, totalBytes, scratch)
}

/** Throws DecompressionError, or if the budget is spent. */
export function chargeSnappyChunks(input: Buffer, steps: StepBudget): void {
  const charge = (): void => steps.spend(STEPS.snappyChunk)
  if (startsWithMagic(input, 0)) forEachBlock(input, charge, charge)
}

function decompressBare(input: Buffer, maxBytes: number, scratch?: Scratch): Buffer {
  checkSizeLimit('snappy', decompressedSize(input), maxBytes)
  checkExpansion(input)
  const result = uncompressBlock(input)
  scratch?.freeLater(result)
  return result
}

function joinBlocks(input: Buffer, totalBytes: number, scratch?: Scratch): Buffer {
  forEachBlock(input, checkExpansion)
  const output = new BoundedOutput('snappy', { expectedBytes: totalBytes, maxBytes: totalBytes, scratch })
  forEachBlock(input, (block) => output.take(uncompressBlock(block)))
  return output.finish()
}

/** Visits the blocks of a xerial stream in order, and the headers between them. */
function forEachBlock(input: Buffer, visit: (block: Buffer) => void, visitHeader?: () => void): void {
  let at = skipHeader(input, 0)
  while (at + WORD_BYTES <= input.length) {
    const size = input.readInt32BE(at)
    if (size === MAGIC_WORD) {
      visitHeader?.()
      at = skipHeader(input, at)
      continue
    }
    const end = at + WORD_BYTES + size
    if (size < 0 || end > input.length) throw corrupt('a chunk is truncated')
    visit(input.subarray(at + WORD_BYTES, end))
    at = end
  }
}

function skipHeader(input: Buffer, at: number): number {
  if (!startsWithMagic(input, at) || at + HEADER.length > input.length) throw corrupt('a stream header is malformed')
  if (input.readInt32BE(at + COMPATIBLE_VERSION_AT) < VERSION) throw corrupt('its version is unknown')
  return at + HEADER.length
}

function startsWithMagic(input: Buffer, at: number): boolean {
  const end = at + MAGIC_BYTES
  return end <= input.length && HEADER.compare(input, at, end, 0, MAGIC_BYTES) === 0
}

/** Returns the decompressed size declared in the block's header. */
function decompressedSize(block: Buffer): number {
  let size = 0
  for (let i = 0; i < SIZE_BYTES_MAX && i < block.length; i++) {
    const byte = block[i]!
    size += (byte & 0x7f) * 2 ** (7 * i)
    if (byte < 0x80) return size
  }
  throw corrupt('a block has no size')
}

/**
 * Rejects a block that declares a larger decompressed size than its data can produce, before any memory is allocated.
 */
function checkExpansion(block: Buffer): void {
  if (decompressedSize(block) > block.length * EXPANSION_MAX)
    throw corrupt('the declared uncompressed size of a block is too large for its compressed size')
}

function uncompressBlock(block: Buffer): Buffer {
  const snappy = blockCodec()
  try {
    return snappy.uncompressSync(block, NATIVE_OPTIONS)
  } catch (cause) {
    throw cause instanceof MissingModuleError ? cause : corrupt('a block is malformed', cause)
  }
}

function blockCodec(): SnappyModule {
  return snappyModule.loadIfPresent() ?? PORTABLE_SNAPPY
}

function corrupt(reason: string, cause?: unknown): DecompressionError {
  return new DecompressionError('snappy', 'corrupt', { reason, cause })
}
