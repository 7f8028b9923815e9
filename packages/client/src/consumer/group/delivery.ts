/**
 * Delivers the records of one leased batch to the application, and aborts its handlers when their work no longer
 * counts. partition-progress.ts tracks which records are processed.
 */
import { Notifier } from '@ottla/base'
import type { ActiveTime } from '@ottla/base/time'
import { VISIT_MS_MAX } from '../fetch-buffer.ts'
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
  readonly batchRecordsMax: number
  /** Whether another partition has records, and no handler for them. */
  readonly doOthersWait: () => boolean
}

/** A record or batch that the application has named in a commit: by itself, or by its handler's context. */
export interface NamedWork {
  readonly delivery: Delivery
  /** The offset after the record or batch. */
  readonly nextOffset: number
  /** Whether its handler or loop body is still running. */
  readonly isRunning: boolean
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
  /** When the first record or batch was read, and when the other partitions were last considered. */
  #beganMs = 0
  #lookedMs = 0
  #isTurnOver = false
  /** Whether the application may hold views of the batch's buffer. */
  #isShown = false
  #isExhausted = false
  #wasExpired = false
  #isDraining = false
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
    if (!this.#isDraining || this.isAborted) return false
    return this.lease.state !== 'void' && !this.progress.isPaused && this.#session.admitsRecord()
  }

  /** For how long the application has worked on the batch, in ms. */
  get busyMs(): number {
    return this.#lastOffset < 0 ? 0 : this.#session.checkedMs - this.#beganMs
  }

  /**
   * Whether the rest of the batch must wait for the other partitions, which are considered once in `turnMs`. Called
   * before each record or slice. Once true, it stays true.
   */
  isTurnOver(turnMs = VISIT_MS_MAX): boolean {
    const nowMs = this.#session.checkedMs
    if (this.#lastOffset >= 0 && !this.#isTurnOver && nowMs - this.#lookedMs >= turnMs) {
      this.#lookedMs = nowMs
      this.#isTurnOver = this.#lastOffset + 1 < this.batch.nextOffset && this.#host.doOthersWait()
    }
    return this.#isTurnOver
  }

  /** Whether a handler or a loop body has a record that is neither committed nor part of a transaction. */
  get hasUnnamedWork(): boolean {
    const isInProgress = this.isBusy || this.isBlockedByLeave || this.progress.yieldedOffset !== null
    return isInProgress && !this.progress.isDeclared(this.#lastOffset + 1)
  }

  /** Whether the record before this offset is part of the latest call or iteration. With keys, of any call. */
  isAt(nextOffset: number, { isKeyed }: { isKeyed: boolean }): boolean {
    return nextOffset > (isKeyed ? this.lease.fromOffset : this.#firstOffset) && nextOffset <= this.#lastOffset + 1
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

  /** Whether the reader is stopping, or the partition is being revoked. */
  get isDraining(): boolean {
    return this.#isDraining
  }

  /** Whether the member has aborted the work for another reason than a seek. */
  get isGivenUp(): boolean {
    return this.isAborted && this.generation === this.progress.generation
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
    if (this.#lastOffset < 0) this.#beginTurn()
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

  /** Marks the records yielded to the `for await` loop as processed. */
  confirm(): void {
    if (this.lease.state !== 'void') this.progress.confirmYielded()
  }

  /** Like `confirm`, for a result of `nextBatch`. */
  confirmBatch(batch: FetchedBatch): void {
    this.checkSession()
    this.confirm()
    this.progressed()
    this.finish(batch)
  }

  /** Marks the previous record yielded to a `for await` loop as processed, and returns the next record. */
  nextRecord(): ConsumerRecord | null {
    this.confirm()
    this.progressed()
    const record = this.isTurnOver() ? null : this.read()
    if (record !== null) this.progress.markYielded(this.lease, record.offset + 1)
    return record
  }

  /**
   * Returns the whole batch or, if it exceeds `batchRecordsMax` or must be split at these ascending offsets, its next
   * slice. Returns null after an interrupt. Throws RecordFormatError or DecompressionError.
   */
  nextBatch(splitOffsets: readonly number[] = []): FetchedBatch | null {
    if (!this.isOpen || this.isTurnOver()) return null
    if (this.#lastOffset < 0) this.#beginTurn()
    this.#isShown = true
    const { batchRecordsMax } = this.#host
    if (splitOffsets.length > 0 || this.batch.recordCount > batchRecordsMax)
      this.#slices ??= new BatchSlices(this.batch)
    const batch = this.#slices?.next(batchRecordsMax, splitOffsets) ?? this.batch
    this.#firstOffset = batch.fromOffset
    this.#lastOffset = batch.nextOffset - 1
    return batch
  }

  #beginTurn(): void {
    this.#beganMs = this.#lookedMs = this.#session.checkedMs
  }

  /** Marks the record before this offset as processed. Without keys, that includes all earlier ones. */
  markProcessed(nextOffset: number, { isKeyed }: { isKeyed: boolean }): void {
    if (isKeyed) this.progress.processed(this.lease, nextOffset - 1)
    else this.progress.processedBelow(this.lease, nextOffset)
  }

  /** Called when a result of `nextBatch` is processed. */
  finish({ nextOffset }: FetchedBatch): void {
    this.#isExhausted = nextOffset === this.batch.nextOffset
  }

  /** Begins no further record, because the session may have expired. The running handlers continue. */
  expire(): void {
    this.#wasExpired = true
    this.progress.interrupt()
  }

  /** Lets the running handlers finish, and begins no further record. */
  drain(): void {
    this.#isDraining = true
    this.progress.interrupt()
  }

  /** Aborts the signals of the running handlers. Nothing that they do afterwards moves an offset. */
  abort(why: string): void {
    if (this.#abortReason !== null) return
    this.progress.cancel(this.lease)
    const { topic, partition } = this.owned
    this.#abortReason = new DOMException(`The handler of "${topic}-${partition}" was aborted: ${why}`, 'AbortError')
    // The signals are aborted later, because their listeners are application code, which must not run in the middle of
    // a state change.
    for (const controller of this.#controllers ?? [])
      void Promise.resolve().then(() => controller.abort(this.#abortReason))
  }

  end(): void {
    this.#hasEnded = true
  }

  /** Aborts the controller when the delivery is aborted, until `unwatch` is called. */
  watch(controller: AbortController): void {
    this.#controllers ??= new Set()
    this.#controllers.add(controller)
    if (this.isAborted) controller.abort(this.#abortReason)
  }

  unwatch(controller: AbortController): void {
    this.#controllers?.delete(controller)
  }
}
