/**
 * The Kerberos identity of a listener. As in Kafka, the broker uses it both to accept clients and to connect to other
 * brokers.
 */
import { KEYTAB_EXAMPLE, parseKrb5Login } from '@ottla/base'
import type { BrokerConfig } from './broker-config.ts'

export const KERBEROS_SERVICE = 'sasl.kerberos.service.name'

export interface ListenerKerberos {
  readonly principal: string
  readonly keytab: string
  /** The first component of the other brokers' principals. Default: that of `principal`. */
  readonly serviceName: string
}

export function listenerKerberos(
  config: BrokerConfig,
  listener: string,
): ListenerKerberos | { readonly problem: string } {
  const setting = `listener.name.${listener.toLowerCase()}.gssapi.sasl.jaas.config`
  const text = config.ownListenerText(listener, 'gssapi.sasl.jaas.config')
  if (text === null) {
    const others =
      'GSSAPI is the default of sasl.enabled.mechanisms, which may also be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER'
    return { problem: `${setting} is missing, and JAAS files are not read; for example: ${KEYTAB_EXAMPLE} ${others}` }
  }
  const login = parseKrb5Login(text, config.mechanismText({ listener, mechanism: 'GSSAPI' }, KERBEROS_SERVICE))
  if ('problem' in login) return { problem: `${setting} ${login.problem}` }
  const { principal, keytab, serviceName } = login
  if (principal === undefined || keytab === undefined)
    return { problem: `${setting} needs useKeyTab=true with keyTab="FILE": a broker cannot use a ticket cache` }
  return { principal, keytab, serviceName: serviceName ?? principal.replace(/[/@].*/, '') }
}
