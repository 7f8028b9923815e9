/** A network whose outgoing connections all use TLS with the same settings. */
import type { Network } from '../network.ts'
import type { ClientTls } from './tls-settings.ts'

export function securedNetwork(network: Network, tls: ClientTls): Network {
  return {
    listen: (options) => network.listen(options),
    connect: (options) => network.connect({ ...options, tls }),
  }
}
