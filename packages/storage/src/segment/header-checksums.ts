/**
 * The header checksums of a segment, `<base offset>.checksums`. A batch's own CRC does not cover its base offset and
 * leader epoch, so corruption of these fields would look like a gap or a divergence. Apache Kafka ignores this file.
 *
 * | offset | bytes | field                                                                       |
 * | ------ | ----- | --------------------------------------------------------------------------- |
 * | 0      | 4     | from: the position of the first batch of a range in the segment             |
 * | 4      | 4     | to: the position after its last batch                                       |
 * | 8      | 4     | headers: the running CRC-32C of the first 21 bytes of each batch            |
 * | 12     | 4     | contents: the sum of the batches' own CRCs, modulo 2^32                     |
 * | 16     | 4     | the CRC-32C of the preceding 16 bytes                                       |
 *
 * Big-endian, entries back to back, in the order of their ranges. Batches outside all ranges are unchecked. One byte
 * after the entries says that the segment has a transaction index, which shows when that file is lost.
 *
 * Validity: an entry with a wrong CRC is ignored. So is an entry whose `contents` do not match: it describes other
 * batches, as after an operator has replaced the segment. A range is corrupt if its `contents` match and its `headers`
 * do not.
 *
 * Crash rule: an entry is written only after its batches are durable, and is durably removed before they are truncated.
 * It is never fsynced otherwise, because losing it only leaves its batches unchecked.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import { batchSize, crc32c, crc32cPlain } from '@ottla/protocol/records'
import { CHECKSUMS_SUFFIX, LOG_SUFFIX } from '../files/file-names.ts'
import type { Span } from './batch-search.ts'
import type { LogFiles } from './log-files.ts'

/**
 * A range ends with the batch that makes it this large. A range is verified as a whole, and recovery truncates it as a
 * whole.
 */
export const RANGE_BYTES = 256 * 1024

const ENTRY_BYTES = 20
const ENTRY_CRC_AT = 16
/** Earlier releases ignore it as a torn entry. */
export const INDEXED_FLAG = Buffer.of(1)
const BATCH_CRC_AT = 17
/** The base offset, length, leader epoch, magic byte and CRC of a batch. */
const COVERED_BYTES = 21

export interface ChecksumRange {
  from: number
  to: number
  headers: number
  contents: number
}

/** Computes the ranges of consecutive batches. */
export class ChecksumBuilder {
  #ranges: ChecksumRange[] = []

  add(buffer: Buffer, at: number, position: number): void {
    let range = this.#ranges.at(-1)
    if (range === undefined || range.to !== position || range.to - range.from >= RANGE_BYTES) {
      range = emptyRange(position)
      this.#ranges.push(range)
    }
    extend(range, buffer, at)
  }

  /** Forgets the ranges that end after `position`. */
  truncateTo(position: number): void {
    this.#ranges = this.#ranges.filter(({ to }) => to <= position)
  }

  get ranges(): readonly ChecksumRange[] {
    return this.#ranges
  }
}

/** Compares consecutive batches with the stored ranges. A range is skipped unless all its batches are visited. */
export class ChecksumCheck {
  readonly #stored: readonly ChecksumRange[]
  #index = 0
  #found: ChecksumRange | null = null

  constructor(stored: readonly ChecksumRange[]) {
    this.#stored = stored
  }

