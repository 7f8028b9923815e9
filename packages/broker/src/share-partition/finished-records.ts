/**
 * Tracks the finished (acknowledged or archived) records of a share partition: all records below the start offset, plus
 * a set of later offsets. Also tracks which of these records are not yet stored as finished. This module performs no
 * I/O.
 */
import { type OffsetRange, OffsetSet, type SharedLimit } from '@ottla/base'
import { STORED_STATES, type StateBatch, type StoredRecords } from './delivery-types.ts'

/**
 * The maximum number of contiguous runs of acknowledged or archived records. A run lies between two unacknowledged
 * records, and takes 2 to 4 bytes both here and in the share coordinator.
 */
const RUNS_MAX = 10_000_000
/** The maximum for all share partitions of a broker. */
export const ALL_RUNS_MAX = 40_000_000
/**
 * A share partition may always have this many. It exceeds the number of records in flight, so only delayed records can
 * reach it.
 */
const OWN_RUNS_MIN = 20_000
/** The maximum number of unsaved batches. They are all sent in one write, and take 19 bytes each. */
const UNSAVED_BATCHES_MAX = 10_000

export function isFinal({ deliveryState }: StateBatch): boolean {
  return deliveryState === STORED_STATES.acknowledged || deliveryState === STORED_STATES.archived
}

export function rangeOf({ firstOffset, lastOffset }: StateBatch): OffsetRange {
  return { first: firstOffset, last: lastOffset }
}

export class FinishedRecords {
  readonly #set: OffsetSet
  readonly #allRuns: SharedLimit | undefined
  #startOffset: number
  #unsaved: StateBatch[] = []

  constructor({ startOffset, batches, finished }: StoredRecords, allRuns?: SharedLimit) {
    this.#allRuns = allRuns
    this.#set = finished?.clone() ?? new OffsetSet()
    this.#startOffset = startOffset
    this.add(batches.filter(isFinal).map(rangeOf))
  }

  /** The offset of the first record that is neither acknowledged nor archived. */
  get startOffset(): number {
    return this.#startOffset
  }

  /** The offset after the last acknowledged or archived record. */
  get endOffset(): number {
    return Math.max(this.#startOffset, this.#set.end)
  }

  /** The number of acknowledged or archived records after the start offset. */
  get count(): number {
    return this.#set.size
  }

  /** Whether the set of acknowledged and archived offsets is too fragmented to grow. If so, no new records are read. */
  get isFull(): boolean {
    const { runCount } = this
    return runCount >= RUNS_MAX || (runCount >= OWN_RUNS_MIN && this.#allRuns?.isReached === true)
  }

  get runCount(): number {
    return this.#set.runCount
  }

  get hasUnsaved(): boolean {
    return this.#unsaved.length > 0
  }

  /** Whether the next state write has capacity for more acknowledged or archived records. */
  get hasCapacity(): boolean {
    return this.#unsaved.length < UNSAVED_BATCHES_MAX
  }

  /** Returns the first range of unacknowledged records at or after this offset. Its `last` may be Infinity. */
  unfinishedFrom(offset: number): OffsetRange {
    return this.#set.gapFrom(Math.max(offset, this.#startOffset))
  }

  unfinishedIn({ first, last }: OffsetRange): Generator<OffsetRange> {
    return this.#set.gapsIn({ first: Math.max(first, this.#startOffset), last })
  }

  unfinishedCount({ first, last }: OffsetRange): number {
    const from = Math.max(first, this.#startOffset)
    return from > last ? 0 : last - from + 1 - (this.#set.countBelow(last + 1) - this.#set.countBelow(from))
  }

  /**
   * Adds acknowledged or archived records whose state is already persisted, or does not need to be persisted. `ranges`
   * must be in ascending order.
   */
  add(ranges: readonly OffsetRange[]): void {
    this.#set.add(ranges)
    this.#startOffset = this.#set.gapFrom(this.#startOffset).first
    this.#set.dropBelow(this.#startOffset)
  }

  /** Adds acknowledged or archived records whose state is not persisted yet. */
  addUnsaved(batches: readonly StateBatch[]): void {
    this.add(batches.map(rangeOf).sort((a, b) => a.first - b.first))
    for (const batch of batches) if (batch.lastOffset >= this.#startOffset) this.#unsaved.push(batch)
  }

  /** Removes and returns the unsaved batches. If their write fails, the caller must add them again. */
  takeUnsaved(): readonly StateBatch[] {
    return this.#unsaved.splice(0)
  }
}
