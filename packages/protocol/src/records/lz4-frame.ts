/**
 * Reads and writes LZ4 frames, the format of lz4-compressed records. Libraries compress and decompress the blocks.
 *
 * | bytes  | field                                                                                              |
 * | ------ | -------------------------------------------------------------------------------------------------- |
 * | 4      | magic 04 22 4d 18                                                                                  |
 * | 1      | FLG: bits 7–6 version = 1, 5 blocks are independent, 4 blocks have checksums, 3 content size       |
 * |        | follows, 2 content checksum at the end, 1 reserved = 0, 0 dictionary                               |
 * | 1      | BD: bits 6–4 block maximum (4: 64 KiB, 5: 256 KiB, 6: 1 MiB, 7: 4 MiB), others 0                   |
 * | 0 or 8 | content size                                                                                       |
 * | 1      | HC: (xxh32 of FLG up to here >> 8) & 0xff                                                          |
 * | blocks | each: uint32 size (high bit: uncompressed), bytes, uint32 xxh32 of these bytes if enabled in FLG   |
 * | 4      | end mark 0, then the content's uint32 xxh32 if enabled in FLG                                      |
 *
 * Integers are little-endian. Like Kafka's reader, this reader requires version 1 and independent blocks. It checks the
 * checksums of the header and the blocks, but not the size and the checksum of the content. It ignores bytes after the
 * frame. Frames with a dictionary are rejected, because Kafka has no way to transmit the dictionary.
 *
 * lz4-decoder.ts decompresses the blocks. Like Kafka, it uses the reference library, which reads a match with the
 * offset 0 as zeros. If it cannot run or rejects a block, the compressor's library decides. That library accepts a
 * block that ends with too few literals, and earlier releases have stored whatever it accepts. Java and librdkafka
 * cannot read such a block, so `decompressProducedLz4` rejects it.
 */
import { LazyModule, MissingModuleError } from '@ottla/base'
import { BoundedOutput, type Scratch, threadScratch } from './bounded-output.ts'
import { checkSizeLimit, DecompressionError } from './decompression-error.ts'
import { type BlockFraming, Lz4Decoder } from './lz4-decoder.ts'
import { PORTABLE_LZ4 } from './portable-blocks.ts'
import { STEPS, type StepBudget } from './step-budget.ts'

const PRIME_1 = 0x9e3779b1 | 0
const PRIME_2 = 0x85ebca77 | 0
const PRIME_3 = 0xc2b2ae3d | 0
const PRIME_4 = 0x27d4eb2f
const PRIME_5 = 0x165667b1
const STRIPE_BYTES = 16

/** The native LZ4 module. Its compressed blocks begin with their decompressed size, as a little-endian uint32. */
interface Lz4Module {
  compressSync(block: Buffer): Buffer
  /** Runs in Node's thread pool. */
  compress(block: Buffer): Promise<Buffer>
  /** Throws if the decompressed block is larger than its size prefix declares. A smaller block is accepted. */
  uncompressSync(sizedBlock: Buffer): Buffer
}

const lz4Module = new LazyModule<Lz4Module>('lz4-napi')
const decoder = new Lz4Decoder()

const MAGIC = 0x184d2204
const VERSION_SHIFT = 6
const INDEPENDENT_FLAG = 0x20
const BLOCK_CHECKSUM_FLAG = 0x10
const CONTENT_SIZE_FLAG = 0x08
const CONTENT_CHECKSUM_FLAG = 0x04
const RESERVED_OR_DICTIONARY = 0x03
const BD_RESERVED = 0x8f
const BD_64_KIB = 4
const STORED_FLAG = 0x8000_0000

const FLG_AT = 4
const BD_AT = 5
const CONTENT_SIZE_BYTES = 8
const CHECKSUM_BYTES = 4
const WORD_BYTES = 4
/** The size of the header that this module writes: magic, FLG, BD and HC. */
const HEADER_BYTES = 7
const WRITTEN_BLOCK_BYTES_MAX = 64 * 1024
/**
 * One byte of an LZ4 block expands to at most 255 bytes. This limit prevents a tiny block from causing a large
 * allocation.
 */
const EXPANSION_MAX = 255
const EXPECTED_EXPANSION = 4

interface Block {
  /** The block with its size field. */
  readonly sized: Buffer
  readonly framing: BlockFraming
}

