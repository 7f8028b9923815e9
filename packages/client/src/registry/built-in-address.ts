/** Derives the address of Ottla's built-in registry from the connection settings of a Kafka client. */
import type { ClientTls } from '@ottla/base/tls'
import type { SaslOptions, SaslTokenOptions } from '../sasl.ts'
import type { RegistryAddress } from './registry-connection.ts'

export interface BrokerAccess {
  readonly brokers: readonly { readonly host: string; readonly port: number }[]
  readonly tls?: ClientTls | undefined
  readonly sasl?: SaslOptions | SaslTokenOptions | undefined
}

const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|::1)$/
const WITHHELD =
  'A SCRAM password is sent to the registry only over TLS or to the local machine: enable TLS, or configure separate registry credentials'

/**
 * Returns the address of the built-in registry. Each broker serves it at `/registry` on its listeners, with the same
 * TLS settings and users.
 */
export function builtInAddress({ brokers, tls, sasl }: BrokerAccess): RegistryAddress {
  const addressOf = (some: BrokerAccess['brokers']): RegistryAddress => {
    const scheme = tls === undefined ? 'http' : 'https'
    const urls = some.map(({ host, port }) => `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}/registry`)
    return { urls: [...new Set(urls)], login: null, ...(tls && { tls }) }
  }
  if (sasl === undefined) return addressOf(brokers)
  if ('token' in sasl) return { ...addressOf(brokers), token: sasl.token }
  // SCRAM never sends the password, so the password must not be sent over unencrypted HTTP either.
  const isSafe = tls !== undefined || sasl.mechanism.toUpperCase() === 'PLAIN'
  const safe = isSafe ? brokers : brokers.filter(({ host }) => LOOPBACK.test(host))
  if (safe.length === 0) return { ...addressOf(brokers), loginAdvice: WITHHELD }
  return { ...addressOf(safe), login: `${sasl.username}:${sasl.password}` }
}
