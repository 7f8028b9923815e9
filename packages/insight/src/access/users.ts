/** Checks the name of a SCRAM user, and chooses its mechanism. */
import type { Client } from '@ottla/client'
import { type AdminOptions, describeCluster, describeConfigs, type UserCredential } from '@ottla/client/admin'

export type Mechanism = UserCredential['mechanism']

/** In order of preference. */
export const MECHANISMS = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const

/** The maximum password size. Longer input is probably the wrong file rather than a password. */
export const PASSWORD_BYTES_MAX = 4096

/**
 * Returns the reason why no client can authenticate under this name, or null. Brokers store its credential
 * nevertheless.
 */
export function unusableName(user: string): string | null {
  if (!/\P{ASCII}/u.test(user)) return null
  return `User "${user}" cannot authenticate: Ottla and Apache Kafka accept only ASCII in the name of a SCRAM user`
}

export function preferredMechanism(available: readonly (string | undefined)[]): Mechanism {
  return MECHANISMS.find((one) => available.includes(one)) ?? MECHANISMS[0]
}

/** The SASL mechanisms of a broker's listeners, or null if the broker does not disclose its settings to this user. */
export async function enabledMechanisms(client: Client, options: AdminOptions = {}): Promise<string[] | null> {
  const { brokers } = await describeCluster(client, options)
  const resource = { type: 'broker', name: String(brokers[0]!.nodeId) } as const
  const { error, entries } = (await describeConfigs(client, [resource], options))[0]!
  if (error !== null) return null
  const lists = entries.filter(({ name }) => name.endsWith('sasl.enabled.mechanisms'))
  return lists.flatMap(({ value }) => value?.split(',').map((item) => item.trim().toUpperCase()) ?? [])
}
