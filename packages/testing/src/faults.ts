/** Stores the faults that a test has injected, and matches them to requests. client-connection.ts applies them. */
import { deferred, nearest } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import { API_KEYS, type ApiName } from './api-keys.ts'

/** Selects client connections. Inter-broker connections are never affected. */
export interface ConnectionFilter {
  /** Selects only connections to the broker with this id. Default: all brokers. */
  readonly broker?: number
  /** Selects only connections of the client with this id. Default: all clients. */
  readonly clientId?: string
}

/** Selects the requests that a fault applies to. */
export interface FaultOptions extends ConnectionFilter {
  /**
   * The number of requests that the fault affects. With `Infinity`, it affects all requests until `clear` or `reset`.
   * Default: 1.
   */
  readonly count?: number
}

/** An injected fault. If several faults match a request, only the oldest applies. */
export interface Fault {
  /** The number of requests that the fault has affected so far. */
  readonly hits: number
  /** Resolves when `count` requests have arrived, or the fault is cleared. */
  readonly done: Promise<void>
  /** Removes the fault, so that later requests are not affected. */
  clear(): void
}

export type Effect =
  | { readonly type: 'fail'; readonly error: ErrorName }
  | { readonly type: 'delay'; readonly delayMs: number }
  | { readonly type: 'drop' }

export interface ConnectionIdentity {
  readonly broker: number
  /** The client id, or null before the first request. */
  readonly clientId: string | null
}

interface ActiveFault {
  readonly apiKey: number
  readonly filter: ConnectionFilter
  hit(): Effect
  clear(): void
}

export class Faults {
  readonly #active = new Set<ActiveFault>()

  /** Injects a fault. Throws TypeError or RangeError for invalid arguments. */
  add(api: ApiName, effect: Effect, { count = 1, ...filter }: FaultOptions): Fault {
    if (!Object.hasOwn(API_KEYS, api)) {
      const meant = nearest(String(api), Object.keys(API_KEYS))
      throw new TypeError(`Cannot inject a fault into the API "${api}"${meant ? `: did you mean "${meant}"?` : ''}`)
    }
    if (!(count >= 1 && Math.floor(count) === count)) {
      throw new RangeError(`count must be a positive integer or Infinity, not ${count}`)
    }
    const done = deferred<void>()
    const clear = (): void => {
      this.#active.delete(active)
      done.resolve()
    }
    const fault = { hits: 0, done: done.promise, clear }
    const hit = (): Effect => {
      if (++fault.hits === count) clear()
      return effect
    }
    const active = { apiKey: API_KEYS[api], filter, hit, clear }
    this.#active.add(active)
    return fault
  }

  /** Returns the effect for an incoming request, and counts it as a hit. */
  take(apiKey: number, connection: ConnectionIdentity): Effect | null {
    const fault = this.#active.values().find((one) => one.apiKey === apiKey && matches(one.filter, connection))
    return fault?.hit() ?? null
  }

  clear(): void {
    for (const fault of this.#active) fault.clear()
  }
}

export function matches({ broker, clientId }: ConnectionFilter, connection: ConnectionIdentity): boolean {
  return (
    (broker ?? connection.broker) === connection.broker && (clientId ?? connection.clientId) === connection.clientId
  )
}
