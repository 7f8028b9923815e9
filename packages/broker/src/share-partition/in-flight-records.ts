/**
 * The records of a share partition, from the first unacknowledged record to the last record read. Implements the
 * delivery rules: where a fetch reads, what acknowledgements do, when a record is archived, and what must be stored. A
 * pure state machine: share-partition.ts reads the log, stores the changes and supplies the time.
 *
 * Each record is in flight (record-spans.ts), acknowledged or archived (finished-records.ts), or covered by a range of
 * the delayed-record index (due-index.ts). Only in-flight records have individual state, and the group's settings bound
 * their number.
 *
 * An acknowledgement takes effect when it is stored. If the write fails, the consumer still holds the record. A lock
 * expiry takes effect immediately and is stored later, so a leader that takes over in between delivers the record with
 * the previous delivery count.
 */
import { assert, type OffsetRange, type SharedLimit } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import { ACK_TYPES, type AcknowledgedBatch, typedRanges } from './acknowledged-batches.ts'
import {
  type BatchesRead,
  type DeadRange,
  type DeliveryRules,
  type RecordChanges,
  type RecordCounts,
  STORED_STATES,
  type StateBatch,
  type StoredRecords,
} from './delivery-types.ts'
import { DueIndex, type DueSnapshot, UNREAD_MS } from './due-index.ts'
import { FinishedRecords, isFinal, rangeOf } from './finished-records.ts'
import { LogPass } from './log-pass.ts'
import { type AcquiredRange, type Acquisition, RecordAcquirer } from './record-acquirer.ts'
import { type Delivery, IDLE, type RecordSpan, RecordSpans } from './record-spans.ts'
import { availableMs } from './repeats.ts'
import { type SpanTotals, totalsOf } from './span-totals.ts'

/** The limits for all share partitions of a broker. */
export interface SharedLimits {
  readonly finishedRuns: SharedLimit
  readonly delayedRanges: SharedLimit
}

export interface InFlightOptions {
  readonly limits?: SharedLimits
  /** Whether this state equals the state stored at the share coordinator. */
  readonly isStored?: boolean
  /** The stored index of delayed records. Without an index, all unacknowledged records are read again. */
  readonly index?: DueSnapshot | null
}

/** The maximum value of `deliveryCompleteCount`, which is a signed 32-bit field. */
const COUNT_MAX = 0x7fff_ffff
/** Maximum number of ranges per write of dead letters. */
const DEAD_RANGES_MAX = 1_000
/**
 * Maximum number of stale index ranges (those with only acknowledged or archived records) removed per search for a due
 * record. A stored index may have thousands, and each removal costs a pass over the index.
 */
const STALE_RANGES_MAX = 8
/** The state of a delayed record that the leader is moving. No consumer has an empty member id. */
const MOVING: Delivery = { ...IDLE, state: 'acquired', memberId: '' }

export class InFlightRecords {
  /**
   * The number of records that were rejected, reached the delivery limit, or were deleted before they were
   * acknowledged.
   */
  archivedCount = 0
  /**
   * The delivery states of the records. Unacknowledged records below the first span were deleted from the log, and wait
   * for their dead letters.
   */
  readonly #spans: RecordSpans
  readonly #finished: FinishedRecords
  readonly #index: DueIndex
  /** The start offset stored at the share coordinator, or NaN after a write whose outcome is unknown. */
  #storedStart: number
  #write: { readonly startOffset: number; readonly finished: readonly StateBatch[] } | null = null
  /** The log has no records below this offset. */
  #deletedBelow = -1
  /** A lower bound on the earliest lock expiry. */
  #firstLockEndMs = Infinity
  #lastTotals: SpanTotals
  /** Whether the last read was for delayed records. */
  #wasLastReadDelayed = false
  #wasLastReadRepeat = false
  /** The records that were archived at the delivery limit without a dead letter. The caller reports and removes them. */
  readonly dropped: OffsetRange[] = []

