/**
 * Compresses and decompresses the records of a batch. The batch attributes specify the codec. The batch header is never compressed.
 *
 * Decompression bounds the broker's memory use: the result never exceeds maxBytes. If the data itself declares a larger size, it is
 * rejected before memory is allocated. While pieces are joined, at most twice maxBytes are in use.
 *
 * - gzip: several members are read as one stream. Zero bytes after them are ignored. Other bytes are rejected, although Java ignores
 *   them, so that every client can decompress any batch that Ottla accepts.
 * - zstd: several frames and skippable frames are accepted. Other bytes after them are rejected, as in Kafka.
 * - snappy and lz4: see snappy-stream.ts and lz4-frame.ts.
 */
import type * as Zlib from 'node:zlib'
import { assert, deferred, freeBuffer, LazyModule, unreachable } from '@ottla/base'
import type { Scratch } from './bounded-output.ts'
import { checkSizeLimit, DecompressionError } from './decompression-error.ts'
import { compressLz4, compressLz4InPool, decompressLz4, decompressLz4Blocks } from './lz4-frame.ts'
import { compressSnappy, compressSnappyInPool, decompressSnappy } from './snappy-stream.ts'
import { zstdFrames } from './zstd-frames.ts'

/** The names of the codecs in settings and errors. The index of a codec is its id in the batch attributes. */
export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

/** How the records of a batch are compressed. */
export type Codec = (typeof CODECS)[number]

export type Compression = Exclude<Codec, 'none'>

const zlibModule = new LazyModule<typeof Zlib>('node:zlib')

/** The smallest output chunk size that is passed to Node's decompressors. Even a small input causes one whole chunk to be allocated. */
const PIECE_BYTES_MIN = 1024
const PIECE_BYTES_MAX = 256 * 1024
/** The largest output chunk size for a result that is freed soon. A result that fits into a single chunk is not copied. */
const FREED_PIECE_BYTES_MAX = 4 * 1024 * 1024
const EXPECTED_EXPANSION = 4
/** The maximum number of zstd frames in a batch, because each is decompressed separately. All known clients write a single frame. */
const FRAMES_MAX = 1000
/** The error codes with which Node's zlib and zstd report invalid input. */
const INPUT_ERROR_CODE = /^(Z_|ZSTD_error_)/

/** Returns the codec for an id from compressionOf(attributes), or undefined for an unknown id. */
export function codecOf(compression: number): Codec | undefined {
  return CODECS[compression]
}

/** Returns the id of the codec in the batch attributes. */
export function compressionNumber(codec: Codec): number {
  return CODECS.indexOf(codec)
}

/**
 * Compresses the input. `level` is −1 to 9 for gzip, and −131072 to 22 for zstd; the other codecs ignore it. It defaults to the codec's own
 * default.
 */
export function compress(codec: Codec, input: Buffer, level?: number): Buffer {
  if (codec === 'none') return input
  const pieces = compressInPieces(codec, input, level)
  if (pieces.length === 1) return pieces[0]!
  const result = Buffer.concat(pieces)
  for (const piece of pieces) freeBuffer(piece)
  return result
}

/** Like `compress`, but returns consecutive chunks. The caller owns their memory, and can free them after copying them. */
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

export interface DecompressOptions {
  readonly maxBytes: number
  /** Reusable memory for the result, which is then valid only until the Scratch is used again. */
  readonly scratch?: Scratch | undefined
}

/**
 * Throws DecompressionError; its kind is 'too-large' if the result would exceed maxBytes. The input may be changed during the
 * call, but is restored before it returns.
 */
