/**
 * Decides whether to admit a request, before any work is done for it:
 *
 * - On a cluster with SASL the caller presents credentials, which the brokers verify. Otherwise the caller presents the service's token. If
 *   no token is set, only local callers are admitted, unless the service's policy admits every client that can reach the listener.
 * - A caller identified by a certificate that a listener has accepted needs no further credentials.
 * - If the brokers require client certificates, callers that did not connect to a client listener are rejected.
 * - Without SASL or a token, requests that a local proxy forwards for remote callers are rejected, where such requests can be detected.
 * - Without SASL or a token, the Host header must be an IP address or localhost. This prevents DNS rebinding. A service that admits all
 *   clients applies this rule only to requests from web pages.
 * - Cross-site requests are rejected, unless the operator has allowed their origin.
 * - A body must have a media type that the service has declared.
 *
 * The brokers authorize an authenticated user, as they do for every client.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { HttpError } from './http-error.ts'
import type { AccessPolicy, ClusterAddress, ServiceConfig, ServiceRequest } from './service-config.ts'
import { originsIn } from './web-apps.ts'

/** `localhost` and its subdomains, or an IP address. An attacker cannot rebind these to this machine. */
const LOCAL_NAME = /^$|^(?:.+\.)?localhost$|^\d+\.\d+\.\d+\.\d+$|^\[[0-9a-f:.]+\]$/i
const THIS_MACHINE = /^(?:(?:::ffff:)?127\.\d+\.\d+\.\d+|::1|\[::1\])(?::\d+)?$/i
const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via']

export interface Credentials {
  readonly user: string
  readonly password: string
}

/** The rules that decide who may use a service at one address. */
export interface AccessRules extends AccessPolicy {
  /** The name of the service. */
  readonly name: string
  /** The token that callers must present, unless the cluster has SASL. If it is null, the `anonymous` policy applies. */
  readonly token: string | null
  /** The origins that are allowed to make cross-origin requests to the service. */
  readonly origins?: readonly string[]
  readonly cluster: ClusterAddress
}

/** Returns the rules for callers on the given Kafka client listener or, if no listener is given, for callers on any other address. */
export function rulesAt(
  { name, settings, access, cluster, listeners }: ServiceConfig,
  listener: string | undefined,
): AccessRules {
  const own = listener === undefined ? undefined : listeners?.[listener]
  // Treat the `--http` address separately, because it may be reachable from networks that cannot reach any client listener.
  const isForClients = own !== undefined || listeners === undefined
  const isOpened = settings['allow.anonymous']?.toLowerCase() === 'true'
  const anonymous = (access?.anonymous === 'clients' || isOpened) && isForClients ? 'clients' : 'local'
  const origins = originsIn(settings['allowed.origins'])
  return { ...access, anonymous, origins, name, token: settings['token'] ?? null, cluster: own ?? cluster }
}

/**
 * Checks the request against the access rules, and throws HttpError if it is denied. Returns the caller's SASL credentials, or null on a
 * cluster without SASL.
 */
export function guard(request: ServiceRequest, rules: AccessRules): Credentials | null {
  const { name, token, cluster } = rules
  const isAllowedOrigin = rules.origins?.includes(request.headers['origin'] ?? '') === true
  if (!isAllowedOrigin) rejectCrossSite(request, rules)
  rejectMediaType(request, rules)
  if (request.caller != null && request.caller.principal !== null) return null
  rejectWithoutCertificate(rules)
  if (cluster.lacksPasswords === true) {
    const advice = 'add SCRAM-SHA-512 to sasl.enabled.mechanisms'
    throw new HttpError(403, `The ${name} supports none of the brokers' SASL mechanisms: ${advice}`)
  }
  const credentials = basicCredentials(request.headers['authorization'])
  if (cluster.mechanisms.length > 0) {
    if (credentials === null) throw new HttpError(401, 'Log in with your cluster username and password')
    return credentials
  }
  if (token !== null) {
    const given = tokenOf(request.headers['authorization']) ?? credentials?.password ?? tokenInUrl(request, rules)
    if (given !== undefined && given !== '' && isSame(given, token)) return null
    throw new HttpError(401, `Log in with any user name, and the ${name} token as the password`)
  }
  if (rules.anonymous !== 'clients') rejectRemote(request, name)
  else if (!isAllowedOrigin) rejectReboundPage(request, name)
  return null
}

