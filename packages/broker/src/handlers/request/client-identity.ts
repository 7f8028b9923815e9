/** The identity of a connection's client, and the context of each of its requests. */
import { truncatedText } from '@ottla/base'
import { AuthorizationCache } from '../../security/authorization-cache.ts'
import {
  type AclOperation,
  type Authorizer,
  type Groups,
  NO_GROUPS,
  type ResourceType,
} from '../../security/authorizer.ts'
import type { ForwardedPrincipal } from './forwarded-principal.ts'
import type { RequestBytes, RequestContext } from './handler.ts'

/** Kafka's principal for an unauthenticated client. */
export const ANONYMOUS = 'User:ANONYMOUS'

/** The maximum length of each client-supplied string that a connection retains. Kafka's protocol allows 32 KB. */
const TEXT_LENGTH_MAX = 256
const DENIALS_MAX = 200
const UNCOUNTED: RequestBytes = { takeNow: () => {}, give: () => {} }

/** The attributes of a connection's client. The software name and version come from ApiVersions. */
export class ClientIdentity {
  /**
   * The principal, in the form `type:name`. A listener that authenticates its clients sets it before the dispatcher
   * receives any request other than ApiVersions.
   */
  principal = ANONYMOUS
  /** The name of the person in the client's token, for the audit trail. */
  fullName: string | undefined = undefined
  /** The groups of the client's current credential. Re-authentication replaces them. */
  groups: Groups = NO_GROUPS
  readonly listener: string
  /** The address of the peer, or of the caller on whose behalf a service connects. */
  address: string
  readonly port: number
  readonly connectionId: number
  readonly #authorizer: Authorizer
  #authorizations: AuthorizationCache
  #clientId = ''
  softwareName = 'unknown'
  softwareVersion = 'unknown'
  /** The peer's broker id, if the peer has been verified as a broker in this cluster. */
  brokerId: number | null = null
  /** Whether the peer has fetched as a follower, and was authorized to. This grants no permission. */
  isFollower = false
  /** Whether the client authenticated with a delegation token. */
  isTokenAuthenticated = false
  /** Whether the client is still unauthenticated, and so may send only ApiVersions to the dispatcher. */
  isLoggingIn = false
  /**
   * Event loop time in ms that has not been charged to the client's quota yet. The connection adds the time spent on
   * reading and writing.
   */
  uncountedMs = 0
  /** Stops reading requests from the client for this many ms. Set by the connection. */
  pause: ((ms: number) => void) | null = null
  /** The client's share of the request memory budget. Set by the connection. */
  memory: RequestBytes = UNCOUNTED
  #closing: AbortController | null = null
  #isClosed = false

  constructor(options: {
    listener: string
    address: string
    port?: number
    connectionId: number
    authorizer: Authorizer
  }) {
    this.listener = options.listener
    this.address = options.address
    this.port = options.port ?? 0
    this.connectionId = options.connectionId
    this.#authorizer = options.authorizer
    this.#authorizations = new AuthorizationCache(options.authorizer)
  }

