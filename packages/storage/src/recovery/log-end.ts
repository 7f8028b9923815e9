/**
 * Decides where a recovered log ends: which batches and segments continue it. Pure. recovery.ts states the rules, and
 * truncates the rest.
 */
import { batchBaseOffset, batchLastOffset, batchLastOffsetDelta, checkCrc } from '@ottla/protocol/records'
import { SECTOR_BYTES } from './recovery-checkpoint.ts'

const BASE_OFFSET_BYTES = 8

/**
 * Whether a segment continues a log that ends at `logEndOffset`. Only a gap that ends at or below `durableOffset` is
 * allowed.
 */
export function isNextSegment(
  baseOffset: number,
  { logEndOffset, durableOffset }: { readonly logEndOffset: number; readonly durableOffset: number },
): boolean {
  return baseOffset >= logEndOffset && baseOffset <= Math.max(logEndOffset, durableOffset)
}

interface Expected {
  readonly endOffset: number
  /** Checksums are checked from this offset on. */
  readonly checkedOffset: number
}

/** Whether this is a valid next batch. Offsets must increase, but gaps are allowed because compaction leaves them. */
export function isNextBatch(buffer: Buffer, at: number, { endOffset, checkedOffset }: Expected): boolean {
  if (batchBaseOffset(buffer, at) < endOffset || batchLastOffsetDelta(buffer, at) < 0) return false
  return batchLastOffset(buffer, at) < checkedOffset || checkCrc(buffer, at)
}

/**
 * Whether a batch after an offset gap overlaps the next batch, but would not overlap it without the gap. This indicates
 * a corrupt base offset, which the checksum does not cover. A log that kept such a batch would appear longer than the
 * other replicas and win an election.
 *
 * `mayBeTorn` means that the next batch's base offset field spans two sectors, of which a power failure may have
 * persisted only one. A torn field has a lower value, so the batch is then considered corrupt only if closing the gap
 * makes the two batches exactly adjacent.
 */
export function isMisplaced(
  buffer: Buffer,
  at: number,
  { endOffset, nextOffset, mayBeTorn }: { endOffset: number; nextOffset: number; mayBeTorn: boolean },
): boolean {
  if (mayBeTorn) return nextOffset === endOffset + batchLastOffsetDelta(buffer, at) + 1
  return nextOffset > endOffset && nextOffset <= batchLastOffset(buffer, at)
}

/** Whether the base offset field of a batch at this position spans two sectors. */
export function spansSectors(position: number): boolean {
  return (position % SECTOR_BYTES) + BASE_OFFSET_BYTES > SECTOR_BYTES
}
