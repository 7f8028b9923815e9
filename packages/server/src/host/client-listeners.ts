/** Determines which listeners users connect to for HTTP services, and how they authenticate. */
import { parseJaas } from '@ottla/base'
import type { StartOptions } from '@ottla/broker/options'
import { type BrokerConfig, items, type Listener } from '@ottla/config'
import type { ClusterAddress, SaslMechanism, TokenAudiences } from '@ottla/service/host'

/** The listener name under which the TLS settings of the HTTP endpoint are configured. */
const HTTP = 'HTTP'
/**
 * The mechanisms that authenticate by user name and password, in order of preference. Mechanisms that do not transmit
 * the password come first. SCRAM-SHA-256 is first because `ottla user set` creates credentials for it, and trying
 * another mechanism first would log a failed authentication.
 */
const MECHANISMS: readonly SaslMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN']

/**
 * Returns the listeners for the console. The inter-broker listener is excluded if another listener exists, because
 * different principals authenticate on it, and a firewall may block it.
 */
function forClients(config: BrokerConfig): Listener[] {
  return config.listeners.filter(({ name }) => !config.isOnlyForBrokers(name))
}

/**
 * Returns the listener for browser users. With OpenID Connect, it is one that accepts tokens. A SASL listener is
 * preferred, ideally one with TLS. Listeners that do not require a client certificate are preferred next, because few
 * browsers have such a certificate.
 */
export function listenerForUsers(config: BrokerConfig): Listener {
  return byPreference(config)[0]!
}

export function byPreference(config: BrokerConfig): Listener[] {
  const hasSignIn = config.text('console.oidc.issuer') !== null
  const rank = (listener: Listener): number =>
    (hasSignIn && oauthOf(config, listener) === undefined ? 16 : 0) +
    (lacksPasswords(config, listener) ? 8 : 0) +
    (hasSasl(listener) ? 0 : 4) +
    (hasTls(listener) ? 0 : 2) +
    (wantsCertificate(config, listener) ? 1 : 0)
  return forClients(config).toSorted((a, b) => rank(a) - rank(b))
}

/** The listener's mechanisms that authenticate by user name and password. */
export function passwordMechanisms(config: BrokerConfig, listener: Listener): SaslMechanism[] {
  const enabled = enabledMechanisms(config, listener)
  return MECHANISMS.filter((one) => enabled.includes(one))
}

/** The names of the users who authenticate with PLAIN. */
export function plainUsers(config: BrokerConfig, { name }: Listener): string[] {
  const options =
    parseJaas(config.listenerText(name, 'plain.sasl.jaas.config') ?? '')?.options ?? new Map<string, string>()
  return [...options.keys()]
    .filter((option) => option.startsWith('user_'))
    .map((option) => option.slice('user_'.length))
}

/** Whether the listener requires SASL but has no password-based mechanism. */
export function lacksPasswords(config: BrokerConfig, listener: Listener): boolean {
  return (
    hasSasl(listener) && enabledMechanisms(config, listener).every((one) => one === 'OAUTHBEARER' || one === 'GSSAPI')
  )
}

/** Returns undefined unless the listener accepts the tokens of an identity provider. */
export function oauthOf(config: BrokerConfig, listener: Listener): ClusterAddress['oauth'] {
  if (!enabledMechanisms(config, listener).includes('OAUTHBEARER')) return undefined
  const of = { listener: listener.name, mechanism: 'OAUTHBEARER' }
  return { userClaim: config.mechanismText(of, 'sasl.oauthbearer.sub.claim.name')!.trim() }
}

/** The inter-broker listener counts too, because a leaked token would open it. */
export function tokenAudiences(config: BrokerConfig): TokenAudiences {
  const all: string[] = []
  for (const { name } of config.listeners.filter((listener) => oauthOf(config, listener) !== undefined)) {
    const text = (setting: string): string =>
      config.mechanismText({ listener: name, mechanism: 'OAUTHBEARER' }, `sasl.oauthbearer.${setting}`) ?? ''
    const expected = items(text('expected.audience'))
    if (expected.length === 0 && text('allow.unverified.audience').trim().toLowerCase() === 'true') return 'any'
    all.push(...expected)
  }
  return all
}

function enabledMechanisms(config: BrokerConfig, listener: Listener): string[] {
  return hasSasl(listener) ? items(config.listenerText(listener.name, 'sasl.enabled.mechanisms') ?? '') : []
}

/** Whether the listener requires a client certificate. */
export function wantsCertificate(config: BrokerConfig, listener: Listener): boolean {
  return hasTls(listener) && config.clientAuth(listener.name, { hasSasl: hasSasl(listener) }) === 'required'
}

/** Whether the HTTP endpoint requires client certificates and trusts the same CAs as the listener. */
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
