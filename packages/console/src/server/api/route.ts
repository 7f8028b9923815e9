/** What a route of the API is, and what its handler gets. */
import type { Semaphore } from '@ottla/base'
import type { Client } from '@ottla/client'
import type { ClusterMemory } from '@ottla/insight/cluster'
import type { RecordReader } from '@ottla/insight/records'
import { HttpError, type ServiceContext } from '@ottla/service'

export interface ApiContext {
  /** Logged in as the caller, so the brokers decide what the caller may do. */
  readonly client: Client
  readonly memory: ClusterMemory
  readonly user: string | null
  readonly readOnly: boolean
  readonly reader: RecordReader
  /** For records that are opened. */
  readonly opening: Semaphore
  readonly traffic: ServiceContext['traffic']
  /** Aborts when the browser has left. */
  readonly signal: AbortSignal
}

export interface ApiCall {
  /** The named parts of the path, decoded. */
  readonly part: (name: string) => string
  readonly query: URLSearchParams
  /** The parsed JSON of the request; null without a body. */
  readonly body: unknown
}

export interface Route {
  readonly method: 'GET' | 'POST' | 'PATCH' | 'DELETE'
  /** As `/topics/{name}`. */
  readonly path: string
  readonly summary: string
  /** The type in api.ts of the request's body and of the answer, with `[]` for a list. */
  readonly takes?: string
  readonly gives?: string
  readonly query?: Readonly<Record<string, string>>
  /** False for a POST that changes nothing. */
  readonly changes?: false
  /** Resolves with the value to send as JSON; undefined for none; a stream of lines for JSON lines. */
  readonly answer: (call: ApiCall, context: ApiContext) => Promise<unknown> | AsyncIterable<string>
}

/** Only a type that was checked: throws HttpError if the body is no object. */
export function objectOf(body: unknown): Readonly<Record<string, unknown>> {
  if (typeof body !== 'object' || body === null || Array.isArray(body))
    throw new HttpError(400, 'The body must be a JSON object')
  return body as Readonly<Record<string, unknown>>
}

export function textIn(body: Readonly<Record<string, unknown>>, name: string): string {
  const value = body[name]
  if (typeof value !== 'string') throw new HttpError(400, `"${name}" must be a string`)
  return value
}

/** Undefined if the field is missing. */
export function wholeIn(body: Readonly<Record<string, unknown>>, name: string): number | undefined {
  const value = body[name]
  if (value === undefined) return undefined
  if (typeof value !== 'number' || !Number.isSafeInteger(value)) {
    throw new HttpError(400, `"${name}" must be an integer`)
  }
  return value
}

/** A number of the path or the query. */
export function wholeOf(text: string, what: string): number {
  if (!/^\d{1,16}$/.test(text)) throw new HttpError(400, `${what} must be a non-negative integer, not "${text}"`)
  return Number(text)
}
