/**
 * Decides whether a cluster accepts ACLs for `Group:` principals. Some broker must read groups from tokens. Otherwise an
 * ALLOW would match no client, and a DENY would match every client with a token.
 */
import { GROUPS_CLAIM } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'

/** Returns the error for a new ACL of a group, or null if the cluster accepts it. */
export function groupAclRejection({ supports }: Pick<MetadataImage, 'supports'>): ProtocolError | null {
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
