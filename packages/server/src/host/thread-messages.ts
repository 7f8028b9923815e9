/**
 * The messages between the HTTP server and the thread of a service. The HTTP server asks for each part of a streamed answer, so the
 * thread works no faster than the caller reads.
 */

import type { HttpAnswer } from '@ottla/base/http'
import type { LogFields, LogLevel } from '@ottla/base/logging'
import type { ServiceRequest, Traffic } from '@ottla/service/host'

/** Each gets one Reply with its id. */
export type Question =
  | { readonly kind: 'request'; readonly id: number; readonly request: ServiceRequest }
  /** Send the next part of the answer's stream. */
  | { readonly kind: 'next'; readonly id: number }
  /** Send the metrics, as a part. */
  | { readonly kind: 'metrics'; readonly id: number }

export type Reply =
  | { readonly kind: 'answer'; readonly id: number; readonly answer: PlainAnswer }
  | { readonly kind: 'part'; readonly id: number; readonly part: string | Uint8Array }
  | { readonly kind: 'end'; readonly id: number }
  | { readonly kind: 'failed'; readonly id: number; readonly message: string }

export type ToThread =
  | Question
  /** The caller has disconnected, or has the whole answer. */
  | { readonly kind: 'done'; readonly id: number }
  | { readonly kind: 'traffic'; readonly traffic: Traffic | null }

export type FromThread =
  | Reply
  | { readonly kind: 'log'; readonly level: LogLevel; readonly message: string; readonly fields: LogFields }
  /** Answer with `traffic`. */
  | { readonly kind: 'count-traffic' }

/** A null body is a stream. */
export type PlainAnswer = Omit<HttpAnswer, 'body'> & { readonly body: string | Uint8Array | null }
