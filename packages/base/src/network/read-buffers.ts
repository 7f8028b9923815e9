/**
 * Decides how many bytes a connection may read at once. All reads share one buffer, so the read size costs no memory
 * here. But the owner of a connection may have to buffer a read while it lacks memory for the whole request, and pauses
 * the connection only after that read. If thousands of clients send at the same moment, the read size determines the
 * memory usage of the process.
 *
 * So a connection starts with small reads, and switches to large reads when it has a lot of data. Only a limited number
 * of connections may use large reads at a time, because a socket that waits for data keeps the read size that was
 * chosen for it.
 */
import { allocateForReads } from '../read-memory.ts'

export const SMALL_READ_BYTES = 16 * 1024
export const LARGE_READERS_MAX = 32
/**
 * After this many consecutive small reads, a connection releases its slot for large reads. One small read is not
 * enough, because large requests also end with a small read.
 */
export const SMALL_READS_MAX = 16

export class ReadBuffers {
  readonly large: Buffer
  readonly small: Buffer
  largeReaders = 0

  constructor(bytesMax: number) {
    this.large = allocateForReads(bytesMax)
    this.small = this.large.subarray(0, SMALL_READ_BYTES)
  }
}

/** Chooses the read size of one connection. */
export class ReadSizer {
  readonly #buffers: ReadBuffers
  #smallReads = 0
  /** The buffer for the next read. */
  buffer: Buffer

  constructor(buffers: ReadBuffers) {
    this.#buffers = buffers
    this.buffer = buffers.small
  }

  /** Records the size of a completed read, which determines the size of the next read. */
  hasRead(bytes: number): void {
    const { large, small, largeReaders } = this.#buffers
    if (this.buffer === large) {
      this.#smallReads = bytes > small.length ? 0 : this.#smallReads + 1
      if (this.#smallReads === SMALL_READS_MAX) this.release()
    } else if (bytes === small.length && largeReaders < LARGE_READERS_MAX) {
      this.#buffers.largeReaders++
      this.buffer = large
    }
  }

  /** Releases the slot for large reads. Also called when the connection has closed. */
  release(): void {
    if (this.buffer === this.#buffers.large) this.#buffers.largeReaders--
    this.buffer = this.#buffers.small
    this.#smallReads = 0
  }
}
