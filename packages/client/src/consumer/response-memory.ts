/**
 * Pools the buffers of fetch responses. When the application has read all batches of a response record by record, which yields copies, the
 * buffer is reused for the next response. Fresh memory costs more time than the records, because the OS zeroes each page. If left to V8,
 * this memory also triggers a full garbage collection every 60 MB (packages/base/src/free-buffer.ts).
 *
 * A response is left to the garbage collector if the application may hold a view of it, or if some of its batches were dropped.
 */
import { allocateForReads, freeBuffer, readMemoryIn } from '@ottla/base'
import type { FetchedBatch } from './fetched-batch.ts'

/** Smaller responses may share their memory with other Buffers (`Buffer.poolSize`), and cost little. */
const OWN_BYTES_MIN = 256 * 1024
/** One for the response that comes next, and one for the response after it. */
const SPARES_MAX = 2
/** A busy reader's responses vary slightly in size, so buffers come in a few size classes: two per power of two. */
const SIZES_FOR_EACH_DOUBLING = 2

export class ResponseMemory {
  /** The number of unread batches of each response, plus one while the response is being parsed. */
  readonly #uses = new WeakMap<ArrayBufferLike, number>()
  /** Memory that nothing uses. */
  #spares: Buffer[] = []

  /** Returns memory for the next response, of at least this many bytes and at most twice as many. */
  take(bytes: number): Buffer {
    if (bytes >= OWN_BYTES_MIN) {
      const index = this.#spares.findIndex(({ length }) => length >= bytes && length <= 2 * bytes)
      if (index >= 0) return this.#spares.splice(index, 1)[0]!
    }
    // The response size has changed. A small response means that the reader has caught up.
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

  /** The application gets the batch itself, and may keep views of it. */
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

/** The OS allocates physical memory only for the pages that are written. */
function sizeFor(bytes: number): number {
  const step = 2 ** Math.floor(Math.log2(bytes)) / SIZES_FOR_EACH_DOUBLING
  return Math.ceil(bytes / step) * step
}
