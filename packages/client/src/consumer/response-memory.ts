/**
 * Owns the memory of fetched responses. When the program has read all batches of a response record by record, which gives it copies,
 * the next response gets the same memory. Fresh memory costs the system more time than the records, because it clears each page.
 * Left to V8, this memory also brings a collection of the whole heap for every 60 MB (packages/base/src/free-buffer.ts).
 *
 * A response that the program may have a view of is left to V8. So is one with batches that were dropped.
 */
import { allocateForReads, freeBuffer, readMemoryIn } from '@ottla/base'
import type { FetchedBatch } from './fetched-batch.ts'

/** Smaller responses may share their memory with other Buffers (`Buffer.poolSize`), and cost little. */
const OWN_BYTES_MIN = 256 * 1024
/** One for the response that comes next, and one for the response after it. */
const SPARES_MAX = 2
/** Responses of a busy reader differ a little in size. So memory has one of few sizes: two between a power of two and the next. */
const SIZES_FOR_EACH_DOUBLING = 2

export class ResponseMemory {
  /** How many batches of each response are not read. While the response is taken, there is one more. */
  readonly #uses = new WeakMap<ArrayBufferLike, number>()
  /** Memory that nothing uses. */
  #spares: Buffer[] = []

  /** Returns memory for the next response, of at least this many bytes and at most twice as many. */
  take(bytes: number): Buffer {
    if (bytes >= OWN_BYTES_MIN) {
      const index = this.#spares.findIndex(({ length }) => length >= bytes && length <= 2 * bytes)
      if (index >= 0) return this.#spares.splice(index, 1)[0]!
    }
    // Responses have another size now. After a small one the reader has caught up.
    this.freeSpares()
    return bytes >= OWN_BYTES_MIN ? allocateForReads(sizeFor(bytes)) : Buffer.allocUnsafe(bytes)
  }

  freeSpares(): void {
    for (const spare of this.#spares) freeBuffer(spare)
    this.#spares = []
  }

  /** A response has come, with these bytes. Returns the function to call when all of its batches have been added. */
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

  /** The program gets the batch itself, and may keep views of it. */
  keep({ parts }: FetchedBatch): void {
    for (const { buffer } of parts) this.#uses.delete(buffer)
  }

  /** The program has got copies of all records of the batch. Nothing uses the batch any more. */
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

/** The system gives memory only to the part of it that is written. */
function sizeFor(bytes: number): number {
  const step = 2 ** Math.floor(Math.log2(bytes)) / SIZES_FOR_EACH_DOUBLING
  return Math.ceil(bytes / step) * step
}
