/** Invokes a `forEach` or `forEachBatch` handler sequentially for the records of one delivery. */
import type { Timers } from '@ottla/base/time'
import type { ConsumerRecord, FetchedBatch } from '../fetched-batch.ts'
import { type Caller, type Deliveries, EXCLUSIVE_CALLS_MIN } from './deliveries.ts'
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
  #exclusiveCallsLeft = EXCLUSIVE_CALLS_MIN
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
      const record = delivery.read()
      if (record === null) return
      next = null
      if (delivery.progress.isProcessedAhead(record.offset)) continue
      const call = this.newCall(delivery, record.offset)
      const scope = this.#sharingScope()
      const isShared = scope !== null && scope === lastScope
      lastScope = scope
      if (caller === null || !isShared) caller = this.enter(call)
      caller.call = call
      caller.isExact = true
      try {
        const waiting = handler(record, call)
        // Await only if necessary, because the overhead of an await is comparable to processing a record.
        if (typeof (waiting as PromiseLike<unknown> | undefined)?.then === 'function') {
          caller.isExact = !isShared
          await waiting
        }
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
    const caller = { call, isExact: true }
    this.options.deliveries.callers.enter(caller)
    return caller
  }

  /**
   * Returns the scope in which calls of a batch share an async context, or null if the call needs its own context.
   * Creating a context costs as much as processing a small record, so calls in the same event loop turn share a context
   * as long as the application uses only auto-commit. If such a call then awaits, `consumer.commit()` leaves its record
   * to the next auto-commit, and a `leave` from an earlier call's timer does not wait for that call.
   */
  #sharingScope(): object | null {
    const { isAutoCommitted, deliveries } = this.options
    if (this.#exclusiveCallsLeft === 0)
      return isAutoCommitted && !deliveries.needsCallers ? (this.#loopTurn ?? this.#beginLoopTurn()) : null
    this.#exclusiveCallsLeft--
    return null
  }

  #beginLoopTurn(): object {
    this.#loopTurn = {}
    this.options.timers.endOfTurn(() => {
      this.#loopTurn = null
    })
    return this.#loopTurn
  }
}
