import { firstIndex } from '@ottla/base'
import type { DiskFile } from '@ottla/base/disk'
import { readInt64 } from '@ottla/protocol/records'
import {
  CHECKSUMS_SUFFIX,
  fileName,
  fileNamesIn,
  segmentOffsetsIn,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { flagAsIndexed, isFlaggedAsIndexed } from './header-checksums.ts'
import type { LogFiles } from './log-files.ts'
import {
  type AbortedTransaction,
  BLOCK_ENTRIES,
  formatAbortedTransactions,
  LAST_OFFSET_AT,
  TRANSACTION_ENTRY_BYTES,
  TransactionIndexReader,
  UNDECIDED,
} from './transaction-index.ts'

interface IndexedSegment {
  readonly baseOffset: number
  /** The path of the segment's file with this suffix. */
  path(suffix: string): string
}

/** A range of offsets, excluding `to`. */
export interface ReadRange {
  readonly from: number
  readonly to: number
}

export interface ScannedAborts {
  /** The offset at which the scan began. */
  readonly from: number
  readonly aborted: readonly AbortedTransaction[]
}

/** The maximum number of entries in memory. */
const RECENT_MAX = 500

/**
 * The transaction indexes of one log's segments, which list the aborted transactions. Only the newest entries are in
 * memory, because a producer that keeps aborting and retrying creates millions of them. A log without aborted
 * transactions has no such files.
 *
 * An index that is lost is never taken for an empty one: its use fails, until recovery has rebuilt it.
 */
export class TransactionIndexes {
  readonly #logFiles: LogFiles
  /** All entries whose marker is at or after `#recentFrom`, in marker order. */
  #recent: AbortedTransaction[] = []
  #recentFrom = Number.POSITIVE_INFINITY
  #additions = 0
  /**
   * The base offsets of the segments that should have a transaction index, in ascending order. Null until the directory
   * is read.
   */
  #bases: number[] | null = null

  constructor(logFiles: LogFiles) {
    this.#logFiles = logFiles
  }

  /**
   * The aborted transactions that have records in the range, or null if a file must be read to determine them.
   * `baseOffset` identifies the segment that contains the start of the range. Throws DiskError.
   */
  findAtOnce(baseOffset: number, range: ReadRange): AbortedTransaction[] | null {
    // Most segments have no transaction index, and a log may have thousands of segments, so avoid checking each one.
    if ((this.#listed().at(-1) ?? -1) < baseOffset) return []
    if (range.from < this.#recentFrom) return null
    const found: AbortedTransaction[] = []
    collect(this.#recent.slice(this.#indexIn(range.from)), range, found)
    return found
  }

  /**
   * Like `findAtOnce`, but reads the files. `segmentAt` returns the segment that begins at an offset, or undefined if
   * it is gone. The result is invalid if the log is truncated or compacted meanwhile. Rejects with DiskError and
   * CorruptLogError.
   */
  async find(
    baseOffset: number,
    range: ReadRange,
    segmentAt: (baseOffset: number) => IndexedSegment | undefined,
  ): Promise<AbortedTransaction[]> {
    const additions = this.#additions
    const found: AbortedTransaction[] = []
    const scanned: AbortedTransaction[] = []
    const bases = this.#listed()
    for (let index = countBefore(bases, (base) => base < baseOffset); index < bases.length; index++) {
      const segment = segmentAt(bases[index]!)
      if (segment !== undefined && (await this.#findIn(segment, range, { found, scanned }))) return found
    }
    // All entries after `from` have been read. Cache them, so that the next reads of a consumer at the log end need no
    // file access.
    if (bases === this.#bases && additions === this.#additions && scanned.length < RECENT_MAX) {
      this.#recent = scanned
      this.#recentFrom = range.from
    }
    return found
  }

  /**
   * Returns true if no later segment can contain an aborted transaction that overlaps the range. `scanned` receives the
   * first entries that are read.
   */
  async #findIn(
    segment: IndexedSegment,
    range: ReadRange,
    { found, scanned }: { readonly found: AbortedTransaction[]; readonly scanned: AbortedTransaction[] },
  ): Promise<boolean> {
    const file = this.#logFiles.open(segment.path(TRANSACTION_INDEX_SUFFIX), { readOnly: true })
    try {
      const reader = new TransactionIndexReader(file)
      for (let index = await reader.countBelow(range.from); index < reader.count; index += BLOCK_ENTRIES) {
        const entries = await reader.read(index)
        if (scanned.length < RECENT_MAX) scanned.push(...entries)
        if (collect(entries, range, found)) return true
      }
      return false
    } finally {
      file.close()
    }
  }

  /** Appends an entry to the segment's file; the caller syncs the file and closes it. Throws DiskError. */
  add(segment: IndexedSegment, aborted: AbortedTransaction): DiskFile {
    const bases = this.#listed()
    const at = countBefore(bases, (base) => base < segment.baseOffset)
    const isNew = bases[at] !== segment.baseOffset
    const file = this.#logFiles.open(segment.path(TRANSACTION_INDEX_SUFFIX), { create: isNew })
    try {
      const end = new TransactionIndexReader(file).count * TRANSACTION_ENTRY_BYTES
      file.write(formatAbortedTransactions([aborted]), end)
    } catch (error) {
      file.close()
      throw error
    }
    // An undecided entry may share its last offset with the one before it.
    if (aborted.lastStableOffset === UNDECIDED) this.#forgetRecent()
    else this.#remember(aborted)
    if (isNew) {
      bases.splice(at, 0, segment.baseOffset)
      flagAsIndexed(this.#logFiles, segment.path(CHECKSUMS_SUFFIX))
    }
    return file
  }

  /** Whether a segment is known to have an index. Does not read the directory. */
  get areAnyKnown(): boolean {
    return (this.#bases?.length ?? 0) > 0
  }

  /** The path of the segment's index if that file is lost, and otherwise null. Throws DiskError. */
  lostPathOf(segment: IndexedSegment): string | null {
    const bases = this.#listed()
    if (bases[countBefore(bases, (base) => base < segment.baseOffset)] !== segment.baseOffset) return null
    const path = segment.path(TRANSACTION_INDEX_SUFFIX)
    return this.#logFiles.disk.exists(path) ? null : path
  }

  #remember(aborted: AbortedTransaction): void {
    this.#additions++
    this.#recentFrom = Math.min(this.#recentFrom, aborted.lastOffset)
    this.#recent.push(aborted)
    if (this.#recent.length <= 2 * RECENT_MAX) return
    this.#recent = this.#recent.slice(-RECENT_MAX)
    this.#recentFrom = this.#recent[0]!.lastOffset
  }

  /** Called when `segment` has replaced the consecutive segments in `others`. Throws DiskError. */
  replaced(others: readonly IndexedSegment[], segment: IndexedSegment): void {
    // Update the cached list, because a directory listing would miss the new index file while it has a temporary name.
    const bases = this.#listed()
    const first = countBefore(bases, (base) => base < others[0]!.baseOffset)
    const end = countBefore(bases, (base) => base <= others.at(-1)!.baseOffset)
    // The swap removes an empty index.
    const isIndexed = (this.#logFiles.disk.stat(segment.path(TRANSACTION_INDEX_SUFFIX))?.size ?? 0) > 0
    bases.splice(first, end - first, ...(isIndexed ? [segment.baseOffset] : []))
    this.#forgetRecent()
  }

  /** Drops the cached state, because the files have changed. */
  forget(): void {
    this.#bases = null
    this.#forgetRecent()
  }

  #forgetRecent(): void {
    this.#additions++
    this.#recent = []
    this.#recentFrom = Number.POSITIVE_INFINITY
  }

  #indexIn(from: number): number {
    return countBefore(this.#recent, ({ lastOffset }) => lastOffset < from)
  }

  #listed(): number[] {
    this.#bases ??= this.#list()
    return this.#bases
  }

  /** Also flags the indexes that an earlier release or a recovery has written. */
  #list(): number[] {
    const { disk, directory } = this.#logFiles
    const names = fileNamesIn(disk, directory)
    // Each segment of an imported log has an empty index, and a fetch must not open them all.
    const isEmpty = (base: number) => disk.stat(`${directory}/${fileName(base, TRANSACTION_INDEX_SUFFIX)}`)?.size === 0
    const bases = new Set(segmentOffsetsIn(names, TRANSACTION_INDEX_SUFFIX).filter((base) => !isEmpty(base)))
    for (const base of segmentOffsetsIn(names, CHECKSUMS_SUFFIX)) {
      const path = `${directory}/${fileName(base, CHECKSUMS_SUFFIX)}`
      if (isFlaggedAsIndexed(disk, path)) bases.add(base)
      else if (bases.has(base)) flagAsIndexed(this.#logFiles, path)
    }
    return [...bases].sort((left, right) => left - right)
  }
}

/**
 * Collects the entries that have records in the range. Returns true if no transaction that is aborted later can have
 * records in the range.
 */
export function collect(
  entries: readonly AbortedTransaction[],
  { to }: Pick<ReadRange, 'to'>,
  found: AbortedTransaction[],
): boolean {
  for (const entry of entries) {
    if (entry.firstOffset < to) found.push(entry)
    if (entry.lastStableOffset >= to) return true
  }
  return false
}

/** The number of leading items in the sorted array for which `isBefore` is true. */
function countBefore<Item>(items: readonly Item[], isBefore: (item: Item) => boolean): number {
  return firstIndex((index) => !isBefore(items[index]!), { to: items.length })
}

/**
 * Rewrites a segment's transaction index after the segment's batches were scanned from `from` on, so that the index
 * lists the transactions that these batches abort. The entries of earlier batches are retained, because they were
 * already durable. Returns the file for the caller to fsync and close, or null if the segment needs no index. Rejects
 * with DiskError.
 *
 * The entries are rewritten even if the file has them: a process that was killed, or whose fsync failed, may have left
 * them only in the page cache.
 */
export async function restoreTransactionIndex(
  logFiles: LogFiles,
  path: string,
  read: ScannedAborts & { readonly baseOffset: number },
): Promise<DiskFile | null> {
  const { aborted } = read
  if (aborted.length === 0 && !logFiles.disk.exists(path)) return null
  const file = logFiles.open(path, { create: true })
  try {
    const retainedBytes = await bytesBefore(file, read)
    // Overwrite before truncating, so that the entries need no new space. The disk may be full.
    const entries = formatAbortedTransactions(aborted)
    if (entries.length > 0) file.write(entries, retainedBytes)
    file.truncate(retainedBytes + entries.length)
    return file
  } catch (error) {
    file.close()
    throw error
  }
}

/** The size of the entries whose marker is before `from`. A crash may leave zeros after them, which are not entries. */
async function bytesBefore(
  file: DiskFile,
  { baseOffset, from }: { readonly baseOffset: number; readonly from: number },
): Promise<number> {
  const block = Buffer.alloc(BLOCK_ENTRIES * TRANSACTION_ENTRY_BYTES)
  // Start at 1 or above to exclude zero-filled entries, because an abort marker is never at offset 0.
  let nextOffset = Math.max(baseOffset, 1)
  for (let start = 0; ; start += block.length) {
    const bytes = await file.read(block, start)
    for (let at = 0; at + TRANSACTION_ENTRY_BYTES <= bytes; at += TRANSACTION_ENTRY_BYTES) {
      const lastOffset = readInt64(block, at + LAST_OFFSET_AT)
      if (lastOffset < nextOffset || lastOffset >= from) return start + at
      nextOffset = lastOffset + 1
    }
    if (bytes < block.length) return start + bytes - (bytes % TRANSACTION_ENTRY_BYTES)
  }
}
