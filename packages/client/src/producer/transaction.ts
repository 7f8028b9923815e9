/** The application's handle on a transaction. Tracks whether all of its sends and offset commits have succeeded. */
// biome-ignore-all lint/complexity/noArguments: A rest parameter for the options that are ignored would become part of the public types.

import { asError, Notifier } from '@ottla/base'
import type { TransactionInput } from '../client.ts'
import type { HandlerContext } from '../consumer/group/handler-call.ts'
import { isOffsets, offsetAfter, type RecordOrBatch } from '../consumer/group/named-work.ts'
import {
  checkOffsets,
  type GroupOffsets,
  type NewOffset,
  splitByIdPresence,
} from '../consumer/group/offset-requests.ts'
import type { OffsetSource, PendingCommit } from '../consumer/group/pending-commit.ts'
import type { GroupConsumer } from '../consumer/group-consumer.ts'
import type { TypedConsumer } from '../consumer/typed-consumers.ts'
import { UsageError } from '../errors.ts'
import { checkNames } from '../unknown-options.ts'
import { BatchReport, type BatchResult, type RecordMetadata, RecordReport, type Report } from './delivery-reports.ts'
import { type NewRecord, notAnArray, type ProducerRecord } from './producer-record.ts'

/** A typed topic passes on the options of `producer.send`, which do not apply in a transaction. */
const SEND_OPTIONS = { signal: false, timeoutMs: false }

/** The producer operations that a transaction depends on. */
export interface TransactionHost {
  /** Buffers the records like a non-transactional `send`. Throws if they cannot be accepted. */
  take(topic: string, records: readonly NewRecord[], delivery: Report<unknown>): void
  commitOffsets(offsets: GroupOffsets, options: { readonly topicsMayGo: boolean }): Promise<void>
}

/** The argument passed to the callback of `producer.transaction`. It cannot be used after the callback has returned. */
export class Transaction {
  readonly #host: TransactionHost
  readonly #ended = new Notifier()
  /** The consumer offset commits that are pending in this transaction. */
  readonly #committing: PendingCommit[] = []
  readonly #inputs = new Set<TransactionInput>()
  /** The number of calls that have neither succeeded nor failed yet. */
  #openCount = 0
  /** The number of records that are still being encoded. */
  #encodingCount = 0
  #isOver = false
  #isAbandoned = false
  #failure: Error | null = null

  /** @internal */
  constructor(host: TransactionHost) {
    this.#host = host
  }

