/**
 * The offset index, `<base offset>.index`. It maps an offset to the file position at which the search for that offset
 * begins.
 *
 * | offset | bytes | field                                                     |
 * | ------ | ----- | --------------------------------------------------------- |
 * | 0      | 4     | last offset of a batch − base offset of the segment       |
 * | 4      | 4     | position in the segment's file at which that batch starts |
 *
 * Big-endian, entries back to back, both fields strictly increasing, zeros allowed after the last entry (Kafka
 * preallocates). The first batch never gets an entry, so that no entry is all zeros. An index is rebuilt if it violates
 * these rules, if it points outside its segment, or if its last entry does not point to its batch.
 *
 * Crash rule: recovery trusts an index after a clean shutdown, or if its segment lies entirely below the recovery
 * point. It rebuilds all other indexes from the batches.
 */

import { assert, firstIndex } from '@ottla/base'
import { IndexEntries, isZeroFrom, type StoredEntries } from './index-entries.ts'

export const OFFSET_ENTRY_BYTES = 8

/** The state that appends need while the index entries are not in memory. */
export interface OffsetIndexEnd {
  readonly count: number
  readonly lastOffset: number
  readonly lastPosition: number
}

export class OffsetIndex {
  readonly entries: StoredEntries
  readonly #baseOffset: number
  readonly #entries: IndexEntries
  /** The offset of the last entry, relative to the base offset; 0 if the index is empty. */
  #lastRelative = 0
  #lastPosition = 0

  constructor(baseOffset: number, entries = new IndexEntries(OFFSET_ENTRY_BYTES)) {
    this.#baseOffset = baseOffset
    this.entries = entries
    this.#entries = entries
    this.#readLast()
  }

  /** Parses an index file. Returns null if it is not a valid index for a segment of this size. */
  static parse(bytes: Buffer, baseOffset: number, segmentBytes: number): OffsetIndex | null {
    const count = countEntries(bytes, segmentBytes)
    return count === null ? null : new OffsetIndex(baseOffset, new IndexEntries(OFFSET_ENTRY_BYTES, bytes, count))
  }

  /** An index whose entries are only in the file. */
  static unloaded(baseOffset: number, end: OffsetIndexEnd, isFileSynced: boolean): OffsetIndex {
    const { count } = end
    const index = new OffsetIndex(baseOffset, IndexEntries.unloaded(OFFSET_ENTRY_BYTES, { count, isFileSynced }))
    if (end.count > 0) index.#lastRelative = end.lastOffset - baseOffset
    index.#lastPosition = end.lastPosition
    return index
  }

  get count(): number {
    return this.#entries.count
  }
  /** Whether all entries are in memory, as `lookup` and `truncateTo` require. */
  get isWhole(): boolean {
    return this.#entries.heldFrom === 0
  }
  /** The position of the last indexed batch; 0 if the index is empty. */
  get lastPosition(): number {
    return this.#lastPosition
  }
  get end(): OffsetIndexEnd {
    return { count: this.count, lastOffset: this.#baseOffset + this.#lastRelative, lastPosition: this.#lastPosition }
  }

  append(lastOffset: number, position: number): void {
    const relative = lastOffset - this.#baseOffset
    assert(
      relative > this.#lastRelative && relative <= 0x7fff_ffff,
      'Indexed offsets must increase, and must fit into 31 bits relative to the base offset',
    )
    assert(position > this.#lastPosition && position <= 0x7fff_ffff, 'Indexed positions must increase')
    const at = this.#entries.add()
    this.#entries.buffer.writeInt32BE(relative, at)
    this.#entries.buffer.writeInt32BE(position, at + 4)
    this.#lastRelative = relative
    this.#lastPosition = position
  }

  /** Returns the file position of a batch at or before the batch that contains `offset`. */
  lookup(offset: number): number {
    const found = this.#lastAtOrBelow(offset - this.#baseOffset)
    return found < 0 ? 0 : this.#position(found)
  }

  /** Returns the position of the last indexed batch that starts at or before `position`, or 0. */
  batchStartAtOrBefore(position: number): number {
    const found = firstIndex((index) => this.#position(index) > position, { to: this.count }) - 1
    return found < 0 ? 0 : this.#position(found)
  }

  /** Returns the position of the first indexed batch that starts after `position`, or null. */
  batchStartAfter(position: number): number | null {
    const found = firstIndex((index) => this.#position(index) > position, { to: this.count })
    return found < this.count ? this.#position(found) : null
  }

  /** Drops the entries of batches that end at or beyond `offset`. */
  truncateTo(offset: number): void {
    this.#entries.truncate(this.#lastAtOrBelow(offset - this.#baseOffset - 1) + 1)
    this.#readLast()
  }

  /**
   * Loads the missing entries from the bytes of the file. Returns false, and changes nothing, if they are not valid.
   */
  restore(bytes: Buffer, segmentBytes: number): boolean {
    const count = this.#entries.heldFrom
    const own = bytes.subarray(0, count * OFFSET_ENTRY_BYTES)
    if (countEntries(own, segmentBytes) !== count) return false
    this.#entries.restore(own)
    return true
  }

  /** Appends the newer in-memory entries of another index of the same segment. */
  addHeldOf(other: OffsetIndex): void {
    for (let i = other.#entries.heldFrom; i < other.count; i++) {
      if (other.#position(i) > this.#lastPosition)
        this.append(other.#baseOffset + other.#relative(i), other.#position(i))
    }
  }

  verify(segmentBytes: number): void {
    for (let i = this.#entries.heldFrom; i < this.count; i++) {
      const isFirst = i === this.#entries.heldFrom
      assert(isFirst || this.#relative(i) > this.#relative(i - 1), 'Indexed offsets must increase')
      assert(isFirst || this.#position(i) > this.#position(i - 1), 'Indexed positions must increase')
      assert(this.#position(i) < segmentBytes, 'Indexed positions must lie within the segment')
    }
  }

  #lastAtOrBelow(relative: number): number {
    return firstIndex((index) => this.#relative(index) > relative, { to: this.count }) - 1
  }

  #readLast(): void {
    const isHeld = this.count > this.#entries.heldFrom
    this.#lastRelative = isHeld ? this.#relative(this.count - 1) : 0
    this.#lastPosition = isHeld ? this.#position(this.count - 1) : 0
  }

  #relative(index: number): number {
    return this.#entries.buffer.readInt32BE(this.#entries.at(index))
  }

  #position(index: number): number {
    return this.#entries.buffer.readInt32BE(this.#entries.at(index) + 4)
  }
}

/** The number of entries, or null if the bytes are not a valid index for a segment of this size. */
function countEntries(bytes: Buffer, segmentBytes: number): number | null {
  const entries = Math.floor(bytes.length / OFFSET_ENTRY_BYTES)
  let count = 0
  let lastOffset = 0
  let lastPosition = 0
  for (; count < entries; count++) {
    const offset = bytes.readInt32BE(count * OFFSET_ENTRY_BYTES)
    const position = bytes.readInt32BE(count * OFFSET_ENTRY_BYTES + 4)
    if (offset <= lastOffset || position <= lastPosition || position >= segmentBytes) break
    lastOffset = offset
    lastPosition = position
  }
  return isZeroFrom(bytes, count * OFFSET_ENTRY_BYTES) ? count : null
}
