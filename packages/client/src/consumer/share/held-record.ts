/**
 * The state of one record that this member has acquired: its lock, and whether the lock is lost. The state is updated
 * by held-records.ts.
 */
import type { SharedPartition } from './share-membership.ts'

/** An acquisition lock. Records that were acquired in the same response share one lock object. */
export interface Lock {
  readonly lockMs: number
  /** When the lock expires, on the client's monotonic clock. This is never later than the expiry on the broker. */
  readonly endMs: number
}

export class HeldRecord {
  readonly topicPartition: SharedPartition
  /** The key of the record's partition, from `keyOf`. */
  readonly key: string
  readonly offset: number
  readonly deliveryCount: number
  lock: Lock
  /** When a renewal was last requested, in monotonic ms. Infinity if the broker has rejected the renewal. */
  renewalMs = Number.NEGATIVE_INFINITY
  /** Whether the consumer renews the lock automatically. If false, the application must renew it. */
  isRenewed = true
  /** Whether the record has been accepted, released or rejected. The acknowledgement may not have been sent yet. */
  isSettled = false
  /** Whether this is the last delivery, and the broker repeats it after a release, instead of archiving the record. */
  isRepeatedLast = false
  /** The reason why the lock was lost, or null. */
  loss: Error | null = null
  /** Created lazily, because few handlers use the abort signal. */
  #aborting: AbortController | null = null

  constructor({
    topicPartition,
    key,
    offset,
    deliveryCount,
    lock,
  }: Pick<HeldRecord, 'topicPartition' | 'key' | 'offset' | 'deliveryCount' | 'lock'>) {
    this.topicPartition = topicPartition
    this.key = key
    this.offset = offset
    this.deliveryCount = deliveryCount
    this.lock = lock
  }

  get isLost(): boolean {
    return this.loss !== null
  }

  get signal(): AbortSignal {
    this.#aborting ??= new AbortController()
    return this.#aborting.signal
  }

  abort(reason: Error): void {
    this.#aborting ??= new AbortController()
    this.#aborting.abort(reason)
  }
}
