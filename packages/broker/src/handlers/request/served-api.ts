/**
 * The types that an API's file provides to the list of served APIs (dispatch/served.ts): the API's schema, its handler, and the function
 * that builds the response if the whole request fails.
 */
import type { AnyApi, RequestOf, ResponseInputOf, VersionRange } from '@ottla/protocol'
import type { Handled, Handler, RequestContext } from './context.ts'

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
   * Returns the byte rate quota that the request is charged to. Undefined for APIs that transfer no records. Null for inter-broker
   * requests, which are exempt from all quotas.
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
  return { api, versions: api.versions, load }
}

export function serve<A extends AnyApi>(
  api: A,
  handle: Handler<RequestOf<A>, ResponseInputOf<A>>,
  failedReply: (request: RequestOf<A>, failure: Failure) => ResponseInputOf<A>,
  mayHaveRejections: (reply: ResponseInputOf<A>) => boolean = () => true,
): ServedApi<A> {
  return { api, versions: api.versions, handle, failedReply, mayHaveRejections }
}

/**
 * Disables rejection logging for APIs whose errors are part of normal operation, such as a deleted offset, an expired session or a loading
 * coordinator. Authorization failures are still logged.
 */
export function neverLogged(): boolean {
  return false
}
