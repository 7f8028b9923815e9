/**
 * The records of a share partition that are in flight: from the first one that is not finished to the last one that was delivered. Owns
 * the rules of delivery: which records a consumer acquires, what its acknowledgements do, when a record is given up, and what has to be
 * stored. A pure state machine: share-partition.ts reads the log, stores the changes and knows the time.
 *
 * A record that was never delivered and one that was released are both `available`, so a gap in the stored state needs no rule of its
 * own. The records below `startOffset` are finished, those from `endOffset` on were never delivered.
 *
 * A record that is not due yet stays available, with the time at which to look again, and holds no other record back. That is not stored: the
 * next leader finds the time in the log (due-times.ts).
 *
 * A consumer's acknowledgement takes effect when it is stored. If that fails, the consumer still has the record. A lock that ends takes
 * effect at once and is stored later: a leader that takes over in between delivers the record with the count of before.
 */
import { assert } from '@ottla/base/assert.ts'
import type { ErrorName } from '@ottla/protocol/errors.ts'
import { ACK_TYPES, type AcknowledgedBatch, typedRanges } from './acknowledged-batches.ts'
import { type Delivery, type RecordSpan, RecordSpans } from './record-spans.ts'
import { type SpanTotals, totalsOf } from './span-totals.ts'
import { type AcquiredRange, type Acquisition, Taking } from './taking.ts'

/** The stored states. Their numbers are in requests and records. */
const STORED_STATES = { available: 0, acknowledged: 2, archived: 4 } as const

export interface StateBatch {
  readonly firstOffset: number
  /** Inclusive. */
  readonly lastOffset: number
  readonly deliveryState: number
  readonly deliveryCount: number
}

export interface StoredRecords {
  readonly startOffset: number
  readonly batches: readonly StateBatch[]
}

/** What is written of a share partition. */
export interface RecordChanges extends StoredRecords {
  /** How many records from `startOffset` on are finished. */
  readonly deliveryCompleteCount: number
}

/** The settings of the group, as they are now. */
export interface DeliveryRules {
  /** `share.delivery.count.limit` */
  readonly deliveriesMax: number
  /** `share.partition.max.record.locks`: records that are due and not finished. One batch of the log may exceed it. */
  readonly recordsInFlightMax: number
}

/** Neighbouring records that no consumer gets any more, although none has accepted them. */
export interface GivenUp {
  readonly first: number
  /** Inclusive. */
  readonly last: number
  readonly deliveryCount: number
  /** By a consumer. Otherwise their deliveries are used up. */
  readonly isRejected: boolean
}

/** The unfinished records in flight. */
export interface RecordCounts {
  /** Some consumer has them. */
  readonly locked: number
  /** For a consumer. They came back from one, or are due since a short time. */
  readonly waiting: number
  /** For their time. */
  readonly delayed: number
}

/** Neighbouring records that nobody gets yet. */
export interface DelayedRange {
  readonly first: number
  /** Inclusive. */
  readonly last: number
  /** None of them is due earlier, in wall ms. */
  readonly dueMs: number
}

/**
 * So many neighbours that are due at different times are kept together, with the earliest of these times. When it has come, they are read
 * again.
 */
export const DELAYED_TOGETHER_MAX = 64

/** A batch of the log. Without records that consumers see: control records, aborted ones, and batches that compaction has emptied. */
export interface LogBatch {
  readonly first: number
  readonly last: number
  readonly hasRecords: boolean
  /** In the order of their offsets. */
  readonly delayed: readonly DelayedRange[]
}

/**
 * How many spans there may be before the group takes no more new records. Memory and the stored state grow with them. The state must fit
 * into one record of `__share_group_state`, which takes a megabyte: 50,000 batches.
 */
const SPANS_MAX = 30_000
/** Records that come due in the middle make further spans. At this multiple of the bound, only those at the front are delivered. */
const OVERFULL_FACTOR = 1.5

const FREE: Omit<Delivery, 'deliveryCount'> = {
  state: 'available',
  memberId: null,
  lockEndMs: Infinity,
  next: null,
  storing: 'nothing',
  dueMs: -Infinity,
}

/** Batches of the log that were read from `from`, a former `nextOffset`, on. */
export interface BatchesRead {
  readonly from: number
  readonly batches: readonly LogBatch[]
  /** The wall time at which their delayed records were found. */
  readonly nowMs: number
}