  constructor(stored: StoredRecords, { isStored = true, index = null, limits }: InFlightOptions = {}) {
    this.#finished = new FinishedRecords(stored, limits?.finishedRuns)
    this.#index = new DueIndex(limits?.delayedRanges)
    // Force a rewrite of the stored `deliveryCompleteCount`. That count may omit records from the last write, if the
    // previous leader did not receive that write's response.
    this.#storedStart = isStored && this.#finished.count === 0 ? stored.startOffset : Number.NaN
    if (!isStored) this.#finished.addUnsaved(stored.batches.filter(isFinal))
    const spans = new RecordSpans(this.startOffset)
    for (const batch of stored.batches.filter((one) => !isFinal(one) && one.deliveryCount > 0)) {
      const state = batch.deliveryState === STORED_STATES.archiving ? 'archiving' : 'available'
      for (const { first, last } of this.#finished.unfinishedIn(rangeOf(batch))) {
        if (first > spans.end) spans.append(first - 1, IDLE)
        spans.append(last, {
          ...IDLE,
          state,
          deliveryCount: batch.deliveryCount,
          storing: isStored ? 'nothing' : 'due',
        })
      }
    }
    const end = Math.max(this.#finished.endOffset, index?.endOffset ?? 0)
    if (end > spans.end) spans.append(end - 1, IDLE)
    this.#spans = spans
    this.#lastTotals = totalsOf(spans)
    if (index !== null) this.#index.restore(index)
    this.#index.markUnread({ first: index?.endOffset ?? 0, last: spans.end - 1 })
    this.#dropFinished()
  }

  get startOffset(): number {
    return this.#finished.startOffset
  }

  /** The first offset that has not been read. */
  get endOffset(): number {
    return this.#spans.end
  }

  /**
   * Returns the first offset that may be due and available for acquisition. The record may not have been produced yet.
   * `nowMs` is wall-clock time.
   */
  nextOffset(nowMs: number, rules?: DeliveryRules): number {
    return Math.min(this.#nextUnrepeated(nowMs, rules), this.#nextRepeat(nowMs))
  }

  /** Returns the offset of the repeating record that has been due for longest, or Infinity. */
  #nextRepeat(nowMs: number): number {
    let next = { first: Infinity, repeatMs: Infinity }
    for (const span of this.#totals.repeating)
      if (span.repeatMs < next.repeatMs && availableMs(span, nowMs) <= nowMs) next = span
    return next.first
  }

  #nextUnrepeated(nowMs: number, rules?: DeliveryRules): number {
    const undelayed = this.#firstUndelayed(nowMs)
    return rules === undefined || this.#hasCapacity(rules) ? Math.min(undelayed, this.#firstDue(nowMs)) : undelayed
  }

  /**
   * Returns the offset of the next read. This is `nextOffset`, except that reads of delayed records alternate with
   * reads of released and new records. In a large index, at least one range is always due, which would otherwise starve
   * the released and new records. For the same reason, reads of repeating records alternate with all others. `logEnd` is
   * the offset after the last record that consumers may read.
   */
  chooseReadOffset(
    nowMs: number,
    { rules, logEnd }: { readonly rules: DeliveryRules; readonly logEnd: number },
  ): number {
    const next = this.#nextUnrepeated(nowMs, rules)
    const repeat = this.#nextRepeat(nowMs)
    const hasOthers = next < (this.#hasCapacity(rules) && !this.isFull ? logEnd : this.endOffset)
    this.#wasLastReadRepeat = repeat !== Infinity && !(this.#wasLastReadRepeat && hasOthers)
    if (this.#wasLastReadRepeat) return repeat
    const undelayed = this.#firstUndelayed(nowMs)
    // Records that were in flight at the previous leader are not treated as delayed, so that they are redelivered in
    // offset order.
    const isDelayed = next < undelayed && this.#index.earliest!.dueMs !== UNREAD_MS
    const yields = isDelayed && this.#wasLastReadDelayed && undelayed < (this.isFull ? this.endOffset : logEnd)
    this.#wasLastReadDelayed = isDelayed && !yields
    return yields ? undelayed : next
  }

  #firstUndelayed(nowMs: number): number {
    return this.#totals.available.find(({ dueMs }) => dueMs <= nowMs)?.first ?? this.endOffset
  }

  /**
   * Returns the offset at which a read from `offset` (a result of `nextOffset`) can stop, because the following records
   * are not known to be due. May be Infinity.
   */
  readEnd(offset: number, nowMs: number): number {
    if (offset >= this.endOffset || this.#index.ranges.length === 0) return Infinity
    const span = this.#spans.at(offset)
    const end = Math.max(span.state === 'idle' ? offset : span.last, this.#index.dueUntil(offset, nowMs)) + 1
    return end >= this.endOffset ? Infinity : end
  }

  /** Whether a consumer may acquire records now, provided that the log contains any. */
  mayAcquire(rules: DeliveryRules, nowMs: number): boolean {
    return this.nextOffset(nowMs, rules) < this.endOffset || (this.#hasCapacity(rules) && !this.isFull)
  }

  #hasCapacity({ recordsInFlightMax }: DeliveryRules): boolean {
    return this.#totals.limited < recordsInFlightMax && this.#finished.hasCapacity
  }

  /**
   * Returns the offset of the first delayed record in the most overdue range. Returns Infinity if there is no such
   * record, or if the search stopped early and resumes at `nextDueMs`.
   */
  #firstDue(nowMs: number): number {
    let removed = 0
    for (let range = this.#index.earliest; range !== undefined && range.dueMs <= nowMs; range = this.#index.earliest) {
      if (removed++ === STALE_RANGES_MAX) break
      let at = this.#finished.unfinishedFrom(range.first).first
      while (at <= range.last && this.#spans.at(at).state !== 'idle') {
        at = this.#finished.unfinishedFrom(this.#spans.at(at).last + 1).first
      }
      if (at > range.first) this.#index.remove({ first: range.first, last: Math.min(at - 1, range.last) })
      if (at <= range.last) return at
    }
    return Infinity
  }

  /**
   * Returns the wall-clock time in ms at which more records may become due. Returns Infinity if no record is delayed,
   * or if the index already has due records.
   */
  nextDueMs(nowMs: number): number {
    const later = (dueMs: number): number => (dueMs > nowMs ? dueMs : Infinity)
    const isDue = this.#firstDue(nowMs) !== Infinity
    const indexedMs = isDue ? Infinity : Math.max(nowMs + 1, this.#index.earliest?.dueMs ?? Infinity)
    const { available, repeating } = this.#totals
    return [...available, ...repeating].reduce(
      (first, span) => Math.min(first, later(availableMs(span, nowMs))),
      indexedMs,
    )
  }

  /** Called when the settings that determine due times have changed. */
  forgetDueTimes(): void {
    this.#index.markUnread({ first: this.#spans.start, last: this.endOffset - 1 })
    this.#spans.changeAll((span) => (span.dueMs === -Infinity ? span : { ...span, dueMs: -Infinity }))
  }

  /** Whether the set of acknowledged and archived offsets is too fragmented to grow. If so, no new records are read. */
  get isFull(): boolean {
    return this.#finished.isFull
  }

  usedOf(limit: keyof SharedLimits): number {
    return limit === 'finishedRuns' ? this.#finished.runCount : this.#index.ranges.length
  }

  get counts(): RecordCounts {
    const { locked, inFlight } = this.#totals
    const unfinished = this.endOffset - this.startOffset - this.#finished.count
    return { locked, waiting: inFlight - locked, delayed: unfinished - inFlight }
  }

  /** The number of in-flight records that count towards the limit. */
  get limitedCount(): number {
    return this.#totals.limited
  }

  /** The number of in-flight spans. A span is a run of consecutive records in the same state. */
  get spansInFlight(): number {
    return this.#totals.spansInFlight
  }

  get #totals(): SpanTotals {
    if (this.#lastTotals.version !== this.#spans.version) this.#lastTotals = totalsOf(this.#spans)
    return this.#lastTotals
  }

  /**
   * Applies a new log start offset. From now on, acknowledgements below `offset` are ignored. Returns the number of
   * deleted records that were neither acknowledged nor archived, and had no pending acknowledgement or archival.
   */
  logStartsAt(offset: number, { hasDeadLetters }: DeliveryRules): number {
    const first = this.#spans.start
    if (offset <= first) return 0
    const below = this.#spans.all
      .filter((span) => span.first < offset)
      .map((span) => ({ ...span, last: Math.min(span.last, offset - 1) }))
    this.#finished.addUnsaved(below.filter(isFinishing).map(stateBatch))
    const deleted = this.#finished.unfinishedCount({ first, last: offset - 1 })
    const count = deleted - sizeOf(below.filter(({ state, next }) => (next ?? state) === 'archiving'))
    this.archivedCount += count
    this.#deletedBelow = offset
    this.#spans.dropBelow(offset)
    if (hasDeadLetters !== true) this.#finished.add([{ first: 0, last: offset - 1 }])
    this.#dropFinished()
    return count
  }

  /**
   * Acquires records from these batches. Offsets that have no deliverable record, or are missing from the log, are
   * skipped permanently.
   */
  acquire(read: BatchesRead, wanted: Acquisition, rules: DeliveryRules): readonly AcquiredRange[] {
    const acquirer = new RecordAcquirer(wanted, rules.deliveriesMax)
    const capacity = rules.recordsInFlightMax - this.#totals.limited
    new LogPass({ spans: this.#spans, finished: this.#finished, index: this.#index, acquirer, rules, capacity }).run(
      read,
    )
    if (acquirer.ranges.length > 0) this.#firstLockEndMs = Math.min(this.#firstLockEndMs, wanted.lockEndMs)
    this.#dropFinished()
    return acquirer.ranges
  }

  /**
   * Applies a consumer's acknowledgements atomically. They take effect when they are stored, except that renewals and
   * releases of unprocessed records take effect immediately. Returns the error, or whether there is state to store.
   */
  acknowledge(
    memberId: string,
    batches: readonly AcknowledgedBatch[],
    { lockEndMs, rules }: { readonly lockEndMs: number; readonly rules: DeliveryRules },
  ): ErrorName | 'to be stored' | 'done' {
    const { start, end } = this.#spans
    let after = start
    for (const { firstOffset, lastOffset } of batches) {
      if (lastOffset < this.#deletedBelow) continue
      const first = Math.max(firstOffset, this.#deletedBelow)
      // Reject offsets below the start offset, which are already acknowledged or archived, and duplicate offsets, which
      // would otherwise be acknowledged twice.
      if (start === end || first < after) return 'INVALID_RECORD_STATE'
      if (lastOffset >= end) return 'INVALID_REQUEST'
      after = lastOffset + 1
      if (!this.#isHeldBy(memberId, first, lastOffset)) return 'INVALID_RECORD_STATE'
    }
    let isDone = true
    for (const { first, last, type } of batches.flatMap((batch) => [...typedRanges(batch, start)])) {
      this.#spans.change(first, last, (span) => {
        if (type === ACK_TYPES.renew) return { ...span, lockEndMs }
        if (type === ACK_TYPES.unprocessed) return asUnprocessed(span)
        isDone = false
        return {
          ...span,
          next: this.#nextState(span, type, rules),
          isRejected: type === ACK_TYPES.reject,
          storing: 'due',
        }
      })
    }
    return isDone ? 'done' : 'to be stored'
  }

  #nextState(
    span: RecordSpan,
    type: number,
    { deliveriesMax, hasDeadLetters }: DeliveryRules,
  ): NonNullable<Delivery['next']> {
    if (type === ACK_TYPES.accept) return 'acknowledged'
    if (type === ACK_TYPES.gap) return 'archived'
    if (type === ACK_TYPES.release && span.deliveryCount < deliveriesMax) return 'available'
    this.archivedCount += sizeOf([span])
    return hasDeadLetters === true ? 'archiving' : 'archived'
  }

  #isHeldBy(memberId: string, first: number, last: number): boolean {
    for (let at = first; at <= last;) {
      const span = this.#spans.at(at)
      if (span.memberId !== memberId || span.next !== null) return false
      at = span.last + 1
    }
    return true
  }

  /**
   * Reconciles a member's locks after a reconnect. `held` has the delivery count of each offset that the member knows it
   * holds. Its other records were in a lost response, so they are released as unprocessed. Returns the offsets that the
   * member still holds and has not acknowledged.
   */
  keepOnly(memberId: string, held: ReadonlyMap<number, number>): number[] {
    const kept: number[] = []
    const own = this.#spans.all.filter((span) => span.memberId === memberId && span.next === null)
    for (const { first, last, deliveryCount } of own) {
      for (let offset = first; offset <= last; offset++) {
        // A lower count is that of an earlier delivery. A higher one is that of a last delivery that is not counted.
        if ((held.get(offset) ?? 0) >= deliveryCount) kept.push(offset)
        else this.#spans.change(offset, offset, asUnprocessed)
      }
    }
    return kept
  }

  /** Releases the records of a consumer that has left. */
  release(memberId: string, rules: DeliveryRules): void {
    this.#release((span) => span.memberId === memberId, rules)
  }

  /** Releases the records whose lock has expired, and returns their number. */
  expire(nowMs: number, rules: DeliveryRules): number {
    const released = this.#release(({ lockEndMs }) => lockEndMs <= nowMs, rules)
    this.#firstLockEndMs = Infinity
    for (const { lockEndMs, next } of this.#spans.all) {
      if (next === null) this.#firstLockEndMs = Math.min(this.#firstLockEndMs, lockEndMs)
    }
    return released
  }

  /** The time at which `expire` must be called next, or Infinity if no record is locked. */
  get expiryMs(): number {
    return this.#firstLockEndMs
  }

  /**
   * Releases the matching records. Records with a write in progress are skipped, because the outcome of that write
   * determines their state.
   */
  #release(isMeant: (span: RecordSpan) => boolean, rules: DeliveryRules): number {
    const archived: StateBatch[] = []
    let count = 0
    this.#spans.changeAll((span) => {
      if (span.next !== null || !isMeant(span)) return span
      count += sizeOf([span])
      const next = this.#nextState(span, ACK_TYPES.release, rules)
      if (next === 'available' || next === 'archiving') return { ...asStored({ ...span, next }), storing: 'due' }
      archived.push(stateBatch({ ...span, next }))
      this.dropped.push(span)
      return IDLE
    })
    this.#finished.addUnsaved(archived)
    this.#dropFinished()
    return count
  }

  /**
   * Returns the records that will be archived once their dead letters are stored. The caller writes the dead letters
   * and then calls `archive`.
   */
  deadRanges({ deliveriesMax }: DeliveryRules): readonly DeadRange[] {
    const gone = this.#finished.unfinishedIn({ first: this.startOffset, last: this.#spans.start - 1 })
    const deleted = Array.from(
      gone.take(DEAD_RANGES_MAX),
      (range): DeadRange => ({ ...range, deliveryCount: 0, cause: 'deleted' }),
    )
    if (deleted.length > 0 || this.#totals.archiving === 0) return deleted
    const archiving = this.#spans.all.filter(({ state }) => state === 'archiving').slice(0, DEAD_RANGES_MAX)
    // The reason for archiving is not stored. As in Kafka, the next leader infers it from the delivery count.
    return archiving.map(({ first, last, deliveryCount, isRejected }) => {
      return {
        first,
        last,
        deliveryCount,
        cause: isRejected || deliveryCount < deliveriesMax ? 'rejected' : 'exhausted',
      }
    })
  }

  archive(ranges: readonly Omit<DeadRange, 'cause'>[]): void {
    const { start } = this.#spans
    for (const { first, last } of ranges)
      if (last >= start) this.#spans.change(Math.max(first, start), last, () => IDLE)
    this.#finished.addUnsaved(ranges.map((range) => stateBatch({ ...IDLE, ...range, next: 'archived' })))
    this.#dropFinished()
  }

  /**
   * Whether at least half of the records from the start offset up to `endOffset` are finished. Moving the others then
   * writes no more records than it lets retention delete.
   */
  isMostlyFinished(endOffset: number): boolean {
    return 2 * this.#finished.unfinishedCount({ first: 0, last: endOffset - 1 }) <= endOffset - this.startOffset
  }

  /**
   * Locks the first records below `endOffset` that are known not to be due, and returns them in ascending order. The
   * caller archives those that it has moved, and calls `unlockDelayed`.
   */
  lockDelayed(
    nowMs: number,
    { endOffset, recordsMax }: { readonly endOffset: number; readonly recordsMax: number },
  ): OffsetRange[] {
    const locked: OffsetRange[] = []
    let left = recordsMax
    for (const range of this.#index.ranges.filter(({ first, dueMs }) => first < endOffset && dueMs > nowMs)) {
      for (const open of this.#finished.unfinishedIn({
        first: range.first,
        last: Math.min(range.last, endOffset - 1),
      })) {
        for (let first = open.first; first <= open.last && left > 0;) {
          const span = this.#spans.at(first)
          const last = Math.min(span.last, open.last, first + left - 1)
          if (span.state === 'idle') {
            this.#spans.change(first, last, () => MOVING)
            locked.push({ first, last })
            left -= last - first + 1
          }
          first = last + 1
        }
      }
      if (left === 0) break
    }
    return locked
  }

