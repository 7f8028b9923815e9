/**
 * The time index, `<base offset>.timeindex`. It maps a timestamp to the offset at which the search for that timestamp
 * begins.
 *
 * | offset | bytes | field                                                                              |
 * | ------ | ----- | ---------------------------------------------------------------------------------- |
 * | 0      | 8     | the largest timestamp so far in the segment, in ms                                 |
 * | 8      | 4     | last offset of the batch that holds it − base offset of the segment                |
 *
 * Big-endian, entries back to back, timestamps strictly increasing and offsets never decreasing, zeros allowed after
 * the last entry. An entry is added with each offset index entry, if the largest timestamp has increased.
 * Sealing a segment adds a final entry, so that the last entry of a sealed segment holds the segment's largest
 * timestamp. Crash rule: as in offset-index.ts.
 */

import { assert, firstIndex } from '@ottla/base'
import { readTimestamp, writeTimestamp } from '@ottla/protocol/records'
import { storedTimestamp } from '../legacy/clamped-timestamps.ts'
import { IndexEntries, isZeroFrom, type StoredEntries } from './index-entries.ts'
import type { LogFiles } from './log-files.ts'

export const TIME_ENTRY_BYTES = 12

/** The state that appends need while the index entries are not in memory. The fields are −1 if the index is empty. */
export interface TimeIndexEnd {
  readonly count: number
  readonly lastTimestamp: number
  readonly lastOffset: number
}

export class TimeIndex {
  readonly entries: StoredEntries
  readonly #baseOffset: number
  readonly #entries: IndexEntries
  #lastTimestamp = -1
  #lastOffset = -1

  constructor(baseOffset: number, entries = new IndexEntries(TIME_ENTRY_BYTES)) {
    this.#baseOffset = baseOffset
    this.entries = entries
    this.#entries = entries
    this.#readLast()
  }

  /** Parses the bytes of an index file. Returns null if they are invalid. */
  static parse(bytes: Buffer, baseOffset: number): TimeIndex | null {
    const count = countEntries(bytes)
    return count === null ? null : new TimeIndex(baseOffset, new IndexEntries(TIME_ENTRY_BYTES, bytes, count))
  }

  /** An index whose entries are only in the file. */
  static unloaded(baseOffset: number, end: TimeIndexEnd, isFileSynced: boolean): TimeIndex {
    const { count } = end
    const index = new TimeIndex(baseOffset, IndexEntries.unloaded(TIME_ENTRY_BYTES, { count, isFileSynced }))
    index.#lastTimestamp = end.lastTimestamp
    index.#lastOffset = end.lastOffset
    return index
  }

