/**
 * What a handler is given and what it answers: the contract between `network/connection`, `handlers/dispatch/dispatcher` and
 * each API's file. Owns only types.
 */
import type { ByteBudget } from '@ottla/base'
import type { AclOperation, ResourceType } from '../../security/authorizer.ts'
import type { ForwardedPrincipal } from './forwarded-principal.ts'

export type RequestBytes = Pick<ByteBudget, 'takeNow' | 'give'>

export interface RequestContext {
  /** `User:ANONYMOUS` where the listener does not authenticate. */
  readonly principal: string
  /** Whether the client has logged in with a delegation token. */
  readonly isTokenAuthenticated: boolean
  /** The name of the listener by which the client came, for example `PLAINTEXT`: replies name its addresses. */
  readonly listener: string
  readonly clientAddress: string
  /** 0 if it is not known. */
  readonly clientPort: number
  readonly clientId: string
  /** From ApiVersions v3 and later; `unknown` before. */
  readonly clientSoftwareName: string
  readonly clientSoftwareVersion: string
  readonly apiVersion: number
  readonly connectionId: number
  /** Monotonic milliseconds at which the request's last byte was read. */
  readonly receivedMs: number
  /** Aborts when the client's connection has closed, so that nothing waits for this client any longer. */
  readonly closed: AbortSignal
  /** ApiVersions v3 and later name the client's software. */
  identify(softwareName: string, softwareVersion: string): void
  /** The client is a service of a broker, and connects on behalf of this caller. */
  speakFor(caller: ForwardedPrincipal): void
  /** Reads no further request from the client for this time after the reply, in ms. The reply says so. */
  pauseFor(ms: number): void
  /** The connection starts no request until this has settled, not even a pipelined one. Called before the handler returns. */
  holdNext(until: Promise<unknown>): void
  /** `release` is called once when the reply's bytes have left or the connection has closed: their memory may be used again. */
  releaseAfterSend(release: () => void): void
  /** Another thread has worked so long for this request, in ms. The client's request quota includes this time. */
  charge(ms: number): void
  /** The client's part of the memory for requests. A handler counts here what it copies of a request and keeps for long. */
  readonly memory: RequestBytes
  /** The id of the broker of this cluster that the client has proven to be. Null: it is none, or has not said so. */
  readonly brokerId: number | null
  /** The client has proven that it is this broker of the cluster. From now on it may do everything. */
  acceptBroker(brokerId: number): void
  /** Decided at once, from the metadata image. */
  authorize(operation: AclOperation, type: ResourceType, name: string): boolean
  /** Whether there is, or can come to be, a resource of this type with which the client may do the operation. */
  authorizeSomewhere(operation: AclOperation, type: ResourceType): boolean
}

/**
 * The response's fields, now or later; null means that Kafka sends none (Produce with acks=0). The connection's next request starts when
 * they are known, except for the pairs of dispatch/pipelined-requests.ts.
 */
export type Handled<Response> = Response | Promise<Response | null> | null

/**
 * Byte fields of a request are views of the connection's read buffer, valid until the handler returns: a handler that
 * keeps them for later copies them.
 */
export type Handler<Request, Response> = (context: RequestContext, request: Request) => Handled<Response>

/** A reply, or a part of it, that its handler has not completed yet. */
export type Draft<Reply> = { -readonly [K in keyof Reply]: Reply[K] }
