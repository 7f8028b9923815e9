/**
 * Limits the total decompressed size of one Produce request's batches in the worker thread. Otherwise a small request with many batches
 * could occupy the thread for minutes. The limit grows with the size of the batches, and ordinary data stays far below it.
 */

/** The base allowance of every request. */
const FREE_BYTES = 512 * 1024 * 1024
/** The additional allowance for each byte of the request's batches. */
const ALLOWANCE_PER_BYTE = 100

export interface UnpackingLimit {
  /** The maximum decompressed size of the next batch, given its compressed size. At least 1. */
  allowedFor(batchBytes: number): number
  /** Charges decompressed bytes to the request. An oversized or corrupt batch is charged the whole allowance. */
  unpacked(bytes: number): void
}

/**
 * The total size of the request's batches so far, before and after decompression. It is plain data, so that it can be passed to another
 * thread.
 */
export interface DecompressionTotals {
  readonly packedBytes: number
  readonly unpackedBytes: number
}

export const NOTHING_UNPACKED: DecompressionTotals = { packedBytes: 0, unpackedBytes: 0 }

export class UnpackedBytes implements UnpackingLimit, DecompressionTotals {
  packedBytes: number
  unpackedBytes: number
  readonly #freeBytes: number

  constructor(soFar: DecompressionTotals, freeBytes = FREE_BYTES) {
    this.packedBytes = soFar.packedBytes
    this.unpackedBytes = soFar.unpackedBytes
    this.#freeBytes = freeBytes
  }

  /** The first batch that is decompressed is subject only to the per-batch limit. */
  allowedFor(batchBytes: number): number {
    this.packedBytes += batchBytes
    if (this.unpackedBytes === 0) return Number.POSITIVE_INFINITY
    return Math.max(1, this.#freeBytes + this.packedBytes * ALLOWANCE_PER_BYTE - this.unpackedBytes)
  }

  unpacked(bytes: number): void {
    this.unpackedBytes += bytes
  }
}