export function decompress(codec: Codec, input: Buffer, options: DecompressOptions): Buffer {
  const { maxBytes, scratch } = options
  assert(Number.isSafeInteger(maxBytes) && maxBytes > 0, 'The decompression limit must be a positive integer')
  scratch?.freeLast()
  switch (codec) {
    case 'none':
      checkSizeLimit('none', input.length, maxBytes)
      return input
    case 'gzip':
      return gunzip(input, maxBytes, scratch)
    case 'snappy':
      return decompressSnappy(input, maxBytes, scratch)
    case 'lz4':
      return decompressLz4(input, maxBytes, scratch)
    case 'zstd':
      return unzstd(input, maxBytes, scratch)
    default:
      return unreachable(codec)
  }
}

/** Like `decompress`, but returns consecutive chunks, possibly none, if that saves a copy. */
export function decompressInPieces(codec: Codec, input: Buffer, options: DecompressOptions): readonly Buffer[] {
  const inBlocks = codec === 'lz4' && options.scratch === undefined
  return inBlocks ? decompressLz4Blocks(input, options.maxBytes) : [decompress(codec, input, options)]
}

function gzipOptions(input: Buffer, level?: number): Zlib.ZlibOptions {
  const chunkSize = pieceBytes(input.length)
  return level === undefined ? { chunkSize } : { chunkSize, level }
}

/**
 * Puts the content size into the frame header, so that readers allocate no more than they need. Node does not set it automatically when it
 * compresses in the thread pool.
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

function gunzip(input: Buffer, maxBytes: number, scratch?: Scratch): Buffer {
  const zlib = zlibModule.load()
  return inflateWith('gzip', scratch, () => zlib.gunzipSync(input, inflateOptions(input, maxBytes, scratch)))
}

function unzstd(input: Buffer, maxBytes: number, scratch?: Scratch): Buffer {
  const frames = zstdFrames(input, FRAMES_MAX)
  if (frames === null)
    throw new DecompressionError('zstd', 'corrupt', { reason: 'it does not consist of complete frames' })
  if (frames.length === 1) return unzstdFrame(frames[0]!, maxBytes, scratch)
  // Decompress each frame separately, because many versions of Node silently stop after the first frame.
  const parts: Buffer[] = []
  let bytes = 0
  for (const frame of frames) {
    const part = unzstdFrame(frame, Math.max(maxBytes - bytes, 1))
    parts.push(part)
    bytes += part.length
    checkSizeLimit('zstd', bytes, maxBytes)
  }
  return Buffer.concat(parts)
}

function unzstdFrame(frame: Buffer, maxBytes: number, scratch?: Scratch): Buffer {
  const zlib = zlibModule.load()
  return inflateWith('zstd', scratch, () => zlib.zstdDecompressSync(frame, inflateOptions(frame, maxBytes, scratch)))
}

function inflateOptions(input: Buffer, maxBytes: number, scratch?: Scratch) {
  const expectedBytes = Math.min(input.length * EXPECTED_EXPANSION, maxBytes)
  const chunkSize =
    scratch === undefined
      ? pieceBytes(expectedBytes)
      : Math.max(Math.min(expectedBytes, FREED_PIECE_BYTES_MAX), Buffer.poolSize)
  return { chunkSize, maxOutputLength: maxBytes }
}

/** Runs a Node decompressor, and converts its errors for invalid input. Any other error is a bug in Ottla, and is rethrown unchanged. */
function inflateWith(codec: Codec, scratch: Scratch | undefined, inflate: () => Buffer): Buffer {
  try {
    const result = inflate()
    // Freeing the whole underlying buffer is safe, because no chunk is small enough to come from Node's shared pool.
    scratch?.freeLater(Buffer.from(result.buffer))
    return result
  } catch (cause) {
    const code = String((cause as { readonly code?: unknown }).code)
    if (code === 'ERR_BUFFER_TOO_LARGE') throw new DecompressionError(codec, 'too-large', { cause })
    if (!INPUT_ERROR_CODE.test(code)) throw cause
    throw new DecompressionError(codec, 'corrupt', { cause })
  }
}

function pieceBytes(expectedBytes: number): number {
  return Math.min(Math.max(expectedBytes, PIECE_BYTES_MIN), PIECE_BYTES_MAX)
}
