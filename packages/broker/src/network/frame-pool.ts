/**
 * Reuses buffers for frames that did not arrive in one read, because the page faults of a new one-megabyte buffer cost
 * more than copying the data into it. Buffer sizes are powers of two. Buffers that exceed the pool's limit are freed.
 */
import { FreeList, freeBuffer } from '@ottla/base'

const SMALLEST_LOG2 = 12
const POOLED_LOG2_MAX = 22

export class FramePool {
  readonly #bytesMax: number
  /** The free lists, indexed by log2 of the buffer size. */
  readonly #free: (FreeList<Buffer> | undefined)[] = []
  #pooledBytes = 0

  constructor(options: { bytesMax: number }) {
    this.#bytesMax = options.bytesMax
  }

  get pooledBytes(): number {
    return this.#pooledBytes
  }

  /** The length of the buffer that `take(size)` returns. */
  capacityOf(size: number): number {
    const log2 = classOf(size)
    return log2 > POOLED_LOG2_MAX ? size : 1 << log2
  }

  /** A buffer of at least `size` bytes with arbitrary content. */
  take(size: number): Buffer {
    const log2 = classOf(size)
    if (log2 > POOLED_LOG2_MAX) return Buffer.allocUnsafeSlow(size)
    const buffer = this.#free[log2]?.take()
    if (buffer === undefined) return Buffer.allocUnsafeSlow(1 << log2)
    this.#pooledBytes -= buffer.length
    return buffer
  }

  /** Returns a buffer from `take` to the pool. The caller must not use it afterwards. */
  give(buffer: Buffer): void {
    const log2 = classOf(buffer.length)
    if (log2 > POOLED_LOG2_MAX || buffer.length !== 1 << log2 || this.#pooledBytes + buffer.length > this.#bytesMax) {
      freeBuffer(buffer)
      return
    }
    this.#pooledBytes += buffer.length
    this.#free[log2] ??= new FreeList()
    this.#free[log2].give(buffer)
  }

  /** Frees the buffers that have been unused since the last call. */
  freeIdle(): void {
    for (const buffer of this.#free.flatMap((buffers) => buffers?.takeIdle() ?? [])) {
      this.#pooledBytes -= buffer.length
      freeBuffer(buffer)
    }
  }
}

function classOf(size: number): number {
  return Math.max(SMALLEST_LOG2, 32 - Math.clz32(Math.max(size, 1) - 1))
}
