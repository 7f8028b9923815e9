/**
 * The messages between the HTTP server and the thread of the console. The HTTP server asks for each part of a streamed answer, so
 * the thread works no faster than the browser reads.
 */
import type { HttpAnswer } from '@ottla/base/network/http-server.ts'

export type ToThread =
  | { readonly kind: 'request'; readonly id: number; readonly request: PlainRequest }
  /** Send the next part of the answer's stream. */
  | { readonly kind: 'next'; readonly id: number }
  /** The browser has left, or has all. */
  | { readonly kind: 'done'; readonly id: number }

export type FromThread =
  | { readonly kind: 'answer'; readonly id: number; readonly answer: PlainAnswer }
  | { readonly kind: 'part'; readonly id: number; readonly part: string | Uint8Array }
  | { readonly kind: 'end'; readonly id: number }
  | { readonly kind: 'failed'; readonly id: number; readonly message: string }

export interface PlainRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly isLocal: boolean
  readonly body: Uint8Array
  /** Answer only whether the brokers accept the login: the body is still to come. */
  readonly isLoginOnly?: boolean
  /** The listener for clients at which the caller is. Missing: the console's own address. */
  readonly listener?: string
  /** For whom the console asks, as the brokers want to hear it. Missing: they see the address of this machine. */
  readonly caller?: Caller
  /** What the brokers of this machine have moved so far. Missing if nobody counts, and where no answer has it. */
  readonly traffic?: Traffic
}

export interface Caller {
  readonly address: string
  /** Who the caller is by its certificate, for example `User:CN=ann`. Null: it logs in by itself, or not at all. */
  readonly principal: string | null
  readonly told: Uint8Array
}

/** Kafka's protocol does not tell it. */
export interface Traffic {
  /** How many brokers were counted. */
  readonly brokers: number
  readonly inBytes: number
  readonly outBytes: number
}

/** A null body is a stream. */
export type PlainAnswer = Omit<HttpAnswer, 'body'> & { readonly body: string | Uint8Array | null }

/** What answers inside the thread. */
export type ThreadHandler = (request: PlainRequest, gone: AbortSignal) => Promise<HttpAnswer>
