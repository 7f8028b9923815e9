/**
 * The messages between the HTTP server and a service's thread. The HTTP server pulls each chunk of a streamed response, so the thread
 * produces no faster than the caller reads.
 */

import type { HttpReply, HttpResponse } from '@ottla/base/http'
import type { LogFields, LogLevel } from '@ottla/base/logging'
import type { ServiceCall, ServiceRequest, Traffic } from '@ottla/service/host'

/** A message to the thread, which responds with exactly one Reply that has the same id. */
export type ThreadRequest =
  | { readonly kind: 'request'; readonly id: number; readonly request: ServiceRequest }
  /** Requests the next chunk of a streamed response. */
  | { readonly kind: 'next'; readonly id: number }
  /** Requests the metrics, which are sent as a chunk. */
  | { readonly kind: 'metrics'; readonly id: number }

export type Reply =
  | { readonly kind: 'answer'; readonly id: number; readonly respond: PlainResponse }
  | { readonly kind: 'part'; readonly id: number; readonly part: string | Uint8Array }
  | { readonly kind: 'end'; readonly id: number }
  | { readonly kind: 'failed'; readonly id: number; readonly message: string }

export type ToThread =
  | ThreadRequest
  /** Signals that the caller has disconnected, or has received the whole response. */
  | { readonly kind: 'done'; readonly id: number }
  | { readonly kind: 'traffic'; readonly traffic: Traffic | null }
  | { readonly kind: 'called'; readonly id: number; readonly reply: HttpReply }

export type FromThread =
  | Reply
  | { readonly kind: 'log'; readonly level: LogLevel; readonly message: string; readonly fields: LogFields }
  /** The host responds with a `traffic` message. */
  | { readonly kind: 'count-traffic' }
  /** The host responds with a `called` message. The thread assigns the ids of these calls. */
  | { readonly kind: 'call'; readonly id: number; readonly call: ServiceCall }

/** A null body means that the response is streamed. */
export type PlainResponse = Omit<HttpResponse, 'body'> & { readonly body: string | Uint8Array | null }
