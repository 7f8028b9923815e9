/** Matches ACLs against filters, following Kafka's rules. This module has no side effects. */
import type { Acl, AclFilter } from '@ottla/protocol'
import type { MetadataImage } from './metadata-image.ts'

const EVERY = '*'

export function findAcls({ acls }: Pick<MetadataImage, 'acls'>, filter: AclFilter): Acl[] {
  return [...acls.values().filter((acl) => matches(filter, acl))]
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
