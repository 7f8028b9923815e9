/** Pure functions that decide which ACLs of the source cluster a link copies. A link never deletes an ACL. */
import { type Acl, isGroupPrincipal } from '@ottla/protocol'
import { canApply } from '../security/acl-authorizer.ts'

export interface AclTarget {
  /** Whether this cluster accepts ACLs for `Group:` principals. */
  readonly acceptsGroups: boolean
}

export interface AclScope extends AclTarget {
  /** Whether the link copies ACLs. */
  readonly copies: boolean
  /** The link's user in the source. This cluster does not need its ACLs. */
  readonly linkUser: string | null
}

/**
 * ACLs on cluster, user and delegation token resources may belong to the source cluster's operators, so they are only
 * reported.
 */
const OF_APPLICATIONS: ReadonlySet<string> = new Set(['topic', 'group', 'transactionalId'])

/** Whether to copy the ACL. The source may have ACLs that cannot match any client, which this cluster would reject. */
function isWanted(acl: Acl, { acceptsGroups }: AclTarget): boolean {
  return OF_APPLICATIONS.has(acl.resourceType) && canApply(acl) && (acceptsGroups || !isGroupPrincipal(acl.principal))
}

/** Returns the applications' ACLs that `present` lacks. */
export function aclsToCopy(acls: readonly Acl[], present: readonly Acl[], target: AclTarget): Acl[] {
  return without(acls, present).filter((acl) => isWanted(acl, target))
}

/** Returns the ACLs that `present` lacks, and that the link will not add. */
export function aclsLeftBehind(acls: readonly Acl[], present: readonly Acl[], scope: AclScope): Acl[] {
  const { copies, linkUser } = scope
  const isOfLink = ({ principal }: Acl): boolean => linkUser !== null && principal === `User:${linkUser}`
  return without(acls, present).filter((acl) => !(copies && isWanted(acl, scope)) && !isOfLink(acl))
}

function without(acls: readonly Acl[], others: readonly Acl[]): Acl[] {
  const known = new Set(others.map(aclText))
  return acls.filter((acl) => !known.has(aclText(acl)))
}

export function aclText({
  permission,
  principal,
  host,
  operation,
  resourceType,
  patternType,
  resourceName,
}: Acl): string {
  return `${permission} ${principal} from ${host} to ${operation} ${resourceType} "${resourceName}" (${patternType})`
}
