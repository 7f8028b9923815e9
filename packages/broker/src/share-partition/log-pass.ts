/**
 * A single pass over the log batches that a fetch has read. It acquires the records that are due, adds the other
 * records to the delayed-record index, and marks offsets without a record as finished. record-acquirer.ts decides how
 * many records the fetch receives. This module performs no I/O.
 */
import {
  type BatchesRead,
  type DeliveryRules,
  type LogBatch,
  STORED_STATES,
  type StateBatch,
} from './delivery-types.ts'
import type { DelayedRange, DueIndex } from './due-index.ts'
import type { FinishedRecords } from './finished-records.ts'
import type { RecordAcquirer } from './record-acquirer.ts'
import { type Delivery, IDLE, type RecordSpan, type RecordSpans } from './record-spans.ts'
import { availableMs, repeated } from './repeats.ts'

export interface LogPassOptions {
  readonly spans: RecordSpans
  readonly finished: FinishedRecords
  readonly index: DueIndex
  readonly acquirer: RecordAcquirer
  readonly rules: DeliveryRules
  /** How many more records may be in flight. */
  readonly capacity: number
}

/** The maximum number of offset gaps per pass, because all of them must be stored in the next write. */
const GAPS_MAX = 5_000

export class LogPass {
  readonly #options: LogPassOptions
  readonly #delayed: DelayedRange[] = []
  readonly #gaps: StateBatch[] = []
  #capacity: number
  /** The current offset of the pass. All lower offsets have been processed. */
  #at = 0
  #read = { from: 0, nowMs: 0 }

  constructor(options: LogPassOptions) {
    this.#options = options
    this.#capacity = options.capacity
  }

  run({ from, batches, nowMs }: BatchesRead): void {
    const { spans, index, finished } = this.#options
    const first = Math.max(from, spans.start)
    // Ignore a read that starts beyond the end of the spans, because the offsets in between have not been read.
    if (first > spans.end) return
    this.#at = first
    this.#read = { from, nowMs }
    for (const batch of batches) if (!this.#pass(batch)) break
    if (this.#at > first) index.replace({ first, last: this.#at - 1 }, { found: this.#delayed, nowMs })
    finished.addUnsaved(this.#gaps)
  }

  /** Processes one batch. Returns false if the pass must stop. The methods below use the same convention. */
  #pass({ first, last, hasRecords, delayed }: LogBatch): boolean {
    if (!this.#skip(hasRecords ? first - 1 : last)) return false
    for (const range of delayed) {
      if (!this.#take(range.first - 1)) return false
      if (!this.#delay(range)) return false
    }
    return this.#take(last)
  }

  /** Skips the offsets up to `last`, which have no records. */
  #skip(last: number): boolean {
    if (last >= this.#at && this.#gaps.length >= GAPS_MAX) return false
    return this.#eachUnfinished(last, ({ first, last, deliveryCount }) => {
      this.#gaps.push({ firstOffset: first, lastOffset: last, deliveryState: STORED_STATES.archived, deliveryCount })
      this.#set(last, IDLE)
      return true
    })
  }

  #delay({ last, dueMs }: DelayedRange): boolean {
    return this.#eachUnfinished(last, (part) => {
      const isIdle = part.state === 'idle'
      if (isIdle) this.#delayed.push({ first: part.first, last: part.last, dueMs })
      // A released record may no longer be due, if the delay was raised or this leader's clock is behind. It keeps its
      // delivery count.
      this.#set(part.last, isIdle ? IDLE : { ...part, dueMs })
      return true
    })
  }

  #take(last: number): boolean {
    const { acquirer, rules, spans } = this.#options
    if (last < this.#at) return true
    if (!acquirer.beginBatch()) return false
    return this.#eachUnfinished(last, (part) => {
      const { first, last, state, deliveryCount: before } = part
      const { from, nowMs } = this.#read
      // A repeating record gets a read of its own, when it is its turn.
      if (part.repeats > 0 && (first !== from || availableMs(part, nowMs) > nowMs)) {
        this.#at = last + 1
        return true
      }
      const isIdle = state === 'idle'
      if (isIdle && this.#capacity <= 0) return false
      const sizeMax = !isIdle ? Infinity : acquirer.isExact ? this.#capacity : rules.recordsInFlightMax
      const run = isIdle ? 0 : spans.at(first).last - first + 1
      const count = acquirer.allow(before, { run, size: Math.min(last - first + 1, sizeMax) })
      if (count === 0) return false
      if (isIdle) this.#capacity -= count
      const { memberId, lockEndMs } = acquirer.wanted
      acquirer.add({ first, last: first + count - 1, deliveryCount: before + 1 })
      // A last delivery that is not counted leaves the record available, however its lock ends.
      const counted =
        rules.repeatsLast === true && before + 1 >= rules.deliveriesMax
          ? { deliveryCount: rules.deliveriesMax - 1, ...repeated(part, nowMs) }
          : { deliveryCount: before + 1 }
      this.#set(first + count - 1, { ...IDLE, state: 'acquired', memberId, lockEndMs, ...counted })
      return true
    })
  }

  /**
   * Calls `visit` for the unacknowledged records up to `last` that are idle or available. `visit` must call `#set` or
   * return false.
   */
  #eachUnfinished(last: number, visit: (part: RecordSpan) => boolean): boolean {
    const { spans, finished } = this.#options
    while (this.#at <= last) {
      const open = finished.unfinishedFrom(this.#at)
      this.#at = Math.min(open.first, last + 1)
      if (this.#at > last) break
      const isNew = this.#at >= spans.end
      if (isNew && finished.isFull) return false
      const span = isNew ? { ...IDLE, last } : spans.at(this.#at)
      const part = { ...span, first: this.#at, last: Math.min(span.last, open.last, last) }
      if (span.state !== 'idle' && span.state !== 'available') this.#at = part.last + 1
      else if (!visit(part)) return false
    }
    return true
  }

  /** Sets the state of the records from the current offset to `last`, which are either new or within one span. */
  #set(last: number, delivery: Delivery): void {
    const { spans } = this.#options
    if (this.#at >= spans.end) spans.append(last, delivery)
    else if (delivery !== IDLE || spans.at(this.#at).state !== 'idle') spans.change(this.#at, last, () => delivery)
    this.#at = last + 1
  }
}
