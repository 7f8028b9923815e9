/**
 * A pure implementation of the decision logic of Kafka's StandardAuthorizer. ACLs are indexed by resource and principal when the rules are
 * built, so a decision costs a few lookups regardless of the number of ACLs.
 *
 * 1. Super users have all permissions. A service inside a broker may use only the resources that it owns (service-principal.ts).
 * 2. The matching ACLs are those for the resource name, for any prefix of it, and for the name `*`.
 * 3. An operation is denied if an ACL for the principal (or `User:*`) and the client's address denies it. Otherwise it is allowed if such
 *    an ACL allows it, or allows an operation that implies it.
 * 4. If the resource has no ACL for any principal, `allow.everyone.if.no.acl.found` determines the result.
 */

import { getOrInsert, LayeredMap } from '@ottla/base'
import { ACL_OPERATIONS, type Acl, type AclOperationName } from '@ottla/protocol'
import { type AddressRange, addressKey, isInRange, parseRange } from './address-range.ts'
import { type AccessRules, type AclOperation, operationBit, type Requester, type ResourceType } from './authorizer.ts'
import { isOwnedBy, isService } from './service-principal.ts'

const WILDCARD_PRINCIPAL = 'User:*'
const WILDCARD = '*'
const EVERY_OPERATION = ~0

/** Maps an allowed operation to the operation that it implies. A DENY ACL implies nothing. */
const IMPLIED: { readonly [operation in AclOperationName]?: AclOperation } = {
  read: 'describe',
  write: 'describe',
  delete: 'describe',
  alter: 'describe',
  alterConfigs: 'describeConfigs',
}
/** The resource name that Kafka uses to check whether a client is authorized for any resource of a type. */
const ANY_NAME = 'hardcode'

export interface AclRulesOptions {
  /** The principals that have all permissions. */
  readonly superUsers: ReadonlySet<string>
  /** The value of `allow.everyone.if.no.acl.found`. */
  readonly allowsUnlisted: boolean
}

interface Permissions {
  allowed: number
  denied: number
}

/** The permissions of one principal on one resource pattern. */
class Grants {
  readonly #everywhere: Permissions = { allowed: 0, denied: 0 }
  /** The permissions per client address. Null in the usual case that no ACL specifies an address. */
  #byAddress: Map<string, Permissions> | null = null
  #byRange: { readonly range: AddressRange; readonly permissions: Permissions }[] | null = null

  /** The operations that some ACL allows, for any host. */
  allowed = 0

  add({ host, operation, permission }: Acl): void {
    const permissions = this.#permissionsAt(host)
    if (permission === 'deny') permissions.denied |= bitsOf(operation)
    else permissions.allowed |= bitsOf(operation) | bitsOf(IMPLIED[operation])
    this.allowed |= permissions.allowed
  }

