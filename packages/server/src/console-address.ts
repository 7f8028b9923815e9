/** Logs the console's address for `ottla start`. */
import { bracketed, configFor, type HttpServices, type StartOptions } from '@ottla/broker/options'
import { type BrokerConfig, isLoopback, type Listener, localHostOf } from '@ottla/config'
import { openConsolePort } from './console-port.ts'
import type { ServingAddresses } from './host/broker-access.ts'
import { byPreference, hasSasl, hasTls, lacksPasswords, listenerForUsers } from './host/client-listeners.ts'

const CLOSED =
  'Browsers cannot log in to the web console: add SCRAM-SHA-512 to sasl.enabled.mechanisms, or use OAUTHBEARER with console.oidc.issuer'

/**
 * Logs the console's address. With several broker processes, only the first process calls this. Disposing of the result
 * closes the port.
 */
export async function announceConsole(
  options: StartOptions,
  { host, port, bootstrap }: ServingAddresses & { readonly host: HttpServices },
): Promise<Disposable> {
  const clientPort = port ?? Number(/:(\d+)(?:,|$)/.exec(bootstrap)![1])
  const local = await openConsolePort(options, { host, clientPort })
  const { config } = configFor(options)
  const url = consoleUrl(options, clientPort)
  const message = url === null ? localOnlyMessage(local?.url) : `The web console is at ${url}`
  const logger = options.ports?.logger
  if (config.text('console.url') === null && lacksPasswords(config, listenerForUsers(config)))
    logger?.info(CLOSED, { event: 'console.authentication-unsupported' })
  else logger?.info(message, { event: 'console.available' })
  return local ?? { [Symbol.dispose]() {} }
}

function localOnlyMessage(url: string | undefined): string {
  const where = url === undefined ? 'serves' : `is at ${url}, for`
  return `The web console ${where} local clients only: set console.token to allow remote access`
}

/**
 * Returns the console's URL for a browser. `firstPort` is the bound port of the first listener. Returns null if every
 * request to that URL would be rejected. Without SASL, a client certificate or a token, the console serves only local
 * callers at a loopback address, and the server certificate does not cover that address.
 */
export function consoleUrl(options: StartOptions, firstPort: number): string | null {
  const { config } = configFor(options)
  const given = config.text('console.url')
  if (given !== null) return given
  for (const listener of byPreference(config)) {
    const url = urlAt(listener, config, firstPort)
    if (url !== null) return url
  }
  return null
}

function urlAt(listener: Listener, config: BrokerConfig, firstPort: number): string | null {
  const port = listener === config.listeners[0] ? firstPort : listener.bindPort
  if (lacksPasswords(config, listener)) return null
  const host = localHostOf(listener, config.listeners)
  if (!authenticatesUsers(config, listener) && (hasTls(listener) || !isLoopback(host))) return null
  // A server certificate is issued for the advertised host name.
  if (hasTls(listener)) return `https://${bracketed(listener.advertisedHost)}:${listener.advertisedPort || port}`
  return `http://${bracketed(host)}:${port}`
}

function authenticatesUsers(config: BrokerConfig, listener: Listener): boolean {
  const namesPeople = hasTls(listener) && config.clientAuth(listener.name, { hasSasl: false }) !== 'none'
  return hasSasl(listener) || namesPeople || config.text('console.token') !== null
}
