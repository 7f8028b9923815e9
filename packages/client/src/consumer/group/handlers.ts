/** Invokes a `forEach` or `forEachBatch` handler sequentially for the records of one delivery. */
import type { Timers } from '@ottla/base/time'
import type { ConsumerRecord, FetchedBatch } from '../fetched-batch.ts'
import type { Caller, Deliveries } from './deliveries.ts'
import type { Delivery } from './delivery.ts'
import { type CallSettings, HandlerCall, type HandlerContext } from './handler-call.ts'
import { failedRecord, type Retries } from './retries.ts'

export type Handler<Item> = (item: Item, context: HandlerContext) => unknown

export interface HandlersOptions extends CallSettings {
  readonly deliveries: Deliveries
  readonly retries: Retries
  readonly timers: Timers
  /** Whether the consumer commits automatically. */
  readonly isAutoCommitted: boolean
  /** Called between records, and reads the clock. Returns a promise if the reader must yield to the event loop. */
  readonly yieldIfDue: () => Promise<void> | null
}

export class Handlers {
  readonly options: HandlersOptions
  /** Identifies the current turn of the event loop. Null until a call needs it. */
  #loopTurn: object | null = null

  constructor(options: HandlersOptions) {
    this.options = options
  }

  /** Calls the handler for each record, directly after `yieldIfDue`. Rejects if an error is fatal to `forEach`. */
  async records(delivery: Delivery, handler: Handler<ConsumerRecord>): Promise<void> {
    const { retries, yieldIfDue } = this.options
    let caller: Caller | null = null
    let lastScope: object | null = null
    let next: Promise<void> | null = null
    for (;;) {
      if (next !== null) await next
      const record = delivery.isTurnOver() ? null : delivery.read()
      if (record === null) return
      next = null
      if (delivery.progress.isProcessedAhead(record.offset)) continue
      const call = this.newCall(delivery, record.offset)
      const scope = this.#sharingScope()
      if (caller === null || scope === null || scope !== lastScope) caller = this.enter(call)
      lastScope = scope
      caller.call = call
      try {
        const waiting = handler(record, call)
        // Await only if necessary, because the overhead of an await is comparable to processing a record.
        if (typeof (waiting as PromiseLike<unknown> | undefined)?.then === 'function') await waiting
        call.end()
        call.markProcessed()
        next = yieldIfDue()
      } catch (error) {
        call.end()
        if (await retries.retryOrDeadLetter({ call, error, ...failedRecord(record) })) return
        next = yieldIfDue()
      } finally {
        caller.call = null
      }
    }
  }

  /**
   * Calls the handler with the batch, or with each of its slices, and returns whether all calls succeeded. Rejects if
   * an error is fatal to `forEachBatch`.
   */
  async batches(delivery: Delivery, handler: Handler<FetchedBatch>): Promise<boolean> {
    const { retries, yieldIfDue } = this.options
    for (;;) {
      const batch = delivery.nextBatch(retries.splitOffsets(delivery))
      if (batch === null) return false
      const isDead = delivery.progress.isDead(batch.fromOffset)
      if (!isDead && !(await this.#batch(delivery, { batch, handler }))) return false
      delivery.finish(batch)
      if (delivery.isExhausted) return !delivery.hasFailed
      await yieldIfDue()
    }
  }

  /** Returns whether the batch is processed, by its handler or as a dead letter. */
  async #batch(
    delivery: Delivery,
    { batch, handler }: { batch: FetchedBatch; handler: Handler<FetchedBatch> },
  ): Promise<boolean> {
    const { retries } = this.options
    const attempt = retries.attemptAt(delivery, batch.fromOffset)
    const call = new HandlerCall(delivery, { settings: this.options, nextOffset: batch.nextOffset, attempt })
    const caller = this.enter(call)
    try {
      await handler(batch, call)
      call.end()
      delivery.checkSession()
      call.markProcessed()
      return true
    } catch (error) {
      call.end()
      // The handler may have committed a part of its batch.
      const offset = Math.max(batch.fromOffset, delivery.progress.doneOffset ?? 0)
      return !(await retries.retryOrDeadLetter({
        call,
        error,
        offset,
        lastOffset: batch.nextOffset - 1,
        records: () => batch.startingAt(offset).records(),
      }))
    } finally {
      caller.call = null
    }
  }

  /** Creates the handler call for the record at this offset. */
  newCall(delivery: Delivery, offset: number): HandlerCall {
    const attempt = this.options.retries.attemptAt(delivery, offset)
    return new HandlerCall(delivery, { settings: this.options, nextOffset: offset + 1, attempt })
  }

  /** Enters the async context of the handler call, so that subsequent code is associated with that call. */
  enter(call: HandlerCall): Caller {
    const caller = { call }
    this.options.deliveries.callers.enter(caller)
    return caller
  }

  /**
   * Returns the scope in which calls of a batch share an async context, or null if the call needs its own context.
   * Creating a context costs as much as processing a small record, so the calls of one turn of the event loop share it.
   * A `leave` from a timer of an earlier one then does not wait for the last one, whose record comes again. A consumer
   * that can use transactions shares none, because an aborted transaction rewinds it only from within a handler.
   */
  #sharingScope(): object | null {
    return this.options.isAutoCommitted ? (this.#loopTurn ?? this.#beginLoopTurn()) : null
  }

  #beginLoopTurn(): object {
    this.#loopTurn = {}
    this.options.timers.endOfTurn(() => {
      this.#loopTurn = null
    })
    return this.#loopTurn
  }
}
