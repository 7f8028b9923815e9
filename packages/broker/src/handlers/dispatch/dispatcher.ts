/**
 * Dispatches each request: parses the header, checks the version, decodes the body, calls the handler and encodes the
 * response. `served.ts` lists the supported APIs. A request for any other API or version closes the connection, as in
 * Kafka.
 *
 * If a handler throws a ProtocolError, the client receives the API's error response with that error code. Any other
 * error is logged, and the client receives UNKNOWN_SERVER_ERROR.
 */

import { Counter, Histogram, type LimitUse } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { MessagePart } from '@ottla/base/sending'
import type { Clock, Timers } from '@ottla/base/time'
import {
  type AnyApi,
  DecodeError,
  encodeResponse,
  encodeResponseWithRanges,
  errorCode,
  ProtocolError,
  Reader,
  type RequestHeader,
  type RequestOf,
  type ResponseInputOf,
  readRequestHeader,
  type VersionRange,
  Writer,
} from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import type { ClientActivity } from '../../clients/client-activity.ts'
import type { EventHistory } from '../../clients/event-history.ts'
import { RateLimitedLog } from '../../clients/rate-limited-log.ts'
import { EVENT_FINDERS } from '../../clients/response-events.ts'
import { GROUP_RECORDERS, recordRejections } from '../../clients/response-facts.ts'
import type { ClientQuotas } from '../../quotas/client-quotas.ts'
import { unsupportedApiVersions } from '../18-api-versions.ts'
import { type ClientIdentity, ClientRequestContext } from '../request/client-identity.ts'
import { senderOf } from '../request/group-requests.ts'
import { ConnectionCloseError, type Handled, type LazyApi, type ServedApi } from '../request/handler.ts'
import type { AuditedAccess } from './audited-access.ts'
import type { AuditedRequests } from './audited-requests.ts'
import { ChangeLog, isChange } from './change-log.ts'
import { OutdatedClients, ReportedClientError } from './outdated-clients.ts'
import { RejectionLog, type TopicNameOf } from './rejection-log.ts'
import { RequestQuotas } from './request-quotas.ts'
import { RequestSplitter, requestElementsMax, WHOLE_MAX } from './request-splitter.ts'

const API_VERSIONS_KEY = 18
/** Only Produce and Fetch, the first two APIs, carry records. */
const FETCH_KEY = 1
const OLD_FORMAT_REMEDY =
  'It needs a message format from before Kafka 0.11. Upgrade the client, or set its Kafka version (such as Version or api_version) to 0.11 or later'
const LOGGED_ID_LENGTH_MAX = 200

type Reply = ResponseInputOf<AnyApi>

/** An encoded response. `release` is called once, when the parts are no longer needed. */
export interface EncodedReply {
  readonly parts: readonly MessagePart[]
  readonly release: (() => void) | null
}

export interface Dispatched {
  /**
   * Whether the connection's next request may start before `reply` has resolved, provided that it uses the same API
   * (`PIPELINED`).
   */
  readonly admitsNext?: boolean
  /** No further request starts until this promise has settled. */
  readonly hold?: Promise<unknown> | null
  /**
   * The response, or null if Kafka would send no response. Rejects with ConnectionCloseError if Kafka would close the
   * connection.
   */
  readonly reply: Promise<EncodedReply | null> | EncodedReply | null
}

/** The body of one frame, which is the range [start, end) of the buffer. The buffer is valid only during the call. */
export interface Frame {
  readonly buffer: Buffer
  readonly start: number
  readonly end: number
  /** Whether an earlier request of the connection is still in flight. */
  readonly isPipelined?: boolean
}

export interface RequestCounters {
  readonly api: AnyApi
  readonly requests: Counter
  readonly failures: Counter
  /** The number of requests that were rejected because their version is too old. */
  readonly outdated: Counter
  /** The number of requests that resulted in throttling. */
  readonly throttled: Counter
  /** The time in milliseconds from receiving the request's last byte until the response is encoded. */
  readonly latencyMs: Histogram
}