/** How records are acquired. */
interface Acquiring {
  readonly nowMs: number
  readonly taking: Taking
  readonly rules: DeliveryRules
  /** How many more may be in flight. */
  room: number
}

export interface InFlightOptions {
  /** False if the records are not stored like this. */
  readonly isStored?: boolean
  /** Default: `SPANS_MAX`. */
  readonly spansMax?: number | undefined
}

export class InFlightRecords {
  readonly #spans: RecordSpans
  readonly #spansMax: number
  /** NaN if it is not known what is stored: the outcome of a write was not heard. */
  #storedStart: number
  #isWriting = false
  #givenUp: GivenUp[] = []
  #startBeingStored = -1
  /** The log has lost unfinished records below. */
  #lostBelow = -1
  /** No lock ends earlier. */
  #firstLockEndMs = Infinity
  #lastTotals: SpanTotals

  constructor(
    { startOffset, batches }: StoredRecords,
    { isStored = true, spansMax = SPANS_MAX }: InFlightOptions = {},
  ) {
    this.#spansMax = spansMax
    this.#spans = new RecordSpans(startOffset)
    this.#lastTotals = totalsOf(this.#spans)
    this.#storedStart = isStored ? startOffset : Number.NaN
    const storing = isStored ? 'nothing' : 'due'
    for (const { firstOffset, lastOffset, deliveryState, deliveryCount } of batches) {
      if (firstOffset > this.endOffset) this.#spans.append(firstOffset - 1, { ...FREE, deliveryCount: 0 })
      if (lastOffset < this.endOffset) continue
      this.#spans.append(lastOffset, { ...FREE, state: storedState(deliveryState), deliveryCount, storing })
    }
    this.#dropFinished()
  }

  get startOffset(): number {
    return this.#spans.start
  }

  get endOffset(): number {
    return this.#spans.end
  }

