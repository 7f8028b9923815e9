/**
 * Checks one segment and its indexes against each other, without modifying them. Reads the segment once, in chunks of
 * bounded size. Only the indexes are held completely in memory.
 */
import type { Disk, DiskFile } from '@ottla/base/disk'
import {
  BATCH_OVERHEAD,
  batchBaseOffset,
  batchLastOffset,
  batchLastOffsetDelta,
  batchMaxTimestamp,
  batchSize,
  checkCrc,
  readTimestamp,
  recordsOf,
} from '@ottla/protocol/records'
import { LOG_SUFFIX, OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX } from '../files/file-names.ts'
import { CorruptLogError } from '../log-errors.ts'
import { scanBatches } from '../segment/batch-scan.ts'
import { findBatch } from '../segment/batch-search.ts'
import { describeReference } from '../segment/diskless-reference.ts'
import { type ChecksumCheck, checkOf, describeCorruptRange } from '../segment/header-checksums.ts'
import { OFFSET_ENTRY_BYTES } from '../segment/offset-index.ts'
import { TIME_ENTRY_BYTES } from '../segment/time-index.ts'
import { parseAbortedTransactions, TRANSACTION_ENTRY_BYTES } from '../segment/transaction-index.ts'

export interface Finding {
  readonly file: string
  /** Null if the problem concerns the whole file. */
  readonly position: number | null
  readonly problem: string
  /** The consequence of the problem, and how the broker handles it at startup. */
  readonly meaning: string
  /** The severity `note` marks a finding that is unusual but not necessarily an error. */
  readonly severity: 'damage' | 'rebuilt' | 'note'
}

export interface VerifiedSegment {
  readonly endOffset: number
  readonly batches: number
  readonly bytes: number
}

const REBUILT = 'the broker detects this, and rebuilds the index from the segment at startup or on the next read'
const TRANSACTIONS =
  'the broker does not rebuild this file at startup; compaction of the log fails while it is unreadable'
const LOST = 'these bytes are unreadable; the batches before and after them are readable'

export interface VerifyOptions {
  readonly disk: Disk
  /** Whether to also decompress and read every record. */
  readonly deep: boolean
  readonly report: (finding: Finding) => void
}

export async function verifySegment(
  path: string,
  baseOffset: number,
  options: VerifyOptions,
): Promise<VerifiedSegment> {
  const file = options.disk.open(path, { readOnly: true })
  try {
    return await new SegmentCheck(file, baseOffset, options).run()
  } finally {
    file.close()
  }
}

class SegmentCheck {
  readonly #file: DiskFile
  readonly #baseOffset: number
  readonly #options: VerifyOptions
  readonly #offsets: IndexWalk
  readonly #times: IndexWalk
  readonly #headers: ChecksumCheck
  #endOffset: number
  #batches = 0

  constructor(file: DiskFile, baseOffset: number, options: VerifyOptions) {
    this.#file = file
    this.#baseOffset = baseOffset
    this.#options = options
    this.#endOffset = baseOffset
    const hasBatches = file.size() > 0
    const index = (suffix: string, entryBytes: number) =>
      new IndexWalk(file.path.slice(0, -LOG_SUFFIX.length) + suffix, { entryBytes, hasBatches }, options)
    this.#headers = checkOf(options.disk, file.path)
    this.#offsets = index(OFFSET_INDEX_SUFFIX, OFFSET_ENTRY_BYTES)
    this.#times = index(TIME_INDEX_SUFFIX, TIME_ENTRY_BYTES)
  }

