/**
 * The credentials with which this broker authenticates to other brokers. As in Kafka, they are in the
 * `sasl.jaas.config` of the listener and mechanism, together with the options that the listener uses to authenticate
 * its clients.
 */
import { parseJaas } from '@ottla/base'
import { isScram, type ScramMechanism } from '@ottla/protocol/sasl'
import type { BrokerConfig } from './broker-config.ts'
import { type ListenerKerberos, listenerKerberos } from './kerberos-settings.ts'
import { items } from './values.ts'

export type BrokerCredentials = PasswordCredentials | ({ readonly mechanism: 'GSSAPI' } & ListenerKerberos)

interface PasswordCredentials {
  readonly mechanism: 'PLAIN' | ScramMechanism
  readonly username: string
  readonly password: string
}

const MECHANISM = 'sasl.mechanism.inter.broker.protocol'

/**
 * Returns the credentials for connecting to the listener with this name on another broker. If
 * `sasl.mechanism.inter.broker.protocol` is not set, GSSAPI is chosen as in Kafka, or else the first mechanism that has
 * a configured user name. This fallback is needed because a broker may have to reach another broker on a listener that
 * is not yet its own inter-broker listener.
 */
export function brokerCredentials(
  config: BrokerConfig,
  listener: string,
): BrokerCredentials | { readonly problem: string } {
  const enabled = items(config.listenerText(listener, 'sasl.enabled.mechanisms')!)
  const wanted = config.isSet(MECHANISM) ? config.text(MECHANISM)! : null
  if (wanted !== null && !enabled.includes(wanted)) {
    return { problem: `${MECHANISM}=${wanted} is not in sasl.enabled.mechanisms` }
  }
  const preferred = enabled.includes('GSSAPI') ? ['GSSAPI', ...enabled] : enabled
  const found = (wanted === null ? preferred : [wanted]).map((mechanism) =>
    credentialsFor(mechanism, { config, listener }),
  )
  return (
    found.find((credentials) => !('problem' in credentials)) ??
    found[0] ?? { problem: 'sasl.enabled.mechanisms is empty' }
  )
}

/**
 * Returns why brokers with this configuration could not authenticate to each other. Returns null if they can, or if no
 * authentication is needed.
 */
export function problemBetweenBrokers(config: BrokerConfig): string | null {
  const listener = config.interBrokerListenerName
  const chosen = config.listeners.find(({ name }) => name === listener)
  if (chosen?.securityProtocol.startsWith('SASL') !== true) return null
  const credentials = brokerCredentials(config, listener)
  return 'problem' in credentials
    ? `Cannot use listener ${listener} as the inter-broker listener: ${credentials.problem}`
    : null
}

/**
 * Reads the credentials from the JAAS configuration. Error messages never quote that setting, because it contains
 * passwords.
 */
function credentialsFor(
  mechanism: string,
  { config, listener }: { config: BrokerConfig; listener: string },
): BrokerCredentials | { readonly problem: string } {
  if (mechanism === 'GSSAPI') {
    const kerberos = listenerKerberos(config, listener)
    return 'problem' in kerberos ? kerberos : { mechanism, ...kerberos }
  }
  if (mechanism !== 'PLAIN' && !isScram(mechanism)) {
    return {
      problem: `brokers cannot authenticate with ${mechanism}: set ${MECHANISM} to PLAIN, SCRAM-SHA-512 or GSSAPI`,
    }
  }
  const setting = `${mechanism.toLowerCase()}.sasl.jaas.config`
  const entry = parseJaas(config.listenerText(listener, setting) ?? '')
  const module = mechanism === 'PLAIN' ? 'PlainLoginModule' : 'ScramLoginModule'
  const [username, password] = [entry?.options.get('username'), entry?.options.get('password')]
  if (entry?.module === module && username && password) return { mechanism, username, password }
  const name = `listener.name.${listener.toLowerCase()}.${setting}`
  return {
    problem: `${name} needs the inter-broker credentials, like ${module} required username="NAME" password="PASSWORD";`,
  }
}