  /** The first record that may be due, and that can be acquired then. It may not have been produced yet. `nowMs`: wall time. */
  nextOffset(nowMs: number): number {
    const { firstFree, firstDueMs } = this.#totals
    if (firstDueMs > nowMs) return firstFree ?? this.endOffset
    const mayTake = ({ state, dueMs }: RecordSpan, i: number): boolean =>
      state === 'available' && dueMs <= nowMs && (dueMs === -Infinity || i === 0 || !this.#isOverfull)
    return this.#spans.all.find(mayTake)?.first ?? this.endOffset
  }

  /** The first offset behind `offset` that is known not to be due yet. Infinity if there is none. */
  nextDelayed(offset: number, nowMs: number): number {
    if (this.#totals.firstDueMs === Infinity) return Infinity
    return this.#spans.all.find(({ first, dueMs }) => first > offset && dueMs > nowMs)?.first ?? Infinity
  }

  /** Whether a consumer may acquire records, if the log has them. */
  mayAcquire({ recordsInFlightMax }: DeliveryRules, nowMs: number): boolean {
    return this.nextOffset(nowMs) < this.endOffset || (!this.isFull && this.#totals.inFlight < recordsInFlightMax)
  }

  /** When the next delayed records may be due, in wall ms. Infinity: there are none. */
  nextDueMs(nowMs: number): number {
    const { firstDueMs } = this.#totals
    if (firstDueMs > nowMs) return firstDueMs
    return this.#spans.all.reduce((first, { dueMs }) => (dueMs > nowMs ? Math.min(first, dueMs) : first), Infinity)
  }

  /** The rules of when records are due have changed. */
  forgetDueTimes(): void {
    this.#spans.changeAll((span) => (span.dueMs === -Infinity ? span : { ...span, dueMs: -Infinity }))
  }

  /** Whether there are too many spans to take new records. */
  get isFull(): boolean {
    return this.#spans.all.length >= this.#spansMax
  }

  get #isOverfull(): boolean {
    return this.#spans.all.length >= this.#spansMax * OVERFULL_FACTOR
  }

  get counts(): RecordCounts {
    const { locked, inFlight, delayed } = this.#totals
    return { locked, waiting: inFlight - locked, delayed }
  }

  /** Neighbours in the same state are one span. */
  get spansInFlight(): number {
    return this.#totals.spansInFlight
  }

  get #totals(): SpanTotals {
    if (this.#lastTotals.version !== this.#spans.version) this.#lastTotals = totalsOf(this.#spans)
    return this.#lastTotals
  }

  /** Whether no record is in flight. */
  get isEmpty(): boolean {
    return this.startOffset === this.endOffset
  }

  /** The log has no records below `offset` any more. Acknowledgements of them are ignored. */
  logStartsAt(offset: number): void {
    if (offset <= this.startOffset) return
    this.#lostBelow = offset
    this.#spans.dropBelow(offset)
    this.#dropFinished()
  }

  /** Acquires records of these batches. What has no records, or is missing in the log, is archived. */
  acquire(read: BatchesRead, wanted: Acquisition, rules: DeliveryRules): readonly AcquiredRange[] {
    const taking = new Taking(wanted, rules.deliveriesMax)
    const acquiring = { nowMs: read.nowMs, taking, rules, room: rules.recordsInFlightMax - this.#totals.inFlight }
    let at = Math.max(read.from, this.startOffset)
    for (const batch of read.batches) {
      const { first, last, hasRecords } = batch
      if (last < at) continue
      const begin = Math.max(at, first)
      if (begin > at && !this.#archive(at, begin - 1)) break
      const isPassed = hasRecords ? this.#pass(begin, batch, acquiring) : this.#archive(begin, last)
      if (!isPassed) break
      at = last + 1
    }
    if (taking.ranges.length > 0) this.#firstLockEndMs = Math.min(this.#firstLockEndMs, wanted.lockEndMs)
    this.#dropFinished()
    return taking.ranges
  }

  /** Takes what is due of a batch, from `begin` on. Returns whether more records may be taken after it. */
  #pass(begin: number, { last, delayed }: LogBatch, acquiring: Acquiring): boolean {
    let at = begin
    for (const range of delayed) {
      if (range.last < at) continue
      if (range.first > at && !this.#take(at, range.first - 1, acquiring)) return false
      if (!this.#delay({ ...range, first: Math.max(at, range.first) }, acquiring.nowMs)) return false
      at = range.last + 1
    }
    return at > last || this.#take(at, last, acquiring)
  }

  /** Returns whether more records may be taken after `last`. */
  #take(first: number, last: number, acquiring: Acquiring): boolean {
    const { taking } = acquiring
    if (!taking.beginBatch()) return false
    for (let at = first; at <= last; ) {
      if (at === this.endOffset && !this.#appendNew(last, acquiring)) return false
      const span = this.#spans.at(at)
      if (span.state !== 'available') {
        at = span.last + 1
        continue
      }
      const count = taking.allow(span.deliveryCount, {
        run: span.last - at + 1,
        size: Math.min(span.last, last) - at + 1,
      })
      if (count === 0) return false
      const deliveryCount = span.deliveryCount + 1
      const { memberId, lockEndMs } = taking.wanted
      const acquired: Delivery = { ...FREE, state: 'acquired', deliveryCount, memberId, lockEndMs }
      this.#spans.change(at, at + count - 1, () => acquired)
      taking.add({ first: at, last: at + count - 1, deliveryCount })
      at += count
    }
    return true
  }

  /** Makes new records of a batch of the log available, as many as may be taken. Returns whether there are any. */
  #appendNew(last: number, acquiring: Acquiring): boolean {
    const { taking, rules, room } = acquiring
    if (room <= 0 || this.isFull) return false
    const max = taking.isExact ? room : rules.recordsInFlightMax
    const count = taking.allow(0, { run: 0, size: Math.min(last - this.endOffset + 1, max) })
    if (count === 0) return false
    this.#spans.append(this.endOffset + count - 1, { ...FREE, deliveryCount: 0 })
    acquiring.room -= count
    return true
  }

  /** These offsets have no records. Returns false if there is no room for them. */
  #archive(first: number, last: number): boolean {
    const archived: Delivery = { ...FREE, state: 'archived', deliveryCount: 0 }
    return this.#passOver(first, last, { isNew: archived, change: () => archived })
  }

  /** Nobody gets these records yet. Returns false if there is no room for them. */
  #delay({ first, last, dueMs }: DelayedRange, nowMs: number): boolean {
    const before = first > this.startOffset ? this.#spans.at(first - 1) : null
    const isJoined = before !== null && before.dueMs > nowMs && last - before.first < DELAYED_TOGETHER_MAX
    const earliestMs = isJoined ? Math.min(before.dueMs, dueMs) : dueMs
    return this.#passOver(isJoined ? before.first : first, last, {
      isNew: { ...FREE, deliveryCount: 0, dueMs: earliestMs },
      change: (span) => ({ ...span, dueMs: earliestMs }),
    })
  }