interface FrameHeader {
  readonly blocksAt: number
  readonly blockBytesMax: number
  readonly hasBlockChecksums: boolean
  readonly hasContentChecksum: boolean
}

/**
 * Writes one frame with independent 64 KiB blocks and no checksums, like the Java client. Returns consecutive chunks.
 */
export function compressLz4(input: Buffer): Buffer[] {
  const lz4 = blockCodec()
  const blocks = blocksToWrite(input)
  return frameOf(
    blocks,
    blocks.map((block) => lz4.compressSync(block)),
  )
}

/** Like `compressLz4`, but runs in Node's thread pool. */
export async function compressLz4InPool(input: Buffer): Promise<Buffer[]> {
  const lz4 = blockCodec()
  const blocks = blocksToWrite(input)
  return frameOf(blocks, await Promise.all(blocks.map((block) => lz4.compress(block))))
}

/**
 * Decompresses an LZ4 frame, using at most twice `maxBytes` plus one block of memory. Throws DecompressionError on
 * failure.
 */
export function decompressLz4(input: Buffer, maxBytes: number, scratch?: Scratch): Buffer {
  const output = new BoundedOutput('lz4', { expectedBytes: input.length * EXPECTED_EXPANSION, maxBytes, scratch })
  for (const block of blocksOf(input)) {
    const { bytes, isBorrowed } = contentOf(block)
    if (isBorrowed) output.append(bytes)
    else output.take(bytes)
  }
  return output.finish()
}

/**
 * Like `decompressLz4`, but accepts only blocks that the reference library accepts, if that can run. The result is
 * valid until the next decompression in this thread.
 */
export function decompressProducedLz4(input: Buffer, maxBytes: number): Buffer {
  if (!decoder.canRun) return decompressLz4(input, maxBytes, threadScratch)
  const expectedBytes = input.length * EXPECTED_EXPANSION
  const output = new BoundedOutput('lz4', { expectedBytes, maxBytes, scratch: threadScratch })
  for (const { sized, framing } of blocksOf(input)) {
    const bytes = decoder.decode(sized, framing)
    if (bytes === null) throw corrupt('a block is malformed')
    output.append(bytes)
  }
  return output.finish()
}

/**
 * Like `decompressProducedLz4`, but decompresses each block into the same memory, which stays in the CPU's cache.
 * `consume` receives the bytes that it has left before, followed by the next block. It returns how many of them it has
 * consumed, or null to stop.
 *
 * Returns the decompressed size. Returns null if `consume` has stopped, or if the decoder cannot run, rejects a block
 * or has no room.
 */
export function streamProducedLz4(
  input: Buffer,
  maxBytes: number,
  consume: (bytes: Buffer) => number | null,
): number | null {
  let totalBytes = 0
  let keptBytes = 0
  for (const { sized, framing } of blocksOf(input)) {
    const bytes = decoder.decode(sized, framing, keptBytes)
    if (bytes === null) return null
    totalBytes += bytes.length - keptBytes
    checkSizeLimit('lz4', totalBytes, maxBytes)
    const consumedBytes = consume(bytes)
    if (consumedBytes === null) return null
    keptBytes = bytes.length - consumedBytes
  }
  return totalBytes
}

/**
 * Like `decompressLz4`, but avoids a copy by returning each block in its own buffer. Writers normally fill every block
 * except the last. If a frame has other partly filled blocks, the result is a single buffer, because thousands of tiny
 * buffers would need far more memory than their content.
 */
export function decompressLz4Blocks(input: Buffer, maxBytes: number): readonly Buffer[] {
  const blocks: Buffer[] = []
  let totalBytes = 0
  let isFull = true
  for (const block of blocksOf(input)) {
    if (!isFull) return [decompressLz4(input, maxBytes)]
    const { bytes, isBorrowed } = contentOf(block)
    isFull = bytes.length >= WRITTEN_BLOCK_BYTES_MAX
    totalBytes += bytes.length
    checkSizeLimit('lz4', totalBytes, maxBytes)
    blocks.push(isBorrowed ? Buffer.from(bytes) : bytes)
  }
  return blocks
}

/** Throws DecompressionError, or if the budget is spent. */
export function chargeLz4Blocks(input: Buffer, steps: StepBudget): void {
  for (const _ of blocksOf(input)) steps.spend(STEPS.lz4Block)
}

