/**
 * The authorization interfaces. Handlers call `authorize` on the request context wherever Kafka checks an ACL. If `authorizer.class.name`
 * is not set, everything is allowed. Otherwise `acl-rules.ts` evaluates the ACLs.
 */
import type { ByteBudget } from '@ottla/base'
import { ACL_OPERATIONS, type AclOperationName, type AclResourceType } from '@ottla/protocol'

export type AclOperation = Exclude<AclOperationName, 'all'>
export type ResourceType = AclResourceType

/** The only valid name of a cluster resource in Kafka. */
export const CLUSTER_RESOURCE_NAME = 'kafka-cluster'

/** The attributes of a client that authorization depends on. */
export interface Requester {
  /** The principal, in the form `type:name`. */
  readonly principal: string
  /** The client's IP address. */
  readonly address: string
}

/** An immutable set of access rules. A change of the rules creates a new object. */
export interface AccessRules {
  /** The operations that the client may perform on the resource, as `operationBit`s. */
  allowed(client: Requester, type: ResourceType, name: string): number
  /** Whether the client may perform the operation on at least one existing or future resource. */
  allowsByResourceType(client: Requester, operation: AclOperation, type: ResourceType): boolean
}

export interface Authorizer {
  /** The current rules. Null if everything is allowed. */
  readonly rules: AccessRules | null
  /** The memory budget for the authorization caches of all connections. Null disables caching. */
  readonly remembered: ByteBudget | null
}

export const allowAll: Authorizer = { rules: null, remembered: null }

export function operationBit(operation: AclOperation): number {
  return 1 << ACL_OPERATIONS[operation]
}
