/** The types of route declarations and handler arguments. The router, the OpenAPI document and the reference share the declarations. */
import { isUtf8 } from 'node:buffer'
import { nearest } from '@ottla/base'
import type { Client } from '@ottla/client'
import { type Caller, HttpError, TextResponse } from '@ottla/service'
import type { CallerSchemas } from './caller-schemas.ts'

export type JsonSchema = Readonly<Record<string, unknown>>

/** The schema of a body, by media type. */
export type Bodies = Readonly<Record<string, JsonSchema>>

export interface Parameter {
  readonly description: string
  readonly schema: JsonSchema
}

export interface RouteDefinition {
  readonly method: 'GET' | 'POST'
  /** The path template, in which `{name}` stands for a topic or queue name. */
  readonly path: string
  readonly operationId: string
  readonly summary: string
  readonly query: Readonly<Record<string, Parameter>>
  readonly request?: Bodies
  readonly response: Bodies
  readonly responseHeaders?: Readonly<Record<string, Parameter>>
}

export interface Call {
  /** The topic or queue name. */
  readonly name: string
  readonly query: Query
  readonly request: Pick<Request, 'headers'>
  readonly isHttp10: boolean
  readonly body: Uint8Array
  readonly client: Client
  readonly retainClient: Caller['retainClient']
  /** The authenticated user, or null if authentication is disabled. */
  readonly user: string | null
  readonly schemas: CallerSchemas
  /** Aborts when the caller has disconnected, or the response is complete. */
  readonly signal: AbortSignal
}

export const JSON_TYPE = 'application/json'
export const JSON_LINES = 'application/x-ndjson'

/** The query parameter with the access token, which the authentication guard reads. */
const TOKEN = 'access_token'

export function invalid(message: string): HttpError {
  return new HttpError(400, message)
}

export function jsonResponse(json: string, status = 200): Response {
  return new TextResponse(`${json}\n`, { status, headers: { 'content-type': JSON_TYPE } })
}

/** Parses the query string. Throws on invalid UTF-8, which URLSearchParams would replace, making different record keys identical. */
function parametersOf(url: string): URLSearchParams {
  const at = url.indexOf('?')
  const query = at < 0 ? '' : url.slice(at)
  for (const [escaped] of query.matchAll(/(?:%[\da-f]{2})+/gi)) {
    if (!isUtf8(Buffer.from(escaped.replaceAll('%', ''), 'hex')))
      throw invalid(
        'The query string is not valid UTF-8. For a binary key or header, send JSON lines with {"base64": "…"}',
      )
  }
  return new URLSearchParams(query)
}

/** The query parameters of a request. Each method returns null for an absent parameter, and throws HttpError for an invalid one. */
export class Query {
  readonly #given: URLSearchParams
  readonly #declared: RouteDefinition['query']

  /** Throws HttpError for an unknown parameter, so that a misspelt one is not ignored. */
  constructor(url: string, declared: RouteDefinition['query']) {
    const given = parametersOf(url)
    this.#given = given
    this.#declared = declared
    const known = Object.keys(declared)
    const unknown = given.keys().find((name) => name !== TOKEN && !known.includes(name))
    if (unknown === undefined) return
    const meant = nearest(unknown, known)
    const advice = meant === null ? `supported parameters: ${known.join(', ') || 'none'}` : `did you mean "${meant}"?`
    throw invalid(`Unknown query parameter ${JSON.stringify(unknown)}: ${advice}`)
  }

  all(name: string): string[] {
    return this.#given.getAll(name)
  }

  text(name: string): string | null {
    const [text = null, second] = this.all(name)
    if (second !== undefined) throw invalid(`The query parameter ${name} may be given only once`)
    const allowed = this.#declared[name]!.schema['enum'] as readonly string[] | undefined
    if (text === null || allowed?.includes(text) !== false) return text
    throw invalid(`Invalid ${name}=${text}: expected one of ${allowed.join(', ')}`)
  }

  /** Parses an integer parameter, and checks it against the range that the route declares. */
  integer(name: string): number | null {
    const text = this.text(name)
    if (text === null) return null
    const { minimum = 0, maximum = Number.MAX_SAFE_INTEGER } = this.#declared[name]!.schema as Record<string, number>
    if (/^\d+$/.test(text) && Number(text) >= minimum && Number(text) <= maximum) return Number(text)
    throw invalid(`Invalid ${name}=${text}: expected an integer from ${minimum} to ${maximum}`)
  }

  /** Parses a boolean parameter. Returns false if it is absent. */
  flag(name: string): boolean {
    const text = this.text(name) ?? 'false'
    if (text === 'true' || text === 'false') return text === 'true'
    throw invalid(`Invalid ${name}=${text}: expected true or false`)
  }
}
