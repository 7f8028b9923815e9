/**
 * Buffers the acknowledgements that a member has not yet sent to a broker, and tracks the calls that wait for their
 * outcome.
 *
 * A broker rejects all acknowledgements for a partition if one of them refers to a lost lock. Records that were
 * acquired in the same response share a lock expiry. After a rejection, the acknowledgements for each response are
 * therefore retried in a separate request, so that a lost lock does not affect other records.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { HeldRecord } from './held-record.ts'

/**
 * Kafka's acknowledge types. `unprocessed` is an Ottla extension: a release that does not increase the delivery count.
 */
export const ACKNOWLEDGE_TYPES = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4, unprocessed: 100 } as const

export type AcknowledgeType = keyof typeof ACKNOWLEDGE_TYPES

export interface AcknowledgedOffset {
  readonly topicId: string
  readonly partition: number
}

export interface Acknowledgement {
  readonly held: HeldRecord
  readonly type: AcknowledgeType
  /** Whether the acknowledgement was part of a request that the broker rejected. */
  readonly isSuspect: boolean
}

interface Flush {
  readonly open: Set<HeldRecord>
  error: Error | null
  readonly flushed: Deferred<void>
}

export class Acknowledgements {
  readonly #unsent = new Map<HeldRecord, Acknowledgement>()
  /**
   * The records that the application has acknowledged since the last flush, and for which the broker's result is
   * pending.
   */
  #open = new Set<HeldRecord>()
  /** The first failure since the last flush. */
  #error: Error | null = null
  readonly #flushes = new Set<Flush>()

  get isEmpty(): boolean {
    return this.#unsent.size === 0
  }

  /**
   * Whether a separate acknowledge request is needed. A renewal cannot be sent with a fetch, and retries must not wait
   * for the next fetch.
   */
  get needsOwnRequest(): boolean {
    return this.#unsent.values().some(({ type, isSuspect }) => type === 'renew' || isSuspect)
  }

  /** Queues an acknowledgement, replacing any queued renewal of the same record. */
  add(held: HeldRecord, type: AcknowledgeType): void {
    this.#unsent.set(held, { held, type, isSuspect: this.#unsent.get(held)?.isSuspect ?? false })
    if (type !== 'renew') this.#open.add(held)
  }

  /** Queues the acknowledgement again, unless a newer acknowledgement is queued for the record. */
  retry(one: Acknowledgement): void {
    if (!one.held.isLost) this.#unsent.set(one.held, { ...one, type: this.#unsent.get(one.held)?.type ?? one.type })
  }

  /** Removes and returns the acknowledgements for one request, grouped by partition key (`keyOf`). */
  take(): Map<string, Acknowledgement[]> {
    const taken = Map.groupBy(this.#unsent.values(), ({ held }) => held.key)
    for (const [key, all] of taken) {
      const lock = all.find(({ isSuspect }) => isSuspect)?.held.lock
      const sent = lock === undefined ? all : all.filter(({ held }) => held.lock === lock)
      for (const { held } of sent) this.#unsent.delete(held)
      taken.set(key, sent)
    }
    return taken
  }

  /**
   * Marks the record as complete, so that no further acknowledgement or renewal is sent for it. `error` is null if the
   * broker has stored its acknowledgement.
   */
  end(held: HeldRecord, error: Error | null): void {
    this.#unsent.delete(held)
    if (this.#open.delete(held)) this.#error ??= error
    for (const flush of this.#flushes) {
      if (!flush.open.delete(held)) continue
      flush.error ??= error
      this.#settle(flush)
    }
  }

  /**
   * Resolves when the broker has stored all acknowledgements made since the last flush. Rejects if some of them may not
   * have been stored.
   */
  flush(): Promise<void> {
    const flush = { open: this.#open, error: this.#error, flushed: deferred<void>() }
    this.#open = new Set()
    this.#error = null
    // An earlier flush may still be waiting for its records. That flush reports their failures.
    const earlier = Array.from(this.#flushes, ({ flushed }) => flushed.promise)
    this.#flushes.add(flush)
    this.#settle(flush)
    return Promise.allSettled([...earlier, flush.flushed.promise]).then(() => flush.flushed.promise)
  }

  #settle(flush: Flush): void {
    if (flush.open.size > 0) return
    this.#flushes.delete(flush)
    if (flush.error === null) flush.flushed.resolve()
    else flush.flushed.reject(flush.error)
  }
}

/**
 * Converts one partition's acknowledgements to the wire format. Consecutive offsets with the same type form one batch.
 */
export function batchesOf(acknowledgements: readonly Acknowledgement[]) {
  const batches: { firstOffset: number; lastOffset: number; acknowledgeTypes: number[] }[] = []
  for (const { held, type } of acknowledgements.toSorted((a, b) => a.held.offset - b.held.offset)) {
    const last = batches.at(-1)
    if (last?.lastOffset === held.offset - 1 && last.acknowledgeTypes[0] === ACKNOWLEDGE_TYPES[type])
      last.lastOffset = held.offset
    else
      batches.push({ firstOffset: held.offset, lastOffset: held.offset, acknowledgeTypes: [ACKNOWLEDGE_TYPES[type]] })
  }
  return batches
}

export function keyOf({ topicId, partition }: AcknowledgedOffset): string {
  return `${partition} ${topicId}`
}
