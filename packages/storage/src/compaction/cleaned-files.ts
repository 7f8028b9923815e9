/**
 * Owns the files that a compaction writes: one segment with its indexes, whose names end with `.cleaned`. They are
 * complete and durable once `finish` has returned, and must not be used earlier.
 */
import { assert } from '@ottla/base'
import type { BlockingDisk, BlockingDiskFile } from '@ottla/base/disk'
import type { JobStep } from '@ottla/base/threads'
import {
  CHECKSUMS_SUFFIX,
  CLEANED_SUFFIX,
  fileName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { SEGMENT_SUFFIXES } from '../segment/deleted-names.ts'
import { ChecksumBuilder, formatChecksums, INDEXED_FLAG } from '../segment/header-checksums.ts'
import { indexedBatch, SegmentIndexes } from '../segment/segment-indexes.ts'
import { type AbortedTransaction, formatAbortedTransactions } from '../segment/transaction-index.ts'

/** The file is fsynced in small steps, because the producers' fsyncs wait for whatever the disk is writing. */
const UNSYNCED_BYTES_MAX = 1024 * 1024
/** The largest position that an index can hold. */
const POSITION_MAX = 0x7fff_ffff

export interface CleanedFilesOptions {
  readonly disk: BlockingDisk
  readonly directory: string
  readonly baseOffset: number
  readonly indexIntervalBytes: number
  /** The size of the write buffer. */
  readonly writeBytes: number
  /**
   * Whether any source segment has a transaction index. If so, a new index replaces the old one, even if the new index
   * is empty.
   */
  readonly hasTransactionIndex: boolean
  /**
   * The modification time of the last source segment. The new segment inherits it, as in Kafka, because retention may
   * depend on it.
   */
  readonly modifiedMs: number | undefined
}

export class CleanedFiles {
  readonly #options: CleanedFilesOptions
  readonly #file: BlockingDiskFile
  readonly #indexes: SegmentIndexes
  readonly #checksums = new ChecksumBuilder()
  readonly #aborted: AbortedTransaction[] = []
  readonly #buffer: Buffer
  #buffered = 0
  #written = 0
  #unsynced = 0

  constructor(options: CleanedFilesOptions) {
    this.#options = options
    this.#indexes = SegmentIndexes.empty(options.baseOffset)
    this.#buffer = Buffer.allocUnsafeSlow(options.writeBytes)
    this.#file = options.disk.open(this.#path(LOG_SUFFIX), { create: true })
    this.#file.truncate(0)
  }

  get bytes(): number {
    return this.#written + this.#buffered
  }

  append(batch: Buffer): void {
    const position = this.bytes
    assert(position + batch.length <= POSITION_MAX, 'A position in a cleaned segment must fit into an index entry')
    this.#indexes.add(indexedBatch(batch, 0), position, this.#options.indexIntervalBytes)
    this.#checksums.add(batch, 0, position)
    if (this.#buffered + batch.length > this.#buffer.length) this.#flush()
    if (batch.length > this.#buffer.length) {
      this.#write(batch)
      return
    }
    batch.copy(this.#buffer, this.#buffered)
    this.#buffered += batch.length
  }

  addAborted(transaction: AbortedTransaction): void {
    this.#aborted.push(transaction)
  }

  /** Fsyncs the file if enough has been written since the last fsync. Returns whether it did. */
  syncIfDue(): boolean {
    if (this.#unsynced < UNSYNCED_BYTES_MAX) return false
    this.#file.syncNow()
    this.#unsynced = 0
    return true
  }

  /** Fsyncs and closes all files, yielding between the steps. */
  *finish(): Generator<JobStep<never>> {
    const { disk, directory, hasTransactionIndex, modifiedMs } = this.#options
    this.#flush()
    if (modifiedMs !== undefined) disk.setModified(this.#file.path, modifiedMs)
    this.#file.syncNow()
    this.#file.close()
    yield { cost: 0 }
    this.#indexes.seal()
    const paths = { offset: this.#path(OFFSET_INDEX_SUFFIX), time: this.#path(TIME_INDEX_SUFFIX) }
    syncAndClose(this.#indexes.flush(disk, paths))
    if (hasTransactionIndex) this.#writeWhole(TRANSACTION_INDEX_SUFFIX, formatAbortedTransactions(this.#aborted))
    const flag = this.#aborted.length > 0 ? [INDEXED_FLAG] : []
    this.#writeWhole(CHECKSUMS_SUFFIX, Buffer.concat([formatChecksums(this.#checksums.ranges), ...flag]))
    // Without this fsync, a crash could undo some of the later renames, and leave an index without its segment.
    disk.syncDirectory(directory)
    yield { cost: 0 }
  }

  /** Closes and removes the files. */
  abandon(): void {
    this.#file.close()
    const { disk } = this.#options
    for (const suffix of SEGMENT_SUFFIXES) {
      if (disk.exists(this.#path(suffix))) disk.remove(this.#path(suffix))
    }
  }

  #writeWhole(suffix: string, bytes: Buffer): void {
    const file = this.#options.disk.open(this.#path(suffix), { create: true })
    try {
      file.truncate(0)
      if (bytes.length > 0) file.write(bytes, 0)
      file.syncNow()
    } finally {
      file.close()
    }
  }

  #flush(): void {
    if (this.#buffered === 0) return
    const bytes = this.#buffer.subarray(0, this.#buffered)
    this.#buffered = 0
    this.#write(bytes)
  }

  #write(bytes: Buffer): void {
    this.#file.write(bytes, this.#written)
    this.#written += bytes.length
    this.#unsynced += bytes.length
  }

  #path(suffix: string): string {
    const { directory, baseOffset } = this.#options
    return `${directory}/${fileName(baseOffset, suffix)}${CLEANED_SUFFIX}`
  }
}

function syncAndClose(files: readonly BlockingDiskFile[]): void {
  try {
    for (const file of files) file.syncNow()
  } finally {
    for (const file of files) file.close()
  }
}
