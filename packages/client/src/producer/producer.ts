/**
 * Owns the producer as programs see it: sends, transactions, and making callers wait while the buffer is full. Records
 * are gathered by record-accumulator.ts and sent by sender.ts.
 *
 * Records of one topic are taken in the order of the calls, also while the topic's metadata is missing or the buffer is
 * full.
 */
import { unlessAborted } from '../abort.ts'
import type { Client } from '../client.ts'
import type { Lane } from '../connections.ts'
import { DisposedError, OverloadError, UsageError } from '../errors.ts'
import { checkOptions } from '../option-names.ts'
import { BatchReport, type BatchResult, type RecordMetadata, RecordReport, type Report } from './delivery-reports.ts'
import type { Delivery } from './producer-batch.ts'
import { checkCompression, PRODUCER_DEFAULTS, type ProducerOptions, type ProducerSettings } from './producer-options.ts'
import { checkTypes, type ProducerRecord } from './producer-record.ts'
import { RecordAccumulator } from './record-accumulator.ts'
import { Sender } from './sender.ts'
import type { Transaction } from './transaction.ts'
import { TransactionProtocol } from './transaction-protocol.ts'
import { Transactions } from './transactions.ts'
import { WaitingSends } from './waiting-sends.ts'

export type { ProducerOptions } from './producer-options.ts'
export type { ProducerRecord } from './producer-record.ts'

/** How long `close` waits for records, in ms. */
const CLOSE_TIMEOUT_MS = 10_000

/** Sends records. It gathers those that are sent at the same time into batches, and repeats what was not stored. */
export class Producer {
  readonly #client: Client
  readonly #options: ProducerSettings
  readonly #lane: Lane
  /** The abort of the open transaction, once the producer is closed. */
  #leaving: Promise<void> | null = null
  readonly #accumulator: RecordAccumulator
  readonly #sender: Sender
  readonly #transactions: Transactions | null
  readonly #transactionProtocol: TransactionProtocol | null
  /** By topic. */
  readonly #waiting = new Map<string, WaitingSends>()
  #waitingBytes = 0
  /** The outcomes of records that are still being made. */
  readonly #coming = new Set<Promise<RecordMetadata>>()
  /** From now on no record is taken. */
  readonly #closing = new AbortController()
  /** From now on no record is sent. */
  readonly #disposing = new AbortController()

  /** Throws MissingModuleError if the native module of the codec is missing, and RangeError for an unknown codec or level. */
  constructor(client: Client, options: ProducerOptions = {}) {
    checkOptions('Producer', options)
    this.#client = client
    this.#options = { ...PRODUCER_DEFAULTS, ...options }
    checkCompression(this.#options)
    const { acks, requestBytesMax, requestTimeoutMs, deliveryTimeoutMs, transactionalId } = this.#options
    this.#lane = transactionalId === undefined ? 'produce' : client.connections.newLane('producer')
    const accumulator = new RecordAccumulator({
      client,
      settings: this.#options,
      onBegun: (queue) => this.#sender.wake(queue),
      onReady: () => this.#sender.schedule(),
      onFull: () => this.#sender.schedule(),
    })
    this.#accumulator = accumulator
    this.#transactionProtocol = this.#newTransactionProtocol()
    this.#sender = new Sender({
      client,
      lane: this.#lane,
      transactions: this.#transactionProtocol,
      acks: acks === 'all' ? -1 : acks,
      requestBytesMax,
      requestTimeoutMs,
      deliveryTimeoutMs,
      isFull: () => accumulator.isFull,
      onSettled: (batch) => accumulator.settled(batch),
      split: (batch) => accumulator.split(batch),
    })
    this.#transactions = this.#transactionProtocol && this.#newTransactions(this.#transactionProtocol)
    // Records cannot be delivered any more. Callers learn it now, not after deliveryTimeoutMs.
    const { disposed } = client.connections
    client.parts.add(this)
    if (disposed.aborted) this.#endWithClient()
    else disposed.addEventListener('abort', this.#endWithClient, { once: true })
  }

  /** Bytes of records, before compression, that have no outcome yet, also of calls that wait for room or for their topic. */
  get bufferedBytes(): number {
    return this.#accumulator.bufferedBytes + this.#waitingBytes
  }

