/**
 * The fields of ACLs: Ottla's names, and Kafka's wire codes. Code 0 (unknown) is never valid. Filters may also use
 * `any`, and a pattern filter may use `match`, which selects every pattern that applies to a name.
 */
export const ACL_RESOURCE_TYPES = {
  topic: 2,
  group: 3,
  cluster: 4,
  transactionalId: 5,
  delegationToken: 6,
  user: 7,
} as const
export const ACL_PATTERN_TYPES = { literal: 3, prefixed: 4 } as const
export const ACL_OPERATIONS = {
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
  createTokens: 13,
  describeTokens: 14,
  twoPhaseCommit: 15,
} as const
export const ACL_PERMISSIONS = { deny: 2, allow: 3 } as const

export const ANY = { any: 1 } as const
export const MATCH = { match: 2 } as const

export type AclResourceType = keyof typeof ACL_RESOURCE_TYPES
export type AclPatternType = keyof typeof ACL_PATTERN_TYPES
export type AclOperationName = keyof typeof ACL_OPERATIONS
export type AclPermission = keyof typeof ACL_PERMISSIONS

/** One entry of an access control list. */
export interface Acl {
  readonly resourceType: AclResourceType
  /**
   * `literal`: the resource with this name, or every resource if the name is `*`. `prefixed`: all resources with this
   * prefix.
   */
  readonly patternType: AclPatternType
  readonly resourceName: string
  /** `User:NAME`, `User:*` for all users, or `Group:NAME` for the members of a group of the identity provider. */
  readonly principal: string
  /** The client's IP address, or `*` for all hosts. */
  readonly host: string
  readonly operation: AclOperationName
  readonly permission: AclPermission
}

/** A filter that selects ACLs. A null field matches any value. */
export interface AclFilter {
  readonly resourceType: AclResourceType | 'any'
  readonly patternType: AclPatternType | 'any' | 'match'
  readonly resourceName: string | null
  readonly principal: string | null
  readonly host: string | null
  readonly operation: AclOperationName | 'any'
  readonly permission: AclPermission | 'any'
}

/** Returns the name for a wire code, or undefined if the code is not in the table. */
export function nameOfCode<Name extends string>(
  table: { readonly [name in Name]: number },
  code: number,
): Name | undefined {
  return (Object.keys(table) as Name[]).find((name) => table[name] === code)
}

/**
 * Whether the principal is the wildcard or has a type that a client can have. In Kafka, types other than `User` require
 * a custom Java class.
 */
export function isOfClients(principal: string): boolean {
  return /^User:./s.test(principal) || isGroupPrincipal(principal)
}

/** Whether the principal names a group of users. Groups have no wildcard. */
export function isGroupPrincipal(principal: string): boolean {
  return /^Group:./s.test(principal) && principal !== 'Group:*'
}
