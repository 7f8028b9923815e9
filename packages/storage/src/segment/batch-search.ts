/**
 * Finds the next valid batch after a corrupt region of a segment file. A batch is valid if its header is plausible for
 * the segment and its checksum matches.
 */
import type { DiskFile } from '@ottla/base/disk'
import {
  BATCH_OVERHEAD,
  batchBaseOffset,
  batchLastOffsetDelta,
  batchMagic,
  batchSize,
  checkCrc,
  MAGIC_V2,
} from '@ottla/protocol/records'
import { RELATIVE_OFFSET_MAX } from './index-entries.ts'

const READ_BYTES_MAX = 1024 * 1024
/** The size of the largest batch that the search can find. Verifying a checksum needs the whole batch in memory. */
const BATCH_BYTES_MAX = 64 * 1024 * 1024
/** The position of the magic byte in a batch. */
const MAGIC_AT = 16

/** A range of positions in a file. */
export interface Span {
  readonly from: number
  readonly to: number
}

/**
 * The position of the first valid batch that begins in the span, or null. `baseOffset` is the segment's base offset.
 */
export async function findBatch(file: DiskFile, { from, to }: Span, baseOffset: number): Promise<number | null> {
  const buffer = Buffer.allocUnsafe(Math.max(0, Math.min(READ_BYTES_MAX, to - from)))
  for (let position = from; position + BATCH_OVERHEAD <= to;) {
    const read = await file.read(buffer.subarray(0, Math.min(buffer.length, to - position)), position)
    if (read < BATCH_OVERHEAD) return null
    const piece = buffer.subarray(0, read)
    for (const at of candidates(piece, to - position, baseOffset)) {
      if (await isWhole(file, position + at, batchSize(piece, at))) return position + at
    }
    // A header that straddles the end of this chunk is read again with the next chunk.
    position += read - BATCH_OVERHEAD + 1
  }
  return null
}

function* candidates(piece: Buffer, bytesLeft: number, baseOffset: number): Generator<number> {
  const last = piece.length - BATCH_OVERHEAD
  for (let magicAt = piece.indexOf(MAGIC_V2, MAGIC_AT); magicAt >= 0; magicAt = piece.indexOf(MAGIC_V2, magicAt + 1)) {
    const at = magicAt - MAGIC_AT
    if (at > last) return
    if (looksLikeBatch(piece, at, baseOffset) && batchSize(piece, at) <= bytesLeft - at) yield at
  }
}

/** A cheap plausibility check of the header. If it passes, the caller reads the batch and verifies its checksum. */
function looksLikeBatch(piece: Buffer, at: number, baseOffset: number): boolean {
  if (batchMagic(piece, at) !== MAGIC_V2) return false
  // Read the offset as two halves, because a corrupt value may exceed the safe integer range.
  if (piece.readUInt32BE(at) > 0x1f_ffff) return false
  const offset = batchBaseOffset(piece, at)
  const size = batchSize(piece, at)
  if (size < BATCH_OVERHEAD || size > BATCH_BYTES_MAX || batchLastOffsetDelta(piece, at) < 0) return false
  return offset >= baseOffset && offset - baseOffset <= RELATIVE_OFFSET_MAX
}

export async function isWhole(file: Pick<DiskFile, 'read'>, position: number, bytes: number): Promise<boolean> {
  const batch = Buffer.allocUnsafe(bytes)
  return (await file.read(batch, position)) === bytes && checkCrc(batch, 0)
}
