/**
 * Locates the coordinator of a group or transactional id (FindCoordinator). Caches the result, and invalidates it when
 * the coordinator moves or the connection is lost. Callers supply the requests.
 */

import {
  type AnyApi,
  type ErrorName,
  errorName,
  ProtocolError,
  type RequestInputOf,
  type ResponseOf,
} from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { abortOf } from './abort.ts'
import type { Client } from './client.ts'
import type { BrokerConnection } from './connection.ts'
import type { Lane } from './connections.ts'
import { RequestTimeoutError } from './errors.ts'
import { isLostConnection, isRetriable, retryRequest } from './retry.ts'

export interface CoordinatorCall<A extends AnyApi> {
  readonly api: A
  /** The request, or a function that builds it for the version that the coordinator supports. */
  readonly request: RequestInputOf<A> | ((version: number) => RequestInputOf<A>)
  /** Returns the error codes of the response, which are checked to detect a coordinator change. */
  readonly codes: (response: ResponseOf<A>) => readonly number[]
  readonly lane?: Lane
  readonly versionMin?: number
  readonly versionMax?: number
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

interface RetryingCall<A extends AnyApi> extends CoordinatorCall<A> {
  /** The total timeout for all attempts, in ms. */
  readonly retryForMs: number
}

/** The first version of FindCoordinator that takes a list of keys. */
const LIST_VERSION_MIN = 4
const KEY_TYPES = { group: 0, transaction: 1, share: 2 } as const
const KEY_NAMES = { group: 'group', transaction: 'transactional id', share: 'share partition' }
/** The first version with a key type. Version 0 can find only group coordinators. */
const KEY_TYPE_VERSION_MIN = 1

/** After these errors, the request may succeed once the coordinator is rediscovered. */
const MOVED: readonly ErrorName[] = ['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_LOAD_IN_PROGRESS']

export class Coordinator {
  /** The group's id, the transactional id, or `GROUP:TOPIC_ID:PARTITION` for a share partition. */
  readonly key: string
  readonly #of: keyof typeof KEY_TYPES
  readonly client: Client
  #nodeId: number | null = null
  /** Whether a request has timed out since the last lookup. */
  #hasTimedOut = false

  constructor(client: Client, key: string, options: { of?: keyof typeof KEY_TYPES } = {}) {
    this.client = client
    this.key = key
    this.#of = options.of ?? 'group'
  }

  /** The cached coordinator, or null if it must be looked up. */
  get nodeId(): number | null {
    return this.#nodeId
  }

  /**
   * Sends the request once. Rejects with a retriable ProtocolError if the coordinator has moved or is not ready, with
   * the FindCoordinator error, or with a connection error. The caller checks the response for other errors.
   */
  async once<A extends AnyApi>(call: CoordinatorCall<A>): Promise<ResponseOf<A>> {
    const abort = abortOf(call)
    try {
      const connection = await this.connection(call.lane ?? 'main', abort)
      const bounds = boundsOf(call)
      const { request } = call
      const value = typeof request === 'function' ? request(connection.versionOf(call.api, bounds)) : request
      const timeout = call.timeoutMs === undefined ? {} : { timeoutMs: call.timeoutMs }
      const response = await connection.request(call.api, value, { ...bounds, ...timeout, ...abort })
      const moved = call
        .codes(response)
        .map(errorName)
        .find((name) => MOVED.includes(name))
      if (moved !== undefined) throw new ProtocolError(moved, `${this.#name} is currently unavailable: ${moved}`)
      return response
    } catch (error) {
      if (isRetriable(error) || isLostConnection(error)) this.#nodeId = null
      if (error instanceof RequestTimeoutError) this.#hasTimedOut = true
      throw error
    }
  }

  /** Like `once`, with retries until `retryForMs` has passed. */
  async request<A extends AnyApi>(call: RetryingCall<A>): Promise<ResponseOf<A>> {
    return (await this.change(call)).response
  }

  /**
   * Like `request`, for a non-idempotent change such as a deletion.
   *
   * `mayBeDone` is true if an earlier attempt may have succeeded: its response was lost, or the coordinator was
   * replaced before the change was committed. If the last response then reports that there is nothing to change, the
   * change is treated as successful, even if the first attempt was also a no-op.
   */
  async change<A extends AnyApi>(call: RetryingCall<A>): Promise<{ response: ResponseOf<A>; mayBeDone: boolean }> {
    let mayBeDone = false
    const attempt = async (): Promise<ResponseOf<A>> => {
      let wasSent = false
      const request = (version: number): RequestInputOf<A> => {
        wasSent = true
        return typeof call.request === 'function' ? call.request(version) : call.request
      }
      try {
        return await this.once({ ...call, request })
      } catch (error) {
        // A coordinator that is still loading has not processed the request.
        const isUntouched = error instanceof ProtocolError && error.error === 'COORDINATOR_LOAD_IN_PROGRESS'
        if (wasSent && !isUntouched) mayBeDone = true
        throw error
      }
    }
    const response = await retryRequest(this.client, attempt, { timeoutMs: call.retryForMs, ...abortOf(call) })
    return { response: response, mayBeDone }
  }

  /** Returns the connection to the coordinator, and looks the coordinator up if it is not known. */
  async connection(lane: Lane, abort: { signal?: AbortSignal } = {}): Promise<BrokerConnection> {
    this.#nodeId ??= await this.#find(abort)
    const { connections, metadata } = this.client
    try {
      if (!connections.brokers.has(this.#nodeId)) await metadata.refresh(abort)
      return await connections.to(this.#nodeId, lane, abort)
    } catch (error) {
      // Invalidate the cached coordinator, because it may have moved by the next attempt.
      this.#nodeId = null
      throw error
    }
  }

  /**
   * A firewall that has dropped one connection has probably dropped the others too, and a second timeout would outlast
   * a session. So the lookup after a timeout gets a new connection.
   */
  async #find(abort: { signal?: AbortSignal }): Promise<number> {
    const { connections } = this.client
    if (!this.#hasTimedOut) return await this.#findOn(await connections.any(abort), abort)
    const lane = connections.newLane('reader')
    try {
      const nodeId = await this.#findOn(await connections.any({ ...abort, lane }), abort)
      this.#hasTimedOut = false
      return nodeId
    } finally {
      connections.closeLane(lane)
    }
  }

  async #findOn(connection: BrokerConnection, abort: { signal?: AbortSignal }): Promise<number> {
    const bounds = this.#of === 'group' ? {} : { versionMin: KEY_TYPE_VERSION_MIN }
    const isList = connection.versionOf(FindCoordinator, bounds) >= LIST_VERSION_MIN
    const key = isList ? { coordinatorKeys: [this.key] } : { key: this.key }
    const request = { keyType: KEY_TYPES[this.#of], ...key }
    const response = await connection.request(FindCoordinator, request, { ...bounds, ...abort })
    const row = isList ? response.coordinators[0] : response
    if (row === undefined)
      throw new ProtocolError('UNKNOWN_SERVER_ERROR', `${this.#name} is missing from the broker's response`)
    const error = errorName(row.errorCode)
    if (error === 'NONE') return row.nodeId
    throw new ProtocolError(error, `${this.#name} was not found: ${row.errorMessage ?? error} (${error})`)
  }

  get #name(): string {
    return `The coordinator of ${KEY_NAMES[this.#of]} "${this.key}"`
  }
}

function boundsOf(call: { readonly versionMin?: number; readonly versionMax?: number }) {
  const { versionMin, versionMax } = call
  return { ...(versionMin === undefined ? {} : { versionMin }), ...(versionMax === undefined ? {} : { versionMax }) }
}