  /**
   * Like `producer.send`. Consumers with `read_committed` see the record after the commit. The promise need not be
   * awaited: if the record cannot be stored, the transaction fails.
   */
  send(topic: string, record: NewRecord): Promise<RecordMetadata> {
    if (arguments.length > 2) checkNames('A send in a transaction', arguments[2], SEND_OPTIONS)
    if (this.#isOver) return rejectAfterEnd()
    if (this.#failure !== null) return handledRejection(this.#failure)
    this.#openCount++
    return this.#take(topic, [record], new RecordReport(this.#onSettled))
  }

  /**
   * Like `send`, for a record that is still being encoded. The transaction waits for it, even after the transaction
   * callback has returned, and fails if encoding fails. @internal
   */
  sendSoon(topic: string, coming: Promise<ProducerRecord>): Promise<RecordMetadata> {
    if (arguments.length > 2) checkNames('A send in a transaction', arguments[2], SEND_OPTIONS)
    coming.catch(() => {})
    if (this.#isOver) return rejectAfterEnd()
    if (this.#failure !== null) return handledRejection(this.#failure)
    this.#openCount++
    this.#encodingCount++
    const outcome = coming.then(
      (record) => {
        const sent = this.#take(topic, [record], new RecordReport(this.#onSettled))
        this.#arrived()
        return sent
      },
      (error: unknown) => {
        this.#onSettled(asError(error))
        this.#arrived()
        throw error
      },
    )
    outcome.catch(() => {})
    return outcome
  }

  /** Like `send`, but sends multiple records and returns a single promise. */
  sendBatch(topic: string, records: readonly NewRecord[]): Promise<BatchResult> {
    if (arguments.length > 2) checkNames('A send in a transaction', arguments[2], SEND_OPTIONS)
    if (this.#isOver) return rejectAfterEnd()
    if (this.#failure !== null) return handledRejection(this.#failure)
    if (!Array.isArray(records)) {
      this.#failure = notAnArray(topic)
      return handledRejection(this.#failure)
    }
    this.#openCount++
    // The delivery report of an empty batch completes immediately.
    return this.#take(topic, records, new BatchReport(records.length, this.#onSettled))
  }

  /** Like `producer.sendAtomic`. @internal */
  sendAtomic(topic: string, records: readonly NewRecord[]): Promise<RecordMetadata> {
    if (this.#isOver) return rejectAfterEnd()
    if (this.#failure !== null) return handledRejection(this.#failure)
    this.#openCount++
    return this.#take(topic, records, new RecordReport(this.#onSettled))
  }

  /**
   * Commits a group's offsets as part of the transaction. For a handler's context, that is the offset after its record or batch. For a
   * consumer, they are those of all processed records, and of the record or batch in progress if `offsets` names it. With `concurrency`,
   * naming one sends only the offset of its partition. A transaction inside which a loop has read includes that loop's current record.
   * Explicit offsets replace all of these.
   *
   * The call rejects with RangeError in these cases:
   *
   * - The consumer lacks `autoCommit: false`, and would therefore commit the offsets of aborted transactions.
   * - An offset is negative.
   * - The consumer uses `concurrency: { keys }`.
   * - A record is in progress, or a loop has exited at one, and the call names neither it nor offsets. The callback of a rebalance, and code
   *   outside the handlers of a consumer with `concurrency`, omit a record in progress instead.
   *
   * The call rejects with ProtocolError if the consumer has lost the partition, or if a `seek` has made its offsets stale. In all these cases,
   * the transaction fails. Only `onRevoked` can send the offsets of a revoked partition.
   *
   * If the transaction aborts, the consumer delivers the uncommitted records of these partitions again, unless the running handler or loop
   * body commits them before it ends, for example by retrying the transaction. It does the same if a loop has read from it inside the transaction.
   * Explicit offsets rewind it only if a handler sends them, if they cover a loop's current record, or if that record outlasts the transaction.
   */
  sendOffsets(
    from: HandlerContext | GroupConsumer | TypedConsumer<unknown, unknown> | GroupOffsets,
    offsets?: readonly NewOffset[] | RecordOrBatch,
  ): Promise<void> {
    if (this.#isOver) return rejectAfterEnd()
    this.#openCount++
    const outcome = this.#commitOffsets(from, offsets)
    outcome.then(
      () => this.#onSettled(null),
      (error: unknown) => this.#onSettled(asError(error)),
    )
    return outcome
  }

  /** The first error of any call in this transaction. @internal */
  get failure(): Error | null {
    return this.#failure
  }

  /** Ties the records of a consumer to this transaction's outcome. @internal */
  carry(input: TransactionInput): void {
    this.#inputs.add(input)
  }

  /** Throws if a handler whose offsets were sent has been aborted. @internal */
  checkInputs(): void {
    for (const input of this.#inputs) input.check()
  }

  /** Rejects further calls. @internal */
  close(): void {
    this.#isOver = true
  }

  /** Prevents further sends for this transaction, because they would become part of the next transaction. @internal */
  abandon(): void {
    this.#isOver = true
    this.#isAbandoned = true
    for (const pending of this.#committing) pending.aborted()
    for (const input of this.#inputs) input.abort()
  }

  /** Resolves when all records have been encoded and passed to the producer. @internal */
  async complete(): Promise<void> {
    while (this.#encodingCount > 0) await this.#ended.wait()
  }

  /** Resolves when every call has succeeded or failed. @internal */
  async settled(): Promise<void> {
    while (this.#openCount > 0) await this.#ended.wait()
  }

  /** @internal */
  committed(): void {
    for (const pending of this.#committing) pending.stored()
  }

  /**
   * Records that the commit has failed. An attempt whose response was lost may still have succeeded, regardless of what
   * later attempts returned, so consumers fetch their committed offsets before they redeliver records. @internal
   */
  markCommitInDoubt(): void {
    for (const pending of this.#committing) pending.markCommitInDoubt()
    for (const input of this.#inputs) input.abort()
  }

  /** Lets the consumers deliver the records of this failed transaction again. @internal */
  rewindInputs(): void {
    for (const input of this.#inputs) input.rewind()
  }

  #take<T>(topic: string, records: readonly NewRecord[], report: Report<T>): Promise<T> {
    try {
      if (this.#isAbandoned) throw new RangeError('The transaction was aborted before the record was encoded')
      if (records.length > 0) this.#host.take(topic, records, report)
      return report.outcome
    } catch (error) {
      this.#onSettled(asError(error))
      return handledRejection(error)
    }
  }

  async #commitOffsets(
    from: HandlerContext | OffsetSource | GroupOffsets,
    offsets?: readonly NewOffset[] | RecordOrBatch,
  ): Promise<void> {
    const isMember = 'commitInTransaction' in from
    const send = async (group: GroupOffsets): Promise<void> => {
      if (this.#failure !== null) throw this.#failure
      checkOffsets(group.offsets, group.group)
      // An empty list is not sent, because the coordinator would then have no transaction to commit.
      for (const some of splitByIdPresence(group.offsets)) {
        // After an abort, the offsets would become part of the next transaction.
        if (this.#isAbandoned) throw new RangeError('The transaction was aborted before its offsets were sent')
        await this.#host.commitOffsets({ ...group, offsets: some }, { topicsMayGo: isMember })
      }
    }
    if (isMember) {
      const carry = (input: TransactionInput): void => this.carry(input)
      const carries = (input: TransactionInput): boolean => this.#inputs.has(input)
      const given = offsets && isOffsets(offsets) ? copied(offsets) : undefined
      const named = offsets && !isOffsets(offsets) ? offsetAfter(offsets) : undefined
      const pending = await from.commitInTransaction({ send, carry, carries, given, named })
      if (this.#isAbandoned) pending.aborted()
      else this.#committing.push(pending)
    } else if ('offsets' in from) await send({ ...from, offsets: copied(from.offsets) })
    else throw new UsageError("Cannot send offsets: pass a handler's context object, a consumer, or { group, offsets }")
  }

  #arrived(): void {
    this.#encodingCount--
    if (this.#encodingCount === 0) this.#ended.notifyAll()
  }

  /** Called when a call has succeeded or failed. */
  readonly #onSettled = (error: Error | null): void => {
    this.#failure ??= error
    this.#openCount--
    if (this.#openCount === 0) this.#ended.notifyAll()
  }
}

/** Copies the offsets, because the caller may modify its list while the request is retried. */
function copied(offsets: readonly NewOffset[]): NewOffset[] {
  return offsets.map((offset) => ({ ...offset }))
}

/**
 * Returns a rejected promise that the application need not handle, because the transaction itself reports the failure.
 */
function handledRejection(error: unknown): Promise<never> {
  const rejected = Promise.reject(error)
  rejected.catch(() => {})
  return rejected
}

function rejectAfterEnd(): Promise<never> {
  const text = 'Cannot add to a transaction that has ended: await the call inside the transaction callback'
  return Promise.reject(new UsageError(text))
}
