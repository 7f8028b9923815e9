/**
 * The interface of a service, and what the host provides to it. A service is an HTTP API on top of a Kafka client, such as the console. It
 * runs in a thread of `ottla start`, or standalone with `ottla serve`, and cannot tell which. packages/server/README.md shows how to add
 * one.
 */
import type { HttpClient } from '@ottla/base/http'
import type { Logger } from '@ottla/base/logging'
import type { Client } from '@ottla/client'
import type { Hono } from 'hono'
import type { Traffic } from './service-config.ts'
import type { ServiceMetrics } from './service-metrics.ts'
import type { ServiceSettings } from './service-settings.ts'

export { errorAnswer } from './answers.ts'
export { HttpError, httpErrorOf, orThrow } from './http-error.ts'
export { streamResponse } from './stream-response.ts'
export { TextResponse } from './text-response.ts'
export { EVENT_STREAM, failureEvent, RETRY_FIELD, wantsEvents } from './web-apps.ts'
export type { ServiceSettings, Traffic }

/**
 * Adds the routes. It is called when the thread starts, before the first request. The thread can end at any time, after a failure or
 * when it is idle, so durable state belongs in topics.
 */
export type Service = (context: ServiceContext) => void | Promise<void>

export interface ServiceContext {
  /**
   * Paths are relative to the service's own. A handler runs only for an authenticated caller, who is in `c.env`. What it throws becomes
   * a JSON error: an HttpError with its status, an error of the client with the matching one, such as 403 if an ACL denies the request.
   */
  readonly routes: Hono<{ Bindings: Caller }>
  readonly settings: ServiceSettings
  readonly logger: Logger
  readonly metrics: Pick<ServiceMetrics, 'counter' | 'gauge'>
  /** Queries the brokers of this `ottla start`, which sum over their partitions. Null if the service runs standalone. */
  readonly traffic: () => Promise<Traffic | null>
  /**
   * A client with the service's own identity, for the topics that hold its state. In `ottla start` it may use what the service's entry
   * lists as `owns`; standalone it has the command's credentials. The brokers do not apply the caller's ACLs to it, so a route must
   * authorize the caller itself. Do not dispose it.
   */
  readonly ownClient: () => Promise<Client>
}

/** The sender of a request. */
export interface Caller {
  /**
   * A client with the caller's identity, so the brokers apply the caller's ACLs and quotas. All requests of a caller share it: do not
   * dispose it, and do not use it after `signal` has aborted.
   */
  readonly client: () => Promise<Client>
  /** The SASL user, or the principal of the certificate without `User:`. Null if the cluster has no authentication. */
  readonly user: string | null
  /**
   * Sends a request to another service of the same listener, as this caller. The host of the URL is ignored. It may be used for as long as
   * the caller's client is open. Null if the service runs standalone.
   */
  readonly callService: HttpClient | null
  /** Whether the host process itself is the caller. Its `client` is the service's own. */
  readonly isHost?: boolean
  /** The body of the request. Its memory is freed when the handler returns. */
  readonly body: Uint8Array
  /** Aborts when the caller has disconnected, or the response is complete. */
  readonly signal: AbortSignal
}
