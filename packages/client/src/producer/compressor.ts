/**
 * Compresses small batches synchronously, and large batches in Node's thread pool, so that they block neither the event
 * loop nor later batches. The simulator and tests replace the compressor, because real threads do not run on simulated
 * time.
 */
import { Semaphore } from '@ottla/base'
import { type Compression, compressInPieces, compressInPool } from '@ottla/protocol/records'

/**
 * Returns the compressed records as consecutive chunks, or a promise of them. The records must not change before the
 * promise settles.
 */
export type Compress = (records: Buffer) => readonly Buffer[] | Promise<readonly Buffer[]>

/** Creates the compression function of one producer. */
export type NewCompress = (codec: Compression, level: number | undefined) => Compress

/**
 * The minimum size for compression in the thread pool. Below it, the round trip to another thread takes as long as
 * compressing with the fastest codec.
 */
const POOL_BYTES_MIN = 32 * 1024
/**
 * The maximum number of batches compressed concurrently. File I/O and DNS lookups need the pool's other threads: Node
 * has four by default.
 */
const BATCHES_MAX = 2

export function compressInThreads(codec: Compression, level: number | undefined): Compress {
  const permits = new Semaphore({ permitsMax: BATCHES_MAX })
  const compressLarge = async (records: Buffer): Promise<readonly Buffer[]> => {
    await permits.acquire()
    try {
      return await compressInPool(codec, records, level)
    } finally {
      permits.release()
    }
  }
  return (records) =>
    records.length < POOL_BYTES_MIN ? compressInPieces(codec, records, level) : compressLarge(records)
}
