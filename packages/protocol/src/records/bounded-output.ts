/**
 * The buffer for decompressed data of unknown size. The buffer doubles in size when it is full, up to a maximum. While it grows, the old
 * and the new buffer coexist, so peak memory use is at most 1.5 times the maximum.
 */

import { freeBuffer } from '@ottla/base'
import { checkSizeLimit } from './decompression-error.ts'

/** The maximum memory that a Scratch retains. The largest batch that brokers accept by default decompresses to about this size. */
const RETAINED_BYTES_MAX = 4 * 1024 * 1024

/**
 * Reusable memory for decompressed records that are needed only briefly, as when the broker validates a batch. Allocating memory of
 * this size costs more than the decompression. The next use overwrites the content.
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
   * Schedules the result to be freed at the next use of this Scratch. That may be much later, so a very large result is left to the garbage
   * collector instead.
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

export class BoundedOutput {
  readonly #codec: string
  readonly #maxBytes: number
  readonly #scratch: Scratch | undefined
  #buffer: Buffer
  #bytes = 0

  constructor(codec: string, options: { expectedBytes: number; maxBytes: number; scratch?: Scratch | undefined }) {
    const { expectedBytes, maxBytes, scratch } = options
    this.#codec = codec
    this.#maxBytes = maxBytes
    this.#scratch = scratch
    const retained = scratch?.buffer
    this.#buffer = retained && retained.length > 0 ? retained : Buffer.allocUnsafe(Math.min(expectedBytes, maxBytes))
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
    const bytes = Math.min(Math.max(neededBytes, this.#buffer.length * 2), this.#maxBytes)
    const grown = Buffer.allocUnsafe(bytes)
    this.#buffer.copy(grown, 0, 0, this.#bytes)
    this.#buffer = grown
  }
}
