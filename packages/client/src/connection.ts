/**
 * One TCP connection to a broker: negotiates API versions, sends requests, and matches responses to them. It is
 * independent of clusters, retries or partitions, so brokers also use it for inter-broker requests.
 *
 * A broker responds in request order. A response that does not match the oldest request closes the connection. So does
 * a request timeout, because all later requests would be blocked as well. When a caller aborts a request, only the
 * response is discarded: the broker may still execute the request.
 */
import { asError, deferred } from '@ottla/base'
import { HandshakeError, type Connection as Stream } from '@ottla/base/network'
import type { Clock, Timers } from '@ottla/base/time'
import {
  type AnyApi,
  correlationIdOf,
  decodeResponse,
  encodeRequest,
  ProtocolError,
  type RequestInputOf,
  type ResponseOf,
  Writer,
} from '@ottla/protocol'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { unlessAborted } from './abort.ts'
import { ApiVersionTable, negotiateVersions, type RequestVersions, responseVersion } from './api-versions.ts'
import { addressText } from './bootstrap.ts'
import type { BrokerConnectionOptions, RequestOptions } from './connection-options.ts'
import {
  AuthenticationError,
  BrokenProtocolError,
  ConnectionClosedError,
  OverloadError,
  RequestTimeoutError,
} from './errors.ts'
import { FrameReader } from './frame-reader.ts'
import { withFieldName } from './option-values.ts'
import { type Pending, PendingRequests } from './pending-requests.ts'
import { RequestReports } from './request-reports.ts'
import type { AnySasl } from './sasl.ts'

export type { BrokerConnectionOptions, RequestOptions } from './connection-options.ts'

const CONNECT_TIMEOUT_MS = 10_000
export const REQUEST_TIMEOUT_MS = 30_000
const IN_FLIGHT_MAX = 100
const WAITING_MAX = 10_000
const FRAME_BYTES_MAX = 256 * 1024 * 1024
const SIZE_PREFIX_BYTES = 4
/** A smaller request is within the limits on bytes and on list items of any usual broker. */
const LARGE_REQUEST_BYTES = 16 * 1024
const CORRELATION_ID_MAX = 0x7fff_ffff
/**
 * Brokers reject more frequent re-authentications, which become due when a token is about to expire and has not been
 * renewed.
 */
const REAUTH_INTERVAL_MS_MIN = 1_000

export class BrokerConnection {
  readonly address: string
  /** Bytes received so far, including any partially received response. */
  receivedBytes = 0
  /** Requests that have failed because the connection was closed. */
  lostRequestCount = 0
  /** Whether `send` was called. The broker rejects such a request by closing the connection. */
  hasSentWithoutResponse = false
  readonly #stream: Stream
  readonly #frames: FrameReader
  readonly #clock: Clock
  /** Timeouts run on these. The SASL session runs on `#clock`, because the broker ends it by real time. */
  readonly #timeoutClock: Clock
  readonly #timers: Timers
  readonly #clientId: string
  readonly #requestTimeoutMs: number
  readonly #pending: PendingRequests
  readonly #resetsOnClose: boolean
  readonly #onThrottled: ((throttleMs: number) => void) | undefined
  readonly #reports: RequestReports | null
  readonly #sasl: AnySasl | undefined
  readonly #connectTimeoutMs: number
  /** The time after which the connection must re-authenticate before it sends another request. */
  #reauthDueMs = Number.POSITIVE_INFINITY
  #isLoggingIn = false
  readonly #closed = deferred<Error>()
  readonly #writer = new Writer()
  #versions = ApiVersionTable.unknown
  #correlationId: number
  /** The correlation id of the first request after version negotiation and authentication. */
  #firstRequestId = -1
  #closeReason: Error | null = null

