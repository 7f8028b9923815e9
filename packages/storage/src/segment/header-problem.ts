/** Decides whether the header of a stored batch is valid, so that its size and its offsets can be used. */
import {
  BATCH_OVERHEAD,
  batchBaseOffset,
  batchLastOffsetDelta,
  batchMagic,
  batchSize,
  MAGIC_V2,
} from '@ottla/protocol/records'

/** The upper 32 bits of the largest offset, 2^53 − 1. */
const OFFSET_HIGH_MAX = 0x1f_ffff

/** Returns the reason why the batch header is invalid, or null. */
export function headerProblem(
  buffer: Buffer,
  at: number,
  { baseOffset }: { readonly baseOffset: number },
): string | null {
  if (batchSize(buffer, at) < BATCH_OVERHEAD) return `its size is ${batchSize(buffer, at)}`
  if (batchMagic(buffer, at) !== MAGIC_V2) return `its version is ${batchMagic(buffer, at)}`
  if (batchLastOffsetDelta(buffer, at) < 0) return 'its last offset delta is negative'
  // Read the offset as two halves, because a corrupt value may exceed the safe integer range.
  const isOffset = buffer.readUInt32BE(at) <= OFFSET_HIGH_MAX && batchBaseOffset(buffer, at) >= baseOffset
  return isOffset ? null : 'its offset is outside its segment'
}
