/**
 * One outgoing record batch: its bytes, its sequence, and the callers that await its outcome. partition-queue.ts
 * decides when it is sent.
 */
import { asError, assert, type Deferred, deferred } from '@ottla/base'
import { type BatchBuilder, type NewRecord, readRecords } from '@ottla/protocol/records'
import type { Compress } from './compressor.ts'

/** Brokers detect duplicate batches by this identity and the sequence (KIP-98). Null without idempotence. */
export interface ProducerIdentity {
  readonly producerId: number
  readonly epoch: number
  /** Set if the producer's batches are transactional. */
  readonly isTransactional?: true
}

const NO_IDENTITY: ProducerIdentity = { producerId: -1, epoch: -1 }

/** Where a batch was stored. Offsets are −1 with acks 0. */
export interface Stored {
  readonly topic: string
  readonly partition: number
  readonly baseOffset: number
  /** The broker's timestamp in ms since the Unix epoch if the topic uses LogAppendTime, otherwise −1. */
  readonly logAppendTimeMs: number
}

/** One call of send or sendBatch. It is notified of the outcome of each batch that contains its records. */
export interface Delivery {
  /** Settles when every record of the call has been acknowledged or has failed. */
  readonly outcome: Promise<unknown>
  /** Whether the call's records stay in one batch, so that they are stored together or not at all. */
  readonly isAtomic: boolean
  /** Set if each record of the call has an outcome of its own. */
  readonly separable?: Separable
  stored(stored: Stored, firstIndex: number, count: number): void
  /** `wasSent` is set if a request has carried the records. */
  failed(error: Error, count: number, wasSent?: boolean): void
}

/** A call that stands for one call for each of its records. Those calls are created only for a batch that fails. */
export interface Separable {
  /** Called when the call's next record has been appended to a batch. Returns its index in the call. */
  appended(): number
  /** Returns a call for this record alone. */
  single(index: number): Delivery
}

/** A run of consecutive records in a batch that belong to the same send call. */
interface Span {
  readonly delivery: Delivery
  readonly firstIndex: number
  count: number
  /** For a separable call, the index of each record in that call. */
  readonly indexes: number[] | null
}

/** The calls whose records a broker has named as invalid, with the error of each. */
export type Blame = ReadonlyMap<Delivery, Error>

/** Shared by the parts of a split batch. */
interface Origin {
  /**
   * True from an attempt of the whole batch with an unknown outcome until a part is stored, which proves that the whole
   * was not.
   */
  mayBeStored: boolean
}

export interface ProducerBatchOptions {
  readonly builder: BatchBuilder
  /** The compression function, or null if the records are sent without compression. */
  readonly compress: Compress | null
  /** Called when the asynchronous compression that `close` started has finished. */
  readonly onReady: () => void
  readonly createdMs: number
  readonly sinceMs: number
}

export class ProducerBatch {
  /** When the first record was appended. `lingerMs` is measured from this time. */
  readonly createdMs: number
  /** When the first record's `send` was called. `deliveryTimeoutMs` is measured from this time. */
  readonly sinceMs: number
  readonly builder: BatchBuilder
  /** Resolves when every record has been acknowledged or has failed. Never rejects. */
  readonly settled: Deferred<void> = deferred<void>()
  #spans: Span[] = []
  /** The sequence number of the first record, or −1 until one is assigned. */
  baseSequence = -1
  isInFlight = false
  /** Whether the batch has ever been in flight. */
  wasSent = false
  /** Whether an attempt has had an unknown outcome. */
  hasUnknownAttempt = false
  origin: Origin | null = null
  /**
   * The number of later batches that were stored while this batch was pending. If there are too many, the broker can no
   * longer deduplicate this batch.
   */
  storedAfter = 0
  isSettled = false
  /** Whether the batch was acknowledged, so that its memory can be reused. */
  wasStored = false
  lastError: Error | null = null
  /** The compression error, if any. */
  compressionError: Error | null = null
  readonly #options: ProducerBatchOptions
  #state: 'open' | 'compressing' | 'ready' = 'open'
  #identity: ProducerIdentity = NO_IDENTITY
  #bytes: Buffer | null = null

  constructor(options: ProducerBatchOptions) {
    this.#options = options
    this.builder = options.builder
    this.createdMs = options.createdMs
    this.sinceMs = options.sinceMs
  }

  get recordCount(): number {
    return this.builder.recordCount
  }

  /** The uncompressed size. */
  get sizeBytes(): number {
    return this.builder.sizeBytes
  }

  /** Whether the records may be in the log, from an attempt of this batch or of the batch that it is a part of. */
  get mayBeStored(): boolean {
    return this.hasUnknownAttempt || this.origin?.mayBeStored === true
  }

  get callCount(): number {
    return this.#spans.length
  }

