/**
 * The records that one request acquires from a share partition. Owns how many records it gets, and the ranges that its reply names.
 *
 * A record that makes its consumer fail would use up the deliveries of all records that come with it. So from half of the allowed
 * deliveries on, records come without others, and only half of a run of them each time; and each alone at its last delivery. Of 500
 * records that always fail, 250, 125, 62 and 31 are delivered together, and then one by one.
 */

export interface Acquisition {
  readonly memberId: string
  readonly lockEndMs: number
  readonly recordsMax: number
  /** A longer range is cut where a batch of the log begins. */
  readonly rangeRecordsMax: number
  /** Whether `recordsMax` cuts batches. Otherwise the last batch is acquired whole. */
  readonly isExact: boolean
}

export interface AcquiredRange {
  readonly first: number
  /** Inclusive. */
  readonly last: number
  readonly deliveryCount: number
}

export class Taking {
  readonly ranges: AcquiredRange[] = []
  readonly wanted: Acquisition
  readonly #deliveriesMax: number
  #left: number
  #isExact: boolean
  /** Set while records are delivered that others may have failed with: only those with this count come along. */
  #suspectCount: number | null = null
  #isBatchStart = false

  constructor(wanted: Acquisition, deliveriesMax: number) {
    this.wanted = wanted
    this.#deliveriesMax = deliveriesMax
    this.#left = wanted.recordsMax
    this.#isExact = wanted.isExact
  }

  /** Whether batches of the log are cut. */
  get isExact(): boolean {
    return this.#isExact
  }

  /** Returns whether records of one more batch may be taken. */
  beginBatch(): boolean {
    this.#isBatchStart = true
    return this.#left > 0
  }

  /**
   * How many of the next `size` records may be taken, which were delivered `deliveryCount` times. They begin a run of `run` neighbours in
   * the same state.
   */
  allow(deliveryCount: number, { run, size }: { readonly run: number; readonly size: number }): number {
    if (this.#suspectCount === null && deliveryCount >= Math.max(2, Math.ceil(this.#deliveriesMax / 2))) {
      if (this.ranges.length > 0) return 0
      // The limit may have been lowered since the record was delivered.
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