  get count(): number {
    return this.#entries.count
  }
  /** Whether all entries are in memory, as `lookup` and `truncateTo` require. */
  get isWhole(): boolean {
    return this.#entries.heldFrom === 0
  }
  /** −1 if the index is empty. */
  get lastTimestamp(): number {
    return this.#lastTimestamp
  }
  /** −1 if the index is empty. */
  get lastOffset(): number {
    return this.#lastOffset
  }
  get end(): TimeIndexEnd {
    return { count: this.count, lastTimestamp: this.#lastTimestamp, lastOffset: this.#lastOffset }
  }

  /** Adds an entry if the timestamp is larger than that of the last entry. */
  maybeAppend(timestamp: number, offset: number): void {
    if (timestamp <= this.#lastTimestamp) return
    assert(offset >= this.#baseOffset && offset >= this.#lastOffset, 'The offsets in the time index must not decrease')
    const at = this.#entries.add()
    writeTimestamp(this.#entries.buffer, timestamp, at)
    this.#entries.buffer.writeInt32BE(offset - this.#baseOffset, at + 8)
    this.#lastTimestamp = timestamp
    this.#lastOffset = offset
  }

  /**
   * Returns the offset at which a search can start: no earlier record of the segment has an equal or larger timestamp.
   */
  lookup(timestamp: number): number {
    const found = this.#lastBelow(timestamp)
    return found < 0 ? this.#baseOffset : this.#offset(found)
  }

  /** Drops the entries of batches that end at or beyond `offset`. */
  truncateTo(offset: number): void {
    let count = this.count
    while (count > 0 && this.#offset(count - 1) >= offset) count--
    this.#entries.truncate(count)
    this.#readLast()
  }

  /**
   * Loads the missing entries from the bytes of the file. Returns false, and changes nothing, if they are not valid.
   */
  restore(bytes: Buffer): boolean {
    const count = this.#entries.heldFrom
    const own = bytes.subarray(0, count * TIME_ENTRY_BYTES)
    if (countEntries(own) !== count) return false
    this.#entries.restore(own)
    return true
  }

  /** Appends the newer in-memory entries of another index of the same segment. */
  addHeldOf(other: TimeIndex): void {
    for (let i = other.#entries.heldFrom; i < other.count; i++) this.maybeAppend(other.#timestamp(i), other.#offset(i))
  }

  verify(): void {
    for (let i = this.#entries.heldFrom + 1; i < this.count; i++) {
      assert(this.#timestamp(i) > this.#timestamp(i - 1), 'Indexed timestamps must increase')
      assert(this.#offset(i) >= this.#offset(i - 1), 'The offsets in the time index must not decrease')
    }
  }

  #lastBelow(timestamp: number): number {
    return firstIndex((index) => this.#timestamp(index) >= timestamp, { to: this.count }) - 1
  }

  #readLast(): void {
    const isHeld = this.count > this.#entries.heldFrom
    this.#lastTimestamp = isHeld ? this.#timestamp(this.count - 1) : -1
    this.#lastOffset = isHeld ? this.#offset(this.count - 1) : -1
  }

  #timestamp(index: number): number {
    return storedTimestamp(readTimestamp(this.#entries.buffer, this.#entries.at(index)))
  }

  #offset(index: number): number {
    return this.#entries.buffer.readInt32BE(this.#entries.at(index) + 8) + this.#baseOffset
  }
}

/** The number of entries, or null if the bytes are invalid. */
function countEntries(bytes: Buffer): number | null {
  const entries = Math.floor(bytes.length / TIME_ENTRY_BYTES)
  let count = 0
  let lastTimestamp = -1
  let lastOffset = 0
  for (; count < entries; count++) {
    const at = count * TIME_ENTRY_BYTES
    const timestamp = readTimestamp(bytes, at)
    const offset = bytes.readInt32BE(at + 8)
    if (timestamp <= lastTimestamp || offset < lastOffset) break
    lastTimestamp = timestamp
    lastOffset = offset
  }
  if (!isZeroFrom(bytes, count * TIME_ENTRY_BYTES)) return null
  // A record with timestamp 0 at the base offset has an all-zero entry. If only zeros follow, that entry is treated as
  // preallocated space.
  return count === 1 && lastTimestamp === 0 && lastOffset === 0 && bytes.length > TIME_ENTRY_BYTES ? 0 : count
}

/** The last timestamp in the index file of a sealed segment; null if the whole file must be read to determine it. */
export async function readLastTimestamp(logFiles: LogFiles, path: string): Promise<number | null> {
  if (!logFiles.disk.exists(path)) return null
  const file = logFiles.open(path, { readOnly: true })
  try {
    const bytes = file.size()
    if (bytes === 0 || bytes % TIME_ENTRY_BYTES !== 0) return null
    const entry = Buffer.allocUnsafe(TIME_ENTRY_BYTES)
    const read = await file.read(entry, bytes - TIME_ENTRY_BYTES)
    const timestamp = readTimestamp(entry, 0)
    // A zero timestamp may be preallocated space rather than the last entry.
    return read === TIME_ENTRY_BYTES && timestamp > 0 ? storedTimestamp(timestamp) : null
  } finally {
    file.close()
  }
}
