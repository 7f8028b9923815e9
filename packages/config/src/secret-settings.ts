/** Determines which settings hold a secret, including listener-prefixed ones. */
import { BROKER_KEYS } from './tables.ts'

const OF_LISTENER = /^listener\.name\.[^.]+\.((plain|oauthbearer|scram-sha-\d+)\.)?/
/** Certificate settings, which Kafka treats as passwords although their values are not secret. */
const PUBLIC: readonly string[] = ['ssl.keystore.certificate.chain', 'ssl.truststore.certificates']
const PASSWORD_IN_URL = /\/\/[^/@]*:[^/@]+@/

/** Whether the value is a URL with a user and password before its host. */
export function hasPassword(value: string | null): boolean {
  return value !== null && PASSWORD_IN_URL.test(value)
}

export function isSecret(name: string, value: string): boolean {
  if (hasPassword(value)) return true
  if (name === 'metadata.store') return /[?&]password=/.test(value)
  const key = BROKER_KEYS.get(name.replace(OF_LISTENER, ''))
  // Service settings have no definition in the broker's configuration tables, so they are classified by their name
  // suffix.
  if (key === undefined) return /\.(token|password)$/.test(name)
  return key.sensitive === true && !PUBLIC.includes(key.name)
}
