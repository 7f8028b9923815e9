/**
 * Limits what the batches of one Produce request unpack to in the thread, all together. Otherwise a small request with many batches
 * could keep the thread busy for minutes. The limit grows with the size of the batches, and ordinary data stay far below it.
 */

/** What a request may unpack in any case. */
const FREE_BYTES = 512 * 1024 * 1024
/** What it may unpack beyond that, for each byte of its batches. */
const BYTES_FOR_EACH = 100

export interface UnpackingLimit {
  /** What the next batch, of this size, may unpack to. At least 1. */
  allowedFor(batchBytes: number): number
  /** For a batch that is too large or corrupt, this is called with all that was allowed. */
  unpacked(bytes: number): void
}

/** The sizes of the batches so far, before and after decompression. Plain data, so that another thread can continue. */
export interface UnpackedSoFar {
  readonly packedBytes: number
  readonly unpackedBytes: number
}

export const NOTHING_UNPACKED: UnpackedSoFar = { packedBytes: 0, unpackedBytes: 0 }

export class UnpackedBytes implements UnpackingLimit, UnpackedSoFar {
  packedBytes: number
  unpackedBytes: number
  readonly #freeBytes: number

  constructor(soFar: UnpackedSoFar, freeBytes = FREE_BYTES) {
    this.packedBytes = soFar.packedBytes
    this.unpackedBytes = soFar.unpackedBytes
    this.#freeBytes = freeBytes
  }

  /** The first batch that is unpacked has only the limit of a single batch. */
  allowedFor(batchBytes: number): number {
    this.packedBytes += batchBytes
    if (this.unpackedBytes === 0) return Number.POSITIVE_INFINITY
    return Math.max(1, this.#freeBytes + this.packedBytes * BYTES_FOR_EACH - this.unpackedBytes)
  }

  unpacked(bytes: number): void {
    this.unpackedBytes += bytes
  }
}
