/**
 * Decides whether a request may be answered at all, before anything is done for it:
 *
 * - On a cluster with logins the caller gives one, and the brokers check it. Otherwise the caller gives the service's token. If
 *   there is none, only callers on this machine are answered.
 * - A caller whom the certificate that a listener has accepted names needs nothing else.
 * - Where the brokers want a certificate of each client, callers at another address than that of the clients get no answer.
 * - Without a login or a token, a proxy on this machine gets no answer for callers elsewhere, as far as it can be noticed.
 * - Without a login or a token, the name in the Host header must be an address or localhost. So a site whose name is pointed at
 *   this machine's address gets nothing.
 * - A request that another site's page has made is refused.
 *
 * What a logged-in user may do is decided by the brokers, as for every client.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { HttpError } from './http-error.ts'
import type { ClusterAddress, ServiceConfig, ServiceRequest } from './service-config.ts'

/** `localhost` and below it, or an IP address. Nobody can point another name at this machine in these. */
const LOCAL_NAME = /^$|^(?:.+\.)?localhost$|^\d+\.\d+\.\d+\.\d+$|^\[[0-9a-f:.]+\]$/i
const THIS_MACHINE = /^(?:(?:::ffff:)?127\.\d+\.\d+\.\d+|::1|\[::1\])(?::\d+)?$/i

export interface Login {
  readonly user: string
  readonly password: string
}

/** What decides who may use a service at one address. */
export interface AccessRules {
  /** Of the service. */
  readonly name: string
  /** Callers must give it, unless the cluster has SASL. Null: then only this machine is served. */
  readonly token: string | null
  readonly cluster: ClusterAddress
}

/** For callers at this listener for Kafka clients, or without one at another address. */
export function rulesAt(
  { name, settings, cluster, listeners }: ServiceConfig,
  listener: string | undefined,
): AccessRules {
  const own = listener === undefined ? undefined : listeners?.[listener]
  return { name, token: settings['token'] ?? null, cluster: own ?? cluster }
}

/** Returns the login to use towards the brokers; null on a cluster without logins. Throws HttpError. */
export function guard(request: ServiceRequest, rules: AccessRules): Login | null {
  const { name, token, cluster } = rules
  refuseOtherSites(request)
  if (request.caller != null && request.caller.principal !== null) return null
  refuseWithoutCertificate(rules)
  if (cluster.lacksPasswords === true) {
    const advice = 'add SCRAM-SHA-512 to sasl.enabled.mechanisms'
    throw new HttpError(403, `The ${name} supports none of the brokers' SASL mechanisms: ${advice}`)
  }
  const login = basicLogin(request.headers['authorization'])
  if (cluster.mechanisms.length > 0) {
    if (login === null) throw new HttpError(401, 'Log in as a user of the cluster')
    return login
  }
  if (token !== null) {
    const given = tokenOf(request.headers['authorization']) ?? login?.password
    if (given !== undefined && given !== '' && isSame(given, token)) return null
    throw new HttpError(401, `Log in with any user name, and the ${name} token as the password`)
  }
  if (!request.isLocal) {
    const advice = `set ${name}.token, enable SASL on the cluster, or open it at 127.0.0.1 on the broker's machine`
    throw new HttpError(403, `The ${name} requires authentication for remote access: ${advice}`)
  }
  refuseForwarded(request.headers, name)
  refuseHiddenProxy(request, name)
  refuseForeignHost(request.headers['host'] ?? '', name)
  return null
}

/** Whether the request is let in only if its token is right, and has one. */
export function isTokenGiven({ headers }: ServiceRequest, { token, cluster }: AccessRules): boolean {
  return token !== null && cluster.mechanisms.length === 0 && headers['authorization'] !== undefined
}

function refuseOtherSites({ headers, method, body }: ServiceRequest): void {
  const site = headers['sec-fetch-site']
  // A link from another site to a page is fine. Then the browser navigates, and the other site sees nothing of it.
  const isNavigation = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document'
  const isSafe = method === 'GET' || method === 'HEAD'
  if (site !== undefined && site !== 'same-origin' && site !== 'none' && !(isNavigation && isSafe)) {
    throw new HttpError(403, 'Cross-site requests are not allowed')
  }
  const origin = headers['origin']
  if (site === undefined && origin !== undefined && hostOf(origin) !== headers['host']) {
    throw new HttpError(403, `Cross-site requests from ${origin} are not allowed`)
  }
  // Browsers send other types from other sites without asking.
  if (!isSafe && body.length > 0 && !/^application\/json\b/i.test(headers['content-type'] ?? '')) {
    throw new HttpError(415, 'Send JSON, with the header content-type: application/json')
  }
}

/** A password alone must not lead to a listener that wants a certificate, too. */
function refuseWithoutCertificate({ cluster: { lacksCertificate, bootstrap } }: AccessRules): void {
  if (lacksCertificate !== true) return
  const place = `https://${bootstrap.split(',')[0]}`
  throw new HttpError(403, `The brokers require a client certificate: open ${place} in a browser that has one`)
}

/** A proxy on this machine makes each caller look as one on this machine. Many proxies say for whom they ask, or that they are one. */
function refuseForwarded(headers: ServiceRequest['headers'], service: string): void {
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
 * Other proxies put the address of the broker into the Host header, and say nothing. But a browser tells where it has the page from. Other
 * callers behind such a proxy do not, so this only shows the operator at the first look that the proxy needs the token.
 */
function refuseHiddenProxy({ headers, url }: ServiceRequest, service: string): void {
  const site = headers['sec-fetch-site']
  const page = headers['origin'] ?? headers['referer']
  const isFromOwnPage = site === 'same-origin' || (site === undefined && url.startsWith('/api/'))
  if (!isFromOwnPage || page === undefined || hostOf(page) === headers['host']) return
  throw new HttpError(403, `The request came through a proxy for ${hostOf(page)}: set ${service}.token to allow this`)
}

function refuseForeignHost(host: string, service: string): void {
  const name = host.replace(/:\d+$/, '')
  if (LOCAL_NAME.test(name)) return
  const advice = `open it by its address or as localhost; for a proxy set ${service}.token`
  throw new HttpError(403, `The ${service} does not accept the host name ${name}: ${advice}`)
}

function hostOf(origin: string): string | null {
  return URL.canParse(origin) ? new URL(origin).host : null
}

function basicLogin(header: string | undefined): Login | null {
  const match = /^Basic +([A-Za-z0-9+/=]+)$/i.exec(header ?? '')
  if (match === null) return null
  const text = Buffer.from(match[1]!, 'base64').toString()
  const at = text.indexOf(':')
  return at < 0 ? null : { user: text.slice(0, at), password: text.slice(at + 1) }
}

function tokenOf(header: string | undefined): string | null {
  return /^Bearer +(\S+)$/i.exec(header ?? '')?.[1] ?? null
}

/** The time does not tell how much of the text is right. */
function isSame(given: string, wanted: string): boolean {
  const digest = (text: string): Buffer => createHash('sha256').update(text).digest()
  return timingSafeEqual(digest(given), digest(wanted))
}
