/** Determines the metadata and rules of a new version from the request, the previous version and the config. */
import type { Config } from '../store/records.ts'
import type { Metadata, Rule, RuleSet, SchemaContent } from '../store/schema-content.ts'

export type Contract = Pick<SchemaContent, 'metadata' | 'ruleSet'>

/**
 * Fields that the request omits are inherited from the previous version. The config's defaults have the lowest precedence, and its
 * overrides the highest.
 */
export function contractOf(given: Contract, previous: Contract | undefined, config: Config): Contract {
  const metadata = [config.defaultMetadata, given.metadata ?? previous?.metadata, config.overrideMetadata]
  const ruleSets = [config.defaultRuleSet, given.ruleSet ?? previous?.ruleSet, config.overrideRuleSet]
  return { metadata: merged(metadata, mergeMetadata), ruleSet: merged(ruleSets, mergeRuleSets) }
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
