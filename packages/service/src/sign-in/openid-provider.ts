/**
 * The console's side of OpenID Connect: discovery, the authorization code flow with PKCE, and the address for signing
 * out.
 */
import { errorMessageOf, personNameIn, unmetClaim } from '@ottla/base'
import { type HttpClient, ProviderUrlError, providerUrl } from '@ottla/base/http'
import { NetworkError } from '@ottla/base/network'
import type { Clock } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import * as oauth from 'oauth4webapi'
import type { SignInSettings } from '../access-policy.ts'
import { HttpError } from '../http-error.ts'

export interface ProviderOptions extends Omit<SignInSettings, 'url'> {
  readonly redirectUri: string
  readonly tls: ClientTls | undefined
  readonly http: HttpClient
  readonly clock: Clock
}

/** The values that tie the provider's response to the browser that has asked for it. */
export interface Challenge {
  readonly state: string
  readonly nonce: string
  readonly verifier: string
  readonly codeChallenge: string
}

export interface Tokens {
  readonly accessToken: string
  readonly idToken: string
  /** Infinity if the provider has not stated it. */
  readonly lifetimeMs: number
  /** The person's name, if the ID token has one. */
  readonly name: string | null
}

/**
 * The code of a sign-in whose authorization code, or whose sign-in page at Keycloak, has expired. Another attempt can
 * succeed.
 */
export const STALE = 'STALE_SIGN_IN'
/**
 * The code of an error with which the provider has answered the authorization request itself, and not the person's
 * choice.
 */
export const REQUEST_REFUSED = 'SIGN_IN_REQUEST_REFUSED'
/** Google has no `prompt=login`, and shows an error page for it, from which the browser does not return. */
const GOOGLE_CLIENT = /\.apps\.googleusercontent\.com$/
/** Okta's endpoint responds with an error page unless it gets the ID token. */
const NEEDS_ID_TOKEN = /\/oauth2\/(?:[^/]+\/)?v1\/logout$/
const METADATA_AGE_MS_MAX = 10 * 60_000
/** Anyone can cause a token request, by starting a sign-in and inventing a code. */
export const TOKEN_REQUESTS_MAX = 100
const QUOTED_LENGTH_MAX = 200
const CLIENT_ADVICE =
  "Check the client's id and secret. If they are right, set console.oidc.client.auth.method=client_secret_post"

export class OpenIdProvider {
  readonly #options: ProviderOptions
  readonly #client: oauth.Client
  #metadata: { readonly atMs: number; readonly server: oauth.AuthorizationServer } | null = null
  #discovery: Promise<oauth.AuthorizationServer> | null = null
  #tokenRequests = 0

  constructor(options: ProviderOptions) {
    this.#options = options
    this.#client = { client_id: options.clientId }
  }

