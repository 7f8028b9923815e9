/**
 * The user and password with which this broker logs in to other brokers. As in Kafka they are in the `sasl.jaas.config` of the
 * listener and the mechanism, beside what the listener needs to check its clients.
 */
import { parseJaas } from '@ottla/base'
import { isScram, type ScramMechanism } from '@ottla/protocol/sasl'
import type { BrokerConfig } from './broker-config.ts'
import { items } from './values.ts'

export interface BrokerLogin {
  readonly mechanism: 'PLAIN' | ScramMechanism
  readonly username: string
  readonly password: string
}

const MECHANISM = 'sasl.mechanism.inter.broker.protocol'

/**
 * For a listener with this name of another broker. Without `sasl.mechanism.inter.broker.protocol` the first mechanism counts for
 * which there is a user: brokers that do not use the listener among themselves yet may have to reach one that does.
 */
export function brokerLogin(config: BrokerConfig, listener: string): BrokerLogin | { readonly problem: string } {
  const enabled = items(config.listenerText(listener, 'sasl.enabled.mechanisms')!)
  const wanted = config.isSet(MECHANISM) ? config.text(MECHANISM)! : null
  if (wanted !== null && !enabled.includes(wanted)) {
    return { problem: `${MECHANISM}=${wanted} is not in sasl.enabled.mechanisms` }
  }
  const found = (wanted === null ? enabled : [wanted]).map((mechanism) => loginWith(mechanism, { config, listener }))
  return found.find((login) => !('problem' in login)) ?? found[0] ?? { problem: 'sasl.enabled.mechanisms names none' }
}

/** Why brokers with this configuration could not log in to each other, as a sentence. Null if they can, or need not. */
export function problemBetweenBrokers(config: BrokerConfig): string | null {
  const listener = config.interBrokerListenerName
  const chosen = config.listeners.find(({ name }) => name === listener)
  if (chosen?.securityProtocol.startsWith('SASL') !== true) return null
  const login = brokerLogin(config, listener)
  return 'problem' in login ? `Cannot use listener ${listener} between brokers: ${login.problem}` : null
}

/** No message shows a part of the setting. */
function loginWith(
  mechanism: string,
  { config, listener }: { config: BrokerConfig; listener: string },
): BrokerLogin | { readonly problem: string } {
  if (mechanism !== 'PLAIN' && !isScram(mechanism)) {
    return { problem: `brokers cannot log in with ${mechanism}: set ${MECHANISM} to PLAIN or SCRAM-SHA-512` }
  }
  const setting = `${mechanism.toLowerCase()}.sasl.jaas.config`
  const entry = parseJaas(config.listenerText(listener, setting) ?? '')
  const module = mechanism === 'PLAIN' ? 'PlainLoginModule' : 'ScramLoginModule'
  const [username, password] = [entry?.options.get('username'), entry?.options.get('password')]
  if (entry?.module === module && username && password) return { mechanism, username, password }
  const name = `listener.name.${listener.toLowerCase()}.${setting}`
  return {
    problem: `${name} needs the user of the brokers, like ${module} required username="NAME" password="PASSWORD";`,
  }
}
