/**
 * Owns one batch of records on its way to a partition: its bytes, its sequence, and the callers that wait for its
 * outcome. When it is sent is up to partition-queue.ts.
 */
import { assert, type Deferred, deferred } from '@ottla/base'
import { type BatchBuilder, type NewRecord, readRecords } from '@ottla/protocol/records'
import type { Compress } from './compressor.ts'

/** By this and the sequence, brokers recognize a batch that they already have (KIP-98). Null without idempotence. */
export interface ProducerIdentity {
  readonly producerId: number
  readonly epoch: number
  /** The producer's batches belong to transactions. */
  readonly isTransactional?: true
}

const NO_IDENTITY: ProducerIdentity = { producerId: -1, epoch: -1 }

/** Where a batch was stored. Offsets are −1 if the broker does not answer (acks 0). */
export interface Stored {
  readonly topic: string
  readonly partition: number
  readonly baseOffset: number
  /** The broker's time if the topic stamps records with it, else −1, in ms since 1970. */
  readonly logAppendTimeMs: number
}

/** One call of send or sendBatch. It is told the outcome of each batch that has records of the call. */
export interface Delivery {
  /** Settles when every record of the call has its outcome. */
  readonly outcome: Promise<unknown>
  stored(stored: Stored, firstIndex: number, count: number): void
  failed(error: Error, count: number): void
}

/** Consecutive records of one call in a batch. */
interface Span {
  readonly delivery: Delivery
  readonly firstIndex: number
  count: number
}

export interface ProducerBatchOptions {
  readonly builder: BatchBuilder
  /** Null if the records are sent without compression. */
  readonly compress: Compress | null
  /** Called when a batch can be sent that `close` has left to be compressed. */
  readonly onReady: () => void
  readonly createdMs: number
  readonly sinceMs: number
}

export class ProducerBatch {
  /** When its first record was appended. `lingerMs` counts from then. */
  readonly createdMs: number
  /** When the call with its first record was made. `deliveryTimeoutMs` counts from then. */
  readonly sinceMs: number
  readonly builder: BatchBuilder
  /** Resolves when every record has its outcome. Never rejects. */
  readonly settled: Deferred<void> = deferred<void>()
  readonly #spans: Span[] = []
  /** −1 until the batch has a sequence. */
  baseSequence = -1
  isInFlight = false
  /**
   * Later batches that were stored while this one has no outcome. After too many of them the broker forgets this one.
   */
  storedBehind = 0
  isSettled = false
  /** It was acknowledged, so its memory can be reused. */
  wasStored = false
  lastError: Error | null = null
  /** Why its records cannot be compressed. */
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

  /** Before compression. */
  get sizeBytes(): number {
    return this.builder.sizeBytes
  }

  /** Returns false, without a change, if the batch is full. */
  append(record: NewRecord, delivery: Delivery): boolean {
    assert(this.#state === 'open', 'A batch that was closed takes no more records')
    const index = this.builder.recordCount
    if (!this.builder.append(record)) return false
    const last = this.#spans.at(-1)
    if (last?.delivery === delivery) last.count++
    else this.#spans.push({ delivery, firstIndex: index, count: 1 })
    return true
  }

  /** Takes no more records, and compresses them. Returns whether the batch can be sent; if not, `onReady` is called when it can. */
  close(): boolean {
    if (this.#state === 'open') this.#compress()
    return this.#state === 'ready'
  }

  /** Sets the sequence, once, or again after the epoch was bumped. */
  place(identity: ProducerIdentity | null, baseSequence: number): void {
    assert(!this.isInFlight, 'A batch in flight keeps its sequence')
    this.baseSequence = identity === null ? -1 : baseSequence
    this.storedBehind = 0
    this.#identity = identity ?? NO_IDENTITY
    this.#bytes = null
  }

  /** The same bytes in each attempt, so that the broker recognizes the batch. */
  bytes(): Buffer {
    assert(this.#state === 'ready', 'A batch is closed before it is sent')
    const { producerId, epoch: producerEpoch, isTransactional: transactional = false } = this.#identity
    const { baseSequence } = this
    this.#bytes ??= this.builder.build({ producerId, producerEpoch, baseSequence, transactional })
    return this.#bytes
  }

  /** Moves the records to two or more new batches. This batch counts as settled when they are. */
  split(begin: () => ProducerBatch): ProducerBatch[] {
    const half = Math.ceil(this.recordCount / 2)
    const deliveries = this.#spans.flatMap(({ delivery, count }) => Array<Delivery>(count).fill(delivery))
    const parts: ProducerBatch[] = []
    let index = 0
    for (const { timestamp: timestampMs, ...rest } of readRecords(this.bytes())) {
      const record = { timestampMs, ...rest }
      const delivery = deliveries[index]!
      const isFirst = index === 0 || index === half
      if (isFirst || !parts.at(-1)!.append(record, delivery)) {
        const part = begin()
        part.append(record, delivery)
        parts.push(part)
      }
      index++
    }
    this.isSettled = true
    this.isInFlight = false
    void Promise.all(parts.map(({ settled }) => settled.promise)).then(() => this.settled.resolve())
    return parts
  }

  succeed(stored: Stored): void {
    this.wasStored = true
    this.#settle()
    for (const span of this.#spans) span.delivery.stored(stored, span.firstIndex, span.count)
  }

  fail(error: Error): void {
    this.#settle()
    for (const span of this.#spans) span.delivery.failed(error, span.count)
  }

  #compress(): void {
    const { builder, compress, onReady } = this.#options
    this.#state = 'compressing'
    const done = (pieces: readonly Buffer[]): void => {
      builder.takeCompressed(pieces)
      this.#state = 'ready'
    }
    const failed = (error: unknown): void => {
      this.compressionError = error instanceof Error ? error : new Error(String(error))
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

  #settle(): void {
    assert(!this.isSettled, 'A batch has one outcome')
    this.isSettled = true
    this.isInFlight = false
    this.settled.resolve()
  }
}
