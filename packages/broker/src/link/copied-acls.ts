/**
 * Pure functions that decide which ACLs of the source cluster a link copies, and which of its copies it removes. A link
 * marks each ACL before it copies it, and removes no ACL that lacks its mark (README.md).
 */
import { createHash } from 'node:crypto'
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

/** Returns the deny rules for groups that this cluster cannot store. Without them, it allows more than the source. */
export function lostDenials(acls: readonly Acl[], target: AclTarget): Acl[] {
  return acls.filter(
    (acl) => acl.permission === 'deny' && isWanted(acl, { acceptsGroups: true }) && !isWanted(acl, target),
  )
}

/** The start of a mark. The marks share a list with URL-encoded group ids, in which a colon does not occur. */
export const MARK_START = 'acl:'

/** The mark that a link has copied this ACL from the cluster with this id. */
export function markOf(acl: Acl, sourceId: string | null): string {
  return `${markStartOf(acl)}${digestOf(sourceId ?? '').slice(0, 6)}`
}

function markStartOf(acl: Acl): string {
  return `${MARK_START}${digestOf(aclText(acl)).slice(0, 12)}:`
}

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url')
}

export interface MarkedAcls {
  /** The ACLs of this cluster. */
  readonly ours: readonly Acl[]
  readonly marks: readonly string[]
}

/** The ACLs of the source, and its cluster id. */
export interface SourceAcls {
  readonly theirs: readonly Acl[]
  readonly sourceId: string | null
}

/** Returns the copies whose original is gone. Another cluster at the source's address has removed nothing. */
export function revokedAcls({ ours, marks }: MarkedAcls, { theirs, sourceId }: SourceAcls): Acl[] {
  const marked = new Set(marks)
  return without(ours, theirs).filter((acl) => marked.has(markOf(acl, sourceId)))
}

/** Returns the marks that are obsolete once the revoked ACLs have been removed. */
export function obsoleteMarks(marks: readonly string[], { theirs, sourceId }: SourceAcls): string[] {
  const current = new Set(marks.length === 0 ? [] : theirs.map((acl) => markOf(acl, sourceId)))
  return marks.filter((mark) => !current.has(mark))
}

/**
 * Returns the marks of the ACLs on which the applications of promoted topics depend: those for the topics, and those of
 * the same principals for groups and transactional ids. An operator may then clean up the source without an outage.
 */
export function marksOfPromoted({ ours, marks }: MarkedAcls, topics: readonly string[]): string[] {
  const covers = ({ resourceType, patternType, resourceName }: Acl): boolean =>
    resourceType === 'topic' &&
    topics.some((topic) =>
      patternType === 'prefixed' ? topic.startsWith(resourceName) : resourceName === topic || resourceName === '*',
    )
  const ofTopics = ours.filter(covers)
  const principals = new Set(ofTopics.map(({ principal }) => principal))
  const others = ours.filter(({ resourceType, principal }) => resourceType !== 'topic' && principals.has(principal))
  const starts = new Set([...ofTopics, ...others].map(markStartOf))
  return marks.filter((mark) => starts.has(mark.slice(0, mark.lastIndexOf(':') + 1)))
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
