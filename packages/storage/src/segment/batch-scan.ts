/** Reads the batches of a segment file between two positions, in chunks of bounded size. */
import type { DiskFile } from '@ottla/base/disk'
import {
  BATCH_MALFORMED,
  BATCH_OVERHEAD,
  batchAttributes,
  batchSize,
  isControl,
  nextBatchAt,
} from '@ottla/protocol/records'

export const SCAN_BYTES_MAX = 1024 * 1024
/** The size of the first read in a scan that is expected to be short. Each further read is four times as large. */
export const LOOKUP_BYTES = 32 * 1024
const GROWTH = 4

export interface ScanRange {
  readonly from: number
  readonly to: number
  /**
   * With `headers`, the buffer contains only the header of a visited batch, and the bodies of large batches are not
   * read. Control batches are always complete, because their record indicates whether a transaction was aborted.
   */
  readonly depth: 'headers' | 'whole'
  /** The size of the first read. Default: SCAN_BYTES_MAX. */
  readonly firstBytes?: number
}

/**
 * Receives the batch that starts at `at` in `buffer` and at `position` in the file. Returns false to end the scan
 * before this batch.
 */
export type BatchVisitor = (buffer: Buffer, at: number, position: number) => boolean

/**
 * Visits each batch. Returns the position where the scan stopped: `range.to`, the first bytes that are not a complete
 * batch, or the batch for which the visitor returned false.
 */
export async function scanBatches(
  file: Pick<DiskFile, 'read'>,
  range: ScanRange,
  visit: BatchVisitor,
): Promise<number> {
  let position = range.from
  let pieceBytes = range.firstBytes ?? SCAN_BYTES_MAX
  let buffer = Buffer.allocUnsafeSlow(Math.max(0, Math.min(pieceBytes, range.to - range.from)))
  while (position < range.to) {
    const wanted = Math.min(buffer.length, range.to - position)
    const read = await file.read(buffer.subarray(0, wanted), position)
    const piece = buffer.subarray(0, read)
    const { at, stopped } = visitPiece(piece, { position, to: range.to, depth: range.depth }, visit)
    position += at
    if (stopped || read < wanted) return position
    if (at === 0) {
      // Grow the buffer if the batch does not fit. The batch size has already been validated against the end of the
      // range.
      if (batchSize(piece, 0) <= buffer.length) return position
      buffer = Buffer.allocUnsafeSlow(batchSize(piece, 0))
    } else if (pieceBytes < SCAN_BYTES_MAX) {
      pieceBytes = Math.min(pieceBytes * GROWTH, SCAN_BYTES_MAX)
      buffer = Buffer.allocUnsafeSlow(Math.max(buffer.length, Math.min(pieceBytes, range.to - position)))
    }
  }
  return position
}

interface Piece {
  readonly position: number
  readonly to: number
  readonly depth: ScanRange['depth']
}

/** Visits the batches in one chunk. If `stopped` is true, the scan ends at `at`, even if more of the file were read. */
function visitPiece(buffer: Buffer, piece: Piece, visit: BatchVisitor): { at: number; stopped: boolean } {
  let at = 0
  while (buffer.length - at >= BATCH_OVERHEAD) {
    const next = nextBatchAt(buffer, at)
    if (next === BATCH_MALFORMED) return { at, stopped: true }
    const end = at + batchSize(buffer, at)
    if (piece.position + end > piece.to) return { at, stopped: true }
    const isNeededWhole = piece.depth === 'whole' || isControl(batchAttributes(buffer, at))
    if (next < 0 && isNeededWhole) return { at, stopped: false }
    if (!visit(buffer, at, piece.position + at)) return { at, stopped: true }
    at = end
    if (at >= buffer.length) break
  }
  return { at, stopped: piece.position + buffer.length >= piece.to && at < buffer.length }
}
