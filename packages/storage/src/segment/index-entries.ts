/**
 * Owns the memory of an index: contiguous fixed-size entries, and the number of entries that have been flushed to the
 * file. offset-index.ts and time-index.ts define the meaning of an entry.
 *
 * An unloaded index holds only its entry count in memory. Entries that are added later stay in memory, and `restore`
 * loads the earlier entries from the file. An index can be rebuilt from its segment, so no append waits for the index
 * to be written.
 */
import { allocateOffHeap, assert } from '@ottla/base'
import type { DiskFile } from '@ottla/base/disk'

/** The largest offset relative to a segment's base offset that fits into the 4 bytes of an index entry. */
export const RELATIVE_OFFSET_MAX = 0x7fff_ffff
const EMPTY = Buffer.alloc(0)
const FIRST_CAPACITY_ENTRIES = 64

/** Opens the file of an index. */
export interface IndexFiles<File extends DiskFile> {
  open(path: string, options: { create: boolean }): File
}

/** The operations that an index's owner may perform on its entries. None of these operations modifies an entry. */
export type StoredEntries = Pick<IndexEntries, 'memoryBytes' | 'unflushedBytes' | 'thinned' | 'unload' | 'flush'>

export class IndexEntries {
  readonly entryBytes: number
  #buffer: Buffer
  #count: number
  /** The number of entries in the file. */
  #flushed: number
  /** The number of leading entries that are only in the file, not in memory. */
  #heldFrom = 0
  /** Whether the file is fsynced and contains exactly the flushed entries. */
  #isFileSynced = false

  /** Uses the first `count` entries of `bytes`, which are already in the file. */
  constructor(entryBytes: number, bytes: Buffer = EMPTY, count = 0) {
    assert(count * entryBytes <= bytes.length, 'The buffer must contain all entries')
    this.entryBytes = entryBytes
    this.#buffer = bytes
    this.#count = count
    this.#flushed = count
  }

  /**
   * Creates an unloaded index whose `count` entries are only in the file. See `#isFileSynced` for the meaning of
   * `isFileSynced`.
   */
  static unloaded(entryBytes: number, { count, isFileSynced }: { count: number; isFileSynced: boolean }): IndexEntries {
    const entries = new IndexEntries(entryBytes)
    entries.#count = count
    entries.#flushed = count
    entries.#heldFrom = count
    entries.#isFileSynced = isFileSynced
    return entries
  }

  get buffer(): Buffer {
    return this.#buffer
  }
  get count(): number {
    return this.#count
  }
  get heldFrom(): number {
    return this.#heldFrom
  }
  get memoryBytes(): number {
    return this.#buffer.length
  }
  get unflushedBytes(): number {
    return (this.#count - this.#flushed) * this.entryBytes
  }

  /**
   * Returns an evenly spaced sample of up to about `countMax` entries, including the last. All entries must be in
   * memory.
   */
  thinned(countMax: number): Buffer {
    assert(this.#heldFrom === 0, 'All index entries must be in memory')
    const step = Math.max(1, Math.ceil(this.#count / countMax))
    const sampled = allocateOffHeap(Math.ceil(this.#count / step) * this.entryBytes)
    // Iterate backwards from the last entry.
    for (let index = this.#count - 1, to = sampled.length; index >= 0; index -= step) {
      to -= this.entryBytes
      this.#buffer.copy(sampled, to, this.at(index), this.at(index) + this.entryBytes)
    }
    return sampled
  }

  /** The position of an entry in the buffer. */
  at(index: number): number {
    assert(index >= this.#heldFrom && index < this.#count, 'The index entry must be in memory')
    return (index - this.#heldFrom) * this.entryBytes
  }

  /** Adds an entry. Returns the position in the buffer at which the caller writes it. */
  add(): number {
    const at = (this.#count - this.#heldFrom) * this.entryBytes
    if (at + this.entryBytes > this.#buffer.length) this.#grow(at)
    this.#count++
    return at
  }

  truncate(count: number): void {
    assert(this.#heldFrom === 0, 'An index must be loaded before it is truncated')
    assert(count <= this.#count, 'Truncation must not increase the number of entries')
    this.#count = count
    this.#flushed = Math.min(this.#flushed, count)
    this.#isFileSynced = false
  }

  /** Frees the memory of all entries, which must be in the file. */
  unload(): void {
    assert(this.#flushed === this.#count, 'An index must be flushed before it is unloaded')
    this.#heldFrom = this.#count
    this.#buffer = EMPTY
  }

  /** Loads the entries that are only in the file. `bytes` is the content of the file. */
  restore(bytes: Buffer): void {
    const fileBytes = this.#heldFrom * this.entryBytes
    assert(bytes.length >= fileBytes, 'The index file must contain the entries that are not in memory')
    const held = this.#buffer.subarray(0, (this.#count - this.#heldFrom) * this.entryBytes)
    this.#buffer =
      held.length === 0 ? bytes.subarray(0, fileBytes) : Buffer.concat([bytes.subarray(0, fileBytes), held])
    this.#heldFrom = 0
  }

  /**
   * Writes the unflushed entries, and returns the file for the caller to fsync and close. Returns null if there is
   * nothing to write.
   */
  flush<File extends DiskFile>(files: IndexFiles<File>, path: string): File | null {
    if (this.#isFileSynced && this.#flushed === this.#count) return null
    this.#isFileSynced = false
    const file = files.open(path, { create: true })
    try {
      this.#writeUnflushed(file)
    } catch (error) {
      file.close()
      throw error
    }
    this.#flushed = this.#count
    return file
  }

  #writeUnflushed(file: DiskFile): void {
    const from = this.#flushed * this.entryBytes
    const to = this.#count * this.entryBytes
    const before = this.#heldFrom * this.entryBytes
    if (to > from) file.write(this.#buffer.subarray(from - before, to - before), from)
    // A truncation costs more than the write, even if it changes nothing.
    if (file.size() !== to) file.truncate(to)
  }

  #grow(usedBytes: number): void {
    const larger = Buffer.allocUnsafeSlow(Math.max(this.#buffer.length * 2, FIRST_CAPACITY_ENTRIES * this.entryBytes))
    this.#buffer.copy(larger, 0, 0, usedBytes)
    this.#buffer = larger
  }
}

/** Whether all bytes starting at `from` are zero, as in the unused part of a preallocated index. */
export function isZeroFrom(bytes: Buffer, from: number): boolean {
  for (let i = from; i < bytes.length; i++) if (bytes[i] !== 0) return false
  return true
}
