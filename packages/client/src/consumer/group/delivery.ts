/**
 * Delivers the records of one leased batch to the application, and decides whether the work on them counts as
 * processed: see `accepts`. partition-progress.ts tracks which records are processed.
 */
import { Notifier } from '@ottla/base'
import type { ActiveTime, Timer } from '@ottla/base/time'
import { BatchSlices, type ConsumerRecord, type FetchedBatch, type SingleRecords } from '../fetched-batch.ts'
import type { Suspects } from './blocking-records.ts'
import type { OwnedPartition } from './owned-partition.ts'
import type { Lease, PartitionProgress } from './partition-progress.ts'
import { Work } from './processing-timeout.ts'
import type { SessionLease } from './session-lease.ts'

/** What the deliveries of one member share. */
export interface DeliveryHost {
  readonly session: SessionLease
  readonly activeTime: ActiveTime
  readonly drainTimeoutMs: number
  readonly batchRecordsMax: number
  /** Whether the calling code is a handler of this delivery. */
  isCalledBy(delivery: Delivery): boolean
  /** Called when a handler or a loop body has returned from work that does not count as processed. */
  onAbandoned(delivery: Delivery, nextOffset: number): void
}

interface Parts {
  readonly batch: FetchedBatch
  readonly host: DeliveryHost
}

export class Delivery extends Work {
  readonly owned: OwnedPartition
  readonly progress: PartitionProgress
  readonly lease: Lease
  readonly batch: FetchedBatch
  /** The value of `PartitionProgress.generation` when the delivery began. */
  readonly generation: number
  readonly #session: SessionLease
  readonly #host: DeliveryHost
  #records: SingleRecords | null = null
  #slices: BatchSlices | null = null
  /** The offsets of the latest record or batch that the application has received. −1 before the first. */
  #firstOffset = -1
  #lastOffset = -1
  readonly #stalledBeforeMs: number
  /** Whether the application may hold views of the batch's buffer. */
  #isShown = false
  #isExhausted = false
  #wasExpired = false
  /** Whether the application has seen `isAssignmentCurrent` be false. */
  #isDisowned = false
  #drainTimer: Timer | null = null
  #abortReason: Error | null = null
  /** The abort controllers of the running handler calls that have accessed their signal. */
  #controllers: Set<AbortController> | null = null
  /** The number of running handler calls that have not called `leave`. */
  #busyCount = 0
  #hasLeavingCall = false
  readonly #blocked = new Notifier()
  #hasEnded = false
  /** Whether a handler has thrown, and that ends the partition's turn. */
  hasFailed = false
  /** Whether the failed batch is delivered again in parts. */
  isHalved = false
  /** The delay before the rest of the batch is redelivered, in ms. */
  pauseMs = 0

  /** Creates a delivery for the batch. Returns null if the batch has no records to deliver. */
  static begin(owned: OwnedPartition, { batch, host }: Parts): Delivery | null {
    const lease = batch.topicId === owned.position?.topicId ? owned.progress.begin(batch) : null
    if (lease === null) return null
    const due = lease.fromOffset === batch.fromOffset ? batch : batch.startingAt(lease.fromOffset)
    const delivery = new Delivery(owned, { lease, batch: due, host })
    owned.hold(delivery)
    return delivery
  }

  private constructor(owned: OwnedPartition, { lease, batch, host }: Parts & { lease: Lease }) {
    super()
    this.#session = host.session
    this.#host = host
    this.#stalledBeforeMs = host.activeTime.stalledMs
    this.owned = owned
    this.progress = owned.progress
    this.generation = this.progress.generation
    this.lease = lease
    this.batch = batch
  }

