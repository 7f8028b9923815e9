/**
 * Decompresses gzip data or a zstd frame with `node:zlib`. Its public functions create a context and output chunks for
 * each call, which doubles the cost of zstd. So this file keeps one stream, and calls its native handle, which writes
 * into a given buffer.
 *
 * The handle is an internal of Node. It is used only if it passes a self-test, and otherwise the public functions are.
 * A stream is kept only after it has decompressed its whole input, so an input never affects the next one.
 */
// biome-ignore lint/style/noRestrictedImports: Only types are imported.
import type * as Zlib from 'node:zlib'
import { LazyModule } from '@ottla/base'
import { BoundedOutput, type OutputLimits, threadScratch } from './bounded-output.ts'
import { DecompressionError } from './decompression-error.ts'

export const zlibModule = new LazyModule<typeof Zlib>('node:zlib')

/**
 * The smallest output chunk size that is passed to Node's codecs. Even a small input causes one whole chunk to be
 * allocated.
 */
const PIECE_BYTES_MIN = 1024
const PIECE_BYTES_MAX = 256 * 1024
/**
 * The largest output chunk size for a result that is freed soon. A result that fits into a single chunk is not copied.
 */
const FREED_PIECE_BYTES_MAX = 4 * 1024 * 1024
const EXPECTED_EXPANSION = 4
/** The error codes with which Node's zlib and zstd report invalid input. */
const INPUT_ERROR_CODE = /^(Z_|ZSTD_error_)/
/** The flush modes for the end of the input: Z_FINISH and ZSTD_e_end. */
const FINISH = { gzip: 4, zstd: 2 } as const
/** The self-test's content. It is larger than the first output buffer, so that the handle has to resume. */
const SAMPLE_BYTES = 4096
const MAGIC_BYTES = 4

type ZlibCodec = keyof typeof FINISH

interface Handle {
  writeSync(flush: number, ...ranges: [Buffer, number, number, Buffer, number, number]): void
  reset(): void
}

type Stream = Zlib.Gunzip & {
  readonly _handle: Handle
  /** The numbers of unused output bytes and input bytes after a write. */
  readonly _writeState: Uint32Array
}

/** No call depends on an earlier one, so all users in a thread can share one decoder. */
export class ZlibDecoder {
  readonly #codec: ZlibCodec
  readonly #openStream: () => Zlib.Gunzip
  #stream: Stream | null = null
  #passesSelfTest: boolean | undefined

  constructor(codec: ZlibCodec, openStream = () => streamFor(codec)) {
    this.#codec = codec
    this.#openStream = openStream
  }

  /** Whether `decode` uses the native handle. */
  get keepsContext(): boolean {
    this.#passesSelfTest ??= this.#selfTest()
    return this.#passesSelfTest
  }

  /** The input of zstd must be one complete frame. Throws DecompressionError. */
  decode(input: Buffer, limits: OutputLimits): Buffer {
    if (!this.keepsContext) return this.decodeInNewContext(input, limits)
    if (limits.scratch !== undefined) return this.#inflate(input, limits)
    // The size is unknown in advance, so a copy is the cheapest way to a result that retains no other memory.
    const result = this.#inflate(input, { maxBytes: limits.maxBytes, scratch: threadScratch })
    return result.buffer === threadScratch.buffer.buffer ? Buffer.from(result) : result
  }

  /**
   * Like `decode`, with Node's public functions. An error that is not about the input is a bug in Ottla, and is
   * rethrown unchanged.
   */
  decodeInNewContext(input: Buffer, { maxBytes, scratch }: OutputLimits): Buffer {
    const zlib = zlibModule.load()
    const expectedBytes = Math.min(input.length * EXPECTED_EXPANSION, maxBytes)
    const chunkSize =
      scratch === undefined
        ? pieceBytes(expectedBytes)
        : Math.max(Math.min(expectedBytes, FREED_PIECE_BYTES_MAX), Buffer.poolSize)
    const inflate = this.#codec === 'gzip' ? zlib.gunzipSync : zlib.zstdDecompressSync
    try {
      const result = inflate(input, { chunkSize, maxOutputLength: maxBytes })
      // Freeing the whole underlying buffer is safe, because no chunk is small enough to come from Node's shared pool.
      scratch?.freeLater(Buffer.from(result.buffer))
      return result
    } catch (cause) {
      throw this.#converted(cause)
    }
  }

  #inflate(input: Buffer, { maxBytes, scratch }: OutputLimits): Buffer {
    const expectedBytes = input.length * EXPECTED_EXPANSION
    const output = new BoundedOutput(this.#codec, { expectedBytes, maxBytes, scratch })
    // A write also reports its error in `errored`, where it is available at once.
    this.#stream ??= this.#openStream().on('error', () => {}) as Stream
    try {
      this.#write(this.#stream, { input, output })
    } catch (error) {
      this.#stream.destroy()
      this.#stream = null
      throw error
    }
    return output.finish()
  }

  #write(stream: Stream, { input, output }: { input: Buffer; output: BoundedOutput }): void {
    const { _handle: handle, _writeState: unused } = stream
    // zstd resets itself at the end of a frame, and Node's `reset` would replace its context.
    if (this.#codec === 'gzip') handle.reset()
    for (let left = input.length; ; left = unused[1]!) {
      const room = output.makeRoom()
      handle.writeSync(FINISH[this.#codec], input, input.length - left, left, output.buffer, output.bytes, room)
      if (stream.errored) throw this.#converted(stream.errored)
      output.advance(room - unused[0]!)
      // zstd takes the last byte of a frame only after it has written all output. Another write would begin the next
      // frame.
      if (unused[0]! > 0 || (this.#codec === 'zstd' && unused[1] === 0)) return
    }
  }

  #converted(cause: unknown): unknown {
    const code = String((cause as { readonly code?: unknown }).code)
    if (code === 'ERR_BUFFER_TOO_LARGE') return new DecompressionError(this.#codec, 'too-large', { cause })
    return INPUT_ERROR_CODE.test(code) ? new DecompressionError(this.#codec, 'corrupt', { cause }) : cause
  }

  /** Whether the handle decompresses two inputs in a row, and then reports a corrupt one. */
  #selfTest(): boolean {
    const zlib = zlibModule.load()
    const content = Buffer.alloc(SAMPLE_BYTES, 'Ottla')
    const input = this.#codec === 'gzip' ? zlib.gzipSync(content) : zlib.zstdCompressSync(content)
    const outcomes = [input, input, Buffer.from(input).fill(0xff, MAGIC_BYTES)].map((each) => {
      try {
        return this.#inflate(each, { maxBytes: SAMPLE_BYTES }).equals(content) ? 'right' : 'wrong'
      } catch (error) {
        return error instanceof DecompressionError ? error.kind : 'failed'
      }
    })
    return outcomes.join() === 'right,right,corrupt'
  }
}

/** The stream is only written synchronously, so it involves neither the thread pool nor timers. */
export function streamFor(codec: ZlibCodec): Zlib.Gunzip {
  const zlib = zlibModule.load()
  const options = { chunkSize: PIECE_BYTES_MIN }
  return codec === 'gzip' ? zlib.createGunzip(options) : zlib.createZstdDecompress(options)
}

export function pieceBytes(expectedBytes: number): number {
  return Math.min(Math.max(expectedBytes, PIECE_BYTES_MIN), PIECE_BYTES_MAX)
}
