/**
 * Sends authenticated requests to a REST catalog: with a fixed token, or with tokens for OAuth client credentials (RFC
 * 6749, 4.4).
 */
import { errorMessageOf, printable, shortened } from '@ottla/base'
import { type HttpClient, type IssuedToken, type OutgoingRequest, TokenCache } from '@ottla/base/http'
import type { Clock } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import { parseJson, printJson } from '../format/metadata.ts'
import { TableError } from '../format/table-error.ts'

export interface RestAccess {
  /** The URL before `/v1/`. */
  readonly url: string
  readonly token?: string | undefined
  readonly oauth?: OAuthCredentials | undefined
  readonly tls?: ClientTls | undefined
}

export interface OAuthCredentials {
  readonly clientId: string
  readonly clientSecret: string
  /** Default: the catalog's own `/v1/oauth/tokens`. */
  readonly tokenUrl?: string | undefined
  /** Default: `catalog`. */
  readonly scope?: string | undefined
}

export interface Reply {
  readonly status: number
  /** Empty if the response is not a JSON object. */
  readonly json: Readonly<Record<string, unknown>>
}

/** A response contains the whole metadata of a table. */
const REPLY_BYTES_MAX = 256 * 1024 * 1024
const REASON_LENGTH_MAX = 500
/** The statuses for an invalid or expired token. The request has not been applied. */
const UNAUTHENTICATED = [401, 419]

export class RestClient {
  readonly #access: RestAccess
  readonly #base: string
  readonly #tokenUrl: URL
  readonly #http: HttpClient
  /** Null without OAuth credentials. */
  readonly #tokens: TokenCache | null

  /** Throws TableError if a URL or the token is invalid. */
  constructor(access: RestAccess, ports: { readonly http: HttpClient; readonly clock: Clock }) {
    const url = httpUrl(access.url, 'catalog')
    this.#access = access
    this.#base = `${url.origin}${url.pathname.replace(/(\/v1)?\/*$/, '')}/v1/`
    this.#tokenUrl = httpUrl(access.oauth?.tokenUrl ?? `${this.#base}oauth/tokens`, 'token endpoint')
    this.#http = ports.http
    const { oauth } = access
    const nowMs = (): number => ports.clock.monotonicMs()
    this.#tokens = oauth === undefined ? null : new TokenCache({ request: () => this.#requestToken(oauth), nowMs })
    if (access.token !== undefined && !/^[!-~]+$/.test(access.token.trim())) {
      throw new TableError(
        "Cannot use the catalog's token: it is empty, or has spaces or other than ASCII characters",
        'denied',
      )
    }
  }

  /**
   * Sends a GET, or a POST if there is a body. Rejects with TableError unless the status is 2xx or one of `expected`.
   */
  async send(
    path: string,
    { body, expected = [] }: { body?: unknown; expected?: readonly number[] } = {},
  ): Promise<Reply> {
    const url = new URL(this.#base + path)
    const attempt = async (): Promise<Reply> => {
      const token = await (this.#tokens?.get() ?? this.#access.token?.trim())
      const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) }
      return await this.#fetch({ url, headers, ...(body !== undefined && { body: printJson(body) }) })
    }
    let reply = await attempt()
    if (UNAUTHENTICATED.includes(reply.status) && this.#tokens !== null) {
      this.#tokens.discard()
      reply = await attempt()
    }
    if ((reply.status >= 200 && reply.status < 300) || expected.includes(reply.status)) return reply
    throw failureOf(`The catalog rejected ${body === undefined ? 'GET' : 'POST'} ${url.origin}${url.pathname}`, reply)
  }

  async #requestToken({ clientId, clientSecret, scope = 'catalog' }: OAuthCredentials): Promise<IssuedToken> {
    const url = this.#tokenUrl
    const form = {
      grant_type: 'client_credentials',
      client_id: clientId,
      client_secret: clientSecret,
      ...(scope && { scope }),
    }
    const headers = { 'content-type': 'application/x-www-form-urlencoded' }
    const reply = await this.#fetch({ url, headers, body: String(new URLSearchParams(form)) })
    const { access_token: token, expires_in: seconds } = reply.json
    if (typeof token !== 'string') throw failureOf(`Cannot get a token from ${url.origin}${url.pathname}`, reply)
    return { token, validMs: Number(seconds) > 0 ? Number(seconds) * 1000 : Number.POSITIVE_INFINITY }
  }

  async #fetch(request: OutgoingRequest): Promise<Reply> {
    const { tls } = this.#access
    const headers = { accept: 'application/json', ...request.headers }
    const sent = this.#http({ ...request, headers, replyBytesMax: REPLY_BYTES_MAX, ...(tls && { tls }) })
    const { status, body } = await sent.catch((cause: unknown) => {
      throw new TableError(errorMessageOf(cause), 'unavailable', { cause })
    })
    try {
      return { status, json: { ...(parseJson(body) as object) } }
    } catch {
      return { status, json: {} }
    }
  }
}

/** The message omits the URL, which may contain a password. */
function httpUrl(text: string, what: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null
  if (url !== null && /^https?:$/.test(url.protocol) && url.username + url.password === '') return url
  throw new TableError(
    `Cannot use the URL of the ${what}: expected http(s)://HOST[:PORT][/PATH], without credentials`,
    'denied',
  )
}

function failureOf(what: string, { status, json }: Reply): TableError {
  const { error, error_description: description } = json
  const reasons = [error, (error as { message?: unknown } | undefined)?.message, description].filter(
    (one) => typeof one === 'string',
  )
  const why = printable(shortened([`status ${status}`, ...reasons].join(', '), REASON_LENGTH_MAX))
  if (status >= 500 || status === 408 || status === 429) return new TableError(`${what}: ${why}`, 'unavailable')
  if (error === 'invalid_scope')
    return new TableError(`${what}: ${why}. Pass --catalog-scope, such as PRINCIPAL_ROLE:ALL for Polaris`, 'denied')
  const isAccess = status === 403 || UNAUTHENTICATED.includes(status)
  const remedy = isAccess
    ? 'the credentials and their permissions'
    : "the catalog's URL, the warehouse and the namespace"
  return new TableError(`${what}: ${why}. Check ${remedy}`, 'denied')
}