interface Route extends RequestCounters {
  /** Whether the API changes cluster state, in which case each successful request is logged. */
  readonly isChange: boolean
  readonly pipelining: Pipelining | null
  readonly recordGroup: (typeof GROUP_RECORDERS)[string]
  readonly findEvents: (typeof EVENT_FINDERS)[string]
  readonly versions: VersionRange
  /** For a lazily loaded API, this is null until its module has been imported. */
  served: ServedApi | null
  /** Set while the module is being loaded. */
  loading: Promise<void> | null
  readonly load: (() => Promise<ServedApi>) | null
}

type LoadedRoute = Route & { readonly served: ServedApi }

/** The state of an in-flight request, from decoding until the response is encoded. */
interface Call {
  readonly route: LoadedRoute
  readonly context: ClientRequestContext
  readonly header: RequestHeader
  readonly client: ClientIdentity
  readonly request: RequestOf<AnyApi>
  /** The number of array elements in the request. */
  readonly elements: number
  /** The monotonic time in ms at which throttling under the producer byte rate quota ends. */
  readonly throttledUntilMs: number
  /**
   * The event loop time spent until the handler returned, or 0 if no quota was configured at that time. Null while the
   * handler is running.
   */
  busyMs: number | null
  /** Whether this request has already been logged, to avoid a second log line. */
  isLogged: boolean
}

export interface DispatcherOptions {
  readonly served: readonly (ServedApi | LazyApi)[]
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly quotas?: ClientQuotas
  /** Returns the number of partitions in the cluster. Called only for large requests. */
  readonly clusterPartitions: () => number
  /** Resolves topic ids to names for the log of rejected requests. */
  readonly topicName?: TopicNameOf
  /** Receives the groups, errors and throttling of clients. */
  readonly clients?: ClientActivity
  readonly events?: EventHistory
  /** Set if the broker has an audit trail. */
  readonly audit?: Pick<AuditedRequests, 'served' | 'denied'> | undefined
  /** Set if the audit trail records the reads and writes of some topics. */
  readonly access?: Pick<AuditedAccess, 'answered' | 'closed'> | undefined
}

export class RequestDispatcher {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #rejections: RejectionLog
  /**
   * Logs unexpected errors. The log is rate-limited, because a client can trigger such errors with malformed requests.
   */
  readonly #errorLog: RateLimitedLog
  readonly #outdated: OutdatedClients
  readonly #changes: ChangeLog
  readonly #audit: DispatcherOptions['audit']
  readonly #clients: ClientActivity | undefined
  readonly #events: EventHistory | undefined
  readonly #access: DispatcherOptions['access']
  /** Null if quotas are not enforced. */
  readonly #quotas: RequestQuotas | null
  readonly #splitter: RequestSplitter
  readonly #clusterPartitions: () => number
  readonly #routes: (Route | undefined)[] = []
  readonly #reader = new Reader(Buffer.alloc(0))
  readonly #writer = new Writer()
  readonly #flexibleOf = (key: number) => this.#routes[key]?.api.flexible

