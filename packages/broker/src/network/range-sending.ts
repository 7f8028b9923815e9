/**
 * What the connections of a broker share to send ranges of files: the port for sendfile, the buffers for copies, and
 * the counters.
 */
import { Counter, FreeList, freeBuffer } from '@ottla/base'
import type { FileSender } from '@ottla/base/sending'

const KIB = 1024

/** The sizes of the buffers into which ranges are read, from the largest to the smallest. */
const SLICE_SIZES = [1024 * KIB, 256 * KIB, 16 * KIB]
export const SLICE_BYTES_MIN = SLICE_SIZES.at(-1)!

export interface RangeSendingOptions {
  readonly whyNoFiles?: string | undefined
  readonly files: FileSender | null
  /**
   * While the slices in use are larger than this in total, further slices have the smallest size. A connection uses one
   * at a time, but keeps it while its client does not read. Default: no limit.
   */
  readonly slicesBytesMax?: number
}

export class RangeSending {
  /** Null if no response contains a range of a file. */
  readonly files: FileSender | null
  /** Why `files` is null, if the broker has files that it could send. */
  readonly whyNoFiles: string | undefined
  /** The bytes of ranges that were sent by sendfile, copied from the page cache, or read in the thread pool. */
  readonly rangeBytes = { sendfile: new Counter(), copy: new Counter(), disk: new Counter() }
  readonly slices: SlicePool

  constructor({ files, whyNoFiles, slicesBytesMax = Number.POSITIVE_INFINITY }: RangeSendingOptions) {
    this.slices = new SlicePool(slicesBytesMax)
    this.files = files
    this.whyNoFiles = whyNoFiles
  }
}

class SlicePool {
  readonly #free = new Map(SLICE_SIZES.map((size) => [size, new FreeList<Buffer>()]))
  readonly bytesMax: number
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Whether only slices of the smallest size are left, which slows every reader that needs them. */
  get isShort(): boolean {
    return this.#usedBytes + SLICE_SIZES.at(-2)! > this.bytesMax
  }

  /**
   * Returns the smallest slice that holds these bytes. It is smaller than that if there is no such size, or if memory
   * is short.
   */
  take(bytes: number): Buffer {
    const allowed = SLICE_SIZES.filter((one) => this.#usedBytes + one <= this.bytesMax)
    const size = allowed.findLast((one) => one >= bytes) ?? allowed[0] ?? SLICE_BYTES_MIN
    this.#usedBytes += size
    return this.#free.get(size)!.take() ?? Buffer.allocUnsafeSlow(size)
  }

  give(slice: Buffer): void {
    this.#usedBytes -= slice.length
    this.#free.get(slice.length)!.give(slice)
  }

  /** Frees the slices that were not used since the last call. */
  freeIdle(): void {
    for (const free of this.#free.values()) for (const slice of free.takeIdle()) freeBuffer(slice)
  }
}
