/**
 * Compresses and decompresses the records of a batch. The batch attributes specify the codec. The batch header is never
 * compressed.
 *
 * Decompression bounds the broker's memory use: the result never exceeds maxBytes. If the data itself declares a larger
 * size, it is rejected before memory is allocated. While pieces are joined, at most twice maxBytes are in use. Each
 * thread keeps one decoder for gzip, zstd and lz4, so decompression into a Scratch allocates no buffers.
 *
 * - gzip: several members are read as one stream. Zero bytes after them are ignored. Other bytes are rejected, although
 *   Java ignores them, so that every client can decompress any batch that Ottla accepts.
 * - zstd: several frames and skippable frames are accepted. Other bytes after them are rejected, as in Kafka.
 * - snappy and lz4: see snappy-stream.ts and lz4-frame.ts.
 */
// biome-ignore lint/style/noRestrictedImports: Only types are imported.
import type * as Zlib from 'node:zlib'
import { assert, deferred, freeBuffer, unreachable } from '@ottla/base'
import { type OutputLimits, threadScratch } from './bounded-output.ts'
import { checkSizeLimit, DecompressionError } from './decompression-error.ts'
import {
  chargeLz4Blocks,
  compressLz4,
  compressLz4InPool,
  decompressLz4,
  decompressLz4Blocks,
  decompressProducedLz4,
} from './lz4-frame.ts'
import { chargeSnappyChunks, compressSnappy, compressSnappyInPool, decompressSnappy } from './snappy-stream.ts'
import { STEPS, type StepBudget } from './step-budget.ts'
import { pieceBytes, ZlibDecoder, zlibModule } from './zlib-decoder.ts'
import { windowBytes, zstdFrames } from './zstd-frames.ts'

/** The names of the codecs in settings and errors. The index of a codec is its id in the batch attributes. */
export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

/** How the records of a batch are compressed. */
export type Codec = (typeof CODECS)[number]

export type Compression = Exclude<Codec, 'none'>

/**
 * The maximum number of zstd frames in a batch, because each is decompressed separately. All known clients write a
 * single frame.
 */
const FRAMES_MAX = 1000
/**
 * A context retains the memory of its window, so a larger window gets a new context. Only the levels above 19 need one.
 */
const KEPT_WINDOW_BYTES_MAX = 8 * 1024 * 1024
/**
 * The blocks of gzip cannot be counted without decompressing them. If all of them are empty, a step covers about this
 * many bytes.
 */
const GZIP_BYTES_PER_STEP_MIN = 1.5

const gzipDecoder = new ZlibDecoder('gzip')
const zstdDecoder = new ZlibDecoder('zstd')

/** Returns the codec for an id from compressionOf(attributes), or undefined for an unknown id. */
export function codecOf(compression: number): Codec | undefined {
  return CODECS[compression]
}

/** Returns the id of the codec in the batch attributes. */
export function compressionNumber(codec: Codec): number {
  return CODECS.indexOf(codec)
}

/**
 * Compresses the input. `level` is −1 to 9 for gzip, and −131072 to 22 for zstd; the other codecs ignore it. It
 * defaults to the codec's own default.
 */
export function compress(codec: Codec, input: Buffer, level?: number): Buffer {
  if (codec === 'none') return input
  const pieces = compressInPieces(codec, input, level)
  if (pieces.length === 1) return pieces[0]!
  const result = Buffer.concat(pieces)
  for (const piece of pieces) freeBuffer(piece)
  return result
}

/**
 * Like `compress`, but returns consecutive chunks. The caller owns their memory, and can free them after copying them.
 */
export function compressInPieces(codec: Compression, input: Buffer, level?: number): readonly Buffer[] {
  switch (codec) {
    case 'gzip':
      return [zlibModule.load().gzipSync(input, gzipOptions(input, level))]
    case 'snappy':
      return compressSnappy(input)
    case 'lz4':
      return compressLz4(input)
    case 'zstd':
      return [zlibModule.load().zstdCompressSync(input, zstdOptions(input, level))]
    default:
      return unreachable(codec)
  }
}

/** Like `compressInPieces`, in Node's thread pool. The input must not change before the promise settles. */
export async function compressInPool(codec: Compression, input: Buffer, level?: number): Promise<readonly Buffer[]> {
  switch (codec) {
    case 'gzip':
      return await called((done) => zlibModule.load().gzip(input, gzipOptions(input, level), done))
    case 'snappy':
      return await compressSnappyInPool(input)
    case 'lz4':
      return await compressLz4InPool(input)
    case 'zstd':
      return await called((done) => zlibModule.load().zstdCompress(input, zstdOptions(input, level), done))
    default:
      return unreachable(codec)
  }
}

