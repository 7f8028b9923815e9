/**
 * The settings of a link to another cluster. Names and values follow Kafka's client settings where those exist. The
 * only I/O in this file is reading the files referenced by the TLS settings.
 */
import { KEYTAB_EXAMPLE, parseJaas, parseKrb5Login } from '@ottla/base'
import { type ClientTls, clientTls } from '@ottla/base/tls'
import type { KerberosOptions, SaslOptions } from '@ottla/client'
import { items } from '@ottla/config'
import { MARK_START } from './copied-acls.ts'

type Values = ReadonlyMap<string, string>

export interface LinkSettings {
  readonly bootstrap: string
  /** Patterns for topic and group names. `*` matches any text. */
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  /** Whether ACLs and quotas are copied. */
  readonly acls: boolean
  readonly quotas: boolean
  /** Interval between checks of the source's topics, settings and groups, in ms. */
  readonly intervalMs: number
}

export interface LinkSecurity {
  readonly tls: ClientTls | null
  readonly sasl: SaslOptions | null
  readonly kerberos?: KerberosOptions
}

/**
 * The name of the setting in which the link records the groups that consume a mirror in this cluster. It also has the
 * marks of copied ACLs (copied-acls.ts), because an earlier release rejects every change of a link with an unknown
 * setting.
 */
export const OWN_GROUPS = 'own.groups'

export function aclMarksOf(values: Values): string[] {
  return items(values.get(OWN_GROUPS) ?? '').filter((item) => item.startsWith(MARK_START))
}

/**
 * The groups that consume a mirror in this cluster. Each item is `GROUP/TOPIC`, with the group URL-encoded. Earlier
 * releases wrote only the group id. Such an item applies to all topics.
 */
export class OwnGroups {
  readonly #items: ReadonlySet<string>

  constructor(values: Values) {
    this.#items = new Set(items(values.get(OWN_GROUPS) ?? ''))
  }

  static item(groupId: string, topic: string | null): string {
    return encodeURIComponent(groupId) + (topic === null ? '' : `/${topic}`)
  }

  has(groupId: string, topic: string | null): boolean {
    return this.#items.has(OwnGroups.item(groupId, topic)) || this.#items.has(OwnGroups.item(groupId, null))
  }
}

/** Whether a change of the settings requires the link to be reopened. */
export function isChanged(before: Values, after: Values): boolean {
  const names = new Set([...before.keys(), ...after.keys()])
  names.delete(OWN_GROUPS)
  return [...names].some((name) => before.get(name) !== after.get(name))
}

const LINK_INTERVAL_MS = 5000

const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const

export function linkSettings(values: Values): LinkSettings {
  return {
    bootstrap: values.get('bootstrap.servers') ?? '',
    topics: items(values.get('topics') ?? ''),
    groups: items(values.get('groups') ?? '*'),
    acls: values.get('acls') === 'true',
    quotas: values.get('quotas') === 'true',
    intervalMs: Number(values.get('interval.ms') ?? LINK_INTERVAL_MS),
  }
}

/**
 * Builds the link's TLS and SASL options. Throws TlsSettingsError, or an Error that names the missing setting. Error
 * messages never contain any part of a password.
 */
export function linkSecurity(values: Values, readFile: (path: string) => Buffer): LinkSecurity {
  const protocol = values.get('security.protocol') ?? 'PLAINTEXT'
  // A link stores its certificates as PEM text, whereas Kafka's clients default to JKS.
  const setting = (name: string) => values.get(name) ?? (name.endsWith('store.type') ? 'PEM' : null)
  const tls = protocol.endsWith('SSL') ? clientTls({ setting, readFile }) : null
  if (!protocol.startsWith('SASL')) return { tls, sasl: null }
  const isKerberos = values.get('sasl.mechanism') === 'GSSAPI'
  return isKerberos ? { tls, sasl: null, kerberos: kerberosOf(values) } : { tls, sasl: saslOf(values) }
}

/** The user as which the link authenticates with SASL, if any. */
export function linkUser(values: Values): string | null {
  const options = parseJaas(values.get('sasl.jaas.config') ?? '')?.options
  // The source's rules for principals are unknown, so this assumes DEFAULT.
  return options?.get('username') ?? options?.get('principal')?.replace(/[/@].*/, '') ?? null
}

function kerberosOf(values: Values): KerberosOptions {
  const login = parseKrb5Login(values.get('sasl.jaas.config') ?? '', values.get('sasl.kerberos.service.name'))
  if ('problem' in login) throw new Error(`sasl.jaas.config ${login.problem}`)
  if (login.keytab === undefined)
    throw new Error(`sasl.jaas.config must name a keytab on the brokers: ${KEYTAB_EXAMPLE}`)
  return login
}

function saslOf(values: Values): SaslOptions {
  const mechanism = MECHANISMS.find((one) => one === values.get('sasl.mechanism'))
  if (mechanism === undefined) throw new Error(`sasl.mechanism must be one of ${MECHANISMS.join(', ')}, GSSAPI`)
  const options = parseJaas(values.get('sasl.jaas.config') ?? '')?.options
  const [username, password] = [options?.get('username'), options?.get('password')]
  if (username !== undefined && password !== undefined) return { mechanism, username, password }
  throw new Error('sasl.jaas.config must specify a username and a password')
}