  constructor(options: DispatcherOptions) {
    this.#clock = options.clock
    this.#logger = options.logger
    this.#rejections = new RejectionLog(options)
    this.#errorLog = new RateLimitedLog(options, 'failed requests')
    this.#outdated = new OutdatedClients(options)
    this.#changes = new ChangeLog(options)
    this.#quotas = options.quotas === undefined ? null : new RequestQuotas(options.quotas)
    this.#splitter = new RequestSplitter(options)
    this.#clusterPartitions = options.clusterPartitions
    this.#audit = options.audit
    this.#clients = options.clients
    this.#events = options.events
    this.#access = options.access
    for (const given of options.served) {
      const served = options.audit?.served(given) ?? given
      const { api, versions } = served
      const isLazy = 'load' in served
      this.#routes[api.key] = {
        api,
        isChange: isChange(api.name),
        pipelining: PIPELINED[api.name] ?? null,
        recordGroup: GROUP_RECORDERS[api.name],
        findEvents: EVENT_FINDERS[api.name],
        versions,
        served: isLazy ? null : served,
        loading: null,
        load: isLazy ? () => served.load() : null,
        requests: new Counter(),
        failures: new Counter(),
        outdated: new Counter(),
        throttled: new Counter(),
        latencyMs: new Histogram(),
      }
    }
  }

  /** The request counters, for `metrics/`. */
  get counters(): RequestCounters[] {
    return this.#routes.filter((route) => route !== undefined)
  }

  /**
   * Handles one request. Throws in the cases where Kafka closes the connection without a response, and the error
   * message gives the reason.
   */
  handle(client: ClientIdentity, frame: Frame, receivedMs: number): Dispatched {
    const reader = this.#reader
    reader.reset(frame.buffer, frame.start, frame.end)
    const unsupported = this.#unknownApiVersions(reader)
    if (unsupported) return unsupported
    const header = readRequestHeader(reader, this.#flexibleOf)
    const route = this.#route(header, client)
    const request = this.#read(route.api, header.apiVersion, reader)
    if (frame.isPipelined && !route.pipelining?.mayFollow(request)) {
      throw new Error(`${route.api.name} requests cannot be pipelined, and the previous request is still in flight`)
    }
    if (!isLoaded(route)) {
      const loaded = this.#handleOnceLoaded(route, { client, frame, receivedMs })
      return { ...loaded, admitsNext: route.pipelining?.admitsNext(request) === true }
    }
    const { apiVersion, clientId } = header
    const { elements } = reader
    const context = new ClientRequestContext(client, { apiVersion, clientId, receivedMs })
    client.clientId = clientId
    route.requests.add()
    const isCounted = this.#quotas?.areAny === true
    if (!isCounted) client.uncountedMs = 0
    const throttledUntilMs = isCounted ? this.#chargeSent(route, client, { request, frame }) : 0
    return this.#run({
      route,
      context,
      header,
      client,
      request,
      elements,
      throttledUntilMs,
      busyMs: null,
      isLogged: false,
    })
  }

  /** Responds to a request with an error instead of handling it. Throws in the same cases as `handle`. */
  reject(frame: Frame, error: ProtocolError): Dispatched {
    const reader = new Reader(frame.buffer, frame.start, frame.end)
    const { apiVersion: version, correlationId, ...header } = readRequestHeader(reader, this.#flexibleOf)
    const route = this.#route({ ...header, apiVersion: version, correlationId })
    if (!isLoaded(route)) return this.#onceLoaded(route, frame, (copy) => this.reject(copy, error))
    const { api, served } = route
    const failure = { code: errorCode(error.error), message: error.message, version }
    const reply = served.failedReply(api.request.at(version).read(reader), failure)
    return { reply: { parts: encodeResponse(api, version, correlationId, reply), release: null } }
  }

  /**
   * Handles a request after its API is loaded. This is separate from `handle`, so that V8 does not allocate a closure
   * context per request.
   */
  #handleOnceLoaded(
    route: Route,
    { client, frame, receivedMs }: { client: ClientIdentity; frame: Frame; receivedMs: number },
  ): Dispatched {
    return this.#onceLoaded(route, frame, (copy) => this.handle(client, copy, receivedMs))
  }

  /** Dispatches a request once its API's module has loaded. Later requests on the connection wait too. */
  #onceLoaded(route: Route, { buffer, start, end }: Frame, dispatch: (copy: Frame) => Dispatched): Dispatched {
    // Copy the request, because the connection reuses the request buffer as soon as this function has returned.
    const copy = { buffer: Buffer.from(buffer.subarray(start, end)), start: 0, end: end - start }
    route.loading ??= this.#load(route)
    const dispatched = route.loading.then(() => dispatch(copy))
    const reply = dispatched.then((done) => done.reply)
    // Avoid an unhandled rejection, because the caller attaches its handler only later.
    reply.catch(() => {})
    const hold = dispatched.then<unknown>((done) => (done.admitsNext ? done.hold : done.reply))
    return { reply, hold: hold.catch(() => {}) }
  }

  get limit(): LimitUse {
    return this.#splitter.limit
  }

  /** Loads the handlers of these APIs before their first request. */
  async preload(apis: ReadonlySet<string>): Promise<void> {
    for (const route of this.#routes) if (route?.served === null && apis.has(route.api.name)) await this.#load(route)
  }

  async #load(route: Route): Promise<void> {
    try {
      route.served = await route.load!()
    } catch (error) {
      this.#logger.error(
        `Failed to load the handler for ${route.api.name}; closing connections that request it. If Ottla was upgraded, restart this broker`,
        { event: 'request.handler-load-failed', error },
      )
      throw new ConnectionCloseError(`the handler for ${route.api.name} failed to load`)
    } finally {
      route.loading = null
    }
  }

  /**
   * Decodes the request body. If it exceeds the base element limit, it is decoded again with a limit based on the
   * cluster size.
   */
  #read(api: AnyApi, version: number, reader: Reader): RequestOf<AnyApi> {
    const codec = api.request.at(version)
    const { buffer, at, end } = reader
    reader.elementsMax = WHOLE_MAX
    try {
      return codec.read(reader)
    } catch (error) {
      if (reader.elements <= reader.elementsMax) throw error
    }
    reader.reset(buffer, at, end)
    reader.elementsMax = requestElementsMax(api, { version, partitions: this.#clusterPartitions() })
    try {
      return codec.read(reader)
    } catch (error) {
      if (reader.elements <= reader.elementsMax) throw error
      const most = `${reader.elementsMax} array elements, the limit for a cluster of this size`
      throw new DecodeError(`Cannot read ${api.name} request: it has more than ${most}`)
    }
  }

  #route({ apiKey, apiVersion, clientId }: RequestHeader, sender?: ClientIdentity): Route {
    const route = this.#routes[apiKey]
    if (route === undefined) throw new DecodeError(`API key ${apiKey} is not supported`)
    if (isServed(route, apiVersion)) return route
    const [first, last] = route.versions
    const problem = `${route.api.name} version ${apiVersion} is not supported, only ${first} to ${last}`
    if (apiVersion >= 0 && apiVersion < first) {
      route.outdated.add()
      const client = JSON.stringify(clientId?.slice(0, LOGGED_ID_LENGTH_MAX) ?? '')
      const remedy = route.api.key <= FETCH_KEY ? OLD_FORMAT_REMEDY : 'Upgrade the client'
      // A peer that has not authenticated must not raise an alert.
      const isRepeated =
        sender?.isLoggingIn === false &&
        this.#outdated.report(client, { address: sender.address, api: route.api.name, remedy })
      throw new (isRepeated ? ReportedClientError : DecodeError)(
        `${problem}. The client ${client} is too old. ${remedy}`,
      )
    }
    throw new DecodeError(problem)
  }

  /**
   * Responds to an ApiVersions request in a version that this broker does not support. Only its correlation id can be
   * read (KIP-511).
   */
  #unknownApiVersions(reader: Reader): Dispatched | null {
    const start = reader.at
    const [key, version] = [reader.int16(), reader.int16()]
    const route = this.#routes[API_VERSIONS_KEY]
    if (key === API_VERSIONS_KEY && route !== undefined && !isServed(route, version)) {
      const parts = encodeResponse(route.api, 0, reader.int32(), unsupportedApiVersions(route.versions), this.#writer)
      return { reply: { parts, release: null } }
    }
    reader.at = start
    return null
  }

  #run(call: Call): Dispatched {
    const { route, context, client, request, elements } = call
    let reply: Handled<Reply>
    let admitsNext = false
    try {
      // Split a very large request into chunks. This returns null for almost all requests, which are small enough to
      // handle at once.
      const divided = this.#splitter.handle({ served: route.served, context, client, request, elements })
      admitsNext = divided === null && route.pipelining?.admitsNext(request) === true
      reply = divided ?? route.served.handle(context, request)
    } catch (error) {
      reply = this.#failed(call, error)
    }
    const { hold, release } = context
    if (!(reply instanceof Promise)) return { admitsNext, hold, reply: this.#encode(call, reply, release) }
    const encoded = reply.then(
      (value) => this.#encode(call, value, release),
      (error) => {
        release?.()
        return this.#encode(call, this.#failed(call, error), null)
      },
    )
    // The response may be encoded much later. The broker does no work for the client while the request waits, so only
    // the time spent so far is charged to the quota.
    call.busyMs = this.#quotas?.areAny ? this.#clock.monotonicMs() - context.receivedMs : 0
    return { admitsNext, hold, reply: encoded }
  }

  /** Must be called before a connection is closed because of `connections.max.idle.ms`. */
  closesIdle({ connectionId }: ClientIdentity): void {
    this.#clients?.closesIdle(connectionId)
  }

  #recordEvents({ route, context, request }: Call, reply: Reply): void {
    for (const event of route.findEvents!(request, reply)) {
      this.#events?.record({ ...event, client: senderOf(context), principal: context.principal })
      if (event.error !== undefined) this.#clients?.of(context)?.failed(route.api.name, '', errorCode(event.error))
    }
  }

  #encode(call: Call, reply: Reply | null, release: EncodedReply['release']): EncodedReply | null {
    const { route, context, client } = call
    const nowMs = this.#clock.monotonicMs()
    route.latencyMs.record(nowMs - context.receivedMs)
    this.#access?.answered(route.api.name, call, reply)
    // The connection releases memory only after it sends a response. This request has no response, so release the
    // memory here.
    if (reply === null) {
      this.#chargeCompleted(call, { replyBytes: 0, nowMs })
      release?.()
      return null
    }
    if (context.denials !== null) this.#audit?.denied(route.api.name, context, reply)
    if (!call.isLogged && (context.denials !== null || route.served.mayHaveRejections(reply))) {
      const rejections = this.#rejections.note(route.api.name, client, reply)
      if (this.#clients) recordRejections(this.#clients, { api: route.api.name, context, rejections })
    }
    if (this.#clients) route.recordGroup?.(this.#clients, call, reply)
    if (route.findEvents !== undefined) this.#recordEvents(call, reply)
    if (route.isChange) this.#changes.note(route.api.name, client, { request: call.request, reply })
    try {
      const parts = this.#partsOf(call, reply)
      if (!this.#quotas?.areAny && context.pauseMs === 0) return { parts, release }
      const encodedMs = this.#clock.monotonicMs()
      client.uncountedMs += encodedMs - nowMs
      const throttleTimeMs = this.#chargeCompleted(call, { replyBytes: bytesOf({ parts }), nowMs })
      if (throttleTimeMs === 0) return { parts, release }
      const throttled = this.#partsOf(call, { ...reply, throttleTimeMs })
      client.uncountedMs += this.#clock.monotonicMs() - encodedMs
      return { parts: throttled, release }
    } catch (error) {
      release?.()
      throw error
    }
  }

  #partsOf({ route, header }: Call, reply: Reply): MessagePart[] {
    return encodeResponseWithRanges(route.api, header.apiVersion, header.correlationId, reply, this.#writer)
  }

  /** Charges a Produce request's bytes, and returns when the throttling ends. The connection is muted until then. */
  #chargeSent(
    { served }: LoadedRoute,
    client: ClientIdentity,
    { request, frame }: { request: RequestOf<AnyApi>; frame: Frame },
  ): number {
    const nowMs = this.#clock.monotonicMs()
    const arrived = { served, request, requestBytes: frame.end - frame.start }
    const pauseMs = this.#quotas!.chargeSent(client, arrived, nowMs)
    if (pauseMs > 0) client.pause?.(pauseMs)
    return nowMs + pauseMs
  }

  /**
   * Charges the request to the client's quotas. If the client exceeds a quota, its connection is throttled for the
   * returned time.
   */
  #chargeCompleted(
    { route, context, client, request, throttledUntilMs, busyMs }: Call,
    { replyBytes, nowMs }: { replyBytes: number; nowMs: number },
  ): number {
    if (this.#quotas === null || (!this.#quotas.areAny && context.pauseMs === 0)) return 0
    const { uncountedMs } = client
    client.uncountedMs = 0
    const completed = {
      served: route.served,
      request,
      replyBytes,
      busyMs: (busyMs ?? nowMs - context.receivedMs) + uncountedMs,
      owedMs: Math.max(context.pauseMs, Math.round(throttledUntilMs - nowMs)),
    }
    const pauseMs = this.#quotas.charge(client, completed, nowMs)
    if (pauseMs === 0) return 0
    route.throttled.add()
    this.#clients?.of(context)?.throttled(pauseMs)
    client.pause?.(pauseMs)
    return pauseMs
  }

  #failed(call: Call, error: unknown): Reply {
    const { route } = call
    if (error instanceof ConnectionCloseError) {
      this.#audit?.denied(route.api.name, call.context, null)
      this.#access?.closed(route.api.name, call)
      throw error
    }
    route.failures.add()
    if (error instanceof ProtocolError) {
      return route.served.failedReply(call.request, {
        code: errorCode(error.error),
        message: error.message,
        version: call.header.apiVersion,
      })
    }
    call.isLogged = true
    this.#errorLog.error(
      `Unexpected error while handling ${route.api.name}; the client received UNKNOWN_SERVER_ERROR. If this recurs, please report this error`,
      {
        event: 'request.failed',
        error,
        clientId: call.header.clientId,
      },
    )
    return route.served.failedReply(call.request, {
      code: errorCode('UNKNOWN_SERVER_ERROR'),
      message: 'The broker could not handle the request; see the broker log for the cause',
      version: call.header.apiVersion,
    })
  }
}