  /** Adds the permissions for this address to `sum`. */
  collect(address: string, sum: Permissions): void {
    join(sum, this.#everywhere)
    if (this.#byAddress !== null) join(sum, this.#byAddress.get(addressKey(address)))
    for (const { range, permissions } of this.#byRange ?? []) if (isInRange(address, range)) join(sum, permissions)
  }

  #permissionsAt(host: string): Permissions {
    if (host === WILDCARD) return this.#everywhere
    const permissions: Permissions = { allowed: 0, denied: 0 }
    const range = parseRange(host)
    if (range !== null) {
      this.#byRange ??= []
      this.#byRange.push({ range, permissions })
      return permissions
    }
    const key = addressKey(host)
    this.#byAddress ??= new Map()
    return getOrInsert(this.#byAddress, key, () => permissions)
  }
}

/** The ACLs of one resource pattern. Immutable. */
interface Pattern {
  readonly acls: readonly Acl[]
  readonly byPrincipal: ReadonlyMap<string, Grants>
}

type PatternsByName = ReadonlyMap<string, Pattern>

export interface AclChange {
  readonly added: readonly Acl[]
  /** The ACLs to remove. They must be the same objects that were added earlier. */
  readonly removed: readonly Acl[]
}

/** The permissions of one principal, by pattern name. Immutable. */
class NamedGrants {
  readonly byName: ReadonlyMap<string, Grants>
  #lengths: readonly number[] | null = null
  #allowed: number | null = null

  constructor(byName: ReadonlyMap<string, Grants>) {
    this.byName = byName
  }

  get lengths(): readonly number[] {
    this.#lengths ??= lengthsOf(this.byName.keys())
    return this.#lengths
  }

  /** The operations that any of the patterns allows, for any host. */
  get allowed(): number {
    this.#allowed ??= this.byName.values().reduce((sum, grants) => sum | grants.allowed, 0)
    return this.#allowed
  }
}

type GrantsByPrincipal = ReadonlyMap<string, NamedGrants>

/** The resource patterns of one resource type. Immutable. */
class Patterns {
  readonly literal: PatternsByName
  readonly prefixed: PatternsByName
  readonly literalOf: GrantsByPrincipal
  readonly prefixedOf: GrantsByPrincipal
  /** The distinct lengths of the prefix patterns. Null until `hasAnyFor` needs them. */
  #prefixLengths: readonly number[] | null = null

  constructor(before: Patterns | undefined, change: AclChange) {
    const [literal, prefixed] = [ofKind('literal', change), ofKind('prefixed', change)]
    this.literal = changedPatterns(before?.literal ?? new Map(), literal)
    this.prefixed = changedPatterns(before?.prefixed ?? new Map(), prefixed)
    this.literalOf = changedPrincipals(before?.literalOf ?? new Map(), literal, this.literal)
    this.prefixedOf = changedPrincipals(before?.prefixedOf ?? new Map(), prefixed, this.prefixed)
    if (this.prefixed === before?.prefixed) this.#prefixLengths = before.#prefixLengths
  }

  /** Returns the client's permissions on the resource. The cost depends only on the client's own ACLs. */
  permissionsOf(client: Requester, name: string): Permissions {
    const permissions: Permissions = { allowed: 0, denied: 0 }
    this.#collectLiteral(client, name, permissions)
    if (name !== WILDCARD) this.#collectLiteral(client, WILDCARD, permissions)
    this.#collectPrefixed(client, name, permissions)
    return permissions
  }

  #collectLiteral(client: Requester, name: string, sum: Permissions): void {
    for (const one of principalsOf(client)) this.literalOf.get(one)?.byName.get(name)?.collect(client.address, sum)
  }

  #collectPrefixed(client: Requester, name: string, sum: Permissions): void {
    for (const one of principalsOf(client)) {
      const prefixed = this.prefixedOf.get(one)
      for (const length of prefixed?.lengths ?? []) {
        if (length > name.length) break
        prefixed!.byName.get(name.slice(0, length))?.collect(client.address, sum)
      }
    }
  }

  /** Whether there is any resource name on which an ACL allows the client to perform the operation, and no other ACL denies it. */
  allowsAny(client: Requester, bit: number): boolean {
    const every: Permissions = { allowed: 0, denied: 0 }
    this.#collectLiteral(client, WILDCARD, every)
    if (((every.allowed | every.denied) & bit) !== 0) return (every.denied & bit) === 0
    const isAllowed = ({ allowed, denied }: Permissions): boolean => (allowed & ~denied & bit) !== 0
    const below = (name: string): Permissions => {
      const permissions: Permissions = { allowed: 0, denied: 0 }
      this.#collectPrefixed(client, name, permissions)
      return permissions
    }
    return (
      namesAllowed(this.literalOf, client, bit).some((name) => isAllowed(this.permissionsOf(client, name))) ||
      namesAllowed(this.prefixedOf, client, bit).some((name) => isAllowed(below(name)))
    )
  }

  /** Whether the name has an ACL for any principal. */
  hasAnyFor(name: string): boolean {
    if (this.literal.has(name) || this.literal.has(WILDCARD)) return true
    this.#prefixLengths ??= lengthsOf(this.prefixed.keys())
    for (const length of this.#prefixLengths) {
      if (length > name.length) return false
      if (this.prefixed.has(name.slice(0, length))) return true
    }
    return false
  }
}

export class AclRules implements AccessRules {
  readonly #options: AclRulesOptions
  #patterns: ReadonlyMap<ResourceType, Patterns>

  constructor(acls: Iterable<Acl>, options: AclRulesOptions) {
    this.#options = options
    this.#patterns = changedTypes(new Map(), { added: [...acls], removed: [] })
  }

