/**
 * Decides which client may do what. Handlers ask `authorize` of a request's context wherever Kafka checks an ACL. Without
 * `authorizer.class.name` everything is allowed; with it, `acl-rules.ts` decides by the access control lists.
 */
import type { ByteBudget } from '@ottla/base'
import { ACL_OPERATIONS, type AclOperationName, type AclResourceType } from '@ottla/protocol'

export type AclOperation = Exclude<AclOperationName, 'all'>
export type ResourceType = AclResourceType

/** Kafka's only name of a resource of type cluster. */
export const CLUSTER_RESOURCE_NAME = 'kafka-cluster'

/** The client of a request, as far as its rights depend on it. */
export interface Requester {
  /** `type:name` */
  readonly principal: string
  /** Its IP address. */
  readonly address: string
}

/** Immutable: other rules are another object. */
export interface AccessRules {
  /** The operations that the client may do with the resource, as `operationBit`s. */
  allowed(client: Requester, type: ResourceType, name: string): number
  /** Whether the client may do the operation with at least one resource that exists or may come to exist. */
  allowsSomewhere(client: Requester, operation: AclOperation, type: ResourceType): boolean
}

export interface Authorizer {
  /** The rules of this moment; null: everybody may do everything. */
  readonly rules: AccessRules | null
  /** For what all connections together remember of the rules. Null: they remember nothing. */
  readonly remembered: ByteBudget | null
}

export const allowAll: Authorizer = { rules: null, remembered: null }

export function operationBit(operation: AclOperation): number {
  return 1 << ACL_OPERATIONS[operation]
}
