/**
 * Owns where the records of a batch are compressed: a few at once, more of them in Node's thread pool, so that the event loop and further
 * batches do not wait. The simulator and tests replace it, because threads do not follow their clock.
 */
import { Semaphore } from '@ottla/base'
import { type Compression, compressInPieces, compressInPool } from '@ottla/protocol/records'

/**
 * Returns the compressed records in pieces that follow each other, or a promise of them. The records must not change before it settles.
 */
export type Compress = (records: Buffer) => readonly Buffer[] | Promise<readonly Buffer[]>

/** The port to compression for one producer. */
export type NewCompress = (codec: Compression, level: number | undefined) => Compress

/** Below this size the way to another thread and back takes as long as the fastest codec. */
const POOL_BYTES_MIN = 32 * 1024
/** Batches that are compressed at a time. Files and names of hosts need the other threads of the pool: Node has four by default. */
const BATCHES_MAX = 2

export function compressInThreads(codec: Compression, level: number | undefined): Compress {
  const turns = new Semaphore({ permitsMax: BATCHES_MAX })
  const compressLarge = async (records: Buffer): Promise<readonly Buffer[]> => {
    await turns.acquire()
    try {
      return await compressInPool(codec, records, level)
    } finally {
      turns.release()
    }
  }
  return (records) =>
    records.length < POOL_BYTES_MIN ? compressInPieces(codec, records, level) : compressLarge(records)
}
