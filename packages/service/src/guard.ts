/**
 * Decides whether to admit a request under the rules of access-policy.ts, before any work is done for it:
 *
 * - Cross-site requests are rejected, unless the operator has allowed their origin.
 * - A body must have a media type that the service has declared.
 * - A caller identified by a certificate that a listener has accepted needs no further credentials. If the brokers
 *   require client certificates, callers that did not connect to a client listener are rejected.
 * - The holder of a signed token is admitted with the token's grant, which the routes check.
 * - On a cluster with SASL the caller presents a password or an identity provider's token, which the brokers verify.
 *   Otherwise the caller presents the service's token.
 * - An anonymous caller of a service for local callers must not come through a proxy, where that can be detected.
 * - An anonymous caller must not use a host name that another site could rebind to this machine. A service that admits
 *   all clients of a listener that is not on loopback cannot know its names, and applies this rule only to requests
 *   that reveal a web page.
 *
 * The brokers authorize an authenticated user, as they do for every client.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { systemClock } from '@ottla/base/time'
import { type GatewayGrant, isJwt, verifyGatewayToken } from '@ottla/client/gateway-token'
import type { AccessRules } from './access-policy.ts'
import { type BearerToken, hasSharedSecret, readBearerToken } from './bearer-token.ts'
import { HttpError, INVALID_TOKEN } from './http-error.ts'
import type { ClusterAddress, ServiceRequest } from './service-config.ts'

/** `localhost` and its subdomains. An attacker can rebind neither these nor an IP address to this machine. */
const LOCAL_NAME = /^$|^(?:.+\.)?localhost$/i
const IP_ADDRESS = /^\d+\.\d+\.\d+\.\d+$|^\[[0-9a-f:.]+\]$/i
/** A connection to one of these addresses reaches this machine. */
const EVERY_ADDRESS = ['0.0.0.0', '[::]']
const THIS_MACHINE = /^(?:(?:::ffff:)?127\.\d+\.\d+\.\d+|::1|\[::1\])(?::\d+)?$/i
/** The start of a JSON object in base64. It keeps a password with two dots from being taken for a JWT. */
const JWT_START = 'ey'
const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via']

export interface Credentials {
  readonly user: string
  readonly password: string
}

export type Login = Credentials | BearerToken

export interface Admission {
  /** The SASL credentials with which the caller acts, or null on a cluster without SASL. */
  readonly login: Login | null
  /** What the caller's signed token permits, or null if the caller has presented none. */
  readonly grant: GatewayGrant | null
}

const WITHOUT_LOGIN: Admission = { login: null, grant: null }

/** Checks the request against the access rules, and throws HttpError if it is denied. */
export function guard(request: ServiceRequest, rules: AccessRules): Admission {
  const { name, cluster } = rules
  const { isAllowedOrigin } = guardDelivery(request, rules)
  const grant = grantOf(request, rules)
  if (request.caller != null && request.caller.principal !== null) return { login: null, grant }
  rejectWithoutCertificate(rules)
  if (hasSasl(cluster)) return { login: grant === null ? loginOf(request, rules) : loginOfHolders(rules), grant }
  if (grant !== null) return { login: null, grant }
  // The calling service has admitted the caller, whose token is for that service.
  if (request.isFromService === true) return WITHOUT_LOGIN
  if (rules.token === null) rejectAnonymous(request, { rules, isAllowedOrigin })
  else if (!isSame(tokenOf(request, rules), rules.token))
    throw new HttpError(401, `Log in with any user name, and the ${name} token as the password`)
  return WITHOUT_LOGIN
}

/**
 * Whether the request belongs to the sign-in of browsers, which then supplies the credentials for `guard`. Throws
 * HttpError if such a request is denied whatever its cookies are.
 */
export function admitsToSignIn(request: ServiceRequest, rules: AccessRules): boolean {
  const hasCredentials = request.headers['authorization'] !== undefined || request.caller?.principal != null
  if (rules.signInOrigin === undefined || hasCredentials) return false
  guardDelivery(request, rules)
  rejectWithoutCertificate(rules)
  return true
}

