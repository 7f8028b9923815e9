/**
 * The entry point for access control: what the command line and the console know about ACLs, users, quotas and the
 * audit trail.
 */

export { type AccessOptions, accessQueryOf } from './access-query.ts'
export { type AclChange, aclWarnings, superUserText, superUserWarnings } from './acl-consequences.ts'
export {
  type AclOptions,
  aclsOf,
  CLUSTER,
  checkedAcl,
  labelOf,
  OPERATIONS,
  permissionsOf,
  principalOf,
  type ResourceNames,
  resourcesOf,
  ruleText,
} from './acls.ts'
export type { AuditFilter } from './audit-events.ts'
export { searchAuditTrail } from './audit-trail.ts'
export { AccessInputError } from './input-error.ts'
export { onGroup, onTopic } from './known-permissions.ts'
export { checkPermissions } from './permissions.ts'
export { checkQuotaChange } from './quotas.ts'
export {
  enabledMechanisms,
  MECHANISMS,
  type Mechanism,
  PASSWORD_BYTES_MAX,
  preferredMechanism,
  unusableName,
} from './users.ts'
