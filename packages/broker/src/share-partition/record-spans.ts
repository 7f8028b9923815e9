/**
 * The delivery states of a share partition's records, as contiguous spans of offsets. Consecutive records in the same
 * state form one span, so a thousand records that were delivered together use as much memory as a single record. This
 * file splits and merges spans, and performs no I/O. The delivery rules are in in-flight-records.ts.
 */

import { assert, firstIndex } from '@ottla/base'

/**
 * The delivery state of a record. An `idle` record is not in flight: it is acknowledged, archived, or in the
 * delayed-record index.
 */
export type DeliveryState = 'idle' | 'available' | 'acquired' | 'archiving'

export interface Delivery {
  readonly state: DeliveryState
  /** The number of deliveries, including the current one. */
  readonly deliveryCount: number
  /** The consumer that has acquired the record. Null in the other states. */
  readonly memberId: string | null
  /** When the lock of an acquired record expires, in monotonic ms. Infinity in the other states. */
  readonly lockEndMs: number
  /** The pending state of an acquired record, which takes effect once it is stored. */
  readonly next: 'available' | 'archiving' | 'acknowledged' | 'archived' | null
  /** Whether the record is archived because a consumer rejected it. */
  readonly isRejected: boolean
  /** Whether the current or next state has to be stored, or is being written. */
  readonly storing: 'nothing' | 'due' | 'in flight'
  /**
   * A lower bound on the due times of available records, in wall-clock ms. It is -Infinity if unknown, and in all other
   * states.
   */
  readonly dueMs: number
  /** How often this leader has made the record's last delivery without counting it. */
  readonly repeats: number
  /** The earliest time of the next such delivery, in wall-clock ms. -Infinity if there has been none. */
  readonly repeatMs: number
}

export const IDLE: Delivery = {
  state: 'idle',
  deliveryCount: 0,
  memberId: null,
  lockEndMs: Infinity,
  next: null,
  isRejected: false,
  storing: 'nothing',
  dueMs: -Infinity,
  repeats: 0,
  repeatMs: -Infinity,
}

export interface RecordSpan extends Delivery {
  readonly first: number
  /** The last offset of the span, inclusive. */
  readonly last: number
}

export class RecordSpans {
  /** Incremented on each change. */
  version = 0
  #spans: RecordSpan[] = []
  /** The offset after the last span. */
  #end: number

  constructor(start: number) {
    this.#end = start
  }

  /** The first offset; `end` if there are no spans. */
  get start(): number {
    return this.#spans[0]?.first ?? this.#end
  }

  get end(): number {
    return this.#end
  }

  get all(): readonly RecordSpan[] {
    return this.#spans
  }

  /** Returns the span that contains the offset, which must be in range. */
  at(offset: number): RecordSpan {
    return this.#spans[this.#indexOf(offset)]!
  }

  append(last: number, delivery: Delivery): void {
    assert(last >= this.#end, 'A new span must extend the end offset')
    const span = { ...delivery, first: this.#end, last }
    this.#end = last + 1
    this.version++
    pushJoined(this.#spans, span)
  }

  /** Changes the records from `first` to `last`. `change` may be called for parts of a span. */
  change(first: number, last: number, change: (span: RecordSpan) => Delivery): void {
    assert(first <= last && first >= this.start && last < this.#end, 'The offset range to update is out of bounds')
    this.version++
    const from = this.#indexOf(first)
    const to = last <= this.#spans[from]!.last ? from : this.#indexOf(last)
    const changed: RecordSpan[] = from > 0 ? [this.#spans[from - 1]!] : []
    for (const span of this.#spans.slice(from, to + 1)) {
      if (span.first < first) pushJoined(changed, { ...span, last: first - 1 })
      const part = { ...span, first: Math.max(span.first, first), last: Math.min(span.last, last) }
      pushJoined(changed, { ...change(part), first: part.first, last: part.last })
      if (span.last > last) pushJoined(changed, { ...span, first: last + 1 })
    }
    const after = this.#spans[to + 1]
    if (after !== undefined) pushJoined(changed, after)
    this.#spans.splice(Math.max(0, from - 1), to - from + 1 + (from > 0 ? 1 : 0) + (after ? 1 : 0), ...changed)
  }

  changeAll(change: (span: RecordSpan) => Delivery): void {
    const changed: RecordSpan[] = []
    for (const span of this.#spans) {
      const now = change(span)
      pushJoined(changed, now === span ? span : { ...now, first: span.first, last: span.last })
    }
    this.version++
    this.#spans = changed
  }

  /** Drops the records below `offset`, which may lie beyond the end. */
  dropBelow(offset: number): void {
    if (offset <= this.start && offset < this.#end) return
    this.version++
    if (offset >= this.#end) {
      this.#spans = []
      this.#end = offset
      return
    }
    const index = this.#indexOf(offset)
    const left = this.#spans[index]!
    this.#spans.splice(0, index + 1, left.first < offset ? { ...left, first: offset } : left)
  }

  /** Checks the invariants, for tests. */
  verify(): void {
    for (const [i, span] of this.#spans.entries()) {
      const next = this.#spans[i + 1]
      assert(span.first <= span.last, 'A span must not be empty')
      assert((next?.first ?? this.#end) === span.last + 1, 'Spans must be contiguous')
      assert(next === undefined || !isSame(span, next), 'Adjacent spans in the same state must be merged')
      assert(span.state === 'available' || span.dueMs === -Infinity, 'Only available records may have a due time')
      assert(
        (span.state === 'acquired') === (span.memberId !== null),
        'A record must have a member id if and only if it is acquired',
      )
      assert(span.next === null || span.state === 'acquired', 'Only acquired records may have a pending next state')
    }
  }

  #indexOf(offset: number): number {
    return firstIndex((index) => this.#spans[index]!.first > offset, { from: 1, to: this.#spans.length }) - 1
  }
}

function pushJoined(spans: RecordSpan[], span: RecordSpan): void {
  const before = spans.at(-1)
  if (before !== undefined && isSame(before, span)) spans[spans.length - 1] = { ...before, last: span.last }
  else spans.push(span)
}

function isSame(a: Delivery, b: Delivery): boolean {
  return (
    a.state === b.state &&
    a.deliveryCount === b.deliveryCount &&
    a.memberId === b.memberId &&
    a.lockEndMs === b.lockEndMs &&
    a.next === b.next &&
    a.isRejected === b.isRejected &&
    a.storing === b.storing &&
    a.dueMs === b.dueMs &&
    a.repeats === b.repeats &&
    a.repeatMs === b.repeatMs
  )
}
