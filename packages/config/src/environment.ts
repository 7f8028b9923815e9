/**
 * Settings from environment variables, following the convention of Apache Kafka's container image: KAFKA_NUM_PARTITIONS
 * is num.partitions. Two underscores stand for an underscore, and three for a hyphen.
 */
import { editDistance } from '@ottla/base'
import { BROKER_KEYS } from './tables.ts'
import { isUnlistedKafkaSetting } from './unsupported.ts'

const PREFIX = 'KAFKA_'

export interface EnvironmentSettings {
  readonly settings: { readonly [key: string]: string }
  /**
   * Variables that match no setting. They are not errors: Kubernetes, for example, sets such variables for a service
   * named kafka.
   */
  readonly others: readonly string[]
  /** Variables that are clearly misspelt settings, mapped to the correct name. */
  readonly misspelt: ReadonlyMap<string, string>
}

/** The minimum length of a name that is checked for misspellings. Shorter names may resemble a setting by chance. */
const LONG = 10

/** `foreignSettings` lists additional valid setting names. */
export function settingsFromEnvironment(
  environment: { readonly [name: string]: string | undefined },
  foreignSettings: readonly string[] = [],
): EnvironmentSettings {
  const settings: Record<string, string> = {}
  const others: string[] = []
  const misspelt = new Map<string, string>()
  for (const [name, text] of Object.entries(environment)) {
    if (text === undefined || !name.startsWith(PREFIX)) continue
    const key = keyOf(name)
    if (BROKER_KEYS.has(key) || isUnlistedKafkaSetting(key) || foreignSettings.includes(key)) settings[key] = text
    else {
      const meant = similarSetting(key)
      if (meant === undefined) others.push(name)
      else misspelt.set(name, variableOf(meant))
    }
  }
  return { settings, others, misspelt }
}

const OF_PROTECTION =
  /^KAFKA_(CFG_)?(SSL|SASL|SECURITY|AUTHORIZER|ACL|SUPER|ALLOW|CONSOLE|LISTENERS?|INTER_BROKER|(MAX_)?CONNECTIONS?|SOCKET_REQUEST|PRINCIPAL|DELEGATION)(_|$)/

/** Whether the variable is one of those that Kubernetes sets for a service. */
export function isOfService(variable: string): boolean {
  return /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_\w+)?)?)$/.test(variable)
}

/** Whether an unrecognized variable looks like a security setting. */
export function looksLikeSecuritySetting(variable: string): boolean {
  return OF_PROTECTION.test(variable) && !isOfService(variable)
}

/** Finds a setting whose name differs only in its word separators, or in one letter. */
function similarSetting(key: string): string | undefined {
  const letters = (text: string): string => text.replaceAll(/[^a-z0-9]/g, '')
  const own = letters(key)
  if (own.length < LONG) return undefined
  return BROKER_KEYS.keys().find((name) => {
    const other = letters(name)
    return Math.abs(own.length - other.length) <= 1 && editDistance(own, other) <= 1
  })
}

function variableOf(key: string): string {
  return PREFIX + key.replaceAll('_', '__').replaceAll('-', '___').replaceAll('.', '_').toUpperCase()
}

function keyOf(name: string): string {
  const dotted = name.slice(PREFIX.length).toLowerCase().replaceAll('_', '.')
  return dotted.replaceAll('...', '-').replaceAll('..', '_')
}
