/**
 * Obtains tokens as Java's client does: from the token endpoint of an identity provider, with a client id and secret
 * (RFC 6749, 4.4). A token is reused for all connections until most of its lifetime has passed.
 */
import { type HttpClient, type HttpReply, httpRequest, type IssuedToken, TokenCache } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'
import type { Clock } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import { AuthenticationError } from './errors.ts'

export interface TokenRequest {
  readonly url: URL
  readonly clientId: string
  readonly clientSecret: string
  readonly scope: string
  /**
   * Whether the client id and secret are URL-encoded before they are joined (RFC 6749, 2.3.1). Not all providers expect
   * this encoding.
   */
  readonly encodes: boolean
  readonly tls?: ClientTls
}

/** The statuses with which a provider refuses a client (RFC 6749, 5.2). */
const REFUSALS = [400, 401, 403]

/**
 * Returns a token function, which rejects with AuthenticationError if the provider rejects the client, or with
 * NetworkError. Connections that authenticate concurrently share one request. While the provider is unavailable, its
 * last token is used until it expires.
 */
export function cachedToken(
  request: TokenRequest,
  { clock, http = httpRequest }: { readonly clock: Clock; readonly http?: HttpClient },
): () => Promise<string> {
  let hasWorked = false
  const cache = new TokenCache({
    request: async () => {
      const reply = await send(request, http)
      const issued = tokenIn(reply, clock.wallMs())
      if (issued === null) throw errorOf(reply, { url: request.url, hasWorked })
      hasWorked = true
      return issued
    },
    nowMs: () => clock.wallMs(),
    // If the provider rejects the client, its access has been revoked, so the cached token must not be used.
    keepsLastAfter: (error) => !(error instanceof AuthenticationError),
  })
  return () => cache.get()
}

function send(
  { url, clientId, clientSecret, scope, encodes, tls }: TokenRequest,
  http: HttpClient,
): Promise<HttpReply> {
  const user = [clientId, clientSecret].map((part) => (encodes ? formEncoded(part) : part)).join(':')
  const fields = new URLSearchParams({
    grant_type: 'client_credentials',
    ...(scope.trim() === '' ? {} : { scope: scope.trim() }),
  })
  return http({
    url,
    headers: {
      accept: 'application/json',
      authorization: `Basic ${Buffer.from(user).toString('base64')}`,
      'content-type': 'application/x-www-form-urlencoded',
    },
    body: fields.toString(),
    ...(tls === undefined ? {} : { tls }),
  })
}

function tokenIn({ status, body }: HttpReply, nowMs: number): IssuedToken | null {
  const reply = jsonObject(body)
  const token = [reply['access_token'], reply['id_token']].find((one) => typeof one === 'string' && one.trim() !== '')
  if ((status !== 200 && status !== 201) || typeof token !== 'string') return null
  // The lifetime of a token that is no JWT is in the response. A token without any serves only one authentication.
  const validMs = validityMs(token.trim(), nowMs) ?? Number(reply['expires_in']) * 1000
  return { token: token.trim(), validMs: Math.max(0, validMs) || 0 }
}

/**
 * At first, a 404 or a page without a token means that the URL is wrong. After the URL has worked, it comes from a proxy
 * whose provider is down.
 */
function errorOf({ status, body }: HttpReply, { url, hasWorked }: { url: URL; hasWorked: boolean }): Error {
  const reply = jsonObject(body)
  const reasons = [reply['error'], reply['error_description']].filter((text) => typeof text === 'string')
  const why = `Cannot get a token from ${url.origin}${url.pathname}: ${[`status ${status}`, ...reasons].join(', ')}`
  const isOutage = hasWorked ? !REFUSALS.includes(status) : status >= 500 || status === 429 || status === 408
  return isOutage ? new NetworkError(why, 'EPROTO') : new AuthenticationError(why)
}

/**
 * Returns a JWT's remaining lifetime in ms, or null if it has no expiry time. If the provider's clock is ahead of the
 * local clock, returns the time from issue to expiry.
 */
function validityMs(token: string, nowMs: number): number | null {
  const { iat = 0, exp } = jsonObject(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString('utf8'))
  return exp === undefined ? null : Number(exp) * 1000 - Math.max(nowMs, Number(iat) * 1000)
}

function formEncoded(text: string): string {
  return new URLSearchParams({ '': text }).toString().slice(1)
}

function jsonObject(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}