  async run(): Promise<VerifiedSegment> {
    const bytes = this.#file.size()
    let position = 0
    while (position < bytes) {
      const range = { from: position, to: bytes, depth: 'whole' } as const
      const stopped = await scanBatches(this.#file, range, (buffer, at, here) => this.#visit(buffer, at, here))
      if (stopped >= bytes) break
      const next = await findBatch(this.#file, { from: stopped + 1, to: bytes }, this.#baseOffset)
      this.#reportHole(stopped, next ?? bytes, next !== null)
      position = next ?? bytes
    }
    this.#offsets.finish()
    this.#times.finish()
    this.#checkTransactions()
    return { endOffset: this.#endOffset, batches: this.#batches, bytes }
  }

  #visit(buffer: Buffer, at: number, position: number): boolean {
    const isPlausible = batchLastOffsetDelta(buffer, at) >= 0 && batchBaseOffset(buffer, at) >= this.#endOffset
    if (!isPlausible) return false
    if (!checkCrc(buffer, at)) {
      this.#damage(position, `the batch at offset ${batchBaseOffset(buffer, at)} has an invalid checksum`)
    } else if (this.#options.deep && describeReference(buffer, at) === null) this.#readRecords(buffer, at, position)
    const corrupt = this.#headers.add(buffer, at, position)
    if (corrupt !== null) this.#damage(corrupt.from, describeCorruptRange(corrupt))
    this.#checkIndexes(buffer, at, position)
    this.#endOffset = batchLastOffset(buffer, at) + 1
    this.#batches++
    return true
  }

  #readRecords(buffer: Buffer, at: number, position: number): void {
    try {
      for (const record of recordsOf(buffer.subarray(at, at + batchSize(buffer, at)))) void record
    } catch (error) {
      this.#damage(position, `the records of the batch cannot be read: ${(error as Error).message}`)
    }
  }

  #checkIndexes(buffer: Buffer, at: number, position: number): void {
    const last = batchLastOffset(buffer, at) - this.#baseOffset
    const first = batchBaseOffset(buffer, at) - this.#baseOffset
    for (let entry = this.#offsets.current(); entry !== null; entry = this.#offsets.next()) {
      const indexed = entry.readInt32BE(4)
      if (indexed > position) break
      // Older versions of Kafka write one entry, with the last offset, for several batches that were appended together.
      if (indexed < position) this.#offsets.wrong(`an entry points to ${indexed}, where no batch begins`)
      else if (entry.readInt32BE(0) < first)
        this.#offsets.wrong(`an entry has the wrong offset for the batch at ${indexed}`)
    }
    for (let entry = this.#times.current(); entry !== null; entry = this.#times.next()) {
      const offset = entry.readInt32BE(8)
      if (offset > last) break
      const isRight = offset >= first && readTimestamp(entry, 0) === batchMaxTimestamp(buffer, at)
      if (!isRight) this.#times.wrong(`an entry has the wrong timestamp for offset ${offset + this.#baseOffset}`)
    }
  }

  #checkTransactions(): void {
    const { disk, report } = this.#options
    const path = this.#file.path.slice(0, -LOG_SUFFIX.length) + TRANSACTION_INDEX_SUFFIX
    if (!disk.exists(path)) return
    const problem = transactionsProblem(disk.readFile(path), path, { from: this.#baseOffset, to: this.#endOffset })
    if (problem !== null) report({ file: path, position: null, problem, meaning: TRANSACTIONS, severity: 'note' })
  }

  #reportHole(from: number, to: number, isFollowed: boolean): void {
    const bytes = to - from
    const what = `${bytes} bytes are not a valid continuation of the log`
    if (isFollowed) return this.#damage(from, `${what}; the next valid batch begins at ${to}`)
    const meaning = `a torn write, or corruption if the bytes were fsynced; recovery truncates them if they are after the recovery point${bytes < BATCH_OVERHEAD ? '' : ', and preserves any data that may have been acknowledged'}`
    this.#options.report({ file: this.#file.path, position: from, problem: what, meaning, severity: 'damage' })
  }

  #damage(position: number, problem: string): void {
    this.#options.report({ file: this.#file.path, position, problem, meaning: LOST, severity: 'damage' })
  }
}

/**
 * Validates a `.txnindex` whose markers must lie between the given offsets. Returns the problem, or null if the index
 * is valid.
 */
function transactionsProblem(bytes: Buffer, path: string, offsets: { from: number; to: number }): string | null {
  try {
    const strange = parseAbortedTransactions(bytes, path).find(
      ({ firstOffset, lastOffset }) =>
        firstOffset > lastOffset || lastOffset < offsets.from || lastOffset >= offsets.to,
    )
    if (strange !== undefined)
      return `an entry refers to an abort marker at offset ${strange.lastOffset}, outside the segment`
    return bytes.length % TRANSACTION_ENTRY_BYTES === 0 ? null : 'the last entry is truncated'
  } catch (error) {
    if (error instanceof CorruptLogError) return error.message
    throw error
  }
}

/** Iterates over the entries of an index in parallel with the segment's batches. */
class IndexWalk {
  readonly #path: string
  readonly #entryBytes: number
  readonly #options: VerifyOptions
  readonly #bytes: Buffer
  #at = 0

  /** A missing index is reported only if the segment has batches, because an empty segment has no index yet. */
  constructor(
    path: string,
    { entryBytes, hasBatches }: { entryBytes: number; hasBatches: boolean },
    options: VerifyOptions,
  ) {
    this.#path = path
    this.#entryBytes = entryBytes
    this.#options = options
    const exists = options.disk.exists(path)
    this.#bytes = exists ? options.disk.readFile(path) : Buffer.alloc(0)
    if (!exists && hasBatches) this.#report(null, 'the index is missing')
    else if (this.#bytes.length % entryBytes !== 0) this.#report(this.#bytes.length, 'the last entry is truncated')
  }

  /** Returns the current entry, or null after the last entry. Zeros are preallocated space, not entries. */
  current(): Buffer | null {
    const entry = this.#bytes.subarray(this.#at, this.#at + this.#entryBytes)
    return entry.length < this.#entryBytes || entry.every((byte) => byte === 0) ? null : entry
  }

  next(): Buffer | null {
    this.#at += this.#entryBytes
    return this.current()
  }

  wrong(problem: string): void {
    this.#report(this.#at, problem)
  }

  finish(): void {
    if (this.current() !== null) this.#report(this.#at, 'an entry points past the last batch')
  }

  #report(position: number | null, problem: string): void {
    this.#options.report({ file: this.#path, position, problem, meaning: REBUILT, severity: 'rebuilt' })
  }
}