  /** Returns the records of `lockDelayed` that were not archived to the index, which may have dropped them. */
  unlockDelayed(): void {
    for (const span of this.#spans.all.filter(({ memberId }) => memberId === MOVING.memberId)) {
      this.#spans.change(span.first, span.last, () => IDLE)
      this.#index.markUnread(span)
    }
  }

  /** Whether there is any unsaved state. */
  get isUnsaved(): boolean {
    return this.#storedStart !== this.startOffset || this.#totals.isUnsaved || this.#finished.hasUnsaved
  }

  /** Incremented when the delayed-record index changes. Null while the index is empty. */
  get indexVersion(): number | null {
    return this.#index.ranges.length === 0 ? null : this.#index.version
  }

  get indexGrain(): Readonly<Pick<DueIndex, 'coarsenings' | 'rangeSize'>> {
    return this.#index
  }

  /**
   * Returns a snapshot of the delayed-record index. It is valid only together with the result of a `beginWrite` call in
   * the same event loop turn.
   */
  indexSnapshot(): DueSnapshot {
    const deleted =
      this.startOffset < this.#spans.start ? [{ first: this.startOffset, last: this.#spans.start - 1 }] : []
    return this.#index.snapshot(this.endOffset, [
      ...deleted,
      ...this.#spans.all.filter(({ state }) => state !== 'idle'),
    ])
  }

  /** Returns the unsaved state changes. The caller writes them and calls `endWrite`. */
  beginWrite(): RecordChanges {
    assert(this.#write === null, 'Only one write may be in progress at a time')
    const finishing = this.#spans.all.filter(isFinishing)
    let startOffset = this.startOffset
    for (const { first, last } of finishing)
      if (first === startOffset) startOffset = this.#finished.unfinishedFrom(last + 1).first
    const finished = this.#finished.takeUnsaved()
    const changed = [...finished, ...this.#spans.all.filter(({ storing }) => storing === 'due').map(stateBatch)]
    const batches = changed
      .filter(({ lastOffset }) => lastOffset >= startOffset)
      .sort((a, b) => a.firstOffset - b.firstOffset)
    const count = this.#finished.count + sizeOf(finishing) - (startOffset - this.startOffset)
    this.#write = { startOffset, finished }
    this.#spans.changeAll((span) => (span.storing === 'due' ? { ...span, storing: 'in flight' } : span))
    return { startOffset, batches, deliveryCompleteCount: Math.min(count, COUNT_MAX) }
  }

  /** Completes a write. `isStored` is false if the write has failed, or if its outcome is unknown. */
  endWrite(isStored: boolean, nowMs: number, rules: DeliveryRules): void {
    assert(this.#write !== null, 'endWrite must be preceded by beginWrite')
    this.#storedStart = isStored ? this.#write.startOffset : Number.NaN
    const done = isStored ? this.#spans.all.filter((span) => span.storing === 'in flight' && isFinishing(span)) : []
    if (isStored) this.#finished.add(done)
    else this.#finished.addUnsaved(this.#write.finished)
    for (const span of done)
      if (span.next === 'archived' && !span.isRejected && span.deliveryCount >= rules.deliveriesMax)
        this.dropped.push(span)
    this.#write = null
    this.#spans.changeAll((span) =>
      span.storing !== 'in flight' ? span : isStored ? asStored(span) : asNotStored(span),
    )
    if (!isStored) this.expire(nowMs, rules)
    this.#dropFinished()
  }

  #dropFinished(): void {
    this.#spans.dropBelow(this.startOffset)
    const { start, end } = this.#spans
    if ((this.#index.ranges[0]?.first ?? Infinity) < start) this.#index.remove({ first: 0, last: start - 1 })
    // A stored index omits acknowledged records. If a share coordinator of an earlier release has lost their state,
    // these records appear unacknowledged but are not in the index, so mark them for re-reading.
    const isWaiting = start === this.startOffset && start < end && this.#spans.at(start).state === 'idle'
    if (isWaiting) this.#index.markUnread({ first: start, last: (this.#index.ranges[0]?.first ?? end) - 1 })
  }

  /** Checks the invariants, for tests. */
  verify(): void {
    this.#spans.verify()
    for (const span of this.#spans.all) {
      assert(span.next !== null || span.lockEndMs >= this.#firstLockEndMs, 'No lock may expire before `expiryMs`')
      const isUnfinished = this.#finished.unfinishedCount(span) === sizeOf([span])
      assert(span.state === 'idle' || isUnfinished, 'An in-flight record must not be finished')
    }
  }

  get spans(): readonly RecordSpan[] {
    return this.#spans.all
  }
}

function sizeOf(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0)
}

/** Whether the records have a pending transition to the acknowledged or archived state. */
function isFinishing({ next }: Delivery): boolean {
  return next === 'acknowledged' || next === 'archived'
}

/** An acquisition is never stored, so releasing an unprocessed record has no stored state to undo. */
function asUnprocessed({ deliveryCount, repeats }: RecordSpan): Delivery {
  if (repeats > 0) return { ...IDLE, state: 'available', deliveryCount, repeats: Math.max(1, repeats - 1) }
  return { ...IDLE, state: 'available', deliveryCount: deliveryCount - 1 }
}

function asStored(span: RecordSpan): Delivery {
  const { next, deliveryCount, isRejected, repeats, repeatMs } = span
  if (next === null) return { ...span, storing: 'nothing' }
  if (next === 'available') return { ...IDLE, state: next, deliveryCount, repeats, repeatMs }
  return next === 'archiving' ? { ...IDLE, state: next, deliveryCount, isRejected } : IDLE
}

function asNotStored(span: RecordSpan): Delivery {
  return span.next === null
    ? { ...span, storing: 'due' }
    : { ...span, next: null, isRejected: false, storing: 'nothing' }
}

function stateBatch({ first, last, state, next, deliveryCount }: RecordSpan): StateBatch {
  const stored = next ?? state
  assert(stored !== 'acquired' && stored !== 'idle', 'The acquired and idle states must not be persisted')
  return { firstOffset: first, lastOffset: last, deliveryState: STORED_STATES[stored], deliveryCount }
}