  /** Whether the buffer has capacity for more records now. A server can reject work while it has none; `writable` waits for it. */
  get hasCapacity(): boolean {
    return this.bufferedBytes < this.#options.bufferBytesMax
  }

  /** @deprecated Use `hasCapacity`. */
  get hasRoom(): boolean {
    return this.hasCapacity
  }

  /**
   * Resolves when the record is acknowledged as `acks` says. The record and its bytes may be reused as soon as the call returns. Rejects with ProtocolError, DeliveryTimeoutError,
   * RecordTooLargeError, OverloadError, DisposedError, or with RangeError for an impossible partition or timestamp.
   */
  send(topic: string, record: ProducerRecord): Promise<RecordMetadata> {
    return this.#deliver(topic, [record], new RecordReport())
  }

  /** As `send`, for a record that is still being made. `flush` and `close` wait for it. @internal */
  sendSoon(topic: string, coming: Promise<ProducerRecord>): Promise<RecordMetadata> {
    const { waitingSendsMax } = this.#options
    const isFull = this.#coming.size >= waitingSendsMax
    const outcome = coming.then((record) => {
      if (isFull) throw new OverloadError(`Cannot send to "${topic}": ${waitingSendsMax} records wait to be encoded`)
      return this.#deliver(topic, [record], new RecordReport(), this.#disposing.signal)
    })
    if (isFull) return outcome
    const forget = (): void => void this.#coming.delete(outcome)
    this.#coming.add(outcome)
    outcome.then(forget, forget)
    return outcome
  }

  /**
   * Resolves when all records are acknowledged. Rejects with the first error when all records have an outcome. There is
   * one promise for any number of records. To bound the memory, await each call, or `writable` between calls.
   */
  sendBatch(topic: string, records: readonly ProducerRecord[]): Promise<BatchResult> {
    return this.#deliver(topic, records, new BatchReport(records.length))
  }