/**
 * Throws DecompressionError; its kind is 'too-large' if the result would exceed maxBytes. The input may be changed
 * during the call, but is restored before it returns.
 */
export function decompress(codec: Codec, input: Buffer, options: OutputLimits): Buffer {
  const { maxBytes, scratch } = options
  assert(Number.isSafeInteger(maxBytes) && maxBytes > 0, 'The decompression limit must be a positive integer')
  scratch?.freeLast()
  switch (codec) {
    case 'none':
      checkSizeLimit('none', input.length, maxBytes)
      return input
    case 'gzip':
      return gzipDecoder.decode(input, options)
    case 'snappy':
      return decompressSnappy(input, maxBytes, scratch)
    case 'lz4':
      return decompressLz4(input, maxBytes, scratch)
    case 'zstd':
      return unzstd(input, options)
    default:
      return unreachable(codec)
  }
}

/**
 * Like `decompress`, for the validation of a produced batch. The result is valid only until the next decompression in
 * this thread, which saves every copy of it. lz4 is checked more strictly: see lz4-frame.ts.
 */
export function decompressBriefly(codec: Codec, input: Buffer, maxBytes: number): Buffer {
  if (codec === 'lz4') return decompressProducedLz4(input, maxBytes)
  return decompress(codec, input, { maxBytes, scratch: threadScratch })
}

/** Like `decompress`, but returns consecutive chunks, possibly none, if that saves a copy. */
export function decompressInPieces(codec: Codec, input: Buffer, options: OutputLimits): readonly Buffer[] {
  const inBlocks = codec === 'lz4' && options.scratch === undefined
  return inBlocks ? decompressLz4Blocks(input, options.maxBytes) : [decompress(codec, input, options)]
}

/**
 * Charges the frames and blocks of the input, before it is decompressed. Throws if the budget is spent. If the input is
 * corrupt, only its valid beginning is charged, because decompression stops there too.
 */
export function chargeDecompression(codec: Codec, input: Buffer, steps: StepBudget): void {
  try {
    if (codec === 'gzip') steps.require(input.length / GZIP_BYTES_PER_STEP_MIN)
    else if (codec === 'snappy') chargeSnappyChunks(input, steps)
    else if (codec === 'lz4') chargeLz4Blocks(input, steps)
    else if (codec === 'zstd') {
      for (const frame of zstdFrames(input, FRAMES_MAX, steps) ?? [])
        steps.spend(windowBytes(frame) <= KEPT_WINDOW_BYTES_MAX ? STEPS.zstdFrame : STEPS.zstdLargeFrame)
    }
  } catch (error) {
    if (!(error instanceof DecompressionError)) throw error
  }
}

function gzipOptions(input: Buffer, level?: number): Zlib.ZlibOptions {
  const chunkSize = pieceBytes(input.length)
  return level === undefined ? { chunkSize } : { chunkSize, level }
}

/**
 * Puts the content size into the frame header, so that readers allocate no more than they need. Node does not set it
 * automatically when it compresses in the thread pool.
 */
function zstdOptions(input: Buffer, level?: number): Zlib.ZstdOptions {
  const { ZSTD_c_compressionLevel } = zlibModule.load().constants
  const options = { chunkSize: pieceBytes(input.length), pledgedSrcSize: input.length }
  return level === undefined ? options : { ...options, params: { [ZSTD_c_compressionLevel]: level } }
}

/** Promisifies a callback function of `node:zlib`. */
async function called(start: (done: (error: Error | null, result: Buffer) => void) => void): Promise<[Buffer]> {
  const { promise, resolve, reject } = deferred<Buffer>()
  start((error, result) => (error === null ? resolve(result) : reject(error)))
  return [await promise]
}

function unzstd(input: Buffer, { maxBytes, scratch }: OutputLimits): Buffer {
  const frames = zstdFrames(input, FRAMES_MAX)
  if (frames === null)
    throw new DecompressionError('zstd', 'corrupt', { reason: 'it does not consist of complete frames' })
  if (frames.length === 1) return unzstdFrame(frames[0]!, { maxBytes, scratch })
  // Decompress each frame separately, because many versions of Node silently stop after the first frame.
  const parts: Buffer[] = []
  let bytes = 0
  for (const frame of frames) {
    const part = unzstdFrame(frame, { maxBytes: Math.max(maxBytes - bytes, 1) })
    parts.push(part)
    bytes += part.length
    checkSizeLimit('zstd', bytes, maxBytes)
  }
  return Buffer.concat(parts)
}

function unzstdFrame(frame: Buffer, limits: OutputLimits): Buffer {
  const isKept = windowBytes(frame) <= KEPT_WINDOW_BYTES_MAX
  return isKept ? zstdDecoder.decode(frame, limits) : zstdDecoder.decodeInNewContext(frame, limits)
}
