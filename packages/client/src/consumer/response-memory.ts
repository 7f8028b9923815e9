/**
 * Pools the buffers of fetch responses. Records that are read one at a time are copies, so a buffer can be reused once
 * all its batches have been read in that way. Allocating fresh memory takes longer than decoding the records, because
 * the OS zeroes each page. It also makes V8 run a full garbage collection every 60 MB (see
 * packages/base/src/free-buffer.ts).
 *
 * A response buffer is left to the garbage collector if the application may hold a view of it, or if some of its
 * batches were dropped.
 */
import { allocateForReads, freeBuffer, readMemoryIn } from '@ottla/base'
import type { FetchedBatch } from './fetched-batch.ts'

/**
 * The minimum size of a pooled response. Smaller responses are cheap, and may share their memory with other Buffers
 * (`Buffer.poolSize`).
 */
const OWN_BYTES_MIN = 256 * 1024
/** The pool keeps enough spare buffers for the next two responses. */
const SPARES_MAX = 2
/**
 * The number of buffer size classes per power of two. Size classes let responses of slightly different sizes reuse a
 * buffer.
 */
const SIZES_FOR_EACH_DOUBLING = 2

export class ResponseMemory {
  /** The number of unread batches of each response, plus one while the response is being parsed. */
  readonly #uses = new WeakMap<ArrayBufferLike, number>()
  /** The buffers that are available for reuse. */
  #spares: Buffer[] = []

  /** Returns a buffer for the next response, with a size between `bytes` and 2 × `bytes`. */
  take(bytes: number): Buffer {
    if (bytes >= OWN_BYTES_MIN) {
      const index = this.#spares.findIndex(({ length }) => length >= bytes && length <= 2 * bytes)
      if (index >= 0) return this.#spares.splice(index, 1)[0]!
    }
    // No spare buffer fits, so the response size has changed and the spares are freed. A small response means that the
    // reader has caught up.
    this.freeSpares()
    return bytes >= OWN_BYTES_MIN ? allocateForReads(sizeFor(bytes)) : Buffer.allocUnsafe(bytes)
  }

  freeSpares(): void {
    for (const spare of this.#spares) freeBuffer(spare)
    this.#spares = []
  }

  /** Registers a response with these bytes. Returns the function to call when all its batches have been added. */
  begin(bytes: Buffer | null | undefined): () => void {
    if (bytes == null || bytes.buffer.byteLength < OWN_BYTES_MIN) return () => {}
    this.#uses.set(bytes.buffer, 1)
    return () => this.#release(bytes)
  }

  add(batches: readonly FetchedBatch[]): void {
    for (const { parts } of batches) {
      for (const { buffer } of parts) {
        const count = this.#uses.get(buffer)
        if (count !== undefined) this.#uses.set(buffer, count + 1)
      }
    }
  }

  /**
   * Excludes the batch's buffer from reuse, because the application receives the batch itself and may keep views of it.
   */
  keep({ parts }: FetchedBatch): void {
    for (const { buffer } of parts) this.#uses.delete(buffer)
  }

  /** Releases a batch whose records were all copied for the application. */
  free({ parts }: FetchedBatch): void {
    for (const part of parts) this.#release(part)
  }

  #release(bytes: Buffer): void {
    const { buffer } = bytes
    const count = this.#uses.get(buffer)
    if (count === undefined) return
    this.#uses.set(buffer, count - 1)
    if (count > 1) return
    this.#uses.delete(buffer)
    const memory = readMemoryIn(buffer)
    if (this.#spares.length < SPARES_MAX) this.#spares.push(memory)
    else freeBuffer(memory)
  }
}

/**
 * Rounds up to a size class. This wastes little, because the OS allocates physical memory only for pages that are
 * written.
 */
function sizeFor(bytes: number): number {
  const step = 2 ** Math.floor(Math.log2(bytes)) / SIZES_FOR_EACH_DOUBLING
  return Math.ceil(bytes / step) * step
}