  /** Returns the range that ends with this batch if that range is corrupt, and null otherwise. */
  add(buffer: Buffer, at: number, position: number): Span | null {
    while ((this.#stored[this.#index]?.to ?? Infinity) <= position) this.#index++
    const stored = this.#stored[this.#index]
    if (position === stored?.from) this.#found = emptyRange(position)
    const found = this.#found
    if (stored === undefined || found?.from !== stored.from || found.to !== position) return null
    extend(found, buffer, at)
    const isCorrupt = found.to === stored.to && found.contents === stored.contents && found.headers !== stored.headers
    return isCorrupt ? stored : null
  }
}

/**
 * Returns the check for the segment file at this path. Blocks, so it is only for threads and commands. Throws
 * DiskError.
 */
export function checkOf(disk: Disk, segmentPath: string): ChecksumCheck {
  const path = segmentPath.slice(0, -LOG_SUFFIX.length) + CHECKSUMS_SUFFIX
  return new ChecksumCheck(parseChecksums(disk.exists(path) ? disk.readFile(path) : null))
}

export function describeCorruptRange({ from, to }: Span): string {
  return `the base offset or leader epoch of a batch between positions ${from} and ${to} does not match its checksum`
}

export function formatChecksums(ranges: readonly ChecksumRange[]): Buffer {
  const bytes = Buffer.alloc(ranges.length * ENTRY_BYTES)
  for (const [index, { from, to, headers, contents }] of ranges.entries()) {
    const at = index * ENTRY_BYTES
    for (const [field, value] of [from, to, headers, contents].entries()) bytes.writeUInt32BE(value, at + 4 * field)
    bytes.writeUInt32BE(crc32c(bytes, at, at + ENTRY_CRC_AT), at + ENTRY_CRC_AT)
  }
  return bytes
}

/** Returns the valid entries, each with its position in the file. `bytes` is null if there is no file. */
export function parseChecksums(bytes: Buffer | null): (ChecksumRange & { readonly at: number })[] {
  const ranges = []
  for (let at = 0; bytes !== null && at + ENTRY_BYTES <= bytes.length; at += ENTRY_BYTES) {
    if (crc32c(bytes, at, at + ENTRY_CRC_AT) !== bytes.readUInt32BE(at + ENTRY_CRC_AT)) continue
    const field = (index: number): number => bytes.readUInt32BE(at + 4 * index)
    ranges.push({ from: field(0), to: field(1), headers: field(2), contents: field(3), at })
  }
  return ranges
}

/**
 * Appends the entries of durable batches. If the file cannot be written, as on a full disk, the batches stay unchecked.
 */
export function appendChecksums(logFiles: LogFiles, path: string, ranges: readonly ChecksumRange[]): void {
  append(logFiles, path, { entries: formatChecksums(ranges), isIndexed: false })
}

/** Notes that the segment has a transaction index. Ignores a disk error, like `appendChecksums`. */
export function flagAsIndexed(logFiles: LogFiles, path: string): void {
  append(logFiles, path, { entries: Buffer.alloc(0), isIndexed: true })
}

/** Whether the file says that its segment has a transaction index; null if there is no file. Throws DiskError. */
export function isFlaggedAsIndexed(disk: Pick<Disk, 'stat'>, path: string): boolean | null {
  const size = disk.stat(path)?.size
  return size === undefined ? null : endsWithFlag(size)
}

function endsWithFlag(size: number): boolean {
  return size % ENTRY_BYTES === INDEXED_FLAG.length
}

function append(
  logFiles: LogFiles,
  path: string,
  { entries, isIndexed }: { entries: Buffer; isIndexed: boolean },
): void {
  try {
    const file = logFiles.open(path, { create: true })
    try {
      const size = file.size()
      const bytes = isIndexed || endsWithFlag(size) ? Buffer.concat([entries, INDEXED_FLAG]) : entries
      if (entries.length === 0) file.truncate(size - (size % ENTRY_BYTES))
      file.write(bytes, size - (size % ENTRY_BYTES))
    } finally {
      file.close()
    }
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
  }
}

/** Durably removes the entries whose range ends after `position`. Rejects with DiskError. */
export async function truncateChecksums(logFiles: LogFiles, path: string, position: number): Promise<void> {
  const first = parseChecksums(await logFiles.readWhole(path)).find(({ to }) => to > position)
  if (first === undefined) return
  const file = logFiles.open(path)
  try {
    file.truncate(first.at + (endsWithFlag(file.size()) ? INDEXED_FLAG.length : 0))
    await logFiles.syncs.sync(file)
  } finally {
    file.close()
  }
}

function emptyRange(position: number): ChecksumRange {
  return { from: position, to: position, headers: 0, contents: 0 }
}

function extend(range: ChecksumRange, buffer: Buffer, at: number): void {
  range.to += batchSize(buffer, at)
  range.headers = crc32cPlain(buffer, at, at + COVERED_BYTES, range.headers)
  range.contents = (range.contents + buffer.readUInt32BE(at + BATCH_CRC_AT)) >>> 0
}
