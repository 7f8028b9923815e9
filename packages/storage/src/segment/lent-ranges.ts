/**
 * Owns the ranges of segment files that responses are about to send, for all logs of a broker.
 *
 * Invariant: until a range is released or revoked, its file is open and has the bytes that it had when it was lent. A
 * range pins its segment, so retention, compaction, a move and the deletion of a topic only take away the file's name.
 * Only a truncation changes written bytes, and it first revokes the ranges beyond the new end. Ranges are matched by
 * path, because the truncation may come from the recovery of a log that was closed and opened again.
 *
 * A range of a segment that has left its log keeps disk space in use. It is revoked by the second call of
 * `revokeOverdue`.
 */
import { assert, Counter } from '@ottla/base'
import type { DiskFile } from '@ottla/base/disk'
import type { FileRange, FileSender } from '@ottla/base/sending'
import { LOG_SUFFIX } from '../files/file-names.ts'
import { type RangeBatches, RangeReader } from './range-reader.ts'

export interface LendingSegment {
  readonly file: DiskFile
  readonly bytes: number
  /** Whether the segment has left its log, or its log is closed, and only readers keep its file open. */
  readonly isClosing: boolean
  path(suffix: string): string
  pin(): void
  unpin(): void
}

/** What a range needs from the log that has lent it. */
export interface RangeLender {
  /** Called if the batch at this offset cannot be sent, with a DiskError or a CorruptLogError. */
  failed(offset: number, error: Error): void
  released(): void
}

const HEADER_WINDOW_BYTES = 16 * 1024

const TRUNCATED = 'their log was truncated'
const OVERDUE = 'the client reads too slowly, and their file was deleted'

interface LentRangesOptions {
  readonly sender: FileSender | null
  readonly rangesMax: number
  readonly areDescriptorsScarce: () => boolean
}

export class LentRanges {
  /** Null if responses are sent from memory only. */
  readonly sender: FileSender | null
  readonly revocations = { truncated: new Counter(), overdue: new Counter() }
  /** The buffer that all searches for a range share (range-search.ts). */
  readonly headerWindow = Buffer.allocUnsafeSlow(HEADER_WINDOW_BYTES)
  readonly #rangesMax: number
  readonly #areDescriptorsScarce: () => boolean
  readonly #ranges = new Set<LentRange>()
  /** The ranges whose segments were closing at the last call of `revokeOverdue`. */
  #closing: LentRange[] = []

  constructor({ sender, rangesMax, areDescriptorsScarce }: LentRangesOptions) {
    this.sender = sender
    this.#rangesMax = rangesMax
    this.#areDescriptorsScarce = areDescriptorsScarce
  }

  get count(): number {
    return this.#ranges.size
  }

  /** Whether another range may be lent. The number is limited because each range may keep a file open. */
  get canLend(): boolean {
    return this.sender !== null && this.#ranges.size < this.#rangesMax && !this.#areDescriptorsScarce()
  }

  /** The size of the deleted segments that ranges keep on the disk. */
  get pinnedBytes(): number {
    const segments = new Set(this.#ofClosingSegments().map(({ segment }) => segment))
    return segments.values().reduce((sum, { bytes }) => sum + bytes, 0)
  }

  lend(segment: LendingSegment, batches: RangeBatches, lender: RangeLender): LentRange {
    const range = new LentRange(segment, batches, { lender, ranges: this.#ranges })
    this.sender?.lent?.(range)
    return range
  }

  /** Must be called before the segment file at this path is truncated to `position`. */
  truncating(path: string, position: number): void {
    for (const range of this.#ranges) {
      const isCut = range.position + range.length > position && range.segment.path(LOG_SUFFIX) === path
      if (isCut && range.revoke(TRUNCATED)) this.revocations.truncated.add()
    }
  }

  revokeOverdue(): void {
    for (const range of this.#closing) {
      if (this.#ranges.has(range) && range.revoke(OVERDUE)) this.revocations.overdue.add()
    }
    this.#closing = this.#ofClosingSegments()
  }

  #ofClosingSegments(): LentRange[] {
    return [...this.#ranges].filter(({ segment }) => segment.isClosing)
  }
}

export class LentRange implements FileRange, RangeBatches {
  readonly segment: LendingSegment
  readonly position: number
  readonly length: number
  readonly baseOffset: number
  readonly endOffset: number
  readonly leaderEpoch: number
  readonly batchBytesMax: number
  cachedMs = Number.NEGATIVE_INFINITY
  revocation: string | null = null
  onRevoked: (() => void) | null = null
  readonly #file: DiskFile
  readonly #reader: RangeReader
  readonly #lender: RangeLender
  readonly #ranges: Set<LentRange>

  constructor(
    segment: LendingSegment,
    batches: RangeBatches,
    { lender, ranges }: { readonly lender: RangeLender; readonly ranges: Set<LentRange> },
  ) {
    this.segment = segment
    this.position = batches.position
    this.length = batches.length
    this.baseOffset = batches.baseOffset
    this.endOffset = batches.endOffset
    this.leaderEpoch = batches.leaderEpoch
    this.batchBytesMax = batches.batchBytesMax
    this.#file = segment.file
    this.#reader = new RangeReader(segment.file, batches)
    this.#lender = lender
    this.#ranges = ranges
    ranges.add(this)
    segment.pin()
  }

  get file(): DiskFile {
    assert(this.#ranges.has(this), 'A range must not be used after it was released')
    return this.#file
  }

  readCached(into: Buffer): number | null {
    return this.#reader.readCached(into)
  }

  async read(into: Buffer): Promise<number> {
    try {
      return await this.#reader.read(into)
    } catch (error) {
      // The file of a revoked range may have been truncated, which is no fault.
      if (this.revocation === null) this.#lender.failed(this.#reader.offset, error as Error)
      throw error
    }
  }

  /** Returns false if the range was revoked before. Its borrower must still release it. */
  revoke(reason: string): boolean {
    if (this.revocation !== null) return false
    this.revocation = reason
    this.onRevoked?.()
    return true
  }

  release(): void {
    assert(this.#ranges.delete(this), 'A range must be released only once')
    this.segment.unpin()
    this.#lender.released()
  }
}
