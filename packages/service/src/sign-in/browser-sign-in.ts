/**
 * Handles the requests of browsers to a console with OpenID Connect: the routes below `/oidc/`, and all requests
 * without credentials. A request with a session is served with the session's access token. README.md has the
 * invariants.
 */
import { type HttpClient, type HttpResponse, httpRequest } from '@ottla/base/http'
import type { Logger } from '@ottla/base/logging'
import { type Clock, DAY_MS } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import type { SignInSettings } from '../access-policy.ts'
import { HttpError, httpErrorOf, SIGN_IN_REQUIRED } from '../http-error.ts'
import { errorResponse, PASSWORD_CHALLENGE, withHeaders } from '../responses.ts'
import type { Caller } from '../service.ts'
import type { ServiceRequest } from '../service-config.ts'
import { type Attempt, Attempts, type StaleAttempt } from './attempts.ts'
import { acceptedToken, type Brokers, isHarmless, isRejected } from './issued-tokens.ts'
import { OpenIdProvider, REQUEST_REFUSED, STALE } from './openid-provider.ts'
import { SealedCookies } from './sealed-cookies.ts'
import {
  COOKIES_MAX,
  cookieName,
  openSession,
  SESSION_LENGTH_MAX,
  type Session,
  type StoredSession,
  sealSession,
  storedSessions,
} from './session.ts'
import { SignInPages } from './sign-in-pages.ts'

export interface SignInPorts {
  readonly tls: ClientTls | undefined
  readonly audiences: Brokers['audiences']
  readonly clock: Clock
  readonly logger: Pick<Logger, 'info' | 'warn'>
  readonly http?: HttpClient
}

/** What the runtime can do for one request. */
export interface RequestPorts {
  /** Runs the service's route with the session's token. */
  readonly serve: (session: Session) => Promise<HttpResponse>
  readonly verify: Brokers['verify']
  /** Whether the listener also accepts passwords. */
  readonly hasPasswords: boolean
  readonly readJson: Caller['body']['json']
}

interface Visit extends RequestPorts, Brokers {
  readonly request: ServiceRequest
  readonly query: URLSearchParams
  readonly cookies: ReadonlyMap<string, string>
  readonly sessions: readonly StoredSession[]
  /** The newest of them, unless it has expired. */
  readonly session: Session | null
  readonly pages: SignInPages
}

const SESSION_MS_MAX = 12 * 60 * 60_000
const RENEW_EARLY_MS_MAX = 30_000
/**
 * After signing out, this cookie makes the provider ask for credentials. Another open tab would otherwise sign the user
 * in again.
 */
const SIGNED_OUT = { name: 'signed-out', lifetimeMs: 30 * DAY_MS }
/**
 * With this cookie, a page asks for a password. Afterwards the browser sends that with every request, which bypasses
 * the sign-in.
 */
const PASSWORD = { name: 'password', value: '1', lifetimeMs: 10 * 60_000 }
/** The time that a tab has to store the further cookies of a large session. What it leaves behind is then cleared. */
const STORING_MS_MAX = 60_000
const SESSION_ID_LENGTH = 4
/** The cookies that a response clears beside setting one, and when signing out. Its headers are bounded. */
const CLEARED_MAX = 5
const CLEARED_AT_SIGN_OUT_MAX = 24
/**
 * A longer address loses its query, because it must fit into `state`, and into the headers of the callback's response.
 */
const NEXT_LENGTH_MAX = 500
const NAME_LENGTH_MAX = 100
/** Anyone can cause a warning, without credentials. */
export const WARNINGS_PER_MINUTE_MAX = 20

