/**
 * Code shared by the ACL APIs (29 to 31): authorization, and the conversion of ACLs and filters to and from Kafka's
 * protocol codes. As in Kafka, these APIs return SECURITY_DISABLED if there is no authorizer, so that tools that also
 * sync ACLs, such as MirrorMaker, keep running.
 */

import {
  ACL_OPERATIONS,
  ACL_PATTERN_TYPES,
  ACL_PERMISSIONS,
  ACL_RESOURCE_TYPES,
  type Acl,
  type AclFilter,
  ANY,
  MATCH,
  nameOfCode,
  ProtocolError,
} from '@ottla/protocol'
import type { BrokerParts } from './broker-parts.ts'
import { ConnectionCloseError, type RequestContext } from './handler.ts'
import { requireOnCluster } from './permissions.ts'

const FILTER_TYPES = { ...ANY, ...ACL_RESOURCE_TYPES }
const FILTER_PATTERNS = { ...ANY, ...MATCH, ...ACL_PATTERN_TYPES }
const FILTER_OPERATIONS = { ...ANY, ...ACL_OPERATIONS }
const FILTER_PERMISSIONS = { ...ANY, ...ACL_PERMISSIONS }

/** The numeric protocol codes of an ACL or an ACL filter. */
export interface AclCodes {
  readonly resourceType: number
  readonly patternType: number
  readonly operation: number
  readonly permissionType: number
}

export interface FilterFields extends Omit<AclCodes, 'resourceType' | 'patternType'> {
  readonly resourceTypeFilter: number
  readonly resourceNameFilter: string | null
  readonly patternTypeFilter: number
  readonly principalFilter: string | null
  readonly hostFilter: string | null
}

/** Throws if the client is not authorized for this operation on ACLs, or if there is no authorizer. */
export function checkAclRequest(
  parts: Pick<BrokerParts, 'config'>,
  context: RequestContext,
  operation: 'describe' | 'alter',
): void {
  requireOnCluster(context, operation)
  if (!parts.config().hasAuthorizer) {
    throw new ProtocolError('SECURITY_DISABLED', 'No authorizer is configured on the broker')
  }
}

/** Like Kafka, closes the connection if the client sends the code 0 (UNKNOWN). */
export function rejectUnknown(all: readonly AclCodes[]): void {
  const hasUnknown = all.some(({ resourceType, patternType, operation, permissionType }) =>
    [resourceType, patternType, operation, permissionType].includes(0),
  )
  if (hasUnknown) throw new ConnectionCloseError('An ACL request contains an UNKNOWN enum value (code 0)')
}

export function filterCodes(filter: FilterFields): AclCodes {
  const { operation, permissionType } = filter
  return {
    resourceType: filter.resourceTypeFilter,
    patternType: filter.patternTypeFilter,
    operation,
    permissionType,
  }
}

/** Decodes an ACL filter. Returns null if a code is not recognized, in which case the filter matches nothing. */
export function filterOf(fields: FilterFields): AclFilter | null {
  const resourceType = nameOfCode(FILTER_TYPES, fields.resourceTypeFilter)
  const patternType = nameOfCode(FILTER_PATTERNS, fields.patternTypeFilter)
  const operation = nameOfCode(FILTER_OPERATIONS, fields.operation)
  const permission = nameOfCode(FILTER_PERMISSIONS, fields.permissionType)
  if (!resourceType || !patternType || !operation || !permission) return null
  const { resourceNameFilter: resourceName, principalFilter: principal, hostFilter: host } = fields
  return { resourceType, patternType, resourceName, principal, host, operation, permission }
}

export function codesOf(acl: Acl): AclCodes {
  return {
    resourceType: ACL_RESOURCE_TYPES[acl.resourceType],
    patternType: ACL_PATTERN_TYPES[acl.patternType],
    operation: ACL_OPERATIONS[acl.operation],
    permissionType: ACL_PERMISSIONS[acl.permission],
  }
}
