/** Writes the settings with which a client connects as a SCRAM user, in the format of each client library. */
import { propertiesText } from '@ottla/base'
import { javaSettings, librdkafkaSettings } from '@ottla/insight/client-settings'

export type ClientKind = 'java' | 'ottla' | 'librdkafka' | 'kcat'

export interface Access {
  /** HOST:PORT of each broker. */
  readonly brokers: readonly string[]
  /** Null for a listener without TLS. `ca` is PEM, or null for the public CAs. kcat reads it from `caFile`. */
  readonly tls: { readonly ca: string | null; readonly caFile?: string } | null
  readonly mechanism: string
  readonly username: string
  readonly password: string
}

export function applicationSettings(kind: ClientKind, access: Access): string {
  const { brokers, tls, mechanism, username, password } = access
  const ca = tls?.ca ?? null
  const security = { tls: tls !== null, mechanism, ca }
  const bootstrap = { 'bootstrap.servers': brokers.join(',') }
  switch (kind) {
    case 'java':
      return propertiesText({ ...bootstrap, ...javaSettings(security, access) })
    case 'ottla':
      return jsonText({
        brokers: brokers.join(','),
        ...(tls !== null && { ssl: ca === null ? true : { ca } }),
        sasl: { mechanism, username, password },
      })
    case 'librdkafka':
      return jsonText({ ...bootstrap, ...librdkafkaSettings(security, access) })
    case 'kcat': {
      // kcat's format has no escapes, and so no value with several lines.
      const settings = { ...bootstrap, ...librdkafkaSettings({ ...security, ca: null }, access) }
      return Object.entries({ ...settings, ...(ca !== null && { 'ssl.ca.location': tls?.caFile }) })
        .map(([name, value]) => `${name}=${value}\n`)
        .join('')
    }
  }
}

function jsonText(value: object): string {
  return `${JSON.stringify(value, null, 2)}\n`
}