export class BrowserSignIn {
  /** The console's URL, which ends with a slash. */
  readonly #url: string
  /** The path of that URL, without the final slash. */
  readonly #path: string
  readonly #provider: OpenIdProvider
  readonly #cookies: SealedCookies
  readonly #attempts: Attempts
  readonly #audiences: Brokers['audiences']
  readonly #clock: Clock
  readonly #logger: SignInPorts['logger']
  #warnings = { untilMs: Number.NEGATIVE_INFINITY, count: 0 }
  readonly #routes: ReadonlyMap<string, (visit: Visit) => HttpResponse | Promise<HttpResponse>> = new Map([
    ['GET /oidc/sign-in', (visit: Visit) => this.#asPage(visit, this.#signIn(visit))],
    ['GET /oidc/password', async (visit: Visit) => this.#choosePassword(visit)],
    ['GET /oidc/callback', (visit: Visit) => this.#asPage(visit, this.#complete(visit))],
    ['POST /oidc/session', (visit: Visit) => this.#setFurtherCookie(visit)],
    ['POST /oidc/sign-out', (visit: Visit) => this.#signOut(visit)],
    ['GET /oidc/signed-out', async ({ pages }: Visit) => pages.signedOut()],
  ])

  constructor({ url, ...client }: SignInSettings, { tls, audiences, clock, logger, http = httpRequest }: SignInPorts) {
    this.#url = url.href
    this.#path = url.pathname.slice(0, -1)
    this.#provider = new OpenIdProvider({ ...client, redirectUri: `${url.href}oidc/callback`, tls, http, clock })
    this.#cookies = new SealedCookies(url, client.clientSecret)
    this.#attempts = new Attempts(this.#cookies, clock)
    this.#audiences = audiences
    this.#clock = clock
    this.#logger = logger
  }

  /** The guard has already rejected cross-site requests other than links. */
  async respond(request: ServiceRequest, ports: RequestPorts): Promise<HttpResponse> {
    const { method, url, headers } = request
    const path = url.split('?', 1)[0]!
    const cookies = this.#cookies.read(headers['cookie'])
    const sessions = await storedSessions(cookies, this.#cookies)
    const newest = sessions[0]?.session ?? null
    const visit: Visit = {
      ...ports,
      request,
      query: new URLSearchParams(url.slice(path.length)),
      audiences: this.#audiences,
      cookies,
      sessions,
      session: newest !== null && this.#clock.wallMs() < newest.expiresMs ? newest : null,
      pages: new SignInPages(headers['accept-language'], { url: this.#url, hasPasswords: ports.hasPasswords }),
    }
    const route = this.#routes.get(`${method} ${path}`)
    if (route !== undefined) return withHeaders(await route(visit))
    // A redirect to this very address would loop.
    if (method === 'GET' && path === `${this.#path}/oidc/sign-in`) {
      const message = `The proxy must remove ${this.#path} from the path of each request`
      return withHeaders(this.#failurePage(visit, new HttpError(404, message)))
    }
    // Some HTTP libraries accept HTML by default.
    const mayBePage = method === 'GET' && (isFromBrowser(visit) || !path.startsWith('/api/'))
    const isPage = mayBePage && headers['accept']?.includes('text/html') === true
    return isPage ? withHeaders(await this.#servePage(visit)) : await this.#serveData(visit)
  }

  async #servePage(visit: Visit): Promise<HttpResponse> {
    const { session } = visit
    if (session === null && wantsPassword(visit)) return visit.pages.passwordPrompt()
    // The attempt's cookie is set after this redirect, because the browser may have used another name than the callback
    // will.
    if (session === null || this.#clock.wallMs() >= session.renewMs)
      return redirect(`${this.#url}oidc/sign-in?${new URLSearchParams({ next: shortened(visit.request.url) })}`)
    return await visit.serve(session).catch((error) => {
      // A redirect could loop, because the next token may be rejected too.
      if (isRejected(error)) return visit.pages.failed({ status: 403, message: error.message })
      throw error
    })
  }

  async #serveData(visit: Visit): Promise<HttpResponse> {
    const required = (message: string): HttpError => new HttpError(401, message, { code: SIGN_IN_REQUIRED })
    if (visit.session !== null)
      return await visit
        .serve(visit.session)
        .catch((error) => Promise.reject(isRejected(error) ? required(error.message) : error))
    const error = required(`Sign in at ${this.#url}, or send the header "Authorization: Bearer TOKEN"`)
    // Clients such as wget send their password only when challenged. A page whose session has ended must not prompt for
    // one.
    if (!wantsPassword(visit) && (!visit.hasPasswords || isFromBrowser(visit))) throw error
    const response = errorResponse(error)
    const challenges = `${PASSWORD_CHALLENGE}, ${response.headers!['www-authenticate']}`
    return { ...response, headers: { ...response.headers, 'www-authenticate': challenges } }
  }

  async #signIn(visit: Visit): Promise<HttpResponse> {
    return await this.#begin(visit, { next: this.#pageAt(visit.query.get('next') ?? '/') })
  }

  async #begin(visit: Visit, start: { next: string; isRestart?: boolean }): Promise<HttpResponse> {
    const { cookies } = visit
    const { attempt, cookies: set } = await this.#attempts.begin(start, cookies)
    try {
      const url = await this.#provider.signInUrl(attempt, { asksAgain: cookies.has(SIGNED_OUT.name) })
      return { ...redirect(url), cookies: [...set, ...this.#clear(cookies, PASSWORD.name)] }
    } catch (error) {
      return this.#failurePage(visit, error, start.next)
    }
  }

  /**
   * The prompt must come from the console's root, because a browser sends a password only to the paths below that of
   * its prompt.
   */
  #choosePassword({ hasPasswords, pages }: Visit): HttpResponse {
    if (!hasPasswords)
      return pages.failed({ status: 404, message: 'This listener has no SASL mechanism with passwords' })
    return { ...redirect(this.#url), cookies: [this.#cookies.set(PASSWORD.name, PASSWORD)] }
  }

  /** Returns the page relative to the console's URL. Throws HttpError unless `next` is a path in the console. */
  #pageAt(next: string): string {
    const href = /^\/(?![/\\])/.test(next) ? URL.parse(`.${next}`, this.#url)?.href : undefined
    if (href?.startsWith(this.#url) !== true) throw new HttpError(400, 'The page to open is not part of the console')
    const page = shortened(href.slice(this.#url.length - 1)).slice(1)
    return page.startsWith('oidc/') ? '' : page
  }

  async #complete(visit: Visit): Promise<HttpResponse> {
    const { query, cookies, pages, sessions } = visit
    const attempt = await this.#attempts.find(query.get('state') ?? '', cookies)
    if (attempt === null || !('verifier' in attempt)) return await this.#restart(visit, attempt)
    const used = this.#attempts.end(attempt)
    try {
      const { values, lifetimeMs } = await this.#newSession(visit, attempt)
      const [value, ...rest] = values as [string, ...string[]]
      const ended = [used, ...this.#clear(cookies, SIGNED_OUT.name)]
      if (rest.length > 0) {
        const name = cookieName(0, attempt.nonce.slice(0, SESSION_ID_LENGTH))
        const first = this.#cookies.set(name, { value, lifetimeMs: STORING_MS_MAX })
        return { ...pages.signingIn(rest, attempt.next), cookies: [...ended, first] }
      }
      const replaced = this.#clearSessions(sessions.filter(({ id }) => id !== '').filter(isReplaceable), CLEARED_MAX)
      const own = this.#cookies.set(cookieName(0), { value, lifetimeMs })
      return { ...redirect(this.#url + attempt.next), cookies: [...ended, ...replaced, own] }
    } catch (error) {
      const { next, isRestart = false } = attempt
      const mayRestart = error instanceof HttpError && error.code === STALE && !isRestart
      const response = mayRestart
        ? await this.#restart(visit, { next, mayRestart })
        : this.#failurePage(visit, error, next)
      // The provider may have refused `prompt=login`, and would then refuse each further attempt too.
      const isRefused = error instanceof HttpError && error.code === REQUEST_REFUSED
      const unmarked = isRefused ? this.#clear(cookies, SIGNED_OUT.name) : []
      return { ...response, cookies: [used, ...unmarked, ...(response.cookies ?? [])] }
    }
  }

  /** Handles a sign-in page that was left overnight, and the Back button. The response's code is not used. */
  async #restart(visit: Visit, attempt: StaleAttempt | null): Promise<HttpResponse> {
    if (attempt !== null && visit.session !== null) return redirect(this.#url + attempt.next)
    if (attempt?.mayRestart === true) return await this.#begin(visit, { next: attempt.next, isRestart: true })
    const message = 'This browser has not started this sign-in, or does not keep the cookies of the console'
    return this.#failurePage(visit, new HttpError(400, message), attempt?.next)
  }

  /**
   * The brokers verify the token first, so that a wrong audience shows as an error of the sign-in, and not as endless
   * redirects.
   */
  async #newSession(visit: Visit, attempt: Attempt): Promise<{ values: string[]; lifetimeMs: number }> {
    const tokens = await this.#provider.complete(visit.query, attempt)
    const { token, user, expiresMs: tokenEndMs } = await acceptedToken(tokens, visit)
    const nowMs = this.#clock.wallMs()
    const lifetimeMs = Math.min(tokenEndMs - nowMs, tokens.lifetimeMs, SESSION_MS_MAX)
    if (lifetimeMs <= 0) throw new HttpError(502, 'The identity provider has issued a token that has already expired')
    const expiresMs = nowMs + lifetimeMs
    const session: Session = {
      accessToken: token,
      idToken: token === tokens.idToken ? null : tokens.idToken,
      user,
      name: (tokens.name ?? user).slice(0, NAME_LENGTH_MAX),
      begunMs: attempt.begunMs,
      issuedMs: nowMs,
      expiresMs,
      renewMs: Math.floor(expiresMs - Math.min(RENEW_EARLY_MS_MAX, lifetimeMs / 4)),
    }
    const values = await sealSession(session, this.#cookies)
    if (values.join('').length > SESSION_LENGTH_MAX)
      throw new HttpError(502, `A token of ${token.length} bytes is too large for cookies: put fewer groups into it`)
    const fields = { event: 'service.signed-in', user, address: visit.request.remoteAddress }
    this.#logger.info('A user has signed in to the console', fields)
    return { values, lifetimeMs }
  }

  /**
   * Sets one further cookie of a session whose first cookie the browser has, unless another tab has signed the user in
   * meanwhile.
   */
  async #setFurtherCookie({ sessions, session: current, readJson }: Visit): Promise<HttpResponse> {
    const invalid = new HttpError(400, 'This browser has not started this session')
    const done = (cookies: string[]): HttpResponse => ({ status: 204, contentType: 'text/plain', body: '', cookies })
    if (sessions.length === 0) throw invalid
    const { rest, index } = ((await readJson({ bytesMax: 2 * SESSION_LENGTH_MAX })) ?? {}) as Record<string, unknown>
    if (!Array.isArray(rest) || !rest.every((one) => typeof one === 'string' && /^[\w.-]+$/.test(one))) throw invalid
    if (typeof index !== 'number' || rest[index - 1] === undefined) throw invalid
    const found = await this.#completedBy(rest, sessions)
    // A tab that has given way to another session no longer has its first cookie.
    if (found === null && current !== null) return done([])
    if (found === null) throw invalid
    const { own, session } = found
    const isSuperseded = current?.user === session.user && current.issuedMs > session.begunMs
    if (isSuperseded) return done(own.session === null ? this.#clearSessions([own], COOKIES_MAX + 1) : [])
    const lifetimeMs = session.expiresMs - this.#clock.wallMs()
    const set = (at: number, value: string): string => this.#cookies.set(cookieName(at, own.id), { value, lifetimeMs })
    return done([
      ...this.#clearSessions(
        sessions.filter((one) => one !== own && isReplaceable(one)),
        CLEARED_MAX,
      ),
      set(index, rest[index - 1]),
      ...(index === rest.length ? [set(0, own.first!)] : []),
    ])
  }

  /** Finds the first cookie that forms a session together with these further values. */
  async #completedBy(
    rest: readonly string[],
    sessions: readonly StoredSession[],
  ): Promise<{ own: StoredSession; session: Session } | null> {
    for (const own of sessions.filter(({ first }) => first?.startsWith(`${rest.length + 1}.`))) {
      const session = await openSession((index) => (index === 0 ? own.first : rest[index - 1]), this.#cookies)
      if (session !== null) return { own, session }
    }
    return null
  }

  #clearSessions(sessions: readonly StoredSession[], countMax: number): string[] {
    const names = sessions.flatMap((one) => one.names)
    return names.slice(0, countMax).map((name) => this.#cookies.clear(name))
  }

  #clear(cookies: Visit['cookies'], name: string): string[] {
    return cookies.has(name) ? [this.#cookies.clear(name)] : []
  }

  /**
   * Clears the cookies, even if the provider or the brokers are down. Responds with the URL that the page opens next.
   */
  async #signOut(visit: Visit): Promise<HttpResponse> {
    const { session } = visit
    const returnUrl = `${this.#url}oidc/signed-out`
    const idToken = session?.idToken != null && (await isHarmless(session.idToken, visit)) ? session.idToken : null
    // Another tab has already sent the browser to the provider, with the ID token.
    const isRepeated = visit.sessions.length === 0 && visit.cookies.has(SIGNED_OUT.name)
    const url = isRepeated
      ? null
      : await this.#provider.signOutUrl({ idToken, returnUrl }).catch((error) => {
          if (!(error instanceof HttpError)) throw error
          const message = `Cannot end a user's session with the identity provider, which will ask for credentials instead: ${error.message}`
          if (this.#mayWarn()) this.#logger.warn(message, { event: 'service.sign-out-incomplete' })
          return null
        })
    if (session !== null) {
      const fields = { event: 'service.signed-out', user: session.user, address: visit.request.remoteAddress }
      this.#logger.info('A user has signed out of the console', fields)
    }
    const mark = this.#cookies.set(SIGNED_OUT.name, { ...SIGNED_OUT, value: '1' })
    const cookies = [...this.#clearSessions(visit.sessions, CLEARED_AT_SIGN_OUT_MAX), mark]
    return { status: 200, contentType: 'application/json', body: JSON.stringify({ url: url ?? returnUrl }), cookies }
  }

  #asPage(visit: Visit, response: Promise<HttpResponse>): Promise<HttpResponse> {
    return response.catch((error) => this.#failurePage(visit, error))
  }

  /** Rethrows unexpected errors, which the runtime logs as bugs. */
  #failurePage({ request, pages }: Visit, error: unknown, next?: string): HttpResponse {
    const { status, message } = httpErrorOf(error)
    if (status === 500) throw error
    if (this.#mayWarn())
      this.#logger.warn(
        `A sign-in to the console from ${request.remoteAddress} has failed. If all fail, check the console.oidc settings`,
        {
          event: 'service.sign-in-failed',
          reason: message,
        },
      )
    // The status 401 would need a challenge, to which a browser cannot respond.
    return pages.failed({ status: status === 401 ? 403 : status, message }, next)
  }

  /** Counts a warning. The first one beyond the bound is replaced by a line that says so. */
  #mayWarn(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#warnings.untilMs) this.#warnings = { untilMs: nowMs + 60_000, count: 0 }
    const count = ++this.#warnings.count
    if (count === WARNINGS_PER_MINUTE_MAX + 1)
      this.#logger.warn(
        'Too many sign-ins to the console have failed; suppressing these warnings for the rest of the minute. Check the addresses and reasons of the earlier ones',
        { event: 'service.sign-in-failures-omitted' },
      )
    return count <= WARNINGS_PER_MINUTE_MAX
  }
}

function redirect(location: string): HttpResponse {
  return { status: 303, contentType: 'text/plain', headers: { location }, body: '' }
}

function shortened(url: string): string {
  return [url, url.split('?', 1)[0]!].find(({ length }) => length <= NEXT_LENGTH_MAX) ?? '/'
}

/** Whether a newer session may clear these cookies. It may not while another tab is still storing them. */
function isReplaceable({ session, first }: StoredSession): boolean {
  return session !== null || first === undefined
}

function isFromBrowser({ request: { headers }, cookies }: Visit): boolean {
  return headers['sec-fetch-site'] !== undefined || headers['referer'] !== undefined || cookies.size > 0
}

function wantsPassword({ hasPasswords, cookies }: Visit): boolean {
  return hasPasswords && cookies.has(PASSWORD.name)
}
