/** Reads the options of Java's Krb5LoginModule from a `sasl.jaas.config`. */
import type { KerberosCredentials } from './gssapi/gssapi.ts'
import { parseJaas } from './jaas.ts'

export const KEYTAB_EXAMPLE =
  'com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="FILE" principal="NAME@REALM";'

export interface Krb5Login extends KerberosCredentials {
  readonly serviceName?: string
}

/**
 * `serviceName` is the value of `sasl.kerberos.service.name`. A problem follows the name of the JAAS setting, and
 * quotes nothing of its value, which may contain a password. If both a keytab and the ticket cache are enabled, the
 * keytab is used.
 */
export function parseKrb5Login(text: string, serviceName?: string | null): Krb5Login | { readonly problem: string } {
  const entry = parseJaas(text)
  if (entry?.module !== 'Krb5LoginModule') return { problem: `must have the form ${KEYTAB_EXAMPLE}` }
  const { options } = entry
  const isOn = (name: string): boolean => options.get(name)?.toLowerCase() === 'true'
  const own = options.get('serviceName')
  if (own && serviceName && own !== serviceName)
    return { problem: 'has a serviceName that differs from sasl.kerberos.service.name' }
  const [service, principal, ticketCache] = [own || serviceName, options.get('principal'), options.get('ticketCache')]
  const names = { ...(service && { serviceName: service }), ...(principal && { principal }) }
  const keytab = isOn('useKeyTab') ? options.get('keyTab')?.replace(/^file:(\/\/)?/i, '') : undefined
  if (keytab) return principal ? { ...names, keytab } : { problem: 'needs the principal of its keyTab' }
  if (isOn('useTicketCache')) return { ...names, ...(ticketCache && { ticketCache }) }
  return { problem: 'needs useKeyTab=true with keyTab="FILE", or for a client useTicketCache=true' }
}
