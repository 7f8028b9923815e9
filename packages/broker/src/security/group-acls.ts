/**
 * Decides whether a cluster accepts ACLs for `Group:` principals. Every broker must apply them, which needs level 6 of
 * `ottla.metadata`, and some broker must read groups from tokens. Otherwise an ALLOW would match no client, and a DENY
 * would match every client with a token.
 */
import { GROUPS_CLAIM } from '@ottla/config'
import { levelToRaise, type MetadataImage, SECURITY_LEVEL } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'

/** Whether every broker version that can join the cluster applies the ACLs of groups. */
export function appliesGroups({ features }: Pick<MetadataImage, 'features'>): boolean {
  return levelToRaise(features, SECURITY_LEVEL) === null
}

/** Returns the error for a new ACL of a group, or null if the cluster accepts it. */
export function groupAclRejection({
  features,
  supports,
}: Pick<MetadataImage, 'features' | 'supports'>): ProtocolError | null {
  const level = levelToRaise(features, SECURITY_LEVEL)
  if (level !== null) {
    const reason = 'they require a higher feature level in this cluster, because earlier releases would ignore them'
    const advice = `Upgrade all brokers, then run: ottla cluster features --set ${level}`
    return new ProtocolError('UNSUPPORTED_VERSION', `Cannot add ACLs for groups: ${reason}. ${advice}`)
  }
  // Each broker publishes the setting as `listener NAME SETTING` (lifecycle/join-cluster.ts).
  const isRead = supports
    .values()
    .some(({ protection }) => protection?.keys().some((key) => key.endsWith(GROUPS_CLAIM)))
  if (isRead) return null
  const advice = `Set ${GROUPS_CLAIM} on the brokers, which need a listener with OAUTHBEARER`
  return new ProtocolError(
    'INVALID_REQUEST',
    `Cannot add ACLs for groups: no broker reads the groups of clients. ${advice}`,
  )
}
