/**
 * Parses listener-prefixed setting names: `listener.name.LISTENER.SETTING` and
 * `listener.name.LISTENER.MECHANISM.SETTING`.
 */
import type { BrokerConfig } from './broker-config.ts'
import { GROUPS_CLAIM } from './ottla-keys.ts'
import { items } from './values.ts'

export const PREFIX = 'listener.name.'
/** The listener name under which the TLS settings of the HTTP endpoint are configured. */
export const HTTP = 'http'
/** The SASL mechanisms in lower case, as they appear in setting names. */
export const MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer', 'gssapi']
/** Captures the mechanism and the setting that follows it. */
export const OF_MECHANISM = /^([^.]+)\.(sasl\..+|connections\.max\.reauth\.ms)$/

/** Returns the listener's SASL mechanisms in lower case; empty if the listener does not use SASL. */
export function mechanismsOf(config: BrokerConfig, listener: string): string[] {
  const { securityProtocol } = config.listeners.find(({ name }) => name === listener)!
  if (!securityProtocol.startsWith('SASL')) return []
  return items(config.listenerText(listener, 'sasl.enabled.mechanisms')!).map((item) => item.toLowerCase())
}

/** Returns the names of the listeners with OAUTHBEARER, by whether they read the groups of a token. */
export function tokenListeners(config: BrokerConfig): { withGroups: string[]; withoutGroups: string[] } {
  const names = config.listeners
    .map(({ name }) => name)
    .filter((name) => mechanismsOf(config, name).includes('oauthbearer'))
  const readsGroups = (listener: string): boolean =>
    config.mechanismText({ listener, mechanism: 'oauthbearer' }, GROUPS_CLAIM) !== null
  return { withGroups: names.filter(readsGroups), withoutGroups: names.filter((name) => !readsGroups(name)) }
}

/** Returns the listener names in lower case, as they appear in setting names. */
export function listenerNames({ listeners }: BrokerConfig): string[] {
  return [...listeners.map(({ name }) => name.toLowerCase()), HTTP]
}

/**
 * Splits a listener-prefixed key into the listener and the setting. The known listener names are needed because a
 * listener name may contain dots.
 */
export function splitListenerKey(
  key: string,
  names: readonly string[],
): { readonly listener: string; readonly setting: string } {
  const rest = key.slice(PREFIX.length)
  const [known] = names.filter((name) => rest.startsWith(`${name}.`)).sort((a, b) => b.length - a.length)
  const length = known?.length ?? rest.indexOf('.')
  return { listener: rest.slice(0, length), setting: rest.slice(length + 1) }
}

export function settingsOfListeners(written: ReadonlyMap<string, string>, names: readonly string[]) {
  const own = [...written].filter(([key]) => key.startsWith(PREFIX))
  return own.map(([key, value]) => ({ key, value, ...splitListenerKey(key, names) }))
}