  /**
   * Returns the URL at which the browser signs in. Rejects with HttpError. The metadata is not taken from the cache,
   * because a browser that is sent to a provider that is down cannot be offered a password instead.
   */
  async signInUrl(
    { state, nonce, codeChallenge }: Challenge,
    { asksAgain }: { readonly asksAgain: boolean },
  ): Promise<string> {
    const { scope, redirectUri, parameters, clientId } = this.#options
    const endpoint = new URL((await this.#currentServer()).authorization_endpoint!)
    // A parameter may be repeated, as `resource` of RFC 8707.
    for (const [name, value] of parameters) endpoint.searchParams.append(name, value)
    return withQuery(endpoint.href, {
      ...this.#query,
      response_type: 'code',
      redirect_uri: redirectUri,
      scope,
      state,
      nonce,
      code_challenge: codeChallenge,
      code_challenge_method: 'S256',
      ...(asksAgain && { prompt: GOOGLE_CLIENT.test(clientId) ? 'select_account' : 'login' }),
    })
  }

  /** Exchanges the code in the callback's query for tokens. Rejects with HttpError. */
  async complete(query: URLSearchParams, challenge: Challenge): Promise<Tokens> {
    if (this.#tokenRequests >= TOKEN_REQUESTS_MAX)
      throw new HttpError(
        429,
        `${TOKEN_REQUESTS_MAX} sign-ins are already waiting for the identity provider: try again`,
      )
    this.#tokenRequests++
    try {
      return await this.#exchange(query, challenge)
    } catch (error) {
      throw failureOf(error)
    } finally {
      this.#tokenRequests--
    }
  }

  /**
   * Returns the URL at which the browser ends its session with the provider, or null if there is none. Rejects with
   * HttpError.
   */
  async signOutUrl({ idToken, returnUrl }: { idToken: string | null; returnUrl: string }): Promise<string | null> {
    const { end_session_endpoint: published } = await this.#currentServer()
    const endpoint = this.#options.logoutUrl ?? published
    if (endpoint === undefined || (idToken === null && NEEDS_ID_TOKEN.test(endpoint))) return null
    const hint = idToken === null ? {} : { id_token_hint: idToken }
    // Amazon Cognito knows the return address only as `logout_uri`. Other providers ignore that parameter.
    return withQuery(endpoint, { ...this.#query, ...hint, post_logout_redirect_uri: returnUrl, logout_uri: returnUrl })
  }

  get #query(): { client_id: string } {
    return { client_id: this.#options.clientId }
  }

  async #exchange(query: URLSearchParams, { state, nonce, verifier }: Challenge): Promise<Tokens> {
    const { clientSecret, redirectUri, authMethod, parameters } = this.#options
    const server = await this.#server()
    const client = this.#client
    const callback = oauth.validateAuthResponse(server, client, query, state)
    const methods = authMethod === null ? server.token_endpoint_auth_methods_supported : [authMethod]
    const isBasic = methods?.includes('client_secret_basic') ?? true
    const secret = isBasic ? clientSecretBasic(clientSecret) : oauth.ClientSecretPost(clientSecret)
    const response = await oauth.authorizationCodeGrantRequest(
      server,
      client,
      secret,
      callback,
      redirectUri,
      verifier,
      // RFC 8707 repeats the resources in the token request.
      { ...this.#transport, additionalParameters: [...parameters].filter(([name]) => name === 'resource') },
    )
    // A person can remove `max_age` from the address, so the token must prove it (OpenID Connect Core, 3.1.3.7).
    const maxAge = parameters.get('max_age') ?? ''
    const expected = { expectedNonce: nonce, ...(/^\d{1,15}$/.test(maxAge) && { maxAge: Number(maxAge) }) }
    const tokens = await oauth.processAuthorizationCodeResponse(server, client, response, expected)
    // The library caches the keys for each metadata object. With a copy it fetches them again, so a rotated key is
    // known at once.
    await oauth.validateApplicationLevelSignature({ ...server }, response, this.#transport)
    const claims = oauth.getValidatedIdTokenClaims(tokens)!
    // The library checks `azp` only if there are several audiences.
    if ((claims.azp ?? client.client_id) !== client.client_id)
      throw new HttpError(
        400,
        'The response of the identity provider is invalid: the ID token was issued to another client',
      )
    const unmet = unmetClaim(claims, this.#options.requiredClaims)
    if (unmet !== undefined)
      throw new HttpError(
        403,
        `This account may not sign in: its claim "${unmet}" is not as console.oidc.required.claims demands`,
      )
    return {
      accessToken: tokens.access_token,
      idToken: tokens.id_token!,
      lifetimeMs: (tokens.expires_in ?? Number.POSITIVE_INFINITY) * 1000,
      name: personNameIn(claims) ?? null,
    }
  }

  async #server(): Promise<oauth.AuthorizationServer> {
    const known = this.#metadata
    const isFresh = known !== null && this.#options.clock.monotonicMs() - known.atMs <= METADATA_AGE_MS_MAX
    return isFresh ? known.server : await this.#currentServer()
  }

  /** Concurrent requests share one discovery, so callers without credentials cannot multiply them. */
  async #currentServer(): Promise<oauth.AuthorizationServer> {
    this.#discovery ??= this.#discover().finally(() => {
      this.#discovery = null
    })
    try {
      const server = await this.#discovery
      this.#metadata = { atMs: this.#options.clock.monotonicMs(), server }
      return server
    } catch (error) {
      if (error instanceof NetworkError) throw failureOf(error)
      throw new HttpError(502, `Cannot use the provider at console.oidc.issuer: ${errorMessageOf(error)}`)
    }
  }

  async #discover(): Promise<oauth.AuthorizationServer> {
    const { issuer } = this.#options
    const server = await oauth.processDiscoveryResponse(issuer, await oauth.discoveryRequest(issuer, this.#transport))
    const {
      authorization_endpoint = '',
      token_endpoint = '',
      jwks_uri = '',
      end_session_endpoint = issuer.href,
    } = server
    for (const endpoint of [authorization_endpoint, token_endpoint, jwks_uri, end_session_endpoint]) {
      const { protocol } = providerUrl(endpoint)
      if (protocol !== 'https:' && protocol !== issuer.protocol) throw new ProviderUrlError('an endpoint lacks https')
    }
    return server
  }

  /** Sends the library's requests with the project's client, which follows no redirects, and bounds time and size. */
  get #transport() {
    const { issuer, http, tls } = this.#options
    const send = async (url: string, { headers, body }: { headers: Record<string, string>; body?: unknown }) => {
      const reply = await http({
        url: new URL(url),
        headers,
        ...(body != null && { body: `${body}` }),
        ...(tls && { tls }),
      })
      if (reply.status >= 500) throw new NetworkError(`${url} responded with the status ${reply.status}`, 'EPROTO')
      return new Response(reply.body || null, { status: reply.status, headers: { 'content-type': 'application/json' } })
    }
    // The settings permit plaintext only on this machine.
    return { [oauth.customFetch]: send, [oauth.allowInsecureRequests]: issuer.protocol === 'http:' }
  }
}

/**
 * Unlike the library's function, this leaves characters such as `-` and `_` unescaped, because some providers do not
 * decode them.
 */
function clientSecretBasic(secret: string): oauth.ClientAuth {
  return (...[, client, , headers]) => {
    headers.set('authorization', `Basic ${btoa([client.client_id, secret].map(encodeURIComponent).join(':'))}`)
  }
}

function withQuery(endpoint: string, query: Readonly<Record<string, string>>): string {
  const url = new URL(endpoint)
  for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value)
  return url.href
}

/** The library's errors carry tokens in their `cause`, so only their messages are kept. */
function failureOf(error: unknown): unknown {
  if (error instanceof NetworkError) return new HttpError(503, `The identity provider is unavailable. ${error.message}`)
  if (error instanceof oauth.AuthorizationResponseError || error instanceof oauth.ResponseBodyError) {
    const reason = [error.error, error.error_description].filter(Boolean).join(': ').slice(0, QUOTED_LENGTH_MAX)
    const isStale = error.error === 'invalid_grant' || error.error_description === 'authentication_expired'
    const advice = error.error === 'invalid_client' ? `. ${CLIENT_ADVICE}` : ''
    const isOfRequest = error instanceof oauth.AuthorizationResponseError && error.error !== 'access_denied'
    const options = isStale ? { code: STALE } : isOfRequest ? { code: REQUEST_REFUSED } : {}
    return new HttpError(400, `The identity provider has refused the sign-in: ${reason}${advice}`, options)
  }
  if (error instanceof oauth.OperationProcessingError || error instanceof oauth.UnsupportedOperationError)
    return new HttpError(400, `The response of the identity provider is invalid: ${error.message}`)
  return error
}
