/** Determines the metadata and rules of a new version from the request, the previous version and the config. */
import { isObject } from '@ottla/base'
import type { Config } from '../store/records.ts'
import { isSameJson, type Metadata, type Rule, type RuleSet, type SchemaContent } from '../store/schema-content.ts'

export type Contract = Pick<SchemaContent, 'metadata' | 'ruleSet'>

/**
 * The metadata property that holds the version number. It gives an earlier schema a new id when that schema becomes the
 * latest again.
 */
const VERSION_PROPERTY = 'confluent:version'

/**
 * Fields that the request omits are inherited from the previous version. The config's defaults have the lowest
 * precedence, and its overrides the highest.
 */
export function contractOf(given: Contract, previous: Contract | undefined, config: Config): Contract {
  const metadata = [config.defaultMetadata, given.metadata ?? previous?.metadata, config.overrideMetadata]
  const ruleSets = [config.defaultRuleSet, given.ruleSet ?? previous?.ruleSet, config.overrideRuleSet]
  return { metadata: merged(metadata, mergeMetadata), ruleSet: merged(ruleSets, mergeRuleSets) }
}

export function hasDefaultsOrOverrides(config: Config): boolean {
  const { defaultMetadata, overrideMetadata, defaultRuleSet, overrideRuleSet } = config
  return [defaultMetadata, overrideMetadata, defaultRuleSet, overrideRuleSet].some((part) => part != null)
}

export function versionIn({ metadata }: Contract): string | undefined {
  return metadata?.properties?.[VERSION_PROPERTY]
}

export function withVersion({ metadata, ruleSet }: Contract, version: number): Contract {
  return {
    metadata: { ...metadata, properties: { ...metadata?.properties, [VERSION_PROPERTY]: `${version}` } },
    ruleSet,
  }
}

/**
 * Compares metadata or rule sets. Clients and other registries differ in whether they omit fields that have their
 * default values.
 */
export function isSamePart(one: Contract[keyof Contract], other: Contract[keyof Contract]): boolean {
  return isSameJson(withoutDefaults(one ?? {}), withoutDefaults(other ?? {}))
}

function withoutDefaults(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutDefaults)
  if (!isObject(value)) return value
  const isDefault = (name: string, field: unknown): boolean =>
    typeof field === 'object' ? Object.keys(field ?? {}).length === 0 : name === 'disabled' && field === false
  const fields = Object.entries(value).filter(([name, field]) => !isDefault(name, field))
  return Object.fromEntries(fields.map(([name, field]) => [name, withoutDefaults(field)]))
}

function merged<T>(layers: readonly (T | null | undefined)[], merge: (lower: T, upper: T) => T): T | null {
  const present: T[] = layers.filter((layer) => layer !== null && layer !== undefined)
  return present.length === 0 ? null : present.reduce(merge)
}

function mergeMetadata(lower: Metadata, upper: Metadata): Metadata {
  const sensitive = [...new Set([...(lower.sensitive ?? []), ...(upper.sensitive ?? [])])].sort()
  return {
    ...((lower.tags ?? upper.tags) && { tags: { ...lower.tags, ...upper.tags } }),
    ...((lower.properties ?? upper.properties) && { properties: { ...lower.properties, ...upper.properties } }),
    ...(sensitive.length > 0 && { sensitive }),
  }
}

/** A rule in `upper` replaces the rule with the same name in `lower`. */
function mergeRuleSets(lower: RuleSet, upper: RuleSet): RuleSet {
  const phases = Object.entries(upper).map(([phase, rules]) => {
    const below = lower[phase]
    if (!Array.isArray(rules) || !Array.isArray(below)) return [phase, rules]
    const names = new Set(rules.map(({ name }: Rule) => name))
    return [phase, [...below.filter(({ name }: Rule) => !names.has(name)), ...rules]]
  })
  return { ...lower, ...Object.fromEntries(phases) }
}
