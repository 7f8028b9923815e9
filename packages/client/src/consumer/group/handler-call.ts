/**
 * One handler invocation and its context, which names the call's record or batch in a commit or a transaction.
 */
import { UsageError } from '../../errors.ts'
import type { Delivery, NamedWork } from './delivery.ts'
import type { OffsetSource, PendingCommit, SendOffsets } from './pending-commit.ts'

/**
 * The second argument of a `forEach` or `forEachBatch` handler. Each call gets its own context.
 * `transaction.sendOffsets(context)` commits the call's record or batch with the transaction.
 */
export interface HandlerContext {
  /** The attempt number, starting at 1. Only failures caused by the record increase it. */
  readonly attempt: number
  /**
   * Aborts when the call no longer counts: the member has lost the partition, the application has called `seek`, or
   * the deadline of `close` has passed. The call then changes no offset, even if it returns or commits, and uses no
   * attempt. A stop or a rebalance does not abort the signal, but waits for the call.
   */
  readonly signal: AbortSignal
  /**
   * Marks the call's record or batch as processed, and commits the offset of its partition. With
   * `concurrency: { keys }`, that offset does not advance past the first unprocessed record. After the call has ended,
   * commits only the records that are already processed. Rejects with ProtocolError, for example if the partition is no
   * longer assigned to the member.
   */
  readonly commit: () => Promise<void>
}

/** The operations of the group member that a handler call needs. */
export interface CallHost {
  commitWork(work: NamedWork): Promise<void>
  sendOffsetsOfCall(call: HandlerCall, sending: SendOffsets): Promise<PendingCommit>
}

/** The settings that all handler calls of one `forEach` share. */
export interface CallSettings {
  readonly host: CallHost
  /** Whether records of one partition are handled concurrently. */
  readonly isKeyed: boolean
}

export class HandlerCall implements HandlerContext, NamedWork, OffsetSource {
  readonly attempt: number
  readonly #settings: CallSettings
  readonly #delivery: Delivery
  readonly #nextOffset: number
  #isRunning = true
  #isProcessed = false
  #isLeaving = false
  #controller: AbortController | null = null

  /** `nextOffset` is the offset after the call's record or batch. */
  constructor(delivery: Delivery, call: { settings: CallSettings; nextOffset: number; attempt: number }) {
    this.attempt = call.attempt
    this.#settings = call.settings
    this.#delivery = delivery
    this.#nextOffset = call.nextOffset
    delivery.callBegan()
  }

  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController()
      if (this.#isRunning) this.#delivery.watch(this.#controller)
    }
    return this.#controller.signal
  }

  /** A getter, so that `commit` can be destructured and its closure is allocated only for handlers that use it. */
  get commit(): () => Promise<void> {
    return async () => {
      if (this.#isRunning) this.markProcessed()
      await this.#settings.host.commitWork(this)
    }
  }

  get delivery(): Delivery {
    return this.#delivery
  }

  get nextOffset(): number {
    return this.#nextOffset
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Whether the handler has called `leave`. */
  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /** Whether the handler has accessed its signal, and the signal has aborted. */
  get wasAborted(): boolean {
    return this.#controller !== null && this.#delivery.isAborted
  }

  async commitInTransaction(sending: SendOffsets): Promise<PendingCommit> {
    if (sending.named !== undefined && sending.named.offset !== this.#nextOffset)
      throw new UsageError(
        'Cannot send offsets to a transaction: a context names its own record or batch, so omit the other one',
      )
    if (!this.#isRunning && !this.#isProcessed)
      throw new UsageError(
        'Cannot send offsets to a transaction after the handler has failed: await the transaction in the handler',
      )
    return await this.#settings.host.sendOffsetsOfCall(this, sending)
  }

  /** Marks the call's record or batch as processed. Idempotent. */
  markProcessed(): void {
    if (this.#isProcessed) return
    this.#isProcessed = true
    this.#delivery.markProcessed(this.#nextOffset, this.#settings)
  }

  /** Records that the handler has called `leave`. Idempotent. */
  leaves(): void {
    if (this.#isRunning && !this.#isLeaving) this.#delivery.callSettled()
    this.#isLeaving = true
    this.#delivery.callLeaves()
  }

  /** Called when the handler has returned or thrown. */
  end(): void {
    if (!this.#isLeaving) this.#delivery.callSettled()
    this.#isRunning = false
    this.#delivery.progressed()
    if (this.#controller !== null) this.#delivery.unwatch(this.#controller)
  }
}
