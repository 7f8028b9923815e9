/** What callers can choose about a connection to a broker, and about a request on it. */
import type { Network } from '@ottla/base/network'
import type { Clock, Timers } from '@ottla/base/time'
import type { Caller } from './api-versions.ts'
import type { Address } from './bootstrap.ts'
import type { FrameMemory } from './frame-reader.ts'
import type { SaslOptions, SaslTokenOptions } from './sasl.ts'

export interface BrokerConnectionOptions extends Address {
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
  /** The name of this client in the broker's logs and quotas. */
  readonly clientId: string
  /** For opening the TCP connection and agreeing on versions together, in ms. 10,000 when left out. */
  readonly connectTimeoutMs?: number
  /**
   * From sending a request to its response, in ms, unless the request has its own `timeoutMs`. 30,000 when left out.
   */
  readonly requestTimeoutMs?: number
  /**
   * Requests without a response, and requests without acknowledgement whose bytes the system has not taken yet. Further
   * requests wait. 100 when left out.
   */
  readonly inFlightMax?: number
  /** Requests that wait to be sent. Further ones fail with OverloadError. 10,000 when left out. */
  readonly waitingMax?: number
  /** Of a response, in bytes. 256 MiB when left out. */
  readonly frameBytesMax?: number
  /**
   * Gives the memory for each response; decoded values are views of it. For a caller that has finished with one
   * response before the next comes. Fresh memory when left out.
   */
  readonly frameMemory?: FrameMemory
  /** Logs in before the first request. */
  readonly sasl?: SaslOptions | SaslTokenOptions
  /** @internal */
  readonly caller?: Caller
  /** The broker reads nothing from this client for so long, in ms (KIP-219). */
  readonly onThrottled?: (throttleMs: number) => void
  /** 0 when left out. */
  readonly firstCorrelationId?: number
  /**
   * Whether a request that has failed must not reach the broker later: the connection is closed with a reset. False when left
   * out.
   */
  readonly resetsOnClose?: boolean
  readonly signal?: AbortSignal
}

export interface RequestOptions {
  readonly timeoutMs?: number
  /**
   * How long the broker was asked to wait before it answers, in ms. It does not count as silent for that time. 0 when
   * left out.
   */
  readonly waitMs?: number
  /**
   * The lowest version that can express the request. A broker that does not support it fails the request with
   * UnsupportedVersionError.
   */
  readonly versionMin?: number
  /** The highest version to use. */
  readonly versionMax?: number
  /** Whether the request is a part of a login, for which all others wait. @internal */
  readonly isLogin?: boolean
  readonly signal?: AbortSignal
}
