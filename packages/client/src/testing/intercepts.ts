/**
 * Intercepts the requests of all clients in the process until the test ends, to plant a fault or a concurrent change at
 * an exact step.
 */
import type { TestContext } from 'node:test'
import { type AnyApi, type ErrorName, errorCode, type RequestOf, type ResponseOf } from '@ottla/protocol'
import { BrokerConnection } from '../connection.ts'
import { ConnectionClosedError } from '../errors.ts'

type Send<A extends AnyApi> = (changed?: RequestOf<A>) => Promise<ResponseOf<A>>
type Around<A extends AnyApi> = (request: RequestOf<A>, send: Send<A>, address: string) => Promise<unknown>

export class Intercepts {
  readonly #byKey = new Map<number, Around<AnyApi>>()

  constructor(t: TestContext) {
    const { prototype } = BrokerConnection
    const { request } = prototype
    const byKey = this.#byKey
    function intercepted(this: BrokerConnection, ...[api, value, options]: Parameters<typeof request>) {
      const send = (changed: unknown = value) => request.call(this, api, changed as typeof value, options)
      return byKey.get(api.key)?.(value as never, send, this.address) ?? send()
    }
    // A mock would record the stack of every request.
    Object.assign(prototype, { request: intercepted })
    t.after(() => void Object.assign(prototype, { request }))
  }

  /** Replaces an earlier intercept of this API. */
  on<A extends AnyApi>(api: A, around: Around<A>): void {
    this.#byKey.set(api.key, around as unknown as Around<AnyApi>)
  }

  once<A extends AnyApi>(api: A, around: Around<A>): void {
    this.on(api, (...call) => {
      this.#byKey.delete(api.key)
      return around(...call)
    })
  }

  clear(): void {
    this.#byKey.clear()
  }

  /** Runs `act` just before the next request is sent. */
  before(api: AnyApi, act: () => Promise<unknown>): void {
    this.once(api, (_, send) => act().then(() => send()))
  }

  /** The broker executes the next request, but the connection closes before its response. */
  loseResponse(api: AnyApi, meanwhile?: () => Promise<unknown>): void {
    this.once(api, async (_, send) => {
      await send()
      await meanwhile?.()
      throw new ConnectionClosedError('The response was lost')
    })
  }

  /** Rejects the matching requests without sending them. */
  reject<A extends AnyApi>(api: A, matches: (request: RequestOf<A>, address: string) => boolean = () => true): void {
    this.on(api, (request, send, address) =>
      matches(request, address) ? Promise.reject(new Error('planted')) : send(),
    )
  }
}

/** Writes an error into one row of a response. */
export function setError(row: { readonly errorCode: number } | undefined, name: ErrorName): void {
  if (row !== undefined) Object.assign(row, { errorCode: errorCode(name) })
}
