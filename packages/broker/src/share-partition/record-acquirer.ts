/**
 * Determines how many records one request acquires from a share partition, and builds the acquired ranges for the
 * response.
 *
 * A poison record that crashes its consumer would use up the delivery attempts of all records delivered with it.
 * Therefore, once records have used half of their delivery attempts, they are delivered separately from other records,
 * and each delivery contains only half of the consecutive suspect records. On its last attempt, each record is
 * delivered alone. For example, 500 records that always fail are delivered in groups of 250, 125, 62 and 31, and then
 * one by one.
 */

export interface Acquisition {
  readonly memberId: string
  readonly lockEndMs: number
  readonly recordsMax: number
  /** The maximum number of records in an acquired range. A longer range is split at a batch boundary. */
  readonly rangeRecordsMax: number
  /** Whether `recordsMax` may split a batch. Otherwise the last batch is acquired whole. */
  readonly isExact: boolean
}

export interface AcquiredRange {
  readonly first: number
  /** The last offset of the range, inclusive. */
  readonly last: number
  readonly deliveryCount: number
}

export class RecordAcquirer {
  readonly ranges: AcquiredRange[] = []
  readonly wanted: Acquisition
  readonly #deliveriesMax: number
  #left: number
  #isExact: boolean
  /** Set while suspected poison records are being acquired. Only records with this delivery count are included. */
  #suspectCount: number | null = null
  #isBatchStart = false

  constructor(wanted: Acquisition, deliveriesMax: number) {
    this.wanted = wanted
    this.#deliveriesMax = deliveriesMax
    this.#left = wanted.recordsMax
    this.#isExact = wanted.isExact
  }

  /** Whether a record batch may be acquired partially. */
  get isExact(): boolean {
    return this.#isExact
  }

  /** Returns whether records from another batch may be acquired. */
  beginBatch(): boolean {
    this.#isBatchStart = true
    return this.#left > 0
  }

  /**
   * Returns how many of the next `size` records may be acquired. These records have been delivered `deliveryCount`
   * times, and are the start of `run` consecutive records in the same state.
   */
  allow(deliveryCount: number, { run, size }: { readonly run: number; readonly size: number }): number {
    if (this.#suspectCount === null && deliveryCount >= Math.max(2, Math.ceil(this.#deliveriesMax / 2))) {
      if (this.ranges.length > 0) return 0
      // Compare with `>=`, because the delivery limit may have been lowered since the record was delivered.
      const isLast = deliveryCount >= this.#deliveriesMax - 1
      this.#suspectCount = deliveryCount
      this.#left = isLast ? 1 : Math.min(this.#left, Math.max(1, run >> 1))
      this.#isExact = true
    }
    if (this.#suspectCount !== null && this.#suspectCount !== deliveryCount) return 0
    return this.#isExact ? Math.min(size, this.#left) : size
  }

  add(range: AcquiredRange): void {
    this.#left -= range.last - range.first + 1
    const before = this.ranges.at(-1)
    const isFull =
      this.#isBatchStart && before !== undefined && range.first - before.first >= this.wanted.rangeRecordsMax
    this.#isBatchStart = false
    const isNext = before?.last === range.first - 1 && before.deliveryCount === range.deliveryCount
    if (isNext && !isFull) this.ranges[this.ranges.length - 1] = { ...before, last: range.last }
    else this.ranges.push(range)
  }
}