/** Decompresses a block. Borrowed bytes are valid only until the next block is decompressed. */
function contentOf({ sized, framing }: Block): { readonly bytes: Buffer; readonly isBorrowed: boolean } {
  const bytes = sized.readUInt32LE(0) >= STORED_FLAG ? sized.subarray(WORD_BYTES) : decoder.decode(sized, framing)
  return { bytes: bytes ?? uncompressBlock(sized, framing.blockBytesMax), isBorrowed: bytes !== null }
}

function* blocksOf(input: Buffer): Generator<Block> {
  const header = readFrameHeader(input)
  const framing = { header: frameHeader(input[BD_AT]!), blockBytesMax: header.blockBytesMax }
  let at = header.blocksAt
  for (let size = blockSizeAt(input, at); size !== 0; size = blockSizeAt(input, at)) {
    const end = at + WORD_BYTES + size
    if (size > header.blockBytesMax || end > input.length) throw corrupt('a block is too long')
    if (header.hasBlockChecksums) checkBlock(input, at + WORD_BYTES, end)
    yield { sized: input.subarray(at, end), framing }
    at = header.hasBlockChecksums ? end + CHECKSUM_BYTES : end
  }
  const trailerBytes = header.hasContentChecksum ? WORD_BYTES + CHECKSUM_BYTES : WORD_BYTES
  if (at + trailerBytes > input.length) throw corrupt('it is truncated')
}

function frameHeader(descriptor = BD_64_KIB << 4): Buffer {
  const header = Buffer.allocUnsafe(HEADER_BYTES)
  header.writeUInt32LE(MAGIC, 0)
  header[FLG_AT] = (1 << VERSION_SHIFT) | INDEPENDENT_FLAG
  header[BD_AT] = descriptor
  header[HEADER_BYTES - 1] = headerChecksum(header, HEADER_BYTES - 1)
  return header
}

function blocksToWrite(input: Buffer): Buffer[] {
  const blocks: Buffer[] = []
  for (let at = 0; at < input.length; at += WRITTEN_BLOCK_BYTES_MAX) {
    blocks.push(input.subarray(at, at + WRITTEN_BLOCK_BYTES_MAX))
  }
  return blocks
}

/**
 * Assembles a frame from the blocks and their `compressed` forms. A block that does not shrink is stored uncompressed.
 */
function frameOf(blocks: readonly Buffer[], compressed: readonly Buffer[]): Buffer[] {
  const pieces = [frameHeader()]
  for (const [index, block] of blocks.entries()) {
    const sized = compressed[index]!
    const compressedBytes = sized.length - WORD_BYTES
    if (compressedBytes < block.length) {
      sized.writeUInt32LE(compressedBytes, 0)
      pieces.push(sized)
    } else {
      pieces.push(word((block.length | STORED_FLAG) >>> 0), Buffer.from(block))
    }
  }
  pieces.push(word(0))
  return pieces
}

function word(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(WORD_BYTES)
  bytes.writeUInt32LE(value, 0)
  return bytes
}

function readFrameHeader(input: Buffer): FrameHeader {
  if (input.length < HEADER_BYTES) throw corrupt('it is truncated')
  if (input.readUInt32LE(0) !== MAGIC) throw corrupt('it is not an LZ4 frame')
  const flags = input[FLG_AT]!
  const checksumAt = HEADER_BYTES - 1 + (flags & CONTENT_SIZE_FLAG ? CONTENT_SIZE_BYTES : 0)
  if (checksumAt >= input.length) throw corrupt('it is truncated')
  if (input[checksumAt] !== headerChecksum(input, checksumAt)) throw corrupt('its header checksum is wrong')
  checkFlags(flags)
  return {
    blocksAt: checksumAt + 1,
    blockBytesMax: blockBytesMax(input[BD_AT]!),
    hasBlockChecksums: (flags & BLOCK_CHECKSUM_FLAG) !== 0,
    hasContentChecksum: (flags & CONTENT_CHECKSUM_FLAG) !== 0,
  }
}

function checkFlags(flags: number): void {
  if (flags >>> VERSION_SHIFT !== 1) throw corrupt('its version is not 1')
  if ((flags & INDEPENDENT_FLAG) === 0) throw corrupt('dependent blocks are not supported')
  if ((flags & RESERVED_OR_DICTIONARY) !== 0) throw corrupt('it needs a dictionary, or a reserved bit is set')
}

