/**
 * Limits how many partitions clients create and delete (Kafka's `controller_mutation_rate`). Only the controller asks. It begins
 * its term with full buckets.
 */
import type { Clock } from '@ottla/base/time'
import type { ClientQuotas, QuotaClient } from './client-quotas.ts'
import type { RateWindows } from './sampled-rate.ts'

/** Clients whose use is remembered. Beyond this, the client is forgotten that has changed nothing for the longest time. */
const BUCKETS_MAX = 10_000
/** As in Kafka, the use of a client that has changed nothing for so long is forgotten, and with it what it owes. */
const FORGOTTEN_MS = 3_600_000

/** A client that has used too much gets no more if `isStrict`, and otherwise must only pause. */
export interface ChargedClient extends QuotaClient {
  readonly isStrict: boolean
}

interface Use {
  readonly bucket: TokenBucket
  readonly lastMs: number
}

export interface MutationQuotasOptions {
  readonly quotas: Pick<ClientQuotas, 'limitOf'>
  readonly windows: () => RateWindows
  readonly clock: Clock
}

export class MutationQuotas {
  readonly #options: MutationQuotasOptions
  /** In the order of their last use. */
  readonly #uses = new Map<string, Use>()

  constructor(options: MutationQuotasOptions) {
    this.#options = options
  }

  /** For one request. */
  billOf(client: ChargedClient): MutationBill {
    const { clock } = this.#options
    return new MutationBill({ clock, isStrict: client.isStrict, take: (partitions) => this.#take(client, partitions) })
  }

  /** Returns the time in ms until the client has paid for what it used too much, or 0. */
  #take(client: ChargedClient, partitions: number): number {
    const { quotas, windows, clock } = this.#options
    const limit = quotas.limitOf('controller_mutation_rate', client)
    if (limit === null) return 0
    const { perSecond, sharedBy } = limit
    const nowMs = clock.monotonicMs()
    const known = this.#uses.get(sharedBy)
    const bucket = known === undefined || nowMs - known.lastMs > FORGOTTEN_MS ? new TokenBucket() : known.bucket
    const left = bucket.left(perSecond, windows(), nowMs)
    if (client.isStrict && left < 0) return (-left / perSecond) * 1000
    bucket.take(partitions)
    this.#uses.delete(sharedBy)
    this.#uses.set(sharedBy, { bucket, lastMs: nowMs })
    if (this.#uses.size > BUCKETS_MAX) this.#uses.delete(this.#uses.keys().next().value!)
    return client.isStrict ? 0 : (Math.max(0, partitions - left) / perSecond) * 1000
  }
}

interface MutationBillOptions {
  readonly clock: Clock
  readonly isStrict: boolean
  readonly take: (partitions: number) => number
}

/** What one request costs its client. */
class MutationBill {
  readonly #options: MutationBillOptions
  #paidMs = Number.NEGATIVE_INFINITY

  constructor(options: MutationBillOptions) {
    this.#options = options
  }

  /** False: the client is beyond its quota and gets no more. */
  take(partitions: number): boolean {
    const { clock, isStrict, take } = this.#options
    const owedMs = take(partitions)
    if (owedMs > 0) this.#paidMs = clock.monotonicMs() + owedMs
    return owedMs === 0 || !isStrict
  }

  /** How long the client must pause from now on: the time that the request itself has taken counts. */
  get pauseMs(): number {
    return Math.max(0, Math.round(this.#paidMs - this.#options.clock.monotonicMs()))
  }
}

/**
 * What a client may still use, for quotas whose load comes in bursts. Computed as in Kafka: the bucket begins full, holds what the
 * rate gives in `windows × windowMs`, and is refilled all the time. It may fall below zero by one use of any size. Pure: the caller
 * passes the time of a monotonic clock.
 */
class TokenBucket {
  #left = Number.POSITIVE_INFINITY
  #atMs = 0

  /** What is left, below zero if too much was used. `perSecond` may change between calls. */
  left(perSecond: number, { windows, windowMs }: RateWindows, nowMs: number): number {
    const refilled = this.#left + (perSecond * (nowMs - this.#atMs)) / 1000
    this.#left = Math.min(refilled, (perSecond * windows * windowMs) / 1000)
    this.#atMs = nowMs
    return this.#left
  }

  /** Call `left` before, which refills the bucket. */
  take(amount: number): void {
    this.#left -= amount
  }
}