  /** Whether the records can be divided without dividing an atomic call. */
  get isDivisible(): boolean {
    return this.callCount > 1 || (this.recordCount > 1 && !this.#spans[0]!.delivery.isAtomic)
  }

  /** Returns the call of each record. */
  deliveries(): Delivery[] {
    return this.#spans.flatMap(({ delivery, count }) => Array<Delivery>(count).fill(delivery))
  }

  /** Appends the record. Returns false and leaves the batch unchanged if it is full. */
  append(record: NewRecord, delivery: Delivery): boolean {
    assert(this.#state === 'open', 'Records must not be appended to a closed batch')
    const index = this.builder.recordCount
    if (!this.builder.append(record)) return false
    const { separable } = delivery
    let last = this.#spans.at(-1)
    if (last?.delivery !== delivery) {
      last = { delivery, firstIndex: index, count: 0, indexes: separable === undefined ? null : [] }
      this.#spans.push(last)
    }
    last.count++
    if (separable !== undefined) last.indexes!.push(separable.appended())
    return true
  }

  /** Replaces each separable call by the calls of its records. */
  separateCalls(): void {
    this.#spans = this.#spans.flatMap((span) => {
      const { delivery, firstIndex, indexes } = span
      if (indexes === null) return span
      return indexes.map((index, at) => {
        return { delivery: delivery.separable!.single(index), firstIndex: firstIndex + at, count: 1, indexes: null }
      })
    })
  }

  /**
   * Closes the batch and compresses its records. Returns whether the batch can be sent now. If not, `onReady` is called
   * later.
   */
  close(): boolean {
    if (this.#state === 'open') this.#compress()
    return this.#state === 'ready'
  }

  /** Assigns the producer id, epoch and base sequence. Called once, and again after each epoch bump. */
  place(identity: ProducerIdentity | null, baseSequence: number): void {
    assert(!this.isInFlight, 'The sequence of an in-flight batch must not change')
    this.baseSequence = identity === null ? -1 : baseSequence
    this.storedAfter = 0
    this.#identity = identity ?? NO_IDENTITY
    this.#bytes = null
  }

  /** Returns the encoded batch. The bytes are identical in each attempt, so that the broker can detect duplicates. */
  bytes(): Buffer {
    assert(this.#state === 'ready', 'A batch must be closed before it is sent')
    const { producerId, epoch: producerEpoch, isTransactional: transactional = false } = this.#identity
    const { baseSequence } = this
    this.#bytes ??= this.builder.build({ producerId, producerEpoch, baseSequence, transactional })
    return this.#bytes
  }

  /**
   * Moves the records to two new batches, which `begin` creates without a size limit. The first gets the `blamed` calls
   * or, if there are none, the first half of the calls. Only a batch of one call is cut within it. This batch completes
   * when both parts have completed.
   */
  split(begin: () => ProducerBatch, blamed: Blame): ProducerBatch[] {
    assert(this.isDivisible, 'An atomic call must not be divided')
    const spans = this.#spans
    const cut = spans.length > 1 ? spans[spans.length >> 1]!.firstIndex : Math.ceil(this.recordCount / 2)
    const deliveries = this.deliveries()
    const parts = [begin(), begin()]
    const origin = this.hasUnknownAttempt ? { mayBeStored: true } : (this.origin ?? { mayBeStored: false })
    for (const part of parts) part.origin = origin
    let index = 0
    for (const { timestamp: timestampMs, ...rest } of readRecords(this.bytes())) {
      const delivery = deliveries[index]!
      const isFirst = blamed.size > 0 ? blamed.has(delivery) : index < cut
      parts[isFirst ? 0 : 1]!.append({ timestampMs, ...rest }, delivery)
      index++
    }
    this.isSettled = true
    this.isInFlight = false
    void Promise.all(parts.map(({ settled }) => settled.promise)).then(() => this.settled.resolve())
    return parts
  }

  succeed(stored: Stored): void {
    this.wasStored = true
    if (this.origin !== null) this.origin.mayBeStored = false
    this.#complete()
    for (const span of this.#spans) span.delivery.stored(stored, span.firstIndex, span.count)
  }

  /** A call in `blamed` gets its own error. */
  fail(error: Error, blamed?: Blame): void {
    this.#complete()
    this.separateCalls()
    const wasSent = this.wasSent || this.origin !== null
    for (const { delivery, count } of this.#spans) delivery.failed(blamed?.get(delivery) ?? error, count, wasSent)
  }

  #compress(): void {
    const { builder, compress, onReady } = this.#options
    this.#state = 'compressing'
    const done = (pieces: readonly Buffer[]): void => {
      builder.takeCompressed(pieces)
      this.#state = 'ready'
    }
    const failed = (error: unknown): void => {
      this.compressionError = asError(error)
      this.#state = 'ready'
    }
    try {
      const pieces = compress?.(builder.records)
      if (pieces === undefined) this.#state = 'ready'
      else if (pieces instanceof Promise) void pieces.then(done).catch(failed).then(onReady)
      else done(pieces)
    } catch (error) {
      failed(error)
    }
  }

  #complete(): void {
    assert(!this.isSettled, 'A batch must not be completed twice')
    this.isSettled = true
    this.isInFlight = false
    this.settled.resolve()
  }
}