function blockBytesMax(descriptor: number): number {
  const exponent = descriptor >>> 4
  if ((descriptor & BD_RESERVED) !== 0 || exponent < BD_64_KIB) throw corrupt('its block descriptor is unknown')
  return 1 << (2 * exponent + 8)
}

function headerChecksum(buffer: Buffer, end: number): number {
  return (xxh32(buffer, FLG_AT, end) >>> 8) & 0xff
}

/** Reads the size of a block, masking out the "uncompressed" flag. A size of 0 marks the end of the frame. */
function blockSizeAt(input: Buffer, at: number): number {
  if (at + WORD_BYTES > input.length) throw corrupt('it is truncated')
  return input.readUInt32LE(at) % STORED_FLAG
}

function checkBlock(input: Buffer, start: number, end: number): void {
  if (end + CHECKSUM_BYTES > input.length) throw corrupt('it is truncated')
  if (xxh32(input, start, end) !== input.readUInt32LE(end)) throw corrupt('a block checksum is wrong')
}

/**
 * Decompresses a block that begins with its size field. The native module expects the decompressed size in front of the
 * block, where the frame stores the compressed size. As an optimization, this function overwrites that field for the
 * duration of the call. This avoids an allocation and a copy for each block of 64 KiB, and is 1.4 to 2.5 times as fast.
 */
function uncompressBlock(sized: Buffer, bytesMax: number): Buffer {
  const word = sized.readUInt32LE(0)
  const lz4 = blockCodec()
  sized.writeUInt32LE(Math.min(bytesMax, (sized.length - WORD_BYTES) * EXPANSION_MAX), 0)
  try {
    return lz4.uncompressSync(sized)
  } catch (cause) {
    throw cause instanceof MissingModuleError ? cause : corrupt('a block is malformed', cause)
  } finally {
    sized.writeUInt32LE(word, 0)
  }
}

function blockCodec(): Lz4Module {
  return lz4Module.loadIfPresent() ?? PORTABLE_LZ4
}

function corrupt(reason: string, cause?: unknown): DecompressionError {
  return new DecompressionError('lz4', 'corrupt', { reason, cause })
}

/**
 * The 32-bit xxHash of `buffer[start, end)` with seed 0, unsigned: the checksum of headers and blocks in LZ4 frames.
 */
export function xxh32(buffer: Buffer, start: number, end: number): number {
  const stripesEnd = end - ((end - start) % STRIPE_BYTES)
  const seeded = stripesEnd > start ? hashStripes(buffer, start, stripesEnd) : PRIME_5
  return avalanche(hashTail((seeded + (end - start)) | 0, buffer.subarray(stripesEnd, end)))
}

/** Hashes the complete stripes with four accumulators, one for each word of a stripe. */
function hashStripes(buffer: Buffer, start: number, end: number): number {
  let a = (PRIME_1 + PRIME_2) | 0
  let b = PRIME_2
  let c = 0
  let d = -PRIME_1 | 0
  for (let at = start; at < end; at += STRIPE_BYTES) {
    a = round(a, buffer.readInt32LE(at))
    b = round(b, buffer.readInt32LE(at + 4))
    c = round(c, buffer.readInt32LE(at + 8))
    d = round(d, buffer.readInt32LE(at + 12))
  }
  return (rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18)) | 0
}

function hashTail(seeded: number, tail: Buffer): number {
  let hash = seeded
  let at = 0
  for (; at + 4 <= tail.length; at += 4) {
    hash = Math.imul(rotate((hash + Math.imul(tail.readInt32LE(at), PRIME_3)) | 0, 17), PRIME_4)
  }
  for (; at < tail.length; at++) {
    hash = Math.imul(rotate((hash + Math.imul(tail[at]!, PRIME_5)) | 0, 11), PRIME_1)
  }
  return hash
}

function round(lane: number, word: number): number {
  return Math.imul(rotate((lane + Math.imul(word, PRIME_2)) | 0, 13), PRIME_1)
}

function avalanche(hash: number): number {
  const first = Math.imul(hash ^ (hash >>> 15), PRIME_2)
  const second = Math.imul(first ^ (first >>> 13), PRIME_3)
  return (second ^ (second >>> 16)) >>> 0
}

function rotate(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits))
}