/** The checks that do not depend on who the caller is. */
function guardDelivery(request: ServiceRequest, rules: AccessRules): { isAllowedOrigin: boolean } {
  if (rules.lacksTls === true) {
    const advice = 'use a client listener, or --http https://…, or set http.allow.plaintext=true'
    throw new HttpError(403, `This address has no TLS, so it serves only /live, /ready and /metrics: ${advice}`)
  }
  const isAllowedOrigin = rules.origins?.includes(request.headers['origin'] ?? '') === true
  if (!isAllowedOrigin) rejectCrossSite(request, rules)
  rejectMediaType(request, rules)
  return { isAllowedOrigin }
}

/**
 * Whether the request may be an attempt to guess the service's token. A signed token cannot be guessed, and expires in
 * ordinary use.
 */
export function isGuess(request: ServiceRequest, rules: AccessRules): boolean {
  if (rules.token === null || hasSasl(rules.cluster) || request.isFromService === true) return false
  const isGiven = (request.headers['authorization'] ?? tokenInUrl(request, rules)) !== undefined
  return isGiven && !isSigned(tokenOf(request, rules), rules)
}

function hasSasl({ mechanisms, lacksPasswords }: ClusterAddress): boolean {
  return mechanisms.length > 0 || lacksPasswords === true
}

/** Returns the token that the caller has presented, or an empty string. */
function tokenOf(request: ServiceRequest, rules: AccessRules): string {
  const [header, inUrl] = [request.headers['authorization'] ?? '', tokenInUrl(request, rules)]
  // The sender of a webhook may add an Authorization header of its own.
  if (inUrl !== undefined && isSigned(inUrl, rules)) return inUrl
  return bearerIn(header) ?? basicCredentials(header)?.password ?? inUrl ?? ''
}

function isSigned(token: string, rules: AccessRules): boolean {
  if (rules.jwt === undefined || !isJwt(token) || !token.startsWith(JWT_START)) return false
  return (rules.cluster.oauth === undefined || hasSharedSecret(token)) && !isSame(token, rules.token ?? '')
}

function grantOf(request: ServiceRequest, rules: AccessRules): GatewayGrant | null {
  const token = rules.jwt === undefined ? '' : tokenOf(request, rules)
  if (!isSigned(token, rules)) return null
  const grant = verifyGatewayToken(token, { secret: rules.jwt!.secret, nowMs: systemClock.wallMs() })
  if ('problem' in grant) throw new HttpError(401, `The token ${grant.problem}`, { code: INVALID_TOKEN })
  return grant
}

/**
 * A provider's token is never taken from the URL, because proxies log URLs, and the token has all permissions of its
 * user (RFC 9700).
 */
function loginOf(request: ServiceRequest, rules: AccessRules): Login {
  const { oauth, lacksPasswords } = rules.cluster
  const header = request.headers['authorization']
  const [token, credentials] = [bearerIn(header), basicCredentials(header)]
  if (oauth !== undefined && token !== undefined)
    return readBearerToken(token, { ...oauth, nowMs: systemClock.wallMs() })
  if (credentials !== null && lacksPasswords !== true) return credentials
  if (oauth !== undefined && (lacksPasswords === true || tokenInUrl(request, rules) !== undefined)) {
    const advice = 'Send an access token of your identity provider in the header "Authorization: Bearer TOKEN"'
    throw new HttpError(401, advice, { code: INVALID_TOKEN })
  }
  rejectWithoutPasswords(rules)
  // The console offers only the password, because a browser may misread a header with two challenges.
  const offersTokens = oauth !== undefined && rules.name !== 'console'
  throw new HttpError(401, 'Log in with your cluster username and password', { offersTokens })
}

function rejectWithoutPasswords({ name, cluster }: AccessRules): void {
  if (cluster.lacksPasswords !== true) return
  const advice = 'add SCRAM-SHA-512 to sasl.enabled.mechanisms'
  throw new HttpError(403, `The ${name} needs a SASL mechanism with passwords for this request: ${advice}`)
}