  /** Whether a handler may start on another record. Once false, it stays false. */
  get isOpen(): boolean {
    if (!this.#session.admitsRecord()) {
      this.progress.interrupt()
      if (this.#session.hasRunOut) this.expire()
    }
    return this.lease.state === 'open'
  }

  /**
   * Whether a handler may start on a record that has waited for its key. A drain includes such records, because the
   * next owner would otherwise repeat the finished records after them.
   */
  get admitsClaimed(): boolean {
    if (this.isOpen) return true
    if (this.#drainTimer === null || this.isAborted) return false
    return this.lease.state !== 'void' && !this.progress.isPaused && this.#session.admitsRecord()
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /**
   * Whether the session's lease has run out during the delivery, by the latest reading of the clock. A renewal does not
   * undo that.
   */
  get hasExpired(): boolean {
    return this.#wasExpired || this.#session.hasRunOut
  }

  /**
   * The records that were in progress during a stall that has outlasted the session's lease, or null if there was no
   * such stall.
   */
  get blocking(): Suspects | null {
    if (this.#lastOffset < 0 || !this.#isOutsideSession) return null
    const stalledMs = this.#host.activeTime.stalledMs - this.#stalledBeforeMs
    // After a shorter stall, the network or the coordinator is the more likely cause.
    if (stalledMs < this.#session.durationMs / 2) return null
    return {
      topic: this.owned.topic,
      partition: this.owned.partition,
      firstOffset: this.#firstOffset,
      lastOffset: this.#lastOffset,
      stalledMs,
    }
  }

  get #isOutsideSession(): boolean {
    return this.#wasExpired || !this.#session.admitsRecord() || this.progress.isLost
  }

  /**
   * Called when one of several concurrent handlers has ended. Any of those that end after a stall may have caused it.
   */
  endedConcurrently(offset: number): void {
    if (this.#isOutsideSession) this.#firstOffset = Math.min(this.#firstOffset, offset)
  }

  /** Whether every record of the batch has been read. */
  get isExhausted(): boolean {
    return this.#isExhausted
  }

  get isShown(): boolean {
    return this.#isShown
  }

  get isAborted(): boolean {
    return this.#abortReason !== null
  }

  /** Whether a handler is running that has not called `leave`. */
  get isBusy(): boolean {
    return this.#busyCount > 0
  }

  /**
   * Whether all remaining handlers have called `leave`. They may be awaiting `leave`, so `leave` must not wait for
   * them.
   */
  get isBlockedByLeave(): boolean {
    return this.#hasLeavingCall && this.#busyCount === 0
  }

  async blockedByLeave(): Promise<void> {
    if (!this.isBlockedByLeave) await this.#blocked.wait()
  }

  callBegan(): void {
    this.#busyCount++
  }

  /** Called when a handler call has ended or has called `leave`. */
  callSettled(): void {
    this.#busyCount--
    if (this.isBlockedByLeave) this.#blocked.notifyAll()
  }

  callLeaves(): void {
    this.#hasLeavingCall = true
    if (this.isBlockedByLeave) this.#blocked.notifyAll()
  }

  /**
   * Returns the next record, or null at the end of the batch or after an interrupt. Throws RecordFormatError or
   * DecompressionError.
   */
  read(): ConsumerRecord | null {
    if (!this.isOpen) return null
    this.#records ??= this.batch.singly()
    const record = this.#records.next()
    if (record === null) this.#isExhausted = true
    else this.#firstOffset = this.#lastOffset = record.offset
    return record
  }

  /** Reads the clock for `hasExpired`. Between two records, `yieldIfDue` does that instead. */
  checkSession(): void {
    this.#session.check()
  }

  /**
   * Decides whether the work that has just ended counts as processed, up to this offset. It does not if the application
   * may have been signaled to stop, because returning early looks the same as finishing. An explicit commit is the
   * application's own decision.
   */
  accepts(nextOffset: number, accessedSignal?: AbortSignal): boolean {
    const isAbandoned = this.#isDisowned || accessedSignal?.aborted === true
    // A void lease moves no offset, and the loss of a partition is reported separately.
    if (!isAbandoned || this.lease.state === 'void' || this.progress.isDeclared(nextOffset)) return true
    this.#host.onAbandoned(this, nextOffset)
    return false
  }

  /**
   * Marks the records yielded to the `for await` loop as processed, if `accepts` allows it. Called when the loop body
   * has ended.
   */
  confirm(): void {
    if (this.#keepsYielded()) this.progress.confirmYielded()
  }

  /** Like `confirm`, for a result of `nextBatch`. */
  confirmBatch(batch: FetchedBatch): void {
    this.checkSession()
    this.confirm()
    this.progressed()
    if (this.progress.isDeclared(batch.nextOffset) || this.lease.state === 'void') this.finish(batch)
  }

  /** Called when a loop exits early. Its last records stay yielded, so that a commit or the next read includes them. */
  exitLoop(): void {
    this.checkSession()
    this.#keepsYielded()
  }

  /** Marks the previous record yielded to a `for await` loop as processed, and returns the next record. */
  nextRecord(): ConsumerRecord | null {
    this.confirm()
    this.progressed()
    const record = this.read()
    if (record !== null) this.progress.markYielded(this.lease, record.offset + 1)
    return record
  }

  /**
   * Returns the whole batch or, if it exceeds `batchRecordsMax` or must be split at these ascending offsets, its next
   * slice. Returns null after an interrupt. Throws RecordFormatError or DecompressionError.
   */
  nextBatch(splitOffsets: readonly number[] = []): FetchedBatch | null {
    if (!this.isOpen) return null
    this.#isShown = true
    const { batchRecordsMax } = this.#host
    if (splitOffsets.length > 0 || this.batch.recordCount > batchRecordsMax)
      this.#slices ??= new BatchSlices(this.batch)
    const batch = this.#slices?.next(batchRecordsMax, splitOffsets) ?? this.batch
    this.#firstOffset = batch.fromOffset
    this.#lastOffset = batch.nextOffset - 1
    return batch
  }

  /** Called when a result of `nextBatch` is processed. */
  finish({ nextOffset }: FetchedBatch): void {
    this.#isExhausted = nextOffset === this.batch.nextOffset
  }

  expire(): void {
    this.#wasExpired = true
    this.abort("the member's session may have expired")
  }

  /** Called when the application has seen `isAssignmentCurrent` be false. */
  disown(): void {
    if (!this.#isDisowned) this.#noteAborted()
    this.#isDisowned = true
    this.expire()
  }

  /**
   * Interrupts the delivery, and aborts it after `drainTimeoutMs`. For a planned stop, during which the member still
   * owns the partition.
   */
  drain(why: string): void {
    const { drainTimeoutMs } = this.#host
    // A handler that stops its own consumer in its last statement has finished, so it may return first.
    if (drainTimeoutMs === 0) return this.abort(why, { afterPromises: this.#host.isCalledBy(this) })
    this.progress.interrupt()
    this.#drainTimer ??= this.#host.activeTime.after(drainTimeoutMs, () => this.abort(why))
  }

  /** Interrupts the delivery, and aborts the signals of its running handlers. */
  abort(why: string, { afterPromises = false } = {}): void {
    if (this.#abortReason !== null) return
    this.#drainTimer?.cancel()
    this.progress.interrupt()
    const { topic, partition } = this.owned
    this.#abortReason = new DOMException(`The handler of "${topic}-${partition}" was aborted: ${why}`, 'AbortError')
    // The signals are aborted later, because their listeners are application code, which must not run in the middle of
    // a state change.
    for (const controller of this.#controllers ?? []) {
      if (afterPromises) this.#host.activeTime.soon(() => this.#signal(controller))
      else void Promise.resolve().then(() => this.#signal(controller))
    }
  }

  end(): void {
    this.#hasEnded = true
    this.#drainTimer?.cancel()
  }

  /** Aborts the controller when the delivery is aborted, until `unwatch` is called. */
  watch(controller: AbortController): void {
    this.#controllers ??= new Set()
    this.#controllers.add(controller)
    if (this.isAborted) this.#signal(controller)
  }

  unwatch(controller: AbortController): void {
    this.#controllers?.delete(controller)
  }

  #signal(controller: AbortController): void {
    if (this.#controllers?.has(controller) === true) this.#noteAborted()
    controller.abort(this.#abortReason)
  }

  #noteAborted(): void {
    const firstOffset = this.progress.doneOffset ?? this.lease.fromOffset
    if (this.lease.state !== 'void' && firstOffset <= this.#lastOffset)
      this.owned.abortedWork = { firstOffset, lastOffset: this.#lastOffset }
  }

  /** Discards the yielded records if their work does not count. Returns whether the delivery still has some. */
  #keepsYielded(): boolean {
    const offset = this.progress.yieldedOffset
    if (offset === null || this.lease.state === 'void') return false
    if (this.accepts(offset)) return true
    this.progress.discardYielded()
    return false
  }
}
