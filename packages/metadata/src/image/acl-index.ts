/** Finds the ACLs that match a filter, by Kafka's rules, without a pass over all of them. */
import { LayeredMap } from '@ottla/base'
import type { Acl, AclFilter } from '@ottla/protocol'

/** ACLs by document key. */
type Acls = ReadonlyMap<string, Acl>
/** An ACL that was added or removed. */
export interface ChangedAcl {
  readonly key: string
  readonly acl: Acl
  readonly isRemoved: boolean
}

/** The fields with unlimited values. Together, the other fields have only a few hundred. */
const FIELDS = ['resourceName', 'principal', 'host'] as const
type Field = (typeof FIELDS)[number]

/** For each field, the ACLs by their value of it. Immutable. */
export type AclIndex = Readonly<Record<Field, ReadonlyMap<string, Acls>>>

export const EMPTY_ACL_INDEX: AclIndex = { resourceName: new Map(), principal: new Map(), host: new Map() }

const EVERY = '*'
/** Looking up each prefix of a name costs the square of its length. */
const PREFIXED_LENGTH_MAX = 256

export function changedIndex(before: AclIndex, changes: readonly ChangedAcl[]): AclIndex {
  const changed = (field: Field): AclIndex[Field] => {
    const byValue = LayeredMap.copyOf(before[field])
    for (const [value, some] of Map.groupBy(changes, ({ acl }) => acl[field])) {
      const acls = LayeredMap.copyOf(byValue.get(value))
      for (const { key, acl, isRemoved } of some) {
        if (isRemoved) acls.delete(key)
        else acls.set(key, acl)
      }
      if (acls.size === 0) byValue.delete(value)
      else byValue.set(value, acls)
    }
    return byValue
  }
  return { resourceName: changed('resourceName'), principal: changed('principal'), host: changed('host') }
}

/** Checks only the ACLs that agree with the filter's most selective field. */
export function findAcls({ acls, aclIndex }: { acls: Acls; aclIndex: AclIndex }, filter: AclFilter): Acl[] {
  let candidates = [acls]
  for (const field of FIELDS) {
    const found = valuesOf(filter, field)?.flatMap((value) => aclIndex[field].get(value) ?? [])
    if (found !== undefined && countOf(found) < countOf(candidates)) candidates = found
  }
  return candidates.flatMap((some) => [...some.values().filter((acl) => matches(filter, acl))])
}

/** Returns the values that a matching ACL can have in this field, or null if they cannot be listed. */
function valuesOf(filter: AclFilter, field: Field): string[] | null {
  const value = filter[field]
  if (value === null) return null
  if (field !== 'resourceName' || filter.patternType !== 'match') return [value]
  if (value.length > PREFIXED_LENGTH_MAX) return null
  const prefixes = Array.from({ length: value.length }, (_, i) => value.slice(0, value.length - i))
  return [...new Set([...prefixes, EVERY])]
}

function countOf(all: readonly Acls[]): number {
  return all.reduce((sum, { size }) => sum + size, 0)
}

/**
 * Whether the ACL matches the filter. The wildcards `all` (operation), `User:*` (principal) and `*` (host) are compared
 * literally.
 */
function matches(filter: AclFilter, acl: Acl): boolean {
  return (
    (filter.resourceType === 'any' || filter.resourceType === acl.resourceType) &&
    matchesPattern(filter, acl) &&
    (filter.principal === null || filter.principal === acl.principal) &&
    (filter.host === null || filter.host === acl.host) &&
    (filter.operation === 'any' || filter.operation === acl.operation) &&
    (filter.permission === 'any' || filter.permission === acl.permission)
  )
}

function matchesPattern({ patternType, resourceName }: AclFilter, acl: Acl): boolean {
  if (patternType !== 'any' && patternType !== 'match' && patternType !== acl.patternType) return false
  if (resourceName === null || resourceName === acl.resourceName) return true
  if (patternType !== 'match') return false
  return acl.patternType === 'prefixed' ? resourceName.startsWith(acl.resourceName) : acl.resourceName === EVERY
}