function loginOfHolders(rules: AccessRules): Credentials {
  const { name, jwt, cluster } = rules
  if (cluster.isInterBroker === true) {
    const advice = 'use another listener, or authenticate as a user of the cluster'
    throw new HttpError(
      403,
      `On the inter-broker listener, a signed token does not replace SASL credentials: ${advice}`,
    )
  }
  rejectWithoutPasswords(rules)
  const credentials = credentialsIn(jwt!.userInfo ?? '')
  if (credentials !== null) return credentials
  throw new HttpError(403, `With SASL, the holders of tokens need a user: set ${name}.jwt.user.info to USER:PASSWORD`)
}

function rejectAnonymous(
  request: ServiceRequest,
  { rules, isAllowedOrigin }: { rules: AccessRules; isAllowedOrigin: boolean },
): void {
  const { name, closedBy } = rules
  if (rules.jwt !== undefined) throw new HttpError(401, `The ${name} requires a signed token`, { code: INVALID_TOKEN })
  if (closedBy !== undefined) {
    const advice = `set ${name}.token, or open it to every client with ${name}.allow.anonymous=true`
    throw new HttpError(403, `The ${name} is closed because ${closedBy} is set: ${advice}`)
  }
  if (rules.anonymous !== 'clients') rejectRemote(request, name)
  const mayBeRebound = rules.isLoopback === true || (!isAllowedOrigin && isFromPage(request))
  if (rules.anonymous !== 'clients' || mayBeRebound) rejectForeignHost(request, rules)
}

function tokenInUrl({ url }: ServiceRequest, { isForWebApps }: AccessRules): string | undefined {
  if (isForWebApps !== true || !url.includes('?')) return undefined
  return URL.parse(url, 'http://service')?.searchParams.get('access_token') ?? undefined
}

function rejectCrossSite({ headers, method }: ServiceRequest, { name, isForWebApps, signInOrigin }: AccessRules): void {
  const advice = isForWebApps === true ? `: add the origin of the page to ${name}.allowed.origins` : ''
  const site = headers['sec-fetch-site']
  // A link from another site to a page is allowed: the browser navigates, and the other site cannot read the response.
  const isNavigation = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document'
  const isSafe = method === 'GET' || method === 'HEAD'
  if (site !== undefined && site !== 'same-origin' && site !== 'none' && !(isNavigation && isSafe)) {
    throw new HttpError(403, `Cross-site requests are not allowed${advice}`)
  }
  const origin = headers['origin']
  // A proxy may have replaced the Host header.
  if (site === undefined && origin !== undefined && origin !== signInOrigin && hostOf(origin) !== headers['host']) {
    throw new HttpError(403, `Cross-site requests from ${origin} are not allowed${advice}`)
  }
}

/**
 * Rejects undeclared media types. This also defends against CSRF, because browsers skip the preflight only for forms
 * and plain text.
 */
function rejectMediaType({ headers, body }: ServiceRequest, { bodies = ['application/json'] }: AccessRules): void {
  if ((body instanceof Uint8Array && body.length === 0) || bodies === 'any') return
  const type = (headers['content-type'] ?? '').split(/[;,]/, 1)[0]!.trim().toLowerCase()
  if (!bodies.includes(type)) throw new HttpError(415, `Send JSON, with the header content-type: ${bodies[0]}`)
}

function rejectRemote(request: ServiceRequest, service: string): void {
  if (!request.isLocal) {
    const advice = `set ${service}.token, enable SASL on the cluster, or open it at 127.0.0.1 on the broker's machine`
    throw new HttpError(403, `The ${service} requires authentication for remote access: ${advice}`)
  }
  rejectForwarded(request.headers, service)
  rejectHiddenProxy(request, service)
  rejectSilentProxy(request, service)
}

/**
 * Detects proxies that add no forwarding header. nginx speaks HTTP/1.0 by default. If a proxy passes the Host header
 * on, that has the address at which the caller has reached it.
 */
function rejectSilentProxy({ headers, isHttp10 }: ServiceRequest, service: string): void {
  const advice = `set ${service}.token to allow this`
  if (isHttp10 === true)
    throw new HttpError(403, `The request uses HTTP/1.0, as a proxy does: use HTTP/1.1, or ${advice}`)
  const host = hostIn(headers)
  if (IP_ADDRESS.test(host) && !THIS_MACHINE.test(host) && !EVERY_ADDRESS.includes(host))
    throw new HttpError(403, `The request came through a proxy for ${host}: use 127.0.0.1, or ${advice}`)
}