  /** Changes what is available, and appends what is new. */
  #passOver(
    first: number,
    last: number,
    { isNew, change }: { readonly isNew: Delivery; readonly change: (span: RecordSpan) => Delivery },
  ): boolean {
    const known = Math.min(last, this.endOffset - 1)
    if (first <= known) this.#spans.change(first, known, (span) => (span.state === 'available' ? change(span) : span))
    if (last < this.endOffset) return true
    if (this.isFull) return false
    this.#spans.append(last, isNew)
    return true
  }

  /**
   * Takes a consumer's acknowledgements, all of them or none. They take effect when they are stored; a renewed lock at once. Returns
   * the error, or whether there is something to store.
   */
  acknowledge(
    memberId: string,
    batches: readonly AcknowledgedBatch[],
    { lockEndMs, rules }: { readonly lockEndMs: number; readonly rules: DeliveryRules },
  ): ErrorName | 'to be stored' | 'done' {
    let after = this.startOffset
    for (const { firstOffset, lastOffset } of batches) {
      if (lastOffset < this.#lostBelow) continue
      const first = Math.max(firstOffset, this.#lostBelow)
      // Some consumer has finished the records below the start. An offset that is named twice would be acknowledged already.
      if (this.isEmpty || first < after) return 'INVALID_RECORD_STATE'
      if (lastOffset >= this.endOffset) return 'INVALID_REQUEST'
      after = lastOffset + 1
      if (!this.#isHeldBy(memberId, first, lastOffset)) return 'INVALID_RECORD_STATE'
    }
    let isDone = true
    for (const { first, last, type } of batches.flatMap((batch) => [...typedRanges(batch, this.startOffset)])) {
      if (type !== ACK_TYPES.renew) isDone = false
      this.#spans.change(first, last, (span) => {
        if (type === ACK_TYPES.renew) return { ...span, lockEndMs }
        const next = nextState(span, type, rules)
        if (next === 'archived' && type !== ACK_TYPES.gap) this.#giveUp(span, type === ACK_TYPES.reject)
        return { ...span, next, storing: 'due' }
      })
    }
    return isDone ? 'done' : 'to be stored'
  }

  #isHeldBy(memberId: string, first: number, last: number): boolean {
    for (let at = first; at <= last; ) {
      const span = this.#spans.at(at)
      if (span.memberId !== memberId || span.next !== null) return false
      at = span.last + 1
    }
    return true
  }

  /** The consumer has left: others get its records. */
  release(memberId: string, rules: DeliveryRules): void {
    this.#release((span) => span.memberId === memberId, rules)
  }

  /** Releases the records whose lock has ended. Returns how many. */
  expire(nowMs: number, rules: DeliveryRules): number {
    const released = this.#release(({ lockEndMs }) => lockEndMs <= nowMs, rules)
    this.#firstLockEndMs = Infinity
    for (const { lockEndMs, next } of this.#spans.all) {
      if (next === null) this.#firstLockEndMs = Math.min(this.#firstLockEndMs, lockEndMs)
    }
    return released
  }

  /** When to call `expire`. Infinity: no record is locked. */
  get expiryMs(): number {
    return this.#firstLockEndMs
  }

  /** What is being stored stays as it is: the write decides. */
  #release(isMeant: (span: RecordSpan) => boolean, rules: DeliveryRules): number {
    let count = 0
    this.#spans.changeAll((span) => {
      if (span.next !== null || !isMeant(span)) return span
      count += span.last - span.first + 1
      return this.#released(span, rules)
    })
    this.#dropFinished()
    return count
  }

  #released(span: RecordSpan, { deliveriesMax }: DeliveryRules): Delivery {
    const { deliveryCount } = span
    if (deliveryCount < deliveriesMax) return { ...FREE, deliveryCount, storing: 'due' }
    this.#giveUp(span, false)
    return { ...FREE, state: 'archived', deliveryCount, storing: 'due' }
  }

  #giveUp({ first, last, deliveryCount }: RecordSpan, isRejected: boolean): void {
    this.#givenUp.push({ first, last, deliveryCount, isRejected })
  }

  /** What was given up since the last call, also where that is not stored yet. */
  takeGivenUp(): readonly GivenUp[] {
    const givenUp = this.#givenUp
    this.#givenUp = []
    return givenUp
  }

  /** Whether there is anything to store. */
  get isUnsaved(): boolean {
    return this.#storedStart !== this.startOffset || this.#totals.isUnsaved
  }

  /** Returns what has to be stored. The caller writes it and calls `endWrite`. */
  beginWrite(): RecordChanges {
    assert(!this.#isWriting, 'There is one write at a time')
    this.#isWriting = true
    const unfinished = this.#spans.all.findIndex((span) => !isFinal(span.next ?? span.state))
    const left = unfinished < 0 ? [] : this.#spans.all.slice(unfinished)
    const startOffset = left[0]?.first ?? this.endOffset
    const batches = left.filter(({ storing }) => storing === 'due').map(stateBatch)
    const finished = left.filter((span) => isFinal(span.next ?? span.state))
    this.#startBeingStored = startOffset
    this.#spans.changeAll((span) => (span.storing === 'due' ? { ...span, storing: 'under way' } : span))
    return {
      startOffset,
      batches,
      deliveryCompleteCount: finished.reduce((sum, { first, last }) => sum + last - first + 1, 0),
    }
  }

  /** `isStored` is false if the write has failed, or if its outcome is not known. */
  endWrite(isStored: boolean, nowMs: number, rules: DeliveryRules): void {
    assert(this.#isWriting, 'A write that ends has begun')
    this.#isWriting = false
    this.#storedStart = isStored ? this.#startBeingStored : Number.NaN
    this.#spans.changeAll((span) => {
      if (span.storing !== 'under way') return span
      if (isStored) return { ...FREE, state: span.next ?? span.state, deliveryCount: span.deliveryCount }
      if (span.next === null) return { ...span, storing: 'due' }
      const held: RecordSpan = { ...span, next: null, storing: 'nothing' }
      return held.lockEndMs <= nowMs ? this.#released(held, rules) : held
    })
    for (const { lockEndMs } of this.#spans.all) this.#firstLockEndMs = Math.min(this.#firstLockEndMs, lockEndMs)
    this.#dropFinished()
  }

  #dropFinished(): void {
    const first = this.#spans.all.find(({ state }) => !isFinal(state))
    this.#spans.dropBelow(first?.first ?? this.endOffset)
  }

  /** Checks what must hold, for tests. */
  verify(): void {
    this.#spans.verify()
    const [first] = this.#spans.all
    assert(first === undefined || !isFinal(first.state), 'The first record in flight is not finished')
    for (const { next, lockEndMs } of this.#spans.all) {
      assert(next !== null || lockEndMs >= this.#firstLockEndMs, 'No lock ends before `expiryMs`')
    }
  }

  get spans(): readonly RecordSpan[] {
    return this.#spans.all
  }
}

function isFinal(state: Delivery['state']): boolean {
  return state === 'acknowledged' || state === 'archived'
}

function nextState({ deliveryCount }: Delivery, type: number, { deliveriesMax }: DeliveryRules): Delivery['next'] {
  if (type === ACK_TYPES.accept) return 'acknowledged'
  return type === ACK_TYPES.release && deliveryCount < deliveriesMax ? 'available' : 'archived'
}

function stateBatch({ first, last, state, next, deliveryCount }: RecordSpan): StateBatch {
  const stored = next ?? state
  assert(stored !== 'acquired', 'It is not stored that a record is acquired')
  return { firstOffset: first, lastOffset: last, deliveryState: STORED_STATES[stored], deliveryCount }
}

function storedState(deliveryState: number): keyof typeof STORED_STATES {
  if (deliveryState === STORED_STATES.acknowledged) return 'acknowledged'
  return deliveryState === STORED_STATES.archived ? 'archived' : 'available'
}
