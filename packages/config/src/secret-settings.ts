/** Which settings hold a secret, also those of a single listener. */
import { BROKER_KEYS } from './tables.ts'

const OF_LISTENER = /^listener\.name\.[^.]+\.((plain|oauthbearer|scram-sha-\d+)\.)?/
/** Kafka hides certificates like passwords, but everybody may know them. */
const PUBLIC: readonly string[] = ['ssl.keystore.certificate.chain', 'ssl.truststore.certificates']
const PASSWORD_IN_URL = /\/\/[^/@]*:[^/@]+@/

/** An address may have a user and a password before its host. */
export function hasPassword(value: string | null): boolean {
  return value !== null && PASSWORD_IN_URL.test(value)
}

export function isSecret(name: string, value: string): boolean {
  if (hasPassword(value)) return true
  if (name === 'metadata.store') return false
  const key = BROKER_KEYS.get(name.replace(OF_LISTENER, ''))
  // The broker has no definition of the settings of services.
  if (key === undefined) return /\.(token|password)$/.test(name)
  return key.sensitive === true && !PUBLIC.includes(key.name)
}
