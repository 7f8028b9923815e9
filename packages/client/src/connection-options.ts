/** Options for a broker connection and for its requests. */
import type { Network } from '@ottla/base/network'
import type { ActiveTime, Clock, Timers } from '@ottla/base/time'
import type { Caller } from './api-versions.ts'
import type { Address } from './bootstrap.ts'
import type { FrameMemory } from './frame-reader.ts'
import type { RequestReport } from './request-reports.ts'
import type { AnySasl } from './sasl.ts'

export interface BrokerConnectionOptions extends Address {
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
  /** Measures the timeouts without the stalls of this process. Default: they run on `clock` and `timers`. */
  readonly activeTime?: ActiveTime
  /** The name of this client in the broker's logs and quotas. */
  readonly clientId: string
  /** The timeout for the TCP connection and version negotiation together, in ms. Default: 10,000. */
  readonly connectTimeoutMs?: number
  /** The timeout for a response, in ms, unless the request has its own `timeoutMs`. Default: 30,000. */
  readonly requestTimeoutMs?: number
  /**
   * The maximum number of in-flight requests. A request that expects no response is in flight until it is written to
   * the socket. Further requests are queued. Default: 100.
   */
  readonly inFlightMax?: number
  /** The maximum number of queued requests. Further requests fail with OverloadError. Default: 10,000. */
  readonly waitingMax?: number
  /** The maximum size of a response, in bytes. Default: 256 MiB. */
  readonly frameBytesMax?: number
  /**
   * Allocates the buffer of each response; decoded values are views into that buffer. Intended for callers that finish
   * with one response before the next arrives. Default: a new buffer per response.
   */
  readonly frameMemory?: FrameMemory
  /** Authenticates before the first request. */
  readonly sasl?: AnySasl
  /** @internal */
  readonly caller?: Caller
  /** Called with the throttle time, in ms, when the broker throttles this client (KIP-219). */
  readonly onThrottled?: (throttleMs: number) => void
  /** Called when a request is sent, and when it gets its response or times out. */
  readonly onRequest?: (report: RequestReport) => void
  /** Default: 0. */
  readonly firstCorrelationId?: number
  /**
   * Whether to close the connection with a TCP reset, so that a failed request cannot reach the broker later. Default:
   * false.
   */
  readonly resetsOnClose?: boolean
  readonly signal?: AbortSignal
}

export interface RequestOptions {
  readonly timeoutMs?: number
  /**
   * How long the request asks the broker to wait before responding, in ms. The broker is not considered unresponsive
   * during that time. Default: 0.
   */
  readonly waitMs?: number
  /**
   * The lowest API version that can express the request. If the broker does not support it, the request fails with
   * UnsupportedVersionError.
   */
  readonly versionMin?: number
  /** The highest version to use. */
  readonly versionMax?: number
  /** Whether the request is part of authentication, which blocks all other requests. @internal */
  readonly isLogin?: boolean
  readonly signal?: AbortSignal
}
