/** Serves the console also on a loopback port of its own, which a local browser reaches without TLS or a user. */
import { type Connection, NetworkError, NodeNetwork } from '@ottla/base/network'
import { BrowserConnections, type HttpServices, type StartOptions } from '@ottla/broker/options'

const LOOPBACK = '127.0.0.1'
/** The offset of the console port from the client port: 8092 for 9092. */
const BELOW_CLIENT_PORT = 1_000
const LOWEST_PORT = 1_024

export interface ConsolePort extends Disposable {
  readonly url: string
}

/** Returns null with `--http`, with a random or low client port, and if the port is in use. */
export async function openConsolePort(
  options: StartOptions,
  { host, clientPort }: { readonly host: HttpServices; readonly clientPort: number },
): Promise<ConsolePort | null> {
  const port = clientPort - BELOW_CLIENT_PORT
  if (options.http !== undefined || options.port === 0 || port < LOWEST_PORT) return null
  const browsers = new BrowserConnections((request) => host.respond(request))
  const accept = (socket: Connection): void => browsers.take({ socket, begin: null, principal: null })
  try {
    const listening = await new NodeNetwork().listen({ host: LOOPBACK, port, accept })
    return {
      url: `http://${LOOPBACK}:${port}`,
      [Symbol.dispose]() {
        void listening.stop()
        browsers[Symbol.dispose]()
      },
    }
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error
    return null
  }
}
