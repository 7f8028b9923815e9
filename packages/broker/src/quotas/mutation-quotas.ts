/**
 * Limits the rate at which clients create and delete partitions (Kafka's `controller_mutation_rate`). Only the
 * controller enforces this quota, and a newly elected controller starts with full token buckets.
 */
import { BoundedMap } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { ClientQuotas, QuotaClient } from './client-quotas.ts'
import type { RateWindows } from './sampled-rate.ts'

/** The maximum number of tracked clients. Beyond this, the client with the least recent mutation is evicted. */
const BUCKETS_MAX = 10_000
/** As in Kafka, the usage of a client that has made no mutation for this long expires, including any debt. */
const FORGOTTEN_MS = 3_600_000

/**
 * A client that is subject to the quota. With `isStrict`, mutations over the quota are rejected; otherwise they are
 * only throttled.
 */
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
  /** The usage of each client, ordered from least to most recently used. */
  readonly #uses = new BoundedMap<string, Use>(BUCKETS_MAX)

  constructor(options: MutationQuotasOptions) {
    this.#options = options
  }

  /** Starts the accounting for one request. */
  usageOf(client: ChargedClient): MutationUsage {
    const { clock } = this.#options
    return new MutationUsage({ clock, isStrict: client.isStrict, take: (partitions) => this.#take(client, partitions) })
  }

  /** Returns the time in ms until the client is back within its quota, or 0. */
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
    this.#uses.set(sharedBy, { bucket, lastMs: nowMs })
    return client.isStrict ? 0 : (Math.max(0, partitions - left) / perSecond) * 1000
  }
}

interface MutationUsageOptions {
  readonly clock: Clock
  readonly isStrict: boolean
  readonly take: (partitions: number) => number
}

/** Charges the partition mutations of one request to the client's quota. */
class MutationUsage {
  readonly #options: MutationUsageOptions
  #throttledUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: MutationUsageOptions) {
    this.#options = options
  }

  /**
   * Returns false if the mutation must be rejected, because the client has exceeded its quota and the quota is strict.
   */
  take(partitions: number): boolean {
    const { clock, isStrict, take } = this.#options
    const owedMs = take(partitions)
    if (owedMs > 0) this.#throttledUntilMs = clock.monotonicMs() + owedMs
    return owedMs === 0 || !isStrict
  }

  /** The remaining throttle time. The time that the request itself has taken is deducted. */
  get pauseMs(): number {
    return Math.max(0, Math.round(this.#throttledUntilMs - this.#options.clock.monotonicMs()))
  }
}

/**
 * A token bucket, for quotas with bursty load. As in Kafka, the bucket starts full, holds the tokens that accrue in
 * `windows × windowMs`, and is refilled continuously. A single request of any size may overdraw it. The caller supplies
 * monotonic time.
 */
class TokenBucket {
  #left = Number.POSITIVE_INFINITY
  #atMs = 0

  /** The remaining tokens; negative if too many were taken. `perSecond` may change between calls. */
  left(perSecond: number, { windows, windowMs }: RateWindows, nowMs: number): number {
    const refilled = this.#left + (perSecond * (nowMs - this.#atMs)) / 1000
    this.#left = Math.min(refilled, (perSecond * windows * windowMs) / 1000)
    this.#atMs = nowMs
    return this.#left
  }

  /** Removes tokens from the bucket. The caller must call `left` first, which refills the bucket. */
  take(amount: number): void {
    this.#left -= amount
  }
}
