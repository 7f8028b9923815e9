/** At which listeners people use services, and how they authenticate there. */
import { parseJaas } from '@ottla/base'
import type { StartOptions } from '@ottla/broker/options'
import { type BrokerConfig, items, type Listener } from '@ottla/config'
import type { SaslMechanism } from '@ottla/service/host'

/** The HTTP endpoint has settings for TLS as if it were a listener with this name. */
const HTTP = 'HTTP'
/**
 * With which people can log in by a name and a password. Those that keep passwords secret come first, and before all that for which
 * `ottla user set` makes users: the log would have a refused login for each other attempt.
 */
const MECHANISMS: readonly SaslMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN']

/**
 * The listener between brokers is not for people if there is another one: other users log in there, and a firewall may keep people away
 * from it.
 */
export function forClients(config: BrokerConfig): Listener[] {
  return config.listeners.filter(({ name }) => !config.isOnlyForBrokers(name))
}

/**
 * Where there are logins, people use them in the browser too, with TLS if there is a choice. Behind it a certificate may be missing: few
 * browsers have one.
 */
export function listenerForUsers(config: BrokerConfig): Listener {
  return byPreference(config)[0]!
}

export function byPreference(config: BrokerConfig): Listener[] {
  const rank = (listener: Listener): number =>
    (lacksPasswords(config, listener) ? 8 : 0) +
    (hasSasl(listener) ? 0 : 4) +
    (hasTls(listener) ? 0 : 2) +
    (wantsCertificate(config, listener) ? 1 : 0)
  return forClients(config).toSorted((a, b) => rank(a) - rank(b))
}

/** The mechanisms of the listener with which people can log in. */
export function passwordMechanisms(config: BrokerConfig, listener: Listener): SaslMechanism[] {
  const enabled = enabledMechanisms(config, listener)
  return MECHANISMS.filter((one) => enabled.includes(one))
}

/** The names of those who log in with PLAIN. */
export function plainUsers(config: BrokerConfig, { name }: Listener): string[] {
  const options =
    parseJaas(config.listenerText(name, 'plain.sasl.jaas.config') ?? '')?.options ?? new Map<string, string>()
  return [...options.keys()]
    .filter((option) => option.startsWith('user_'))
    .map((option) => option.slice('user_'.length))
}

/** Whether the listener has logins, and none for people. */
export function lacksPasswords(config: BrokerConfig, listener: Listener): boolean {
  return hasSasl(listener) && enabledMechanisms(config, listener).every((one) => one === 'OAUTHBEARER')
}

function enabledMechanisms(config: BrokerConfig, listener: Listener): string[] {
  return hasSasl(listener) ? items(config.listenerText(listener.name, 'sasl.enabled.mechanisms') ?? '') : []
}

/** Whether each client of the listener must have a certificate. */
export function wantsCertificate(config: BrokerConfig, listener: Listener): boolean {
  return hasTls(listener) && config.clientAuth(listener.name, { hasSasl: hasSasl(listener) }) === 'required'
}

/** Whether the HTTP endpoint wants a certificate of each caller, by the same authorities as the listener. */
export function hasCertifiedCallers({ http }: StartOptions, config: BrokerConfig, listener: Listener): boolean {
  if (http?.tls !== true || config.clientAuth(HTTP, { hasSasl: true }) !== 'required') return false
  return ['type', 'location', 'certificates'].every((part) => {
    const name = `ssl.truststore.${part}`
    return config.listenerText(HTTP, name) === config.listenerText(listener.name, name)
  })
}

export function hasSasl({ securityProtocol }: Listener): boolean {
  return securityProtocol.startsWith('SASL_')
}

export function hasTls({ securityProtocol }: Listener): boolean {
  return securityProtocol.endsWith('SSL')
}
