/** Owns the state of one delivery to this member: its lock, and whether that is lost. held-records.ts changes it. */
import type { SharedPartition } from './share-membership.ts'

/** How long a member has a record for itself. Records that got it in the same response share the object. */
export interface Lock {
  readonly lockMs: number
  /** By the client's monotonic clock. It is not later than at the broker. */
  readonly endMs: number
}

export class HeldRecord {
  readonly place: SharedPartition
  /** `keyOf` the place. */
  readonly key: string
  readonly offset: number
  lock: Lock
  /** When a renewal was last requested, in monotonic ms. Infinity: the broker has rejected it. */
  renewalMs = Number.NEGATIVE_INFINITY
  /** Whether the consumer renews the lock. Otherwise that is up to the application. */
  isRenewed = true
  /** Whether it has its last acknowledgement, which may not be sent yet. */
  isSettled = false
  /** Why the broker does not have the record locked for this member any more. */
  loss: Error | null = null
  /** Few handlers use the signal, so it is created on demand. */
  #aborting: AbortController | null = null

  constructor({ place, key, offset, lock }: Pick<HeldRecord, 'place' | 'key' | 'offset' | 'lock'>) {
    this.place = place
    this.key = key
    this.offset = offset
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
