/**
 * What an API's file gives to the list of served APIs (dispatch/served.ts): its table, its handler, and its reply to a
 * request that failed as a whole.
 */
import type { AnyApi, RequestOf, ResponseInputOf, VersionRange } from '@ottla/protocol'
import type { Handled, Handler, RequestContext } from './context.ts'

/** The size of requests that produce counts, and that of replies that fetch. */
export type BytesQuota = 'producer_byte_rate' | 'consumer_byte_rate'

/** Why a request failed as a whole. */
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
  /** The reply that reports the failure in every error field that this API has for it. */
  failedReply(request: RequestOf<A>, failure: Failure): ResponseInputOf<A>
  /**
   * Whose bytes count for which client quota. Undefined for APIs that move no records. Null for what brokers ask each other:
   * they have no quotas at all.
   */
  readonly bytesQuota?: (request: RequestOf<A>) => BytesQuota | null | undefined
  /** Whether the log looks for refusals in this reply. Quick, because it is asked for each reply. */
  mayHaveRefusals(reply: ResponseInputOf<A>): boolean
}

/** An API of which only the table is loaded at the start. Its file is loaded with the first request. */
export interface LateApi<A extends AnyApi = AnyApi> {
  readonly api: A
  readonly versions: VersionRange
  load(): Promise<ServedApi<A>>
}

export function late<A extends AnyApi>(api: A, load: () => Promise<ServedApi<A>>): LateApi<A> {
  return { api, versions: api.versions, load }
}

export function serve<A extends AnyApi>(
  api: A,
  handle: Handler<RequestOf<A>, ResponseInputOf<A>>,
  failedReply: (request: RequestOf<A>, failure: Failure) => ResponseInputOf<A>,
  mayHaveRefusals: (reply: ResponseInputOf<A>) => boolean = () => true,
): ServedApi<A> {
  return { api, versions: api.versions, handle, failedReply, mayHaveRefusals }
}

/**
 * For APIs whose errors are a normal part of their use, such as a deleted offset, an expired session or a coordinator that
 * loads: these are not logged. A missing right always is.
 */
export function neverLogged(): boolean {
  return false
}
