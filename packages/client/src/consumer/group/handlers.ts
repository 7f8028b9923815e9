/** Owns the calls of the handler of one `forEach` or `forEachBatch`, for a delivery whose records are handled in order. */
import type { ConsumerRecord, FetchedBatch } from '../fetched-batch.ts'
import type { Caller, Deliveries } from './deliveries.ts'
import type { Delivery } from './delivery.ts'
import { type CallSettings, HandlerCall, type HandlerContext } from './handler-call.ts'
import type { Retries } from './retries.ts'

export type Handler<Item> = (item: Item, context: HandlerContext) => unknown

export interface HandlersOptions extends CallSettings {
  readonly callers: Deliveries['callers']
  readonly retries: Retries
  /** Whether the consumer commits by itself. */
  readonly isAutoCommitted: boolean
  /** Called after each record. Returns a promise if the event loop needs a turn. */
  readonly turn: () => Promise<void> | null
}

export class Handlers {
  readonly options: HandlersOptions
  /**
   * An async context costs half as much as a small record, so synchronous calls share one. The first call that returns a promise ends this.
   * After its first await `consumer.commit()` leaves its record to the next automatic commit.
   */
  #sharesContext: boolean

  constructor(options: HandlersOptions) {
    this.options = options
    this.#sharesContext = options.isAutoCommitted
  }

  /** Calls the handler for each record. Rejects with an error that ends `forEach`. */
  async records(delivery: Delivery, handler: Handler<ConsumerRecord>): Promise<void> {
    const { retries, turn } = this.options
    let caller: Caller | null = null
    for (let record = delivery.read(); record !== null; record = delivery.read()) {
      if (delivery.progress.isProcessedAhead(record.offset)) continue
      const call = this.newCall(delivery, record.offset)
      const isShared: boolean = this.#sharesContext && caller !== null
      if (caller === null || !isShared) caller = this.enter(call)
      caller.call = call
      try {
        const waiting = handler(record, call)
        // Awaiting nothing would cost as much as the record.
        if (typeof (waiting as PromiseLike<unknown> | undefined)?.then === 'function') {
          this.#sharesContext = false
          caller.isExclusive = !isShared
          await waiting
        }
        call.end()
        call.markProcessed()
      } catch (error) {
        call.end()
        if (await retries.comesAgain({ call, error, record })) return
      } finally {
        caller.call = null
      }
      const next = turn()
      if (next !== null) await next
    }
  }

  /** Calls the handler with the batch. Returns whether it has succeeded. Rejects with an error that ends `forEachBatch`. */
  async batch(delivery: Delivery, handler: Handler<FetchedBatch>): Promise<boolean> {
    const batch = delivery.wholeBatch()
    if (batch === null) return false
    const attempt = this.options.retries.attemptAt(delivery, batch.fromOffset)
    const call = new HandlerCall(delivery, { settings: this.options, nextOffset: batch.nextOffset, attempt })
    const caller = this.enter(call)
    try {
      await handler(batch, call)
      call.end()
      call.markProcessed()
      delivery.finish()
      return true
    } catch (error) {
      call.end()
      if (!(await this.options.retries.comesAgain({ call, error, record: null }))) delivery.finish()
      return false
    } finally {
      caller.call = null
    }
  }

  /** For the record at this offset. */
  newCall(delivery: Delivery, offset: number): HandlerCall {
    const attempt = this.options.retries.attemptAt(delivery, offset)
    return new HandlerCall(delivery, { settings: this.options, nextOffset: offset + 1, attempt })
  }

  /** The code that runs from here on belongs to the call. */
  enter(call: HandlerCall): Caller {
    const caller = { call, isExclusive: true }
    this.options.callers.enter(caller)
    return caller
  }
}
