/**
 * Enforces the connection rate limits: broker-wide and per listener (`max.connection.creation.rate`), and per address
 * (the `connection_creation_rate` quota). Rates are measured in the same way as for other quotas. This module reads no
 * clock, so the caller passes in the monotonic time.
 */
import { addressKey, BoundedMap, isAddress, LayeredMap } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import type { EntityQuotas } from '../quotas/client-quotas.ts'
import { SampledRate } from '../quotas/sampled-rate.ts'

/** Maximum number of tracked addresses. Above it, the least recently seen address is evicted. */
const ADDRESSES_MAX = 10_000

export interface Arrival {
  /** The name of the listener. */
  readonly listener: string
  readonly config: BrokerConfig
  readonly nowMs: number
}

export class ConnectionRates {
  readonly #all = new SampledRate()
  readonly #byListener = new Map<string, SampledRate>()
  /** The connection rate of each address, ordered by the time of its last connection. */
  readonly #byAddress = new BoundedMap<string, SampledRate>(ADDRESSES_MAX)
  readonly #addressOf: (host: string) => string | undefined
  #quotas: ReadonlyMap<string, EntityQuotas> = new Map()
  /** The rate limits, keyed by address key or by host name. */
  readonly #addressLimits = new Map<string, number>()
  readonly #hostLimits = new Map<string, number>()
  /** The default for addresses without their own limit. */
  #otherLimit: number | undefined

  /** `addressOf` returns the resolved address of a host, if known. */
  constructor(addressOf: (host: string) => string | undefined) {
    this.#addressOf = addressOf
  }

  /** Applies the quotas of the latest metadata image. Returns whether the IP quotas have changed. */
  publish(quotas: ReadonlyMap<string, EntityQuotas>): boolean {
    const before = this.#quotas
    this.#quotas = quotas
    const changed = LayeredMap.changedKeys(before, quotas).map((key) => before.get(key) ?? quotas.get(key))
    if (!changed.some((quota) => quota?.entity.ip !== undefined)) return false
    this.#addressLimits.clear()
    this.#hostLimits.clear()
    this.#otherLimit = undefined
    for (const { entity, values } of quotas.values()) {
      const perSecond = values.get('connection_creation_rate')
      if (entity.ip === undefined || perSecond === undefined) continue
      if (entity.ip === null) this.#otherLimit = perSecond
      else if (isAddress(entity.ip)) this.#limitAddress(addressKey(entity.ip), perSecond)
      else this.#hostLimits.set(entity.ip, perSecond)
    }
    return true
  }

  /** The host names that have a connection rate quota. */
  get hosts(): string[] {
    return [...this.#hostLimits.keys()]
  }

  /**
   * Records a new connection and returns how long the listener must wait before admitting it. As in Kafka, a dedicated
   * inter-broker listener is not throttled by the connection rate of clients.
   */
  waitMs({ listener, config, nowMs }: Arrival): number {
    const ofListener = Number(config.listenerText(listener, 'max.connection.creation.rate'))
    const waitMs = count(this.#rateOf(listener), ofListener, { config, nowMs })
    if (config.isProtectedListener(listener)) return waitMs
    return Math.max(waitMs, count(this.#all, config.int('max.connection.creation.rate'), { config, nowMs }))
  }

  /**
   * Records a new connection for its address. If the address exceeds its quota, returns the throttle time, and the
   * connection is not counted in any rate.
   */
  recordAndGetThrottleMs(address: string, arrival: Arrival): number {
    const key = addressKey(address)
    const limit = this.#addressLimits.get(key) ?? this.#hostLimit(key) ?? this.#otherLimit
    if (limit === undefined) return 0
    const rate = this.#byAddress.get(key) ?? new SampledRate()
    this.#byAddress.set(key, rate)
    const { listener, config, nowMs } = arrival
    const recordAndGetThrottleMs = count(rate, limit, arrival)
    if (recordAndGetThrottleMs === 0) return 0
    const counted = config.isProtectedListener(listener) ? [] : [this.#all]
    for (const one of [rate, this.#rateOf(listener), ...counted]) one.record(-1, config.clientQuotaWindows, nowMs)
    return recordAndGetThrottleMs
  }

  /**
   * Sets the limit for an address. An address has several notations and may have several host names, so several quotas
   * may match it. All brokers apply the lowest matching quota.
   */
  #limitAddress(key: string, perSecond: number): void {
    this.#addressLimits.set(key, lower(this.#addressLimits.get(key), perSecond))
  }

  #hostLimit(key: string): number | undefined {
    const limits = this.#hostLimits.entries().filter(([host]) => addressKey(this.#addressOf(host) ?? host) === key)
    return limits.map(([, perSecond]) => perSecond).reduce<number | undefined>(lower, undefined)
  }

  #rateOf(listener: string): SampledRate {
    const known = this.#byListener.get(listener)
    if (known !== undefined) return known
    const rate = new SampledRate()
    this.#byListener.set(listener, rate)
    return rate
  }
}

function lower(one: number | undefined, other: number): number {
  return one === undefined ? other : Math.min(one, other)
}

/** Records a connection and returns its throttle time. As in Kafka, the throttle time is capped at one quota window. */
function count(rate: SampledRate, perSecond: number, { config, nowMs }: Pick<Arrival, 'config' | 'nowMs'>): number {
  const windows = config.clientQuotaWindows
  rate.record(1, windows, nowMs)
  return Math.min(rate.waitMs(perSecond, windows, nowMs), windows.windowMs)
}
