/**
 * Detects at startup that the secret for signed tokens closes the schema registry, which an application would otherwise
 * notice only at its first record with a schema. The rule itself is in the service package's access-policy.ts.
 */
import { configFor, type StartOptions } from '@ottla/broker/options'
import { hasSasl, wantsCertificate } from './client-listeners.ts'

/** Returns the warning, or null if clients can use the registry or the operator has chosen who may. */
export function closedRegistryWarning(options: StartOptions): string | null {
  const { config } = configFor(options)
  const given = (name: string): string | null => (config.isSet(name) ? config.text(name) : null)
  if (given('gateway.jwt.secret') === null || given('registry.token') !== null) return null
  if (given('registry.allow.anonymous')?.toLowerCase() === 'true') return null
  if (config.listeners.every((listener) => hasSasl(listener) || wantsCertificate(config, listener))) return null
  const advice = 'to use schemas, set registry.token, or open it to every client with registry.allow.anonymous=true'
  return `The schema registry is closed on listeners without authentication, because gateway.jwt.secret is set: ${advice}`
}
