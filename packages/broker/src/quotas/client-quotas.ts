/**
 * Kafka's client quotas: limits on the produce rate, fetch rate and request time of users and client ids. Each broker
 * enforces them independently. The quota of the most specific entity that matches a client applies, in Kafka's order of
 * precedence.
 *
 * All client ids of a user share the user's quota; a quota for a user and a client id applies to that pair alone. The
 * caller supplies monotonic time.
 */
import { createHash } from 'node:crypto'
import { evictOldest, LayeredMap, type LimitUse } from '@ottla/base'
import type { QuotaEntity, QuotaName } from '@ottla/protocol'
import { type RateWindows, SampledRate } from './sampled-rate.ts'

/** The quotas that the metadata image holds for an entity. */
export interface EntityQuotas {
  readonly entity: QuotaEntity
  readonly values: ReadonlyMap<string, number>
}

export interface QuotaClient {
  /** The name of the principal, without its type. */
  readonly user: string
  readonly clientId: string
}

/** Returns the user name of a principal, such as `alice` for `User:alice`. */
export function userOf(principal: string): string {
  return principal.slice(principal.indexOf(':') + 1)
}

export interface Limit {
  readonly perSecond: number
  /** The key under which usage is tracked. Clients with the same key share the quota. */
  readonly sharedBy: string
}

/** Entities from the most specific to the most general; `true` matches the client's exact user name or client id. */
const PRECEDENCE: readonly (readonly [user: true | null | undefined, clientId: true | null | undefined])[] = [
  ...([
    [true, true],
    [true, null],
    [true, undefined],
  ] as const),
  ...([
    [null, true],
    [null, null],
    [null, undefined],
  ] as const),
  ...([
    [undefined, true],
    [undefined, null],
  ] as const),
]
/**
 * The cache size above which unused rates and resolved limits are evicted. Clients choose their ids, so there may be
 * many.
 */
const CACHED_MAX = 10_000
/**
 * The maximum number of tracked rates. If more clients are active within a few seconds, the usage of the earliest
 * clients is dropped.
 */
const RATES_MAX = 50_000
/** The maximum length of a stored name. Longer names are stored as their hash. */
const NAME_LENGTH_MAX = 100

export class ClientQuotas {
  readonly #windows: () => RateWindows
  #quotas: ReadonlyMap<string, EntityQuotas> = new Map()
  readonly #byEntity = new Map<string, ReadonlyMap<string, number>>()
  /** The number of entities that have each kind of quota, by quota name. */
  readonly #names = new Map<string, number>()
  readonly #limits = new Map<string, Limit | null>()
  readonly #rates = new Map<string, SampledRate>()
  /** Unused rates are evicted when the number of tracked rates reaches this threshold. */
  #ratesMax = CACHED_MAX

  constructor(options: { readonly windows: () => RateWindows }) {
    this.#windows = options.windows
  }

  get limit(): LimitUse {
    return { name: 'quota_rates', used: this.#rates.size, max: RATES_MAX }
  }

  /** Applies the quotas of the latest metadata image. The usage that clients have already accumulated is preserved. */
  publish(quotas: ReadonlyMap<string, EntityQuotas>): void {
    if (quotas === this.#quotas) return
    const before = this.#quotas
    this.#quotas = quotas
    for (const key of LayeredMap.changedKeys(before, quotas)) {
      const [old, now] = [before.get(key), quotas.get(key)]
      if (old !== undefined) this.#forget(old)
      if (now === undefined) continue
      this.#byEntity.set(entityText(now.entity.user, now.entity['client-id']), now.values)
      for (const name of now.values.keys()) this.#names.set(name, (this.#names.get(name) ?? 0) + 1)
    }
    this.#limits.clear()
  }

  /** The number of entities with a quota. */
  get count(): number {
    return this.#quotas.size
  }

  get windowMs(): number {
    return this.#windows().windowMs
  }

  /** For tests: the number of clients whose usage is tracked. */
  get rates(): number {
    return this.#rates.size
  }

  /** Records the client's usage, and returns its throttle time. */
  charge(name: QuotaName, client: QuotaClient, { amount, nowMs }: { amount: number; nowMs: number }): number {
    const limit = this.limitOf(name, client)
    if (limit === null) return 0
    const windows = this.#windows()
    let rate = this.#rates.get(limit.sharedBy)
    if (rate === undefined) {
      if (this.#rates.size >= this.#ratesMax) this.#removeUnused(nowMs)
      rate = new SampledRate()
      this.#rates.set(limit.sharedBy, rate)
    }
    rate.record(amount, windows, nowMs)
    return rate.waitMs(limit.perSecond, windows, nowMs)
  }

  /** The largest burst that stays within the quota: the amount that the quota allows in all quota windows but one. */
  burstOf(name: QuotaName, client: QuotaClient): number {
    const limit = this.limitOf(name, client)
    if (limit === null) return Number.POSITIVE_INFINITY
    const { windows, windowMs } = this.#windows()
    return (limit.perSecond * (windows - 1) * windowMs) / 1000
  }

  /** Returns the quota that applies to the client, or null if there is none. */
  limitOf(name: QuotaName, client: QuotaClient): Limit | null {
    // Skip usage tracking if no quota of this type is configured.
    if (!this.#names.has(name)) return null
    const key = keyOf(name, client.user, client.clientId)
    const known = this.#limits.get(key)
    if (known !== undefined) return known
    if (this.#limits.size >= CACHED_MAX) this.#limits.clear()
    const found = this.#findLimit(name, client)
    this.#limits.set(key, found)
    return found
  }

  #forget({ entity, values }: EntityQuotas): void {
    this.#byEntity.delete(entityText(entity.user, entity['client-id']))
    for (const name of values.keys()) {
      const others = this.#names.get(name)! - 1
      if (others === 0) this.#names.delete(name)
      else this.#names.set(name, others)
    }
  }

  #findLimit(name: QuotaName, { user, clientId }: QuotaClient): Limit | null {
    for (const [ofUser, ofClientId] of PRECEDENCE) {
      // Client id quotas do not apply to a client with an empty id.
      if (ofClientId !== undefined && clientId === '') continue
      const entity = entityText(ofUser === true ? user : ofUser, ofClientId === true ? clientId : ofClientId)
      const perSecond = this.#byEntity.get(entity)?.get(name)
      if (perSecond === undefined) continue
      const sharedBy = keyOf(name, ofUser === undefined ? null : user, ofClientId === undefined ? null : clientId)
      return { perSecond, sharedBy }
    }
    return null
  }

  #removeUnused(nowMs: number): void {
    const windows = this.#windows()
    for (const [key, rate] of this.#rates) if (rate.isOver(windows, nowMs)) this.#rates.delete(key)
    evictOldest(this.#rates, RATES_MAX / 2)
    // If most rates are in use, postpone the next eviction until their number has doubled, so that the amortized cost
    // of eviction stays small.
    this.#ratesMax = Math.max(CACHED_MAX, 2 * this.#rates.size)
  }
}

function keyOf(name: QuotaName, user: string | null, clientId: string | null): string {
  return JSON.stringify([name, user && shortened(user), clientId && shortened(clientId)])
}

function shortened(name: string): string {
  return name.length <= NAME_LENGTH_MAX ? name : `#${createHash('sha256').update(name).digest('base64url')}`
}

/**
 * Returns the lookup key of an entity. An IP entity has neither a user nor a client id, so its key matches no client.
 */
function entityText(user: string | null | undefined, clientId: string | null | undefined): string {
  return JSON.stringify([user === undefined ? [] : [user], clientId === undefined ? [] : [clientId]])
}