  /**
   * Calls the function with a transaction, and commits all that it sends, or nothing. The transaction is committed when
   * the function has returned and all records are stored; the call then resolves with the function's result. The
   * transaction is aborted if the function throws, or if a record or offset cannot be stored; the call then rejects
   * with that error.
   *
   * A producer has one transaction at a time. Further calls wait for their turn. A call within the function is refused
   * with RangeError, because it would wait for itself.
   *
   * Rejects with ProducerFencedError if another producer has taken over the transactional id. This producer cannot be
   * used any more then. Temporary errors are retried for `deliveryTimeoutMs`. If that time ends during the commit, the
   * call rejects with DeliveryTimeoutError, and the transaction may be committed.
   */
  async transaction<T>(act: (transaction: Transaction) => T | Promise<T>): Promise<T> {
    this.#closing.signal.throwIfAborted()
    if (this.#transactions !== null) return await this.#transactions.run(act)
    throw new UsageError('Cannot begin a transaction: give the producer a transactionalId')
  }

  /** Resolves when there is room for more records. Calls that wait for their topic's metadata also need room. */
  async writable(options: { signal?: AbortSignal } = {}): Promise<void> {
    while (!this.hasCapacity) await this.#accumulator.moreRoom(options)
  }

  /** Sends all records of earlier calls without lingering. Resolves when each of them has an outcome, good or bad. */
  async flush(options: { signal?: AbortSignal } = {}): Promise<void> {
    this.#sender.flushing++
    this.#sender.schedule()
    try {
      const waiting = [...this.#waiting.values()].flatMap((sends) => sends.outcomes())
      const outcomes = [...this.#accumulator.outcomes(), ...waiting, ...this.#coming]
      await unlessAborted(Promise.allSettled(outcomes), options.signal)
    } finally {
      this.#sender.flushing--
    }
  }

  /**
   * Takes no more records, and resolves when all earlier ones have their outcome. Records without an outcome after
   * `timeoutMs` fail with DisposedError. 10,000 when left out. An open transaction is aborted at once. Idempotent.
   */
  async close({ timeoutMs = CLOSE_TIMEOUT_MS }: { timeoutMs?: number } = {}): Promise<void> {
    this.#closing.abort(new DisposedError('producer'))
    if (this.#transactions === null && !this.#disposing.signal.aborted) await this.#deliverFor(timeoutMs)
    await this.discard()
  }

  /** Fails all records without an outcome with DisposedError, and aborts an open transaction. Idempotent. */
  async discard(): Promise<void> {
    this.#end(new DisposedError('producer'))
    if (this.#transactionProtocol === null) return
    this.#client.connections.closeLane(this.#lane)
    // The abort needs a new connection, so `Kafka.close` and a second call must wait for it.
    this.#leaving ??= this.#transactionProtocol.leave()
    this.#client.parts.add(this)
    await this.#leaving.finally(() => this.#client.parts.delete(this))
  }

  /** As `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #deliverFor(timeoutMs: number): Promise<void> {
    const late = new AbortController()
    const timer = this.#client.ports.timers.after(timeoutMs, () => late.abort())
    await this.flush({ signal: late.signal }).catch(() => {})
    timer.cancel()
  }

  #newTransactionProtocol(): TransactionProtocol | null {
    const { transactionalId, transactionTimeoutMs, deliveryTimeoutMs: timeoutMs, acks } = this.#options
    if (transactionalId === undefined) return null
    if (transactionalId === '') throw new RangeError('A transactionalId has at least one character')
    if (acks !== 'all') throw new RangeError(`Transactions need acks "all", not ${acks}`)
    return new TransactionProtocol({
      client: this.#client,
      lane: this.#lane,
      transactionalId,
      transactionTimeoutMs,
      timeoutMs,
      signal: this.#disposing.signal,
      onAdded: () => this.#sender.schedule(),
      onFailed: (error) => void this.#abandon(error),
    })
  }

  #newTransactions(protocol: TransactionProtocol): Transactions {
    const records = {
      take: (topic: string, some: readonly ProducerRecord[], delivery: Delivery) => {
        this.#closing.signal.throwIfAborted()
        this.#take(topic, some, delivery)
      },
      flush: async () => await this.flush(),
      abandon: async (error: Error) => await this.#abandon(error),
    }
    return new Transactions({ protocol, records, waitingMax: this.#options.waitingSendsMax })
  }

  /** Not an async function: that would make one more promise for each record. */
  #deliver<T>(
    topic: string,
    records: readonly ProducerRecord[],
    report: Report<T>,
    ended: AbortSignal = this.#closing.signal,
  ): Promise<T> {
    try {
      if (this.#transactions !== null) throw outsideOfTransaction(topic)
      if (records.length === 0) return report.outcome
      ended.throwIfAborted()
      this.#take(topic, records, report)
      return report.outcome
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #take(name: string, records: readonly ProducerRecord[], delivery: Delivery): void {
    for (const record of records) checkTypes(name, record)
    const call = { records, delivery, taken: 0, sinceMs: null, hasAsked: false }
    const waiting = this.#waiting.get(name)
    const isFirst = waiting === undefined || waiting.isEmpty
    const isReady = isFirst && this.#client.metadata.topic(name)?.error === 'NONE'
    if (isReady && this.#accumulator.append(name, call) === null) return
    const sends = waiting ?? this.#newWaitingSends(name)
    sends.add(call)
  }

  #newWaitingSends(topic: string): WaitingSends {
    const sends = new WaitingSends({
      topic,
      client: this.#client,
      settings: this.#options,
      accumulator: this.#accumulator,
      onBytes: (change) => {
        this.#waitingBytes += change
      },
      signal: this.#disposing.signal,
    })
    this.#waiting.set(topic, sends)
    return sends
  }

  async #abandon(error: Error): Promise<void> {
    for (const sends of this.#waiting.values()) sends.rejectAll(error)
    await this.#sender.abandon(error)
  }

  readonly #endWithClient = (): void => this.#end(this.#client.connections.disposed.reason)

  #end(error: Error): void {
    this.#client.parts.delete(this)
    this.#client.connections.disposed.removeEventListener('abort', this.#endWithClient)
    this.#closing.abort(error)
    this.#disposing.abort(error)
    this.#sender.dispose(error)
    for (const sends of this.#waiting.values()) sends.rejectAll(error)
  }
}

function outsideOfTransaction(topic: string): RangeError {
  const advice = 'a producer with a transactionalId sends within producer.transaction(…) only'
  return new UsageError(`Cannot send to "${topic}" outside of a transaction: ${advice}`)
}