export function bytesOf({ parts }: Pick<EncodedReply, 'parts'>): number {
  let bytes = 0
  for (const part of parts) bytes += part.length
  return bytes
}

function isServed(route: Route, version: number): boolean {
  const [first, last] = route.versions
  return version >= first && version <= last
}

function isLoaded(route: Route): route is LoadedRoute {
  return route.served !== null
}

/**
 * Defines which requests may be pipelined on a connection. As in Kafka, a request normally starts only when all earlier
 * requests on its connection have completed (network/connection.ts), so a later response never shows an older state. A
 * request may start while earlier requests are in flight only if its API is in this table, and only if the earlier
 * requests use the same API.
 *
 * Add an API here only if pipelining saves a wait for an fsync or a long poll, and if the client cannot be misled when
 * the later response contains older state than the earlier response. The API's handler must apply requests in order, or
 * call `holdNext`.
 *
 * The other APIs that wait for an fsync gain nothing: clients send one request at a time for each transaction and each
 * share session, and a group member has one heartbeat, JoinGroup or SyncGroup in flight.
 */
interface Pipelining<A extends AnyApi = AnyApi> {
  /** Whether the next request of this API may start while this one is in flight. */
  admitsNext(request: RequestOf<A>): boolean
  /** Whether this request may be pipelined after an earlier request. Otherwise the connection is closed. */
  mayFollow(request: RequestOf<A>): boolean
}