  /**
   * A signal that aborts when the connection closes. It is created lazily, because most connections never have a
   * delayed request.
   */
  get closed(): AbortSignal {
    if (this.#closing === null) {
      this.#closing = new AbortController()
      // Each waiting fetch adds and removes a listener. Removing the last one makes garbage in V8's old generation.
      this.#closing.signal.addEventListener('abort', () => {})
    }
    if (this.#isClosed) this.#closing.abort()
    return this.#closing.signal
  }

  /** The client id of the last request, truncated if it is too long. */
  get clientId(): string {
    return this.#clientId
  }

  set clientId(clientId: string) {
    this.#clientId = truncatedText(clientId, TEXT_LENGTH_MAX)
  }

  get isBroker(): boolean {
    return this.brokerId !== null
  }

  /**
   * Gives the connection the identity of a broker, whichever user it authenticated as. Authentication yields only
   * principals of type User, so no client has this principal. The principal names the broker in the log; its
   * permissions come from `brokerId`.
   */
  acceptBroker(brokerId: number): void {
    this.brokerId = brokerId
    this.principal = `Broker:${brokerId}`
  }

  abortClosed(): void {
    this.#isClosed = true
    this.#closing?.abort()
    this.#authorizations[Symbol.dispose]()
  }

  impersonate({ address, principal }: ForwardedPrincipal): void {
    this.address = address
    if (principal !== null) {
      this.principal = principal
      this.fullName = undefined
      this.groups = NO_GROUPS
    }
    this.#authorizations[Symbol.dispose]()
    this.#authorizations = new AuthorizationCache(this.#authorizer)
  }

  authorize(operation: AclOperation, type: ResourceType, name: string): boolean {
    return (
      this.#authorizer.rules === null || this.isBroker || this.#authorizations.allows(this, { operation, type, name })
    )
  }

  authorizeByResourceType(operation: AclOperation, type: ResourceType): boolean {
    return this.isBroker || this.#authorizations.allowsByResourceType(this, operation, type)
  }
}

export interface Denial {
  readonly operation: AclOperation
  readonly type: ResourceType
  readonly name: string
}

export class ClientRequestContext implements RequestContext {
  readonly #client: ClientIdentity
  readonly apiVersion: number
  readonly clientId: string
  readonly receivedMs: number
  readonly memory: RequestBytes
  /**
   * The first permissions that the request needs or may need, and that the client was denied. Null if there is none.
   */
  denials: Denial[] | null = null
  /** The throttle time that the request has incurred under the controller mutation quota. */
  pauseMs = 0
  hold: Promise<unknown> | null = null
  release: (() => void) | null = null

  constructor(client: ClientIdentity, request: { apiVersion: number; clientId: string; receivedMs: number }) {
    this.#client = client
    this.apiVersion = request.apiVersion
    this.clientId = request.clientId
    this.receivedMs = request.receivedMs
    this.memory = client.memory
  }

  get principal(): string {
    return this.#client.principal
  }
  get fullName(): string | undefined {
    return this.#client.fullName
  }
  get groups(): Groups {
    return this.#client.groups
  }
  get isTokenAuthenticated(): boolean {
    return this.#client.isTokenAuthenticated
  }
  get listener(): string {
    return this.#client.listener
  }
  get clientAddress(): string {
    return this.#client.address
  }
  get clientPort(): number {
    return this.#client.port
  }
  get clientSoftwareName(): string {
    return this.#client.softwareName
  }
  get clientSoftwareVersion(): string {
    return this.#client.softwareVersion
  }
  get connectionId(): number {
    return this.#client.connectionId
  }
  get closed(): AbortSignal {
    return this.#client.closed
  }
  authorize(operation: AclOperation, type: ResourceType, name: string): boolean {
    const isAllowed = this.#client.authorize(operation, type, name)
    if (isAllowed) return true
    this.denials ??= []
    if (this.denials.length < DENIALS_MAX) this.denials.push({ operation, type, name })
    return false
  }
  authorizeByResourceType(operation: AclOperation, type: ResourceType): boolean {
    return this.#client.authorizeByResourceType(operation, type)
  }
  holdNext(until: Promise<unknown>): void {
    this.hold = until
  }

  releaseAfterSend(release: () => void): void {
    this.release = release
  }

  pauseFor(ms: number): void {
    this.pauseMs = Math.max(this.pauseMs, ms)
  }
  charge(ms: number): void {
    this.#client.uncountedMs += ms
  }
  get brokerId(): number | null {
    return this.#client.brokerId
  }
  acceptBroker(brokerId: number): void {
    this.#client.acceptBroker(brokerId)
  }
  acceptFollower(): void {
    this.#client.isFollower = true
  }
  impersonate(caller: ForwardedPrincipal): void {
    this.#client.impersonate(caller)
  }
  identify(softwareName: string, softwareVersion: string): void {
    this.#client.softwareName = truncatedText(softwareName, TEXT_LENGTH_MAX)
    this.#client.softwareVersion = truncatedText(softwareVersion, TEXT_LENGTH_MAX)
  }
}
