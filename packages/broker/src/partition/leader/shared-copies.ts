/**
 * Copies batches out of their requests into memory that a worker thread can read. A message to the worker would copy an
 * ordinary buffer twice more, and leave garbage in that thread.
 *
 * Copies follow each other in one block, which is reused once all of them are released. A batch that does not fit gets
 * an ordinary buffer, so the block drains under any load. More shared blocks would not be bounded, because only the
 * worker's garbage collector can free one.
 */
import { freeBuffer } from '@ottla/base'

const SHARED_BYTES_MAX = 8 * 1024 * 1024

export class SharedCopies {
  #block: Buffer | null = null
  #usedBytes = 0
  #heldCount = 0

  /** The caller must release the copy exactly once. */
  copyOf(bytes: Buffer): Buffer {
    const [start, end] = [this.#usedBytes, this.#usedBytes + bytes.length]
    if (end > SHARED_BYTES_MAX) return Buffer.from(bytes)
    this.#block ??= Buffer.from(new SharedArrayBuffer(SHARED_BYTES_MAX))
    bytes.copy(this.#block, start)
    this.#usedBytes = end
    this.#heldCount++
    return this.#block.subarray(start, end)
  }

  release(copy: Buffer): void {
    if (copy.buffer !== this.#block?.buffer) freeBuffer(copy)
    else if (--this.#heldCount === 0) this.#usedBytes = 0
  }
}
