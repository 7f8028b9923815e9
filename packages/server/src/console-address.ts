/** Logs the console's address for `ottla start`. Without `--http`, also opens a loopback-only port for the console. */
import { type Connection, NetworkError, NodeNetwork } from '@ottla/base/network'
import { BrowserConnections, bracketed, configFor, type HttpServices, type StartOptions } from '@ottla/broker/options'
import { type BrokerConfig, isEveryAddress, isLoopback, type Listener } from '@ottla/config'
import type { ServingAddresses } from './host/broker-access.ts'
import { byPreference, hasSasl, hasTls, lacksPasswords, listenerForUsers } from './host/client-listeners.ts'

const LOOPBACK = '127.0.0.1'
/** The offset of the legacy console port from the client port (8092 for 9092), kept for backward compatibility. */
const BELOW_CLIENT_PORT = 1_000
const LOWEST_PORT = 1_024

const CLOSED =
  'The web console cannot authenticate users with OAUTHBEARER: add SCRAM-SHA-512 to sasl.enabled.mechanisms'

/**
 * Logs the console's address. With several broker processes, only the first process calls this. Disposing of the result closes the port.
 */
export async function announceConsole(
  options: StartOptions,
  { host, port, bootstrap }: ServingAddresses & { readonly host: HttpServices },
): Promise<Disposable> {
  const clientPort = port ?? Number(/:(\d+)(?:,|$)/.exec(bootstrap)![1])
  const localPort = clientPort - BELOW_CLIENT_PORT
  const isWanted = options.http === undefined && options.port !== 0 && localPort >= LOWEST_PORT
  const local = isWanted ? await listenLocally(host, localPort) : null
  const { config } = configFor(options)
  const url = consoleUrl(options, clientPort)
  const place = url === null ? localOnlyMessage(local === null ? null : localPort) : `The web console is at ${url}`
  const logger = options.ports?.logger
  if (lacksPasswords(config, listenerForUsers(config)))
    logger?.info(CLOSED, { event: 'console.authentication-unsupported' })
  else logger?.info(place, { event: 'console.available' })
  return local ?? { [Symbol.dispose]() {} }
}

/** Opens the loopback port for the console. Returns null if the port is in use, in which case only the client port serves the console. */
async function listenLocally(host: HttpServices, port: number): Promise<Disposable | null> {
  const browsers = new BrowserConnections((request) => host.respond(request))
  const accept = (socket: Connection): void => browsers.take({ socket, begin: null, principal: null })
  try {
    const listening = await new NodeNetwork().listen({ host: LOOPBACK, port, accept })
    return {
      [Symbol.dispose]() {
        listening.stop()
        browsers[Symbol.dispose]()
      },
    }
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error
    return null
  }
}

function localOnlyMessage(port: number | null): string {
  const place = port === null ? 'serves' : `is at http://${LOOPBACK}:${port}, for`
  return `The web console ${place} local clients only: set console.token to allow remote access`
}

/**
 * Returns the console's URL for a browser. `firstPort` is the bound port of the first listener. Returns null if every request to that URL
 * would be rejected. Without SASL, a client certificate or a token, the console serves only local callers at a loopback address, and the
 * server certificate does not cover that address.
 */
export function consoleUrl(options: StartOptions, firstPort: number): string | null {
  const { config } = configFor(options)
  for (const listener of byPreference(config)) {
    const url = urlAt(listener, config, firstPort)
    if (url !== null) return url
  }
  return null
}

function urlAt(listener: Listener, config: BrokerConfig, firstPort: number): string | null {
  const port = listener === config.listeners[0] ? firstPort : listener.bindPort
  if (lacksPasswords(config, listener)) return null
  const { bindHost } = listener
  const host = isEveryAddress(bindHost) ? '127.0.0.1' : bindHost
  if (!authenticatesUsers(config, listener) && (hasTls(listener) || !isLoopback(host))) return null
  // A server certificate is issued for the advertised host name.
  if (hasTls(listener)) return `https://${bracketed(listener.advertisedHost)}:${listener.advertisedPort || port}`
  return `http://${bracketed(host)}:${port}`
}

function authenticatesUsers(config: BrokerConfig, listener: Listener): boolean {
  const namesPeople = hasTls(listener) && config.clientAuth(listener.name, { hasSasl: false }) !== 'none'
  return hasSasl(listener) || namesPeople || config.text('console.token') !== null
}
