/**
 * Calls a handler for the records of one batch: concurrently for different keys, and in order for the same key. Records
 * without a key are unordered. When a handler fails, no further records are claimed. Claimed records are still handled,
 * except for later records with the failed record's key. No call starts after an interrupt, except for claimed records
 * during a drain.
 *
 * The calls run in lanes, each of which handles one record after another. A record then needs no promise beside its
 * handler's, and one reading of the clock serves its end and the start of the next.
 */
import { Notifier } from '@ottla/base'
import type { ConsumerRecord } from '../fetched-batch.ts'
import type { Delivery } from './delivery.ts'
import type { Handler, Handlers } from './handlers.ts'
import { type FailedCall, failedRecord } from './retries.ts'

export interface KeyedHandlingOptions {
  readonly handlers: Handlers
  readonly handler: Handler<ConsumerRecord>
  /**
   * The maximum number of records claimed at a time, including records that wait for an earlier record with the same
   * key.
   */
  readonly recordsMax: number
}

/**
 * A turn that ends within a batch waits for its slowest call, while the other lanes are idle. So it lasts at least this
 * long, in ms, and this many records for each lane.
 */
const TURN_MS_MIN = 1_000
const TURN_RECORDS_MIN = 10

interface Claim {
  readonly record: ConsumerRecord
  readonly key: string | undefined
  /** The next claimed record with the same key. */
  next: Claim | null
}

export class KeyedHandling {
  readonly #delivery: Delivery
  readonly #options: KeyedHandlingOptions
  /** The latest claim of each key that has a record in progress. */
  readonly #lastByKey = new Map<string, Claim>()
  readonly #failures: FailedCall[] = []
  /** Notified when there may be work for another lane, and when the last lane has ended. */
  readonly #lanesChanged = new Notifier()
  #laneCount = 0
  #laneCountMax = 0
  #claimedCount = 0
  #unreadable: { readonly error: unknown } | null = null

  constructor(delivery: Delivery, options: KeyedHandlingOptions) {
    this.#delivery = delivery
    this.#options = options
  }

  /** Resolves when all handlers have finished. Rejects with an error that is fatal to `forEach`. */
  async run(): Promise<void> {
    const { retries, yieldIfDue } = this.#options.handlers.options
    for (let claim = this.#claim(); claim !== null || this.#laneCount > 0; claim = this.#claim()) {
      const waiting = claim === null ? this.#lanesChanged.wait() : yieldIfDue()
      if (waiting !== null) await waiting
      if (claim !== null) void this.#runLane(claim)
    }
    if (this.#unreadable !== null) throw this.#unreadable.error
    for (const failed of this.#failures.sort((a, b) => a.offset - b.offset)) await retries.retryOrDeadLetter(failed)
  }

  /** Claims records until it finds one that need not wait for its key. Returns null if no more can be claimed now. */
  #claim(): Claim | null {
    const { progress, lease } = this.#delivery
    while (this.#claimedCount < this.#options.recordsMax && this.#failures.length === 0) {
      if (lease.claimed.length >= TURN_RECORDS_MIN * this.#laneCountMax && this.#delivery.isTurnOver(TURN_MS_MIN)) break
      const record = this.#read()
      if (record === null) break
      if (!progress.claim(lease, record.offset)) continue
      this.#claimedCount++
      const key = record.key?.toString('latin1')
      const claim: Claim = { record, key, next: null }
      if (key === undefined) return claim
      const last = this.#lastByKey.get(key)
      this.#lastByKey.set(key, claim)
      if (last === undefined) return claim
      last.next = claim
    }
    return null
  }

  /** An error ends the batch, and is kept until the running handlers have finished. */
  #read(): ConsumerRecord | null {
    try {
      return this.#unreadable === null ? this.#delivery.read() : null
    } catch (error) {
      this.#unreadable = { error }
      return null
    }
  }

  /**
   * Handles records, beginning with this one, until none is ready or a handler fails. Called directly after
   * `yieldIfDue`.
   */
  async #runLane(first: Claim): Promise<void> {
    const { handlers, handler } = this.#options
    this.#laneCountMax = Math.max(this.#laneCountMax, ++this.#laneCount)
    for (let claim: Claim | null = first; claim !== null && this.#delivery.admitsClaimed; claim = this.#after(claim)) {
      const { record } = claim
      const call = handlers.newCall(this.#delivery, record.offset)
      const caller = handlers.enter(call)
      let turn: Promise<void> | null
      try {
        await handler(record, call)
        turn = handlers.options.yieldIfDue()
        call.markProcessed()
      } catch (error) {
        this.#failures.push({ call, error, ...failedRecord(record) })
        break
      } finally {
        call.end()
        this.#delivery.endedConcurrently(record.offset)
        caller.call = null
      }
      if (turn !== null) await turn
    }
    if (--this.#laneCount === 0) this.#lanesChanged.notifyAll()
  }

  /** Releases the claim of a handled record, and returns the next claim for its lane. */
  #after({ key, next }: Claim): Claim | null {
    this.#claimedCount--
    if (next !== null) {
      this.#lanesChanged.notifyAll()
      return next
    }
    if (key !== undefined) this.#lastByKey.delete(key)
    return this.#claim()
  }
}
