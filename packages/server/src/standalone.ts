/**
 * Runs one service without a broker, against any Kafka cluster: `ottla serve`. It has the same thread, guard and limits
 * as in `ottla start`, and is served at the root of its own port, alongside /live, /ready and /metrics.
 */

import { nearest } from '@ottla/base'
import { type HttpRequest, type HttpResponse, HttpServer } from '@ottla/base/http'
import type { Logger } from '@ottla/base/logging'
import { memoryBytesMax } from '@ottla/base/process'
import { nodeBackgroundThreads as threads } from '@ottla/base/threads'
import { systemTimers as timers } from '@ottla/base/time'
import type { SaslOptions, SaslTokenOptions } from '@ottla/client'
import { SECRET_LENGTH_MIN } from '@ottla/client/gateway-token'
import { isLoopback, items, signInProblems } from '@ottla/config'
import {
  type ClusterAddress,
  type OwnIdentity,
  originsIn,
  type PortPolicy,
  respondToWebApp,
  serviceRequestOf,
} from '@ottla/service/host'
import { ServiceThread } from './host/service-thread.ts'
import { SERVICES, type ServiceEntry, settingNames, settingsOf, TOKEN_SETTINGS } from './services.ts'

const ALLOWED_HOSTS = 'http.allowed.hosts'
const USER_CLAIM = 'sasl.oauthbearer.sub.claim.name'
const AUDIENCE = 'sasl.oauthbearer.expected.audience'

export interface StandaloneOptions {
  readonly host: string
  /** The port to listen on. 0 selects a free port. */
  readonly port: number
  readonly cluster: ClusterAddress
  /** The credentials of the service's own client. */
  readonly sasl?: SaslOptions | SaslTokenOptions | undefined
  /** The service's settings. The names include their prefix, as for `ottla start`. */
  readonly settings: Readonly<Record<string, string>>
  readonly logger: Logger
}

/** Thrown if the service is unknown, or cannot start with its settings. */
export class ServiceError extends Error {
  override readonly name = 'ServiceError'
}

/**
 * Resolves when the service is loaded and listening. Rejects with ServiceError or NetworkError, leaving nothing
 * running.
 */
export async function serveStandalone(
  name: string,
  { host, port, cluster: given, sasl, settings, logger }: StandaloneOptions,
): Promise<AsyncDisposable & { readonly port: number }> {
  const entry = entryNamed(name)
  checkSettings(entry, settings)
  const own = settingsOf(entry, (setting) => settings[setting] ?? null)
  // A cluster without OAUTHBEARER rejects the tokens itself.
  const hasSasl = given.mechanisms.length > 0 || given.lacksPasswords === true
  const [problem] = signInProblems((name) => settings[name] ?? null, { acceptsTokens: hasSasl })
  if (problem !== undefined) throw new ServiceError(problem)
  const cluster = { ...given, oauth: hasSasl ? { userClaim: settings[USER_CLAIM]?.trim() || 'sub' } : undefined }
  const { credentials, ownToken } = withoutFunction(sasl)
  const config = {
    name,
    cluster,
    access: entry.access,
    policy: policyOf(host, settings),
    settings: own,
    own: { cluster, sasl: credentials },
  }
  await using stack = new AsyncDisposableStack()
  const thread = stack.use(
    new ServiceThread({ config, threads, timers, logger, ownToken, memoryBytesMax: memoryBytesMax() }),
  )
  await thread.load().catch((cause: Error) => {
    throw new ServiceError(`Cannot start the ${name}: ${cause.message}`, { cause })
  })
  const server = stack.use(
    await HttpServer.listen({ host, port, respond: (request) => handleRequest(thread, request) }),
  )
  // Stop the thread before the HTTP server, so that its last responses can still be sent.
  stack.use(thread)
  const running = stack.move()
  return { port: server.port, [Symbol.asyncDispose]: () => running.disposeAsync() }
}

/** Separates the token function, which cannot be copied to the service's thread. */
function withoutFunction(sasl: StandaloneOptions['sasl']): {
  credentials: OwnIdentity['sasl']
  ownToken?: SaslTokenOptions['token']
} {
  if (sasl === undefined || !('token' in sasl)) return { credentials: sasl }
  const { token, ...credentials } = sasl
  return { credentials, ownToken: token }
}

function entryNamed(name: string): ServiceEntry {
  const entry = SERVICES.find((one) => one.name === name)
  if (entry !== undefined) return entry
  throw new ServiceError(`Unknown service "${name}": expected one of ${SERVICES.map((one) => one.name).join(', ')}`)
}

function policyOf(host: string, settings: StandaloneOptions['settings']): PortPolicy {
  const tokenSetting = TOKEN_SETTINGS.find((name) => name in settings)
  const tokenAudiences = items(settings[AUDIENCE] ?? '')
  return {
    ...(tokenAudiences.length > 0 && { tokenAudiences }),
    ...(tokenSetting !== undefined && { tokenSetting }),
    loopback: isLoopback(host) ? [''] : [],
    allowedHosts: items(settings[ALLOWED_HOSTS] ?? '').map((name) => name.toLowerCase().replace(/:\d+$/, '')),
  }
}

function checkSettings(entry: ServiceEntry, settings: StandaloneOptions['settings']): void {
  const known = [...settingNames(entry), ALLOWED_HOSTS, USER_CLAIM, AUDIENCE]
  const unknown = Object.keys(settings).find((name) => !known.includes(name))
  if (unknown !== undefined) {
    const meant = nearest(unknown, known)
    const advice = meant === null ? `valid settings are ${known.join(', ')}` : `did you mean "${meant}"?`
    throw new ServiceError(`The ${entry.name} has no setting "${unknown}": ${advice}`)
  }
  const token = `${entry.name}.token`
  if (settings[token] === '') throw new ServiceError(`Invalid ${token}: must not be empty`)
  const secret = `${entry.name}.jwt.secret`
  if ((settings[secret]?.trim().length ?? SECRET_LENGTH_MIN) < SECRET_LENGTH_MIN)
    throw new ServiceError(`Invalid ${secret}: expected at least ${SECRET_LENGTH_MIN} characters`)
}

async function handleRequest(thread: ServiceThread, request: HttpRequest): Promise<HttpResponse> {
  const { access, settings } = thread.config
  const path = request.url.split('?', 1)[0]!
  if (path === '/metrics')
    return { status: 200, contentType: 'text/plain; version=0.0.4', body: await thread.metrics() }
  if (path === '/live' || path === '/ready')
    return { status: 200, contentType: 'text/plain', body: `${path.slice(1)}\n` }
  const respond = (): Promise<HttpResponse> => thread.respond(serviceRequestOf(request), request.gone)
  if (access?.isForWebApps !== true) return await respond()
  return await respondToWebApp(request, { origins: originsIn(settings['allowed.origins']), respond })
}
