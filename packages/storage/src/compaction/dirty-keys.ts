/**
 * Decides which records of the dirty section enter the offset map, and so supersede the earlier records of their keys.
 */
import {
  batchAttributes,
  batchBaseOffset,
  batchRecordCount,
  isControl,
  RecordCursor,
  RecordFormatError,
  Scratch,
} from '@ottla/protocol/records'
import type { CleanedTransactions } from './cleaned-transactions.ts'
import type { OffsetMap } from './offset-map.ts'
import { recordsOf } from './retained-batch.ts'

/** Whether the batch's keys belong in the offset map. Keys from markers and aborted transactions are excluded. */
export function belongsInOffsetMap(batch: Buffer, transactions: CleanedTransactions): boolean {
  if (!isControl(batchAttributes(batch, 0))) return !transactions.onBatchRead(batch)
  transactions.onControlBatchRead(batch)
  return false
}

/** Puts the keys of the dirty section into the offset map, and tracks the last mapped offset. */
export class DirtyKeys {
  readonly #map: OffsetMap
  readonly #options: { readonly firstOffset: number; readonly decompressedBytesMax: number }
  readonly #scratch = new Scratch()
  /** All keys up to this offset are in the map. */
  lastMappedOffset: number

  constructor(map: OffsetMap, options: { readonly firstOffset: number; readonly decompressedBytesMax: number }) {
    this.#map = map
    this.#options = options
    this.lastMappedOffset = options.firstOffset - 1
  }

  /**
   * Adds the batch's keys to the offset map. Returns false if the map filled up at the record after `lastMappedOffset`.
   */
  add(batch: Buffer): boolean {
    const { firstOffset, decompressedBytesMax } = this.#options
    const section = recordsOf(batch, decompressedBytesMax, this.#scratch)
    if (section === null) return true
    const cursor = new RecordCursor(section, 0, section.length)
    const baseOffset = batchBaseOffset(batch, 0)
    // All records before this batch are in the offset map.
    this.lastMappedOffset = Math.max(this.lastMappedOffset, baseOffset - 1)
    for (let index = 0; index < batchRecordCount(batch, 0); index++) {
      if (!cursor.next()) throw RecordFormatError.at(index, cursor.fault ?? 'records-missing')
      const offset = baseOffset + cursor.offsetDelta
      const key = cursor.key()
      if (key !== null && offset >= firstOffset && !this.#map.put(key, offset)) return false
      this.lastMappedOffset = Math.max(this.lastMappedOffset, offset)
    }
    return true
  }
}
