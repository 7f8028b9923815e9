/**
 * The part buffers that all uploads share. Buffers are acquired per part, in FIFO order, so no upload waits for another
 * to finish.
 */
import { allocateForReads } from '../../read-memory.ts'
import { Semaphore } from '../../semaphore.ts'

/** The minimum part size in S3, and a multiple of the 256 KiB that Google requires. */
export const PART_BYTES = 5 * 1_048_576
const BUFFERS_MAX = 6

export class PartBuffers {
  readonly #permits = new Semaphore({ permitsMax: BUFFERS_MAX })
  #free: Buffer[] = []
  #uploads = 0

  /**
   * Runs an upload. The buffers stay pooled while any upload is in progress, and are released when the last one
   * finishes.
   */
  async during<T>(upload: () => Promise<T>): Promise<T> {
    this.#uploads++
    try {
      return await upload()
    } finally {
      if (--this.#uploads === 0) this.#free = []
    }
  }

  /**
   * Calls `send` with a pooled buffer. After a failure or a retry the buffer is discarded, because a request may still
   * be reading it.
   */
  async lend<T extends { readonly wasRetried: boolean }>(send: (buffer: Buffer) => Promise<T>): Promise<T> {
    await this.#permits.acquire()
    try {
      const buffer = this.#free.pop() ?? allocateForReads(PART_BYTES)
      const sent = await send(buffer)
      if (!sent.wasRetried) this.#free.push(buffer)
      return sent
    } finally {
      this.#permits.release()
    }
  }
}