function hostIn(headers: ServiceRequest['headers']): string {
  return (headers['host'] ?? '').replace(/:\d+$/, '')
}

/**
 * Browsers send Origin with every method except GET and HEAD, even to the page's own origin. Other HTTP clients do not
 * send it.
 */
function isFromPage({ headers }: ServiceRequest): boolean {
  return headers['origin'] !== undefined || headers['sec-fetch-site'] === 'same-origin'
}

/**
 * Rejects callers without a client certificate if the listener requires one, so that a password alone does not grant
 * access.
 */
function rejectWithoutCertificate({ cluster: { lacksCertificate, bootstrap } }: AccessRules): void {
  if (lacksCertificate !== true) return
  const httpsUrl = `https://${bootstrap.split(',')[0]}`
  throw new HttpError(
    403,
    `The brokers require a client certificate: open ${httpsUrl} in a browser that has a client certificate installed`,
  )
}

/** Rejects requests with a forwarding header, because a local proxy makes remote callers appear local. */
function rejectForwarded(headers: ServiceRequest['headers'], service: string): void {
  if (PROXY_HEADERS.every((name) => headers[name] === undefined)) return
  const forwarded = (headers['forwarded'] ?? '').matchAll(/\bfor="?([^",;]+)/gi).map(([, caller]) => caller)
  const callers = [headers['x-forwarded-for'], headers['x-real-ip'], ...forwarded].join(',').split(',')
  const foreign = callers.map((caller) => caller.trim()).find((caller) => caller !== '' && !THIS_MACHINE.test(caller))
  if (foreign === undefined && headers['via'] === undefined) return
  if (foreign === undefined)
    throw new HttpError(403, `The request came through a proxy: set ${service}.token to allow this`)
  throw new HttpError(
    403,
    `The request was proxied for the remote address ${foreign}: set ${service}.token to allow this`,
  )
}

/**
 * Detects proxies that put the broker's address into the Host header and add no forwarding header. A browser reveals
 * such a proxy by reporting the origin of its page. Other clients behind the proxy send no origin, so this check is
 * only an early warning to the operator that a token is required behind a proxy.
 */
function rejectHiddenProxy({ headers, url }: ServiceRequest, service: string): void {
  const site = headers['sec-fetch-site']
  const page = headers['origin'] ?? headers['referer']
  const isFromOwnPage = site === 'same-origin' || (site === undefined && url.startsWith('/api/'))
  if (!isFromOwnPage || page === undefined || hostOf(page) === headers['host']) return
  throw new HttpError(403, `The request came through a proxy for ${hostOf(page)}: set ${service}.token to allow this`)
}

/** Guards against DNS rebinding, after which a page from another site has the same origin as the service. */
function rejectForeignHost({ headers }: ServiceRequest, { name, hosts = [] }: AccessRules): void {
  const host = hostIn(headers)
  if (LOCAL_NAME.test(host) || IP_ADDRESS.test(host) || hosts.includes(host.toLowerCase())) return
  const advice = `use an IP address or localhost, add the name to http.allowed.hosts, or set ${name}.token if it is behind a proxy`
  throw new HttpError(403, `The ${name} does not accept the host name ${host}: ${advice}`)
}

function hostOf(origin: string): string | null {
  return URL.canParse(origin) ? new URL(origin).host : null
}

function bearerIn(header: string | undefined): string | undefined {
  return /^Bearer +(\S+)$/i.exec(header ?? '')?.[1]
}

function basicCredentials(header: string | undefined): Credentials | null {
  const match = /^Basic +([A-Za-z0-9+/=]+)$/i.exec(header ?? '')
  return match && credentialsIn(Buffer.from(match[1]!, 'base64').toString())
}

function credentialsIn(text: string): Credentials | null {
  const at = text.indexOf(':')
  return at < 0 ? null : { user: text.slice(0, at), password: text.slice(at + 1) }
}

/**
 * Compares in constant time, so that timing does not reveal how much of the text matches. An empty text matches
 * nothing.
 */
function isSame(given: string, wanted: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return given !== '' && timingSafeEqual(digest(given), digest(wanted))
}
