/**
 * Finds the next batch that passes its check, after a read has found corruption. The corrupt batch's header may be
 * wrong, so the search uses only ordinary reads.
 */
import { batchBaseOffset } from '@ottla/protocol/records'
import { CorruptLogError } from '@ottla/storage'
import type { PartitionReads, Reader } from '../partition/partition-reads.ts'

export interface IntactBatch {
  readonly baseOffset: number
  /** An offset whose read returns the batch. A read of its base offset may have to pass the corrupt header, and fail. */
  readonly readOffset: number
}

/**
 * Returns the first intact batch that ends at or after `from`, or else the end of the readable records in its place.
 * Returns null if a read fails for another reason than corruption.
 *
 * The search doubles its distance and then bisects. It can miss intact batches between two corrupt ones, if they have
 * fewer offsets than it has already passed.
 */
export async function nextIntactBatch(
  reads: Pick<PartitionReads, 'batchAt' | 'readableEnd'>,
  { from, reader }: { readonly from: number; readonly reader: Reader },
): Promise<IntactBatch | null> {
  const end = reads.readableEnd(reader)
  let found = { baseOffset: end, readOffset: end }
  for (let low = from, high = end; low < high;) {
    const offset = low + Math.min(low - from, Math.floor((high - low) / 2))
    let batch: Buffer | null = null
    try {
      batch = await reads.batchAt(offset, reader)
    } catch (error) {
      if (!(error instanceof CorruptLogError)) return null
    }
    if (batch === null) low = offset + 1
    else {
      found = { baseOffset: batchBaseOffset(batch, 0), readOffset: offset }
      high = Math.min(offset, found.baseOffset)
    }
  }
  return found
}