  /**
   * Connects and negotiates versions. Rejects with AuthenticationError, NetworkError, RequestTimeoutError or the
   * signal's reason.
   */
  static async open(options: BrokerConnectionOptions): Promise<BrokerConnection> {
    const { network, host, port, signal, activeTime, connectTimeoutMs: timeoutMs = CONNECT_TIMEOUT_MS } = options
    const clock = activeTime ?? options.clock
    const startMs = clock.monotonicMs()
    const abort = signal === undefined ? {} : { signal }
    const time = activeTime === undefined ? {} : { time: activeTime }
    const stream = await network.connect({ host, port, timeoutMs, ...time, ...abort }).catch(rethrowTlsError)
    const connection = new BrokerConnection(stream, options)
    try {
      const leftMs = Math.max(1, timeoutMs - (clock.monotonicMs() - startMs))
      const requestVersions: RequestVersions = async (version, value) =>
        await connection.requestAt(ApiVersions, version, { timeoutMs: leftMs, ...abort, value })
      connection.#versions = await negotiateVersions(connection.address, requestVersions, options.caller)
      await unlessAborted(connection.#logIn({ timeoutMs: leftMs, ...abort }), signal)
      connection.#firstRequestId = connection.#correlationId
      return connection
    } catch (error) {
      connection.#close(asError(error))
      if (!(error instanceof ConnectionClosedError) || connection.receivedBytes > 0) throw error
      if (error.cause instanceof HandshakeError) rethrowTlsError(error.cause)
      const hint = 'Check that the TLS settings of the client and the broker match'
      throw new ConnectionClosedError(`${error.message} before any response was received. ${hint}`, { cause: error })
    }
  }

  private constructor(stream: Stream, options: BrokerConnectionOptions) {
    this.address = addressText(options)
    this.#stream = stream
    this.#clock = options.clock
    this.#timeoutClock = options.activeTime ?? options.clock
    this.#timers = options.activeTime ?? options.timers
    this.#clientId = options.clientId
    this.#requestTimeoutMs = options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS
    this.#correlationId = options.firstCorrelationId ?? 0
    this.#resetsOnClose = options.resetsOnClose ?? false
    this.#onThrottled = options.onThrottled
    this.#sasl = options.sasl
    this.#connectTimeoutMs = Math.round(options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS)
    this.#frames = new FrameReader({
      bytesMax: options.frameBytesMax ?? FRAME_BYTES_MAX,
      memory: options.frameMemory,
      onFrame: (frame) => this.#onFrame(frame),
    })
    this.#pending = new PendingRequests({
      clock: this.#timeoutClock,
      timers: this.#timers,
      inFlightMax: options.inFlightMax ?? IN_FLIGHT_MAX,
      waitingMax: options.waitingMax ?? WAITING_MAX,
      isArriving: () => this.#frames.isWithinFrame,
      onTimeout: (pending) => this.#onTimeout(pending),
    })
    const { onRequest } = options
    this.#reports = onRequest
      ? new RequestReports({ broker: this.address, clock: this.#timeoutClock, queue: this.#pending, onRequest })
      : null
    stream.handlers = {
      readInto: () => this.#frames.readTarget,
      onData: (bytes) => this.#onData(bytes),
      onClose: (error) => this.#onStreamClosed(error),
    }
  }

  get isClosed(): boolean {
    return this.#closeReason !== null
  }

  /** Resolves with the reason when the connection is closed. Never rejects. */
  get closed(): Promise<Error> {
    return this.#closed.promise
  }

  /** Requests that were sent and have no response yet. */
  get inFlightCount(): number {
    return this.#pending.inFlightCount
  }

  /** How long pending requests have waited since the broker last showed activity, in ms. 0 if no request is pending. */
  get unresponsiveMs(): number {
    return this.#pending.unresponsiveMs
  }

  /** The version that a request would use. Throws UnsupportedVersionError. */
  versionOf(api: AnyApi, bounds: { versionMin?: number; versionMax?: number } = {}): number {
    return this.#versions.choose(api, { ...bounds, address: this.address })
  }

  /** The finalized level of a feature in the cluster (KIP-584). 0 if the feature is off. */
  featureLevel(name: string): number {
    return this.#versions.features.get(name) ?? 0
  }

  /**
   * Sends a request and resolves with its response, even if the response contains error codes. Rejects with
   * ConnectionClosedError, RequestTimeoutError, UnsupportedVersionError, OverloadError, RangeError or EncodeError for
   * an invalid value, ProtocolError MESSAGE_TOO_LARGE for a request that is too large to be sent, or the signal's reason.
   */
  async request<A extends AnyApi>(
    api: A,
    value: RequestInputOf<A>,
    options: RequestOptions = {},
  ): Promise<ResponseOf<A>> {
    const version = this.versionOf(api, options)
    return (await this.#enqueue({ api, version, value, options, expectsResponse: true })) as ResponseOf<A>
  }

  /**
   * Sends a request that has no response (Produce with acks 0). Resolves when it is written to the socket. Rejects like
   * `request`, and also if the write times out.
   */
  async send<A extends AnyApi>(api: A, value: RequestInputOf<A>, options: RequestOptions = {}): Promise<void> {
    const version = this.versionOf(api, options)
    this.hasSentWithoutResponse = true
    await this.#enqueue({ api, version, value, options, expectsResponse: false })
  }

  /**
   * Like `request`, with an explicit version: for the negotiation itself, and for callers that have already chosen a
   * version.
   */
  async requestAt<A extends AnyApi>(api: A, version: number, call: RequestOptions & { value: RequestInputOf<A> }) {
    const { value } = call
    return (await this.#enqueue({ api, version, value, options: call, expectsResponse: true })) as ResponseOf<A>
  }

  /** Closes the connection immediately. Pending requests fail with this reason. Idempotent. */
  giveUp(reason: string): void {
    this.#close(new ConnectionClosedError(`Connection to ${this.address} was aborted: ${reason}`))
  }

  /** Like `giveUp`, for a connection that is no longer needed. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#close(new ConnectionClosedError(`Connection to ${this.address} was closed by this client`))
  }

  async #enqueue(call: {
    api: AnyApi
    version: number
    value: unknown
    options: RequestOptions
    expectsResponse: boolean
  }): Promise<unknown> {
    const { signal, timeoutMs = this.#requestTimeoutMs, waitMs = 0, isLogin = false } = call.options
    signal?.throwIfAborted()
    if (this.#closeReason !== null) throw this.#closedError(this.#closeReason)
    const { api, version, value, expectsResponse } = call
    const deferredResponse = deferred<unknown>()
    const deadlineMs = this.#timeoutClock.monotonicMs() + timeoutMs
    const pending = {
      api,
      version,
      value,
      response: deferredResponse,
      timeoutMs,
      waitMs,
      expectsResponse,
      isLogin,
      deadlineMs,
      correlationId: -1,
      sizeBytes: 0,
      isAbandoned: false,
    }
    this.#start(pending)
    if (signal === undefined) return deferredResponse.promise
    return await this.#abandonOn(signal, pending)
  }

  async #abandonOn(signal: AbortSignal, pending: Pending): Promise<unknown> {
    const abandon = (): void => {
      pending.isAbandoned = true
      pending.response.reject(signal.reason)
    }
    signal.addEventListener('abort', abandon, { once: true })
    try {
      return await pending.response.promise
    } finally {
      signal.removeEventListener('abort', abandon)
    }
  }

  get #isFull(): boolean {
    return this.#isLoggingIn || this.#pending.isFull
  }

  async #logIn(options: RequestOptions): Promise<void> {
    if (this.#sasl === undefined) return
    const { logIn } = await import('./sasl.ts')
    // The session lifetime is measured from when the request was sent, because the session starts on the broker before
    // the response arrives.
    const beganMs = this.#clock.monotonicMs()
    const request: BrokerConnection['request'] = (api, value, own) =>
      this.request(api, value, { ...options, ...own, isLogin: true })
    this.#reauthDueMs = beganMs + (await logIn({ address: this.address, timers: this.#timers, request }, this.#sasl))
  }

  /**
   * Re-authenticates if the SASL session is due for renewal. As in the Java client, an idle connection does not
   * re-authenticate, because the broker still accepts re-authentication after the session has expired.
   */
  #logInIfDue(): void {
    const mayBeDue = this.#reauthDueMs !== Number.POSITIVE_INFINITY && !this.#isLoggingIn
    if (!mayBeDue || this.#clock.monotonicMs() < this.#reauthDueMs) return
    this.#isLoggingIn = true
    const done = (): void => {
      this.#isLoggingIn = false
      this.#reauthDueMs = Math.max(this.#reauthDueMs, this.#clock.monotonicMs() + REAUTH_INTERVAL_MS_MIN)
      this.#transmitWaiting()
    }
    this.#logIn({}).then(done, (error) => this.#close(asError(error)))
  }

  #start(pending: Pending): void {
    this.#logInIfDue()
    if (pending.isLogin || (!this.#isFull && this.#pending.waitingCount === 0)) this.#transmit(pending)
    else if (!this.#pending.wait(pending)) {
      const reason = `${this.#pending.waitingCount} requests are already queued: wait for some to complete`
      pending.response.reject(new OverloadError(`Cannot send ${pending.api.name} to ${this.address}: ${reason}`))
    }
    if (this.#closeReason === null) this.#pending.watch(pending.deadlineMs)
  }

  /**
   * Encodes and writes a request. If encoding fails, only this request fails, because none of its bytes have been sent.
   */
  #transmit(pending: Pending): void {
    const { api, version, value } = pending
    const correlationId = this.#correlationId
    let parts: readonly Uint8Array[]
    try {
      parts = encodeRequest(
        api,
        version,
        { correlationId, clientId: this.#clientId },
        value as RequestInputOf<AnyApi>,
        this.#writer,
      )
    } catch (error) {
      pending.response.reject(withFieldName(error, pending))
      return
    }
    pending.sizeBytes = parts.reduce((sum, { length }) => sum + length, -SIZE_PREFIX_BYTES)
    const { requestBytesMax } = this.#versions
    if (pending.sizeBytes > requestBytesMax) {
      const reason = `it has ${pending.sizeBytes} bytes, and the broker's socket.request.max.bytes is ${requestBytesMax}`
      const message = `Cannot send a ${api.name} request to ${this.address}: ${reason}`
      pending.response.reject(new ProtocolError('MESSAGE_TOO_LARGE', message))
      return
    }
    this.#correlationId = correlationId === CORRELATION_ID_MAX ? 0 : correlationId + 1
    pending.correlationId = correlationId
    this.#pending.send(pending)
    this.#reports?.sent(pending)
    if (pending.expectsResponse) this.#stream.write(parts)
    else this.#stream.write(parts, () => this.#taken(pending))
  }

  /**
   * Called when the socket has accepted the request. This may happen after the connection was closed and the request
   * failed.
   */
  #taken(pending: Pending): void {
    if (!this.#pending.taken(pending)) return
    pending.response.resolve(undefined)
    this.#transmitWaiting()
  }

  #transmitWaiting(): void {
    if (this.#pending.waitingCount > 0) this.#logInIfDue()
    while (!this.#isFull && this.#closeReason === null) {
      const pending = this.#pending.takeWaiting()
      if (pending === undefined) return
      if (!pending.isAbandoned) this.#transmit(pending)
    }
  }

  #onData(bytes: Buffer): void {
    if (this.#closeReason !== null) return
    this.receivedBytes += bytes.length
    this.#pending.onBytesReceived()
    try {
      this.#frames.push(bytes)
    } catch (error) {
      const cause = asError(error)
      this.#close(
        new BrokenProtocolError(`Invalid response from the broker at ${this.address}: ${cause.message}`, { cause }),
      )
    }
    this.#transmitWaiting()
  }

  #onFrame(frame: Buffer): void {
    if (this.#closeReason !== null) return
    const pending = this.#pending.takeResponded()
    if (pending === undefined) throw new BrokenProtocolError('the response does not match any pending request')
    let response: unknown
    try {
      const correlationId = correlationIdOf(frame)
      if (correlationId !== pending.correlationId) throw new BrokenProtocolError('responses arrived out of order')
      response = decodeResponse(pending.api, responseVersion(pending, frame), frame)
    } catch (error) {
      pending.response.reject(error)
      throw error
    }
    const { throttleTimeMs = 0 } = response as { readonly throttleTimeMs?: number }
    if (throttleTimeMs > 0) {
      this.#pending.throttled(throttleTimeMs)
      this.#onThrottled?.(throttleTimeMs)
    }
    this.#reports?.responded(pending, { response, bytes: frame.length })
    pending.response.resolve(response)
  }

  #onTimeout(pending: Pending): void {
    const { api, expectsResponse, timeoutMs } = pending
    this.#reports?.timedOut(pending)
    const what = expectsResponse ? `No response to ${api.name} from` : `Cannot send ${api.name} to`
    // A request that opens the connection gets only the remainder of the connect timeout, which would look like a wrong
    // setting.
    const isOpening = this.#firstRequestId === -1
    const time = isOpening ? `the connect timeout of ${this.#connectTimeoutMs}` : Math.round(timeoutMs)
    this.#close(new RequestTimeoutError(`${what} ${this.address} in ${time} ms`))
  }

  #onStreamClosed(error: Error | null): void {
    const reason = error?.message ?? 'the broker closed the connection'
    const options = error === null ? {} : { cause: error }
    this.#close(
      new ConnectionClosedError(`Connection to ${this.address} was lost: ${reason}${this.#hint(error)}`, options),
    )
  }

  /** Brokers reject some requests by closing the connection, so the unanswered request is the only clue. */
  #hint(error: Error | null): string {
    const { next } = this.#pending
    if (next === undefined) return ''
    if (next.sizeBytes >= LARGE_REQUEST_BYTES)
      return ` during a ${next.api.name} request of ${next.sizeBytes} bytes; if that repeats, check the broker's log and its limits on requests, such as socket.request.max.bytes`
    const isFirst = error === null && next.correlationId === this.#firstRequestId
    return isFirst ? ' on the first request; check whether the broker requires SASL authentication' : ''
  }

  /** Closes the connection. Only the first reason is recorded, and all pending requests fail with it. */
  #close(reason: Error): void {
    if (this.#closeReason !== null) return
    this.#closeReason = reason
    if (this.#resetsOnClose) this.#stream.reset()
    else this.#stream.destroy()
    const left = this.#pending.end()
    this.lostRequestCount = left.length
    for (const pending of left) pending.response.reject(reason)
    this.#closed.resolve(reason)
  }

  #closedError(cause: Error): ConnectionClosedError {
    return new ConnectionClosedError(`Cannot send to ${this.address}: ${cause.message}`, { cause })
  }
}

/** Rethrows the error, converted to an AuthenticationError if the TLS handshake failed because of a certificate. */
function rethrowTlsError(error: unknown): never {
  if (error instanceof HandshakeError) throw new AuthenticationError(error.message, { cause: error })
  throw error
}
