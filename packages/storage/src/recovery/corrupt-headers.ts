/**
 * Finds a corrupt base offset or leader epoch while recovery scans a segment. Where the segment has header checksums,
 * they decide. The batches after the last checksum are compared with their neighbors instead: corruption changes a
 * single batch, whereas the irregular offsets and epochs of an imported or formerly compacted log continue in the
 * following batches.
 */
import { batchBaseOffset, batchLastOffset, batchLeaderEpoch } from '@ottla/protocol/records'
import { ChecksumCheck, type ChecksumRange } from '../segment/header-checksums.ts'

/** What the owner knows about the batches of a log. */
export interface ExpectedBatches {
  /** The partition's current leader epoch. */
  readonly leaderEpochMax: number
  /** Whether offsets may be missing, as in a compacted topic. */
  readonly hasGaps: boolean
}

interface CorruptHeadersOptions {
  readonly stored: readonly ChecksumRange[]
  /** Null if only the checksums are verified. */
  readonly expected: ExpectedBatches | null
  /** The end offset of the batch before the first scanned one. */
  readonly endOffset: number
  /** An offset gap below this offset was made durable, and so is not corruption. */
  readonly durableOffset: number
}

export class CorruptHeaders {
  /** The position after the last stored checksum. */
  readonly checkedEnd: number
  readonly #options: CorruptHeadersOptions
  readonly #check: ChecksumCheck
  /** The last batch so far. Its position is −1 before the first batch. */
  readonly #last: { position: number; endOffset: number; epoch: number; epochBefore: number; isAfterGap: boolean }

  constructor(options: CorruptHeadersOptions) {
    const { stored, endOffset } = options
    this.#options = options
    this.#check = new ChecksumCheck(stored)
    this.checkedEnd = stored.at(-1)?.to ?? 0
    this.#last = { position: -1, endOffset, epoch: -1, epochBefore: -1, isAfterGap: false }
  }

  /** Takes the next valid batch. Returns the position from which the segment is corrupt, or null. */
  add(buffer: Buffer, at: number, position: number): number | null {
    const range = this.#check.add(buffer, at, position)
    if (range !== null) return range.from
    const last = this.#last
    const epoch = batchLeaderEpoch(buffer, at)
    if (this.#isLastUnchecked && this.#isLastEpochOutside(epoch)) return last.position
    last.isAfterGap = batchBaseOffset(buffer, at) > last.endOffset
    last.endOffset = batchLastOffset(buffer, at) + 1
    last.position = position
    last.epochBefore = last.epoch
    last.epoch = epoch
    return null
  }

  /** Called after the last valid batch of the log. Returns its position if it is corrupt, or null. */
  finish(): number | null {
    if (!this.#isLastUnchecked) return null
    const { expected, durableOffset } = this.#options
    const { position, endOffset, isAfterGap } = this.#last
    const isMisplaced = isAfterGap && !expected!.hasGaps && endOffset > durableOffset
    return isMisplaced || this.#isLastEpochOutside(expected!.leaderEpochMax) ? position : null
  }

  get #isLastUnchecked(): boolean {
    return this.#options.expected !== null && this.#last.position >= this.checkedEnd
  }

  /** Whether the epochs before and after the last batch are in order, but its own epoch is not between them. */
  #isLastEpochOutside(epochAfter: number): boolean {
    const { epoch, epochBefore } = this.#last
    return epochBefore <= epochAfter && (epoch < epochBefore || epoch > epochAfter)
  }
}