  /** Returns the rules after a change. The cost is proportional to the number of ACLs on the changed resources only. */
  with(change: AclChange): AclRules {
    const rules = new AclRules([], this.#options)
    rules.#patterns = changedTypes(this.#patterns, change)
    return rules
  }

  allowed(client: Requester, type: ResourceType, name: string): number {
    if (this.#options.superUsers.has(client.principal)) return EVERY_OPERATION
    if (isService(client.principal)) return isOwnedBy(client.principal, type, name) ? EVERY_OPERATION : 0
    const patterns = this.#patterns.get(type)
    if (this.#options.allowsUnlisted && patterns?.hasAnyFor(name) !== true) return EVERY_OPERATION
    if (patterns === undefined) return 0
    const { allowed, denied } = patterns.permissionsOf(client, name)
    return allowed & ~denied
  }

  allowsByResourceType(client: Requester, operation: AclOperation, type: ResourceType): boolean {
    const bit = operationBit(operation)
    if ((this.allowed(client, type, ANY_NAME) & bit) !== 0) return true
    return this.#patterns.get(type)?.allowsAny(client, bit) ?? false
  }
}

function changedTypes(
  before: ReadonlyMap<ResourceType, Patterns>,
  { added, removed }: AclChange,
): ReadonlyMap<ResourceType, Patterns> {
  const after = new Map(before)
  for (const type of new Set([...added, ...removed].map(({ resourceType }) => resourceType))) {
    const isOfType = ({ resourceType }: Acl): boolean => resourceType === type
    after.set(
      type,
      new Patterns(before.get(type), { added: added.filter(isOfType), removed: removed.filter(isOfType) }),
    )
  }
  return after
}

function ofKind(kind: Acl['patternType'], { added, removed }: AclChange): AclChange {
  const isOfKind = ({ patternType }: Acl): boolean => patternType === kind
  return { added: added.filter(isOfKind), removed: removed.filter(isOfKind) }
}

function changedPatterns(before: PatternsByName, { added, removed }: AclChange): PatternsByName {
  if (added.length === 0 && removed.length === 0) return before
  const after = LayeredMap.copyOf(before)
  const gone = new Set(removed)
  const newByName = Map.groupBy(added, ({ resourceName }) => resourceName)
  for (const name of new Set([...added, ...removed].map(({ resourceName }) => resourceName))) {
    const remaining = (before.get(name)?.acls ?? []).filter((acl) => !gone.has(acl))
    const acls = [...remaining, ...(newByName.get(name) ?? [])]
    if (acls.length === 0) after.delete(name)
    else after.set(name, patternOf(acls))
  }
  return after
}

function patternOf(acls: readonly Acl[]): Pattern {
  const byPrincipal = new Map<string, Grants>()
  for (const acl of acls) getOrInsert(byPrincipal, acl.principal, () => new Grants()).add(acl)
  return { acls, byPrincipal }
}

/**
 * Applies a change to the index by principal. The cost is proportional to the number of changed ACLs, regardless of how many patterns their
 * principals have.
 */
function changedPrincipals(
  before: GrantsByPrincipal,
  { added, removed }: AclChange,
  patterns: PatternsByName,
): GrantsByPrincipal {
  if (added.length === 0 && removed.length === 0) return before
  const after = LayeredMap.copyOf(before)
  for (const [principal, acls] of Map.groupBy([...added, ...removed], (acl) => acl.principal)) {
    const grants = LayeredMap.copyOf(before.get(principal)?.byName ?? new Map<string, Grants>())
    for (const { resourceName: name } of acls) {
      const own = patterns.get(name)?.byPrincipal.get(principal)
      if (own === undefined) grants.delete(name)
      else grants.set(name, own)
    }
    if (grants.size === 0) after.delete(principal)
    else after.set(principal, new NamedGrants(grants))
  }
  return after
}

/** Yields the names of the patterns on which an ACL grants the operation to the client. Other ACLs may still deny it. */
function* namesAllowed(byPrincipal: GrantsByPrincipal, client: Requester, bit: number): Generator<string, void, void> {
  for (const one of principalsOf(client)) {
    const grants = byPrincipal.get(one)
    if (grants === undefined || (grants.allowed & bit) === 0) continue
    for (const [name, { allowed }] of grants.byName) if ((allowed & bit) !== 0) yield name
  }
}

function principalsOf({ principal }: Requester): readonly string[] {
  return principal === WILDCARD_PRINCIPAL ? [WILDCARD_PRINCIPAL] : [principal, WILDCARD_PRINCIPAL]
}

/** Returns the distinct name lengths in ascending order. */
function lengthsOf(names: IteratorObject<string>): readonly number[] {
  return [...new Set(names.map(({ length }) => length))].sort((a, b) => a - b)
}

function join(sum: Permissions, more: Permissions | undefined): void {
  if (more === undefined) return
  sum.allowed |= more.allowed
  sum.denied |= more.denied
}

function bitsOf(operation: AclOperationName | undefined): number {
  if (operation === undefined) return 0
  return operation === 'all' ? EVERY_OPERATION : 1 << ACL_OPERATIONS[operation]
}