/** Whether the request uses token authentication. */
export function isTokenGiven(request: ServiceRequest, rules: AccessRules): boolean {
  if (rules.token === null || rules.cluster.mechanisms.length > 0) return false
  return (request.headers['authorization'] ?? tokenInUrl(request, rules)) !== undefined
}

function tokenInUrl({ url }: ServiceRequest, { isForWebApps }: AccessRules): string | undefined {
  if (isForWebApps !== true) return undefined
  return URL.parse(url, 'http://service')?.searchParams.get('access_token') ?? undefined
}

function rejectCrossSite({ headers, method }: ServiceRequest, { name, isForWebApps }: AccessRules): void {
  const advice = isForWebApps === true ? `: add the origin of the page to ${name}.allowed.origins` : ''
  const site = headers['sec-fetch-site']
  // A link from another site to a page is allowed: the browser navigates, and the other site cannot read the response.
  const isNavigation = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document'
  const isSafe = method === 'GET' || method === 'HEAD'
  if (site !== undefined && site !== 'same-origin' && site !== 'none' && !(isNavigation && isSafe)) {
    throw new HttpError(403, `Cross-site requests are not allowed${advice}`)
  }
  const origin = headers['origin']
  if (site === undefined && origin !== undefined && hostOf(origin) !== headers['host']) {
    throw new HttpError(403, `Cross-site requests from ${origin} are not allowed${advice}`)
  }
}

/** Rejects undeclared media types. This also defends against CSRF, because browsers skip the preflight only for forms and plain text. */
function rejectMediaType({ headers, body }: ServiceRequest, { bodies = ['application/json'] }: AccessRules): void {
  if (body.length === 0 || bodies === 'any') return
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
  rejectForeignHost(request.headers['host'] ?? '', service)
}

/**
 * Guards against DNS rebinding, after which a page from another site has the same origin as the service. Browsers send Origin with every
 * method except GET and HEAD, even to the page's own origin, and a page cannot remove that header. Other HTTP clients do not send it.
 */
function rejectReboundPage({ headers }: ServiceRequest, service: string): void {
  const isFromPage = headers['origin'] !== undefined || headers['sec-fetch-site'] === 'same-origin'
  if (isFromPage) rejectForeignHost(headers['host'] ?? '', service)
}

/** Rejects callers without a client certificate if the listener requires one, so that a password alone does not grant access. */
function rejectWithoutCertificate({ cluster: { lacksCertificate, bootstrap } }: AccessRules): void {
  if (lacksCertificate !== true) return
  const place = `https://${bootstrap.split(',')[0]}`
  throw new HttpError(
    403,
    `The brokers require a client certificate: open ${place} in a browser that has a client certificate installed`,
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
 * Detects proxies that put the broker's address into the Host header and add no forwarding header. A browser reveals such a proxy by
 * reporting the origin of its page. Other clients behind the proxy send no origin, so this check is only an early warning to the operator
 * that a token is required behind a proxy.
 */
function rejectHiddenProxy({ headers, url }: ServiceRequest, service: string): void {
  const site = headers['sec-fetch-site']
  const page = headers['origin'] ?? headers['referer']
  const isFromOwnPage = site === 'same-origin' || (site === undefined && url.startsWith('/api/'))
  if (!isFromOwnPage || page === undefined || hostOf(page) === headers['host']) return
  throw new HttpError(403, `The request came through a proxy for ${hostOf(page)}: set ${service}.token to allow this`)
}

function rejectForeignHost(host: string, service: string): void {
  const name = host.replace(/:\d+$/, '')
  if (LOCAL_NAME.test(name)) return
  const advice = `use an IP address or localhost, or set ${service}.token if it is behind a proxy`
  throw new HttpError(403, `The ${service} does not accept the host name ${name}: ${advice}`)
}

function hostOf(origin: string): string | null {
  return URL.canParse(origin) ? new URL(origin).host : null
}

function basicCredentials(header: string | undefined): Credentials | null {
  const match = /^Basic +([A-Za-z0-9+/=]+)$/i.exec(header ?? '')
  if (match === null) return null
  const text = Buffer.from(match[1]!, 'base64').toString()
  const at = text.indexOf(':')
  return at < 0 ? null : { user: text.slice(0, at), password: text.slice(at + 1) }
}

function tokenOf(header: string | undefined): string | null {
  return /^Bearer +(\S+)$/i.exec(header ?? '')?.[1] ?? null
}

/** Compares in constant time, so that timing does not reveal how much of the text matches. */
function isSame(given: string, wanted: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(digest(given), digest(wanted))
}
