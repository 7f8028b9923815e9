/**
 * Reports the result of a send, with one promise per call, regardless of how many records and batches the call spans.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import type { Delivery, Separable, Stored } from './producer-batch.ts'

/** Where a record was stored. */
export interface RecordMetadata {
  readonly topic: string
  readonly partition: number
  /** The offset of the record, or −1 if `acks` is 0 or the broker no longer has the offset of a duplicate batch. */
  readonly offset: number
  /** The broker's timestamp in ms since the Unix epoch if the topic uses LogAppendTime, otherwise −1. */
  readonly logAppendTimeMs: number
}

/** Consecutive records in one partition. */
export interface StoredRange {
  readonly partition: number
  /** The offset of the first record, or −1 if `acks` is 0. */
  readonly firstOffset: number
  readonly count: number
}

export interface BatchResult {
  readonly recordCount: number
  readonly ranges: readonly StoredRange[]
}

/** The delivery report of one send call. `outcome` is the promise returned to the caller. */
export interface Report<T> extends Delivery {
  readonly outcome: Promise<T>
  /** Receives the outcome without subscribing to the promise. */
  observer: Observer | null
}

type Observer = (outcome: { readonly stored: RecordMetadata | null } | { readonly error: unknown }) => void

/**
 * A completion callback that receives the first error of a send, or null. If a callback is given, the returned promise
 * can be ignored.
 */
export type OnSettled = (error: Error | null) => void

/** Reports on one record, or on the first of several that stay in one batch. */
export class RecordReport implements Report<RecordMetadata> {
  observer: Observer | null = null
  readonly isAtomic = true
  readonly #outcome = deferred<RecordMetadata>()
  readonly #onSettled: OnSettled | null

  constructor(onSettled: OnSettled | null = null) {
    this.#onSettled = onSettled
  }

  get outcome(): Promise<RecordMetadata> {
    return this.#outcome.promise
  }

  stored({ topic, partition, baseOffset, logAppendTimeMs }: Stored, firstIndex: number): void {
    const offset = baseOffset < 0 ? -1 : baseOffset + firstIndex
    const stored = { topic, partition, offset, logAppendTimeMs }
    this.observer?.({ stored })
    this.#outcome.resolve(stored)
    this.#onSettled?.(null)
  }

  failed(error: Error): void {
    this.observer?.({ error })
    rejectOutcome(this.#outcome, error, this.#onSettled)
  }
}

/** Receives the outcomes of records that are stored or fail independently of each other. */
export interface RecordOutcomes {
  stored(count: number): void
  /** `index` is the record's position in the call. Without `wasSent`, the record has never left the process. */
  failed(index: number, error: Error, wasSent: boolean): void
}

/** Reports on each record of a call, without an object for each. */
export class EachRecordReport implements Report<void>, Separable {
  observer: Observer | null = null
  readonly isAtomic = false
  readonly separable: Separable = this
  readonly #outcome = deferred<void>()
  readonly #outcomes: RecordOutcomes
  readonly #recordCount: number
  /** The first record that has neither been appended to a batch nor failed. Records are accepted in their order. */
  #next = 0
  #left: number
  #error: Error | null = null

  constructor(recordCount: number, outcomes: RecordOutcomes) {
    this.#recordCount = recordCount
    this.#left = recordCount
    this.#outcomes = outcomes
  }

  /** Never rejects. */
  get outcome(): Promise<void> {
    return this.#outcome.promise
  }

  appended(): number {
    return this.#next++
  }

  single(index: number): Delivery {
    return {
      isAtomic: true,
      outcome: this.outcome,
      stored: (stored, firstIndex) => this.stored(stored, firstIndex, 1),
      failed: (error, _count, wasSent = false) => this.#fail(index, error, wasSent),
    }
  }

  stored(_stored: Stored, _firstIndex: number, count: number): void {
    this.#outcomes.stored(count)
    this.#complete(count)
  }

  /** Fails the next records that are in no batch yet, by default all of them. */
  failed(error: Error, count = this.#recordCount - this.#next): void {
    for (let left = count; left > 0; left--) this.#fail(this.#next++, error, false)
  }

  #fail(index: number, error: Error, wasSent: boolean): void {
    this.#error ??= error
    this.#outcomes.failed(index, error, wasSent)
    this.#complete(1)
  }

  #complete(count: number): void {
    this.#left -= count
    assert(this.#left >= 0, 'A record must not be completed twice')
    if (this.#left > 0) return
    this.observer?.(this.#error === null ? { stored: null } : { error: this.#error })
    this.#outcome.resolve()
  }
}

export class BatchReport implements Report<BatchResult> {
  observer: Observer | null = null
  readonly isAtomic = false
  readonly #outcome = deferred<BatchResult>()
  readonly #onSettled: OnSettled | null
  readonly #recordCount: number
  readonly #ranges: StoredRange[] = []
  #left: number
  #error: Error | null = null

  constructor(recordCount: number, onSettled: OnSettled | null = null) {
    this.#recordCount = recordCount
    this.#left = recordCount
    this.#onSettled = onSettled
    if (recordCount === 0) this.#finish()
  }

  get outcome(): Promise<BatchResult> {
    return this.#outcome.promise
  }

  stored({ partition, baseOffset }: Stored, firstIndex: number, count: number): void {
    this.#ranges.push({ partition, firstOffset: baseOffset < 0 ? -1 : baseOffset + firstIndex, count })
    this.#complete(count)
  }

  failed(error: Error, count: number): void {
    this.#error ??= error
    this.#complete(count)
  }

  #complete(count: number): void {
    this.#left -= count
    assert(this.#left >= 0, 'A record must not be completed twice')
    if (this.#left === 0) this.#finish()
  }

  #finish(): void {
    this.observer?.(this.#error === null ? { stored: null } : { error: this.#error })
    if (this.#error !== null) return rejectOutcome(this.#outcome, this.#error, this.#onSettled)
    this.#outcome.resolve({ recordCount: this.#recordCount, ranges: this.#ranges })
    this.#onSettled?.(null)
  }
}

function rejectOutcome<T>({ promise, reject }: Deferred<T>, error: Error, onSettled: OnSettled | null): void {
  if (onSettled !== null) promise.catch(() => {})
  reject(error)
  onSettled?.(error)
}