const always = (): boolean => true
const ALWAYS: Pipelining = { admitsNext: always, mayFollow: always }

const FETCH: Pipelining<typeof Fetch> = {
  admitsNext: ({ replicaState, sessionEpoch }) => replicaState.replicaId >= 0 && sessionEpoch > 0,
  mayFollow: ({ replicaState, extendsLast }) => replicaState.replicaId >= 0 && extendsLast,
}

const ADD_PARTITIONS_TO_TXN: Pipelining<typeof AddPartitionsToTxn> = {
  admitsNext: ({ transactions }) => transactions.length > 0,
  mayFollow: always,
}

/** The pipelining rules, keyed by API name. */
const PIPELINED: { readonly [name: string]: Pipelining | undefined } = {
  // Pipelined batches share an fsync. They are appended in order, so their offsets increase. A stale leader hint is
  // harmless, because clients compare leader epochs (KIP-951).
  Produce: ALWAYS,
  // Pipelined commits share an fsync, so heartbeats do not queue behind a consumer's asynchronous commits. The coordinator
  // applies each commit before its handler returns, and a response contains no state.
  OffsetCommit: ALWAYS,
  // A follower sends a second request to add partitions to its waiting incremental fetch, because producers are waiting
  // for the follower's fetch offsets in those partitions. The response to that request is empty.
  Fetch: FETCH,
  // A broker sends the following requests on one connection per API, on behalf of many independent transactions,
  // share-partitions or callers. Each response contains only its own outcome, and the requests share fsyncs and
  // commits.
  AddPartitionsToTxn: ADD_PARTITIONS_TO_TXN,
  WriteTxnMarkers: ALWAYS,
  InitializeShareGroupState: ALWAYS,
  ReadShareGroupState: ALWAYS,
  WriteShareGroupState: ALWAYS,
  DeleteShareGroupState: ALWAYS,
  ReadShareGroupStateSummary: ALWAYS,
  // Envelope is also pipelined so that a slow admin command does not delay an ISR change.
  Envelope: ALWAYS,
}
