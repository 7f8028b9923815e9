/**
 * The buffer for decompressed data of unknown size. The buffer doubles in size when it is full, up to a maximum. While
 * it grows, the old and the new buffer coexist, so peak memory use is at most twice the maximum.
 */

import { freeBuffer } from '@ottla/base'
import { checkSizeLimit } from './decompression-error.ts'

/**
 * The maximum memory that a Scratch retains. The largest batch that brokers accept by default decompresses to about
 * this size.
 */
const RETAINED_BYTES_MAX = 4 * 1024 * 1024

/**
 * Reusable memory for decompressed records that are needed only briefly, as when the broker validates a batch.
 * Allocating memory of this size costs more than the decompression. The next use overwrites the content.
 */
export class Scratch {
  #buffer: Buffer = Buffer.alloc(0)
  /** The most recent output of a codec that allocates its own memory. */
  #result: Buffer | null = null

  /** The reused memory. It may be smaller than requested. */
  get buffer(): Buffer {
    return this.#buffer
  }

  /** The memory retained until the next use. */
  get heldBytes(): number {
    return this.#buffer.length + (this.#result?.length ?? 0)
  }

  keep(buffer: Buffer): void {
    if (buffer.length <= RETAINED_BYTES_MAX && buffer.length > this.#buffer.length) this.#buffer = buffer
  }

  /**
   * Schedules the result to be freed at the next use of this Scratch. That may be much later, so a very large result is
   * left to the garbage collector instead.
   */
  freeLater(result: Buffer): void {
    if (result.length <= RETAINED_BYTES_MAX) this.#result = result
  }

  /** Frees the previous result. Called before this Scratch is reused. */
  freeLast(): void {
    if (this.#result !== null) freeBuffer(this.#result)
    this.#result = null
  }
}

/** The memory for results that are needed only until the next decompression in this thread. */
export const threadScratch = new Scratch()

export interface OutputLimits {
  readonly maxBytes: number
  /** Reusable memory for the result, which is then valid only until the Scratch is used again. */
  readonly scratch?: Scratch | undefined
}

export class BoundedOutput {
  readonly #codec: string
  readonly #maxBytes: number
  readonly #scratch: Scratch | undefined
  #buffer: Buffer
  #bytes = 0

  constructor(codec: string, options: OutputLimits & { readonly expectedBytes: number }) {
    const { expectedBytes, maxBytes, scratch } = options
    this.#codec = codec
    this.#maxBytes = maxBytes
    this.#scratch = scratch
    const retained = scratch?.buffer
    this.#buffer = retained && retained.length > 0 ? retained : this.#allocate(expectedBytes)
  }

  /** A decoder may write into this buffer at `bytes`. `makeRoom` may replace it. */
  get buffer(): Buffer {
    return this.#buffer
  }

  get bytes(): number {
    return this.#bytes
  }

  /**
   * Returns how many bytes a decoder may write, at least one. There is room for one byte above the limit, which reveals
   * an excess.
   */
  makeRoom(): number {
    if (this.#bytes === this.#buffer.length) this.#grow(this.#bytes + 1)
    return Math.min(this.#buffer.length, this.#maxBytes + 1) - this.#bytes
  }

  /** Appends the bytes that a decoder has written. */
  advance(bytes: number): void {
    this.#bytes += bytes
    checkSizeLimit(this.#codec, this.#bytes, this.#maxBytes)
  }

  /** Appends a copy of the block to the output. */
  append(block: Buffer): void {
    const after = this.#bytes + block.length
    checkSizeLimit(this.#codec, after, this.#maxBytes)
    if (after > this.#buffer.length) this.#grow(after)
    block.copy(this.#buffer, this.#bytes)
    this.#bytes = after
  }

  /** Takes ownership of a block: copies it, and frees its memory. */
  take(block: Buffer): void {
    this.append(block)
    freeBuffer(block)
  }

  finish(): Buffer {
    this.#scratch?.keep(this.#buffer)
    return this.#buffer.subarray(0, this.#bytes)
  }

  #grow(neededBytes: number): void {
    const doubled = Math.max(neededBytes, this.#buffer.length * 2)
    // Do not outgrow what a Scratch retains before that is necessary.
    const grown = this.#allocate(neededBytes > RETAINED_BYTES_MAX ? doubled : Math.min(doubled, RETAINED_BYTES_MAX))
    this.#buffer.copy(grown, 0, 0, this.#bytes)
    // The garbage collector would free the smaller buffers of a large output too late.
    if (this.#buffer.length > RETAINED_BYTES_MAX) freeBuffer(this.#buffer)
    this.#buffer = grown
  }

  #allocate(wantedBytes: number): Buffer {
    const bytes = wantedBytes < this.#maxBytes ? wantedBytes : this.#maxBytes + 1
    // The memory of a Scratch lives long, so it must not be part of Node's shared pool.
    return this.#scratch === undefined ? Buffer.allocUnsafe(bytes) : Buffer.allocUnsafeSlow(bytes)
  }
}
