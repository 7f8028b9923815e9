/**
 * The authorization interfaces. Handlers call `authorize` on the request context wherever Kafka checks an ACL. If
 * `authorizer.class.name` is not set, everything is allowed. Otherwise `acl-rules.ts` evaluates the ACLs.
 */
import type { ByteBudget } from '@ottla/base'
import { ACL_OPERATIONS, type Acl, type AclOperationName, type AclResourceType } from '@ottla/protocol'

export type AclOperation = Exclude<AclOperationName, 'all'>
export type ResourceType = AclResourceType

/** The only valid name of a cluster resource in Kafka. */
export const CLUSTER_RESOURCE_NAME = 'kafka-cluster'

/**
 * The groups of a client, as principals of the form `Group:NAME`. Null if they are unknown: such a client is allowed
 * nothing through a group, and is subject to the DENY ACLs of all groups. A set never changes, so caches compare it by
 * identity.
 */
export type Groups = ReadonlySet<string> | null

export const NO_GROUPS: ReadonlySet<string> = new Set()

/** The attributes of a client that authorization depends on. */
export interface Requester {
  /** The principal, in the form `type:name`. */
  readonly principal: string
  readonly groups: Groups
  /** The client's IP address. */
  readonly address: string
}

export interface Action {
  readonly operation: AclOperation
  readonly type: ResourceType
  readonly name: string
}

/** An authorization decision, with the rule that made it. */
export interface Explanation {
  readonly isAllowed: boolean
  readonly rule: 'super-user' | 'service' | 'no-acl-found' | 'deny-acl' | 'allow-acl' | 'no-allow-acl'
  /** The entry of `super.users` that matches the client. Null for the other rules. */
  readonly superUser: string | null
  /** The ACLs that deny the action to the client, followed by those that allow it. */
  readonly acls: readonly Acl[]
}

/** An immutable set of access rules. A change of the rules creates a new object. */
export interface AccessRules {
  /** The operations that the client may perform on the resource, as `operationBit`s. */
  allowed(client: Requester, type: ResourceType, name: string): number
  /** Whether the client may perform the operation on at least one existing or future resource. */
  allowsByResourceType(client: Requester, operation: AclOperation, type: ResourceType): boolean
  /** Returns the decision of `allowed` for one operation, with its reason. */
  explain(client: Requester, action: Action): Explanation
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
