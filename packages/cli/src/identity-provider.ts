/**
 * Obtains tokens for OAUTHBEARER as Java's client does: from the token endpoint of an identity provider, with a client
 * id and secret (RFC 6749, 4.4), or from a file. A token is reused for all connections until most of its lifetime has
 * passed.
 */
import { fileURLToPath } from 'node:url'
import type { JaasEntry } from '@ottla/base'
import { type HttpClient, httpRequest, ProviderUrlError, providerUrl, TokenCache } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'
import type { Clock } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import type { SaslTokenOptions } from '@ottla/client'
import { AuthenticationError } from '@ottla/client/errors'
import { UsageError } from './arguments.ts'
import type { ClientProperties } from './client-properties.ts'

export interface ProviderSources {
  /** The client settings, keyed by their Kafka names. */
  readonly values: Pick<ClientProperties, 'get'>
  readonly readFile: (path: string) => Buffer
  readonly clock: Clock
}

const URL_SETTING = 'sasl.oauthbearer.token.endpoint.url'
const REGISTRY_URL_SETTING = 'bearer.auth.issuer.endpoint.url'
const EXTENSION = 'extension_'

/** Builds the OAUTHBEARER options. Throws TlsSettingsError or UsageError, whose message never contains a secret. */
export async function tokenSettings(login: JaasEntry | null, sources: ProviderSources): Promise<SaslTokenOptions> {
  const { values, readFile, clock } = sources
  const options = login?.options ?? new Map<string, string>()
  const url = endpointOf(URL_SETTING, values.get(URL_SETTING) ?? '')
  const extensions = Object.fromEntries(
    Array.from(options)
      .filter(([name]) => name.startsWith(EXTENSION))
      .map(([name, value]) => [name.slice(EXTENSION.length), value]),
  )
  const form = { mechanism: 'OAUTHBEARER', extensions } as const
  if (url.protocol === 'file:') return { ...form, token: () => tokenIn(url, sources) }
  const needed = (name: string, option: string): string => {
    const value = (values.get(name) ?? options.get(option) ?? '').trim()
    if (value === '') throw new UsageError(`Cannot authenticate with OAUTHBEARER: "${name}" is missing`)
    return value
  }
  const { clientTls } = await import('@ottla/base/tls')
  const request = {
    url,
    clientId: needed('sasl.oauthbearer.client.credentials.client.id', 'clientId'),
    clientSecret: needed('sasl.oauthbearer.client.credentials.client.secret', 'clientSecret'),
    scope: values.get('sasl.oauthbearer.scope') ?? options.get('scope') ?? '',
    encodes: values.get('sasl.oauthbearer.header.urlencode')?.toLowerCase() === 'true',
    // As in Kafka, the TLS settings for the provider are options of the login module.
    tls: clientTls({ setting: (name) => options.get(name) ?? null, readFile }),
  }
  return { ...form, token: cachedToken(() => requestToken(request), clock) }
}

/**
 * Returns the token function for a schema registry, from the `bearer.auth.…` settings of Confluent's clients. Throws
 * UsageError.
 */
export function registryToken(
  sources: ProviderSources & { readonly tls: ClientTls | undefined },
): SaslTokenOptions['token'] {
  const { values, clock, tls } = sources
  const needed = (name: string): string => {
    const value = values.get(name)?.trim() ?? ''
    if (value === '') throw new UsageError(`"${name}" is missing`)
    return value
  }
  const url = endpointOf(REGISTRY_URL_SETTING, needed(REGISTRY_URL_SETTING))
  if (url.protocol === 'file:') return () => tokenIn(url, sources)
  const client = { clientId: needed('bearer.auth.client.id'), clientSecret: needed('bearer.auth.client.secret') }
  const request = { url, ...client, scope: values.get('bearer.auth.scope') ?? '', encodes: false, ...(tls && { tls }) }
  return cachedToken(() => requestToken(request), clock)
}

function tokenIn(url: URL, { readFile }: ProviderSources): string {
  return readFile(fileURLToPath(url)).toString('utf8').trim()
}

function endpointOf(setting: string, text: string): URL {
  if (text === '') throw new UsageError(`Cannot authenticate with OAUTHBEARER: "${setting}" is missing`)
  try {
    return providerUrl(text)
  } catch (error) {
    if (!(error instanceof ProviderUrlError)) throw error
    throw new UsageError(`Cannot use "${setting}": ${error.message}`)
  }
}

/**
 * Connections that authenticate concurrently share one request. While the provider is unavailable, its last token is
 * used until it expires.
 */
export function cachedToken(fetchToken: () => Promise<string>, clock: Clock): () => Promise<string> {
  const cache = new TokenCache({
    request: async () => {
      const token = await fetchToken()
      return { token, validMs: validityMs(token, clock.wallMs()) }
    },
    nowMs: () => clock.wallMs(),
    // If the provider rejects the client, its access has been revoked, so the cached token must not be used.
    keepsLastAfter: (error) => !(error instanceof AuthenticationError),
  })
  return () => cache.get()
}

/**
 * Returns the token's remaining lifetime in ms. Returns 0 if the token has no expiry time, so that it is used for only
 * one authentication. If the provider's clock is ahead of the local clock, returns the time from issue to expiry.
 */
function validityMs(token: string, nowMs: number): number {
  try {
    const claims = JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString('utf8')) as TokenTimes | null
    const [beginMs, endMs] = [claims?.iat, claims?.exp].map((seconds) => Number(seconds ?? 0) * 1000)
    return Math.max(0, endMs! - Math.max(nowMs, beginMs!)) || 0
  } catch {
    return 0
  }
}

interface TokenTimes {
  readonly iat?: unknown
  readonly exp?: unknown
}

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

/** Rejects with AuthenticationError if the provider rejects the client, or with NetworkError. */
export async function requestToken(request: TokenRequest, http: HttpClient = httpRequest): Promise<string> {
  const { url, clientId, clientSecret, scope, encodes, tls } = request
  const user = [clientId, clientSecret].map((part) => (encodes ? formEncoded(part) : part)).join(':')
  const fields = new URLSearchParams({
    grant_type: 'client_credentials',
    ...(scope.trim() === '' ? {} : { scope: scope.trim() }),
  })
  const { status, body } = await http({
    url,
    headers: {
      accept: 'application/json',
      authorization: `Basic ${Buffer.from(user).toString('base64')}`,
      'content-type': 'application/x-www-form-urlencoded',
    },
    body: fields.toString(),
    ...(tls === undefined ? {} : { tls }),
  })
  const reply = jsonObject(body)
  const token = [reply['access_token'], reply['id_token']].find((one) => typeof one === 'string' && one.trim() !== '')
  if ((status === 200 || status === 201) && typeof token === 'string') return token.trim()
  const reasons = [reply['error'], reply['error_description']].filter((text) => typeof text === 'string')
  const why = `Cannot get a token from ${url.origin}${url.pathname}: ${[`status ${status}`, ...reasons].join(', ')}`
  if (status >= 500 || status === 429 || status === 408) throw new NetworkError(why, 'EPROTO')
  throw new AuthenticationError(why)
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
