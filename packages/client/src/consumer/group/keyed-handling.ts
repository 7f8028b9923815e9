/**
 * Calls a handler for the records of one batch: concurrently for different keys, and in order for the same key. Records without a key are
 * unordered. When a handler fails, no further records are claimed. Claimed records are still handled, except for later records with the
 * failed record's key. No call starts after an interrupt.
 */
import { Notifier } from '@ottla/base'
import type { ConsumerRecord } from '../fetched-batch.ts'
import type { Delivery } from './delivery.ts'
import type { HandlerCall } from './handler-call.ts'
import type { Handler, Handlers } from './handlers.ts'
import type { FailedCall } from './retries.ts'

export interface KeyedHandlingOptions {
  readonly handlers: Handlers
  readonly handler: Handler<ConsumerRecord>
  /** The maximum number of records claimed at a time, including records that wait for an earlier record with the same key. */
  readonly recordsMax: number
}

export class KeyedHandling {
  readonly #delivery: Delivery
  readonly #options: KeyedHandlingOptions
  readonly #calls = new Set<Promise<void>>()
  /** The most recent handler call for each key that has a call in progress. */
  readonly #byKey = new Map<string, Promise<void>>()
  readonly #failures: (FailedCall & { readonly record: ConsumerRecord })[] = []
  readonly #failedKeys = new Set<string>()
  readonly #callEnded = new Notifier()
  /** The calls that have just returned. They share one reading of the clock. */
  readonly #returned: HandlerCall[] = []
  /** The turn of the latest call that has had to yield to the event loop. No further record is claimed before it. */
  #turn: Promise<void> | null = null

  constructor(delivery: Delivery, options: KeyedHandlingOptions) {
    this.#delivery = delivery
    this.#options = options
  }

  /** Resolves when all handlers have finished. Rejects with an error that is fatal to `forEach`. */
  async run(): Promise<void> {
    try {
      await this.#beginAll()
    } finally {
      await Promise.all(this.#calls)
    }
    const { retries } = this.#options.handlers.options
    for (const failed of this.#failures.sort((a, b) => a.record.offset - b.record.offset))
      await retries.retryOrDeadLetter(failed)
  }

  async #beginAll(): Promise<void> {
    const { recordsMax } = this.#options
    const { progress, lease } = this.#delivery
    while (this.#failures.length === 0) {
      const record = this.#delivery.read()
      if (record === null) return
      if (!progress.claim(lease, record.offset)) continue
      this.#begin(record)
      if (this.#calls.size >= recordsMax) await this.#callEnded.wait()
      const turn = this.#turn
      this.#turn = null
      if (turn !== null) await turn
    }
  }

  #begin(record: ConsumerRecord): void {
    const key = record.key?.toString('latin1')
    const before = key === undefined ? undefined : this.#byKey.get(key)
    const call = this.#call(record, { key, before }).then(() => {
      this.#calls.delete(call)
      if (this.#callEnded.hasWaiters) this.#callEnded.notifyAll()
      if (key !== undefined && this.#byKey.get(key) === call) this.#byKey.delete(key)
    })
    this.#calls.add(call)
    if (key !== undefined) this.#byKey.set(key, call)
  }

  async #call(
    record: ConsumerRecord,
    { key, before }: { key: string | undefined; before: Promise<void> | undefined },
  ): Promise<void> {
    if (before !== undefined) await before
    const { handlers, handler } = this.#options
    const turn = handlers.options.turn()
    if (turn !== null) {
      this.#turn = turn
      await turn
    }
    if ((key !== undefined && this.#failedKeys.has(key)) || !this.#delivery.isOpen) return
    const call = handlers.newCall(this.#delivery, record.offset)
    const caller = handlers.enter(call)
    try {
      await handler(record, call)
      if (this.#returned.push(call) === 1) void Promise.resolve().then(this.#judgeReturned)
    } catch (error) {
      if (key !== undefined) this.#failedKeys.add(key)
      this.#failures.push({ call, error, record })
    }
    call.end()
    caller.call = null
  }

  /** Runs before anything that waits for those calls. */
  readonly #judgeReturned = (): void => {
    this.#delivery.checkSession()
    for (const call of this.#returned) call.returned()
    this.#returned.length = 0
  }
}
