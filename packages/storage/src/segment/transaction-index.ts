/**
 * The transaction index, `<base offset>.txnindex`. It lists the aborted transactions whose abort marker lies in the
 * segment.
 *
 * | offset | bytes | field                                                              |
 * | ------ | ----- | ------------------------------------------------------------------ |
 * | 0      | 2     | version = 0                                                        |
 * | 2      | 8     | producerId                                                         |
 * | 10     | 8     | firstOffset: of the transaction                                    |
 * | 18     | 8     | lastOffset: of the abort marker                                    |
 * | 26     | 8     | lastStableOffset: as of the marker                                 |
 *
 * Big-endian, entries back to back, in the order of the markers. A segment without entries needs no file.
 *
 * A transaction whose marker is in a missing segment is *undecided*. Its entry follows the others of the segment before
 * the gap, with that segment's last offset, and a lastStableOffset of −1. It hides the records until the marker returns.
 *
 * Crash rule: an incomplete entry at the end is ignored. When a segment is truncated, the entries of the removed
 * markers are removed too.
 */
import type { DiskFile } from '@ottla/base/disk'
import { readInt64, writeInt64 } from '@ottla/protocol/records'
import { CorruptLogError } from '../log-errors.ts'
import type { LogFiles } from './log-files.ts'

/** A transaction whose records are hidden from `read_committed` consumers. */
export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
  /** The offset of the abort marker. */
  readonly lastOffset: number
  /** The last stable offset at the time of the marker. No transaction that is aborted later has records below it. */
  readonly lastStableOffset: number
}

export const UNDECIDED = -1
const VERSION = 0
export const LAST_OFFSET_AT = 18
export const TRANSACTION_ENTRY_BYTES = 34

/** Parses a transaction index. Throws a CorruptLogError that mentions `path` if an entry has an unknown version. */
export function parseAbortedTransactions(bytes: Buffer, path: string): AbortedTransaction[] {
  const entries: AbortedTransaction[] = []
  for (let at = 0; at + TRANSACTION_ENTRY_BYTES <= bytes.length; at += TRANSACTION_ENTRY_BYTES) {
    const version = bytes.readInt16BE(at)
    if (version !== VERSION) throw new CorruptLogError(`Cannot read "${path}" at ${at}: its version is ${version}`)
    entries.push({
      producerId: readInt64(bytes, at + 2),
      firstOffset: readInt64(bytes, at + 10),
      lastOffset: readInt64(bytes, at + 18),
      lastStableOffset: readInt64(bytes, at + 26),
    })
  }
  return entries
}

/** How many entries are in memory at a time: 34 KB of the file. */
export const BLOCK_ENTRIES = 1000

/**
 * Reads an open transaction index in the thread pool, one block at a time, because a segment may have millions of
 * entries.
 */
export class TransactionIndexReader {
  readonly #file: Pick<DiskFile, 'path' | 'read'>
  readonly count: number

  /** The caller closes the file. */
  constructor(file: Pick<DiskFile, 'path' | 'read' | 'size'>) {
    this.#file = file
    this.count = Math.floor(file.size() / TRANSACTION_ENTRY_BYTES)
  }

  /**
   * Reads entries starting at this entry number. Returns no entries at the end of the file. Rejects with DiskError, and
   * with CorruptLogError for an unknown version.
   */
  async read(index: number, entriesMax = BLOCK_ENTRIES): Promise<AbortedTransaction[]> {
    const bytes = Buffer.alloc(Math.min(entriesMax, this.count - index) * TRANSACTION_ENTRY_BYTES)
    const found = await this.#file.read(bytes, index * TRANSACTION_ENTRY_BYTES)
    return parseAbortedTransactions(bytes.subarray(0, found), this.#file.path)
  }

  /** The number of entries whose marker is below `offset`. Rejects like `read`. */
  async countBelow(offset: number): Promise<number> {
    // Search the last block first, because most consumers read near the end of the log.
    let [low, high] = [Math.max(0, this.count - BLOCK_ENTRIES), this.count]
    if (low > 0 && !(await this.#isBelow(low, offset))) [low, high] = [0, low]
    while (high - low > BLOCK_ENTRIES) {
      const middle = (low + high) >>> 1
      if (await this.#isBelow(middle, offset)) low = middle + 1
      else high = middle
    }
    const block = await this.read(low, high - low)
    const below = block.findIndex(({ lastOffset }) => lastOffset >= offset)
    return low + (below < 0 ? block.length : below)
  }

  /** Subtracts from `count` the undecided entries at its end, if their segment's batches reach `offset`. */
  async countDecided(count: number, offset: number): Promise<number> {
    for (let left = count; left > 0; left--) {
      const [entry] = await this.read(left - 1, 1)
      if (entry?.lastStableOffset !== UNDECIDED || entry.lastOffset + 1 < offset) return left
    }
    return 0
  }

  async #isBelow(index: number, offset: number): Promise<boolean> {
    const [entry] = await this.read(index, 1)
    return entry !== undefined && entry.lastOffset < offset
  }
}

/**
 * Durably removes the entries whose marker is at or after the end of a segment that may have been truncated, and the
 * undecided ones, unless there is a gap before `nextSegmentOffset`. A file of an unknown version is left unchanged.
 * Rejects with DiskError.
 */
export async function truncateTransactionIndex(
  logFiles: LogFiles,
  path: string,
  { endOffset, nextSegmentOffset = 0 }: { readonly endOffset: number; readonly nextSegmentOffset?: number | undefined },
): Promise<void> {
  if (!logFiles.disk.exists(path)) return
  const file = logFiles.open(path)
  try {
    const reader = new TransactionIndexReader(file)
    const retainedCount = await reader.countDecided(await reader.countBelow(endOffset), nextSegmentOffset)
    if (retainedCount * TRANSACTION_ENTRY_BYTES === file.size()) return
    file.truncate(retainedCount * TRANSACTION_ENTRY_BYTES)
    await logFiles.syncs.sync(file)
  } catch (error) {
    if (!(error instanceof CorruptLogError)) throw error
  } finally {
    file.close()
  }
}

export function formatAbortedTransactions(entries: readonly AbortedTransaction[]): Buffer {
  const bytes = Buffer.alloc(entries.length * TRANSACTION_ENTRY_BYTES)
  for (const [index, entry] of entries.entries()) {
    const at = index * TRANSACTION_ENTRY_BYTES
    bytes.writeInt16BE(VERSION, at)
    writeInt64(bytes, entry.producerId, at + 2)
    writeInt64(bytes, entry.firstOffset, at + 10)
    writeInt64(bytes, entry.lastOffset, at + 18)
    writeInt64(bytes, entry.lastStableOffset, at + 26)
  }
  return bytes
}
