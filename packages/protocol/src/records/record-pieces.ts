/**
 * Iterates over records that span several buffers: the blocks of an lz4 frame. A record that crosses a buffer boundary
 * is copied into its own buffer. All others are read in place.
 */
import { RecordCursor } from './record-cursor.ts'

/** The maximum size of a record's length field. */
export const LENGTH_BYTES_MAX = 5
const EMPTY = Buffer.alloc(0)

export class RecordPieces {
  readonly #pieces: readonly Buffer[]
  /** The buffer index and the position of the first byte that has not been assigned to a cursor yet. */
  #index = 0
  #at = 0

  constructor(pieces: readonly Buffer[]) {
    this.#pieces = pieces
  }

  /** Whether there are bytes that have not been assigned to a cursor yet. */
  get hasMore(): boolean {
    return this.#index < this.#pieces.length
  }

  begin(): RecordCursor {
    const piece = this.#take(Number.POSITIVE_INFINITY) ?? EMPTY
    return new RecordCursor(piece, 0, piece.length)
  }

  /**
   * Returns the next cursor once the given cursor is exhausted. The new cursor covers the current record if that record
   * crosses a buffer boundary, and otherwise the next buffer. Returns null at the end, or if the record is malformed.
   */
  after({ buffer, end, fault, startAt, position }: RecordCursor): RecordCursor | null {
    const rest = buffer.subarray(fault === undefined ? position : startAt, end)
    const bytes = rest.length === 0 ? this.#take(Number.POSITIVE_INFINITY) : this.#joined(rest)
    return bytes === null ? null : new RecordCursor(bytes, 0, bytes.length)
  }

  /**
   * Copies a record that spans buffers into one buffer. Returns null if `begin` holds the whole record, or the record
   * is truncated.
   */
  #joined(begin: Buffer): Buffer | null {
    let head = begin
    while (sizeOf(head) === Number.POSITIVE_INFINITY && head.length < LENGTH_BYTES_MAX) {
      const more = this.#take(1)
      if (more === null) return null
      head = Buffer.concat([head, more])
    }
    const parts = [head]
    let missing = sizeOf(head) - head.length
    if (missing <= 0 && head === begin) return null
    while (missing > 0) {
      const more = this.#take(missing)
      if (more === null) return null
      parts.push(more)
      missing -= more.length
    }
    return Buffer.concat(parts)
  }

  /** Consumes up to `bytesMax` bytes, without crossing a buffer boundary. */
  #take(bytesMax: number): Buffer | null {
    const piece = this.#pieces[this.#index]
    if (piece === undefined) return null
    const bytes = piece.subarray(this.#at, Math.min(piece.length, this.#at + bytesMax))
    this.#at += bytes.length
    if (this.#at === piece.length) {
      this.#index++
      this.#at = 0
    }
    return bytes
  }
}

/**
 * Returns the size of the record that starts with these bytes, including its length field, or Infinity if that field is
 * incomplete.
 */
function sizeOf(bytes: Buffer): number {
  let raw = 0
  for (let at = 0; at < Math.min(bytes.length, LENGTH_BYTES_MAX); at++) {
    raw += (bytes[at]! & 0x7f) * 2 ** (7 * at)
    // In zigzag encoding, odd values represent negative lengths.
    if (bytes[at]! < 0x80) return at + 1 + Math.floor(raw / 2)
  }
  return Number.POSITIVE_INFINITY
}
