/**
 * The contract between the dispatcher and the handler of each API: the context that a handler receives, what it may
 * return or throw, and the entry that its file provides to the list of served APIs (dispatch/served.ts).
 */

import type { ByteBudget } from '@ottla/base'
import type { AnyApi, RequestOf, ResponseInputOf, VersionRange } from '@ottla/protocol'
import type { AclOperation, Groups, ResourceType } from '../../security/authorizer.ts'
import type { ForwardedPrincipal } from './forwarded-principal.ts'

export type RequestBytes = Pick<ByteBudget, 'takeNow' | 'give'>

export interface RequestContext {
  /** The client's principal, which is `User:ANONYMOUS` if the listener does not authenticate. */
  readonly principal: string
  /** The name of the person in the client's token, for the audit trail. */
  readonly fullName?: string | undefined
  readonly groups: Groups
  /** Whether the client authenticated with a delegation token. */
  readonly isTokenAuthenticated: boolean
  /**
   * The name of the listener that the client connected to, for example `PLAINTEXT`. Responses contain this listener's
   * addresses.
   */
  readonly listener: string
  readonly clientAddress: string
  /** The client's port, or 0 if it is unknown. */
  readonly clientPort: number
  readonly clientId: string
  /** The client software name from ApiVersions v3 or later. It is `unknown` until the client has sent one. */
  readonly clientSoftwareName: string
  readonly clientSoftwareVersion: string
  readonly apiVersion: number
  readonly connectionId: number
  /** The monotonic time in ms at which the request's last byte was read. */
  readonly receivedMs: number
  /** Aborts when the client's connection closes, which cancels any wait on behalf of this client. */
  readonly closed: AbortSignal
  /** Records the client software name and version, which ApiVersions v3 and later contain. */
  identify(softwareName: string, softwareVersion: string): void
  /** Records that the client is a service inside a broker, and that it connects on behalf of `caller`. */
  impersonate(caller: ForwardedPrincipal): void
  /**
   * Throttles the client: no further request is read for this many ms after the response, which reports the throttle
   * time.
   */
  pauseFor(ms: number): void
  /**
   * Prevents the connection from starting any request, even a pipelined one, until the promise has settled. Must be
   * called before the handler returns.
   */
  holdNext(until: Promise<unknown>): void
  /**
   * Registers a callback that frees the response's memory. It is called once, after the response is sent or the
   * connection closes.
   */
  releaseAfterSend(release: () => void): void
  /** Charges time in ms that a worker thread has spent on this request to the client's request quota. */
  charge(ms: number): void
  /**
   * The client's share of the request memory budget. A handler must charge this budget for request data that it copies
   * and retains for a long time.
   */
  readonly memory: RequestBytes
  /** The peer's broker id, if the peer has been verified as a broker in this cluster; otherwise null. */
  readonly brokerId: number | null
  /**
   * Records that the peer has been verified as the given broker. From then on, the peer is authorized for all
   * operations.
   */
  acceptBroker(brokerId: number): void
  /**
   * Records that the peer has sent an authorized fetch as a follower. From then on, its connection is scheduled as a
   * broker's.
   */
  acceptFollower(): void
  /**
   * Whether the client may perform the operation on the resource. The decision is made synchronously from the metadata
   * image.
   */
  authorize(operation: AclOperation, type: ResourceType, name: string): boolean
  /** Whether the client may perform the operation on any existing or future resource of this type. */
  authorizeByResourceType(operation: AclOperation, type: ResourceType): boolean
}

/**
 * A handler's result: the response's fields, or a promise for them, or null if Kafka would send no response (Produce
 * with acks=0). The connection's next request starts once the result is available, except for the pipelined APIs
 * (dispatch/dispatcher.ts).
 */
export type Handled<Response> = Response | Promise<Response | null> | null

/**
 * The bytes fields of a request are views into the connection's read buffer, and are valid only until the handler
 * returns. A handler must copy any bytes that it retains.
 */
export type Handler<A extends AnyApi> = (context: RequestContext, request: RequestOf<A>) => Handled<ResponseInputOf<A>>

/** A mutable response, or part of a response, that a handler is still building. */
export type Draft<Reply> = { -readonly [K in keyof Reply]: Reply[K] }

/** The producer quota is charged with the size of requests, and the consumer quota with the size of responses. */
export type BytesQuota = 'producer_byte_rate' | 'consumer_byte_rate'

/** The error of a request that failed entirely. */
export interface Failure {
  readonly code: number
  readonly message: string
  /** The version of the request. */
  readonly version: number
}

export interface ServedApi<A extends AnyApi = AnyApi> {
  readonly api: A
  readonly versions: VersionRange
  handle(context: RequestContext, request: RequestOf<A>): Handled<ResponseInputOf<A>>
  /** Builds the response that reports the failure in every applicable error field of this API. */
  failedReply(request: RequestOf<A>, failure: Failure): ResponseInputOf<A>
  /**
   * Returns the byte rate quota that the request is charged to. Undefined for APIs that transfer no records. Null for
   * inter-broker requests, which are exempt from all quotas.
   */
  readonly bytesQuota?: (request: RequestOf<A>) => BytesQuota | null | undefined
  /** Whether to search this response for errors to log. This must be fast, because it is called for every response. */
  mayHaveRejections(reply: ResponseInputOf<A>): boolean
}

/** An API whose schema is loaded at startup, and whose handler is loaded on the first request. */
export interface LazyApi<A extends AnyApi = AnyApi> {
  readonly api: A
  readonly versions: VersionRange
  load(): Promise<ServedApi<A>>
}

export function lazy<A extends AnyApi>(api: A, load: () => Promise<ServedApi<A>>): LazyApi<A> {
  return { api, versions: api.servedVersions, load }
}

export function serve<A extends AnyApi>(
  api: A,
  handle: Handler<A>,
  failedReply: (request: RequestOf<A>, failure: Failure) => ResponseInputOf<A>,
  mayHaveRejections: (reply: ResponseInputOf<A>) => boolean = () => true,
): ServedApi<A> {
  return { api, versions: api.servedVersions, handle, failedReply, mayHaveRejections }
}

/**
 * Disables rejection logging for APIs whose errors are part of normal operation, such as a deleted offset, an expired
 * session or a loading coordinator. Authorization failures are still logged.
 */
export function neverLogged(): boolean {
  return false
}

export class ConnectionCloseError extends Error {
  override readonly name = 'ConnectionCloseError'
}
