/**
 * A pure implementation of the decision logic of Kafka's StandardAuthorizer. ACLs are indexed by resource and principal
 * when the rules are built, so a decision costs a few lookups regardless of the number of ACLs.
 *
 * 1. The users and groups in `super.users` have all permissions. A service inside a broker may use only the resources
 *    that it owns (service-principal.ts).
 * 2. The matching ACLs are those for the resource name, for any prefix of it, and for the name `*`.
 * 3. An operation is denied if an ACL for the client's address and its user, `User:*` or one of its groups denies it.
 *    Otherwise it is allowed if such an ACL allows it, or allows an operation that implies it. If the client's groups
 *    are unknown, the DENY ACLs of all groups apply, and no ALLOW ACL of a group does.
 * 4. If the resource has no ACL for any principal, `allow.everyone.if.no.acl.found` determines the result.
 */

import { type AddressRange, addressKey, getOrInsert, isInRange, LayeredMap, parseRange } from '@ottla/base'
import { ACL_OPERATIONS, type Acl, type AclOperationName, isGroupPrincipal } from '@ottla/protocol'
import {
  type AccessRules,
  type AclOperation,
  type Action,
  type Explanation,
  operationBit,
  type Requester,
  type ResourceType,
} from './authorizer.ts'
import { isService, serviceOperations } from './service-principal.ts'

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

/** The permissions that a list of ACLs on one resource pattern gives. Immutable. */
class Grants {
  readonly #everywhere: Permissions = { allowed: 0, denied: 0 }
  /** The permissions per client address. Null in the usual case that no ACL specifies an address. */
  #byAddress: Map<string, Permissions> | null = null
  #byRange: { readonly range: AddressRange; readonly permissions: Permissions }[] | null = null

  /** The operations that some ACL allows, for any host. */
  allowed = 0
  readonly acls: readonly Acl[]

  constructor(acls: readonly Acl[]) {
    this.acls = acls
    for (const acl of acls) this.#add(acl)
  }

  #add({ host, operation, permission }: Acl): void {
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
class Pattern {
  readonly byPrincipal: ReadonlyMap<string, Grants>
  #denials: Grants | null = null

  /** The cost of a change does not depend on the ACLs of other principals. */
  constructor(before: Pattern | undefined, changed: readonly Acl[], removed: ReadonlySet<Acl>) {
    const byPrincipal = LayeredMap.copyOf(before?.byPrincipal)
    for (const [principal, own] of Map.groupBy(changed, (acl) => acl.principal)) {
      const acls = [...(byPrincipal.get(principal)?.acls ?? []), ...own].filter((acl) => !removed.has(acl))
      if (acls.length === 0) byPrincipal.delete(principal)
      else byPrincipal.set(principal, new Grants(acls))
    }
    this.byPrincipal = byPrincipal
  }

  /** The DENY ACLs of all principals. */
  get denials(): Grants {
    this.#denials ??= new Grants([
      ...this.byPrincipal.values().flatMap(({ acls }) => acls.filter(({ permission }) => permission === 'deny')),
    ])
    return this.#denials
  }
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

/**
 * The ACLs of groups on one resource type. Immutable. They are indexed by resource, not by principal, because a client
 * may have hundreds of groups, of which few have an ACL on any one resource.
 */
class GroupPatterns {
  readonly #literal: PatternsByName
  readonly #prefixed: PatternsByName
  #prefixLengths: readonly number[] | null = null

  constructor(before: GroupPatterns | undefined, change: AclChange) {
    this.#literal = changedPatterns(before === undefined ? new Map() : before.#literal, ofKind('literal', change))
    this.#prefixed = changedPatterns(before === undefined ? new Map() : before.#prefixed, ofKind('prefixed', change))
  }

  findLiteral(client: Requester, name: string, found: Grants[]): void {
    findOfGroups(this.#literal.get(name), client, found)
  }

  findPrefixed(client: Requester, name: string, found: Grants[]): void {
    this.#prefixLengths ??= lengthsOf(this.#prefixed.keys())
    for (const length of this.#prefixLengths) {
      if (length > name.length) break
      findOfGroups(this.#prefixed.get(name.slice(0, length)), client, found)
    }
  }
}

/**
 * Adds the grants of the client's groups to `found`. It iterates over the pattern's groups or the client's, whichever
 * are fewer.
 */
function findOfGroups(pattern: Pattern | undefined, { groups }: Requester, found: Grants[]): void {
  if (pattern === undefined) return
  const { byPrincipal } = pattern
  if (groups === null) found.push(pattern.denials)
  else if (groups.size < byPrincipal.size) for (const group of groups) pushKnown(found, byPrincipal.get(group))
  else for (const [group, grants] of byPrincipal) if (groups.has(group)) found.push(grants)
}

/** The resource patterns of one resource type. Immutable. */
class Patterns {
  readonly literal: PatternsByName
  readonly prefixed: PatternsByName
  readonly literalOf: GrantsByPrincipal
  readonly prefixedOf: GrantsByPrincipal
  /** Undefined until a group has an ACL. */
  readonly #ofGroups: GroupPatterns | undefined
  /** The distinct lengths of the prefix patterns. Null until `hasAnyFor` needs them. */
  #prefixLengths: readonly number[] | null = null

  constructor(before: Patterns | undefined, change: AclChange) {
    const [literal, prefixed] = [ofKind('literal', change), ofKind('prefixed', change)]
    this.literal = changedPatterns(before?.literal ?? new Map(), literal)
    this.prefixed = changedPatterns(before?.prefixed ?? new Map(), prefixed)
    this.literalOf = changedPrincipals(before?.literalOf ?? new Map(), literal, this.literal)
    this.prefixedOf = changedPrincipals(before?.prefixedOf ?? new Map(), prefixed, this.prefixed)
    if (this.prefixed === before?.prefixed) this.#prefixLengths = before.#prefixLengths
    const ofGroups = filtered(change, ({ principal }) => isGroupPrincipal(principal))
    const groupsBefore = before === undefined ? undefined : before.#ofGroups
    this.#ofGroups = isEmpty(ofGroups) ? groupsBefore : new GroupPatterns(groupsBefore, ofGroups)
  }

  /** Returns the grants of the client on the resource. The cost does not depend on the ACLs of other users. */
  grantsOf(client: Requester, name: string): Grants[] {
    const found = this.#prefixed(client, name)
    this.#findLiteral(client, name, found)
    if (name !== WILDCARD) this.#findLiteral(client, WILDCARD, found)
    return found
  }

  #findLiteral(client: Requester, name: string, found: Grants[]): void {
    for (const one of principalsOf(client)) pushKnown(found, this.literalOf.get(one)?.byName.get(name))
    if (client.groups?.size !== 0) this.#ofGroups?.findLiteral(client, name, found)
  }

  #prefixed(client: Requester, name: string): Grants[] {
    const found: Grants[] = []
    for (const one of principalsOf(client)) {
      const prefixed = this.prefixedOf.get(one)
      for (const length of prefixed?.lengths ?? []) {
        if (length > name.length) break
        pushKnown(found, prefixed!.byName.get(name.slice(0, length)))
      }
    }
    if (client.groups?.size !== 0) this.#ofGroups?.findPrefixed(client, name, found)
    return found
  }

  /**
   * Whether there is any resource name on which an ACL allows the client to perform the operation, and no other ACL
   * denies it.
   */
  allowsAny(client: Requester, bit: number): boolean {
    const onEvery: Grants[] = []
    this.#findLiteral(client, WILDCARD, onEvery)
    const every = sumOf(onEvery, client)
    if (((every.allowed | every.denied) & bit) !== 0) return (every.denied & bit) === 0
    const isAllowed = (found: readonly Grants[]): boolean => (allowedBy(found, client) & bit) !== 0
    return (
      namesAllowed(this.literalOf, client, bit).some((name) => isAllowed(this.grantsOf(client, name))) ||
      namesAllowed(this.prefixedOf, client, bit).some((name) => isAllowed(this.#prefixed(client, name)))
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
  readonly #superGroups: readonly string[]
  #patterns: ReadonlyMap<ResourceType, Patterns>

  constructor(acls: Iterable<Acl>, options: AclRulesOptions) {
    this.#options = options
    this.#superGroups = [...options.superUsers].filter(isGroupPrincipal)
    this.#patterns = changedTypes(new Map(), { added: [...acls], removed: [] })
  }

  /** Returns the rules after a change. The cost depends on the changed ACLs, and hardly on the others. */
  with(change: AclChange): AclRules {
    const rules = new AclRules([], this.#options)
    rules.#patterns = changedTypes(this.#patterns, change)
    return rules
  }

  allowed(client: Requester, type: ResourceType, name: string): number {
    const rule = this.#ruleBeforeAcls(client, type, name)
    if (rule === null) return allowedBy(this.#grantsOf(client, type, name), client)
    return rule === 'service' ? serviceOperations(client.principal, type, name) : EVERY_OPERATION
  }

  allowsByResourceType(client: Requester, operation: AclOperation, type: ResourceType): boolean {
    const bit = operationBit(operation)
    if ((this.allowed(client, type, ANY_NAME) & bit) !== 0) return true
    return this.#patterns.get(type)?.allowsAny(client, bit) ?? false
  }

  explain(client: Requester, { operation, type, name }: Action): Explanation {
    const bit = operationBit(operation)
    const isAllowed = (this.allowed(client, type, name) & bit) !== 0
    const rule = this.#ruleBeforeAcls(client, type, name)
    if (rule !== null) return { isAllowed, rule, superUser: this.#superUserOf(client), acls: [] }
    const matching = this.#grantsOf(client, type, name).flatMap(({ acls }) => acls)
    const withEffect = (effect: keyof Permissions): Acl[] =>
      matching.filter((acl) => (sumOf([new Grants([acl])], client)[effect] & bit) !== 0)
    const denying = withEffect('denied')
    const ofDenial = denying.length > 0 ? 'deny-acl' : 'no-allow-acl'
    const acls = [...denying, ...withEffect('allowed')]
    return { isAllowed, rule: isAllowed ? 'allow-acl' : ofDenial, superUser: null, acls }
  }

  /** Returns the rule that decides without the client's ACLs, or null if there is none. */
  #ruleBeforeAcls(client: Requester, type: ResourceType, name: string): Explanation['rule'] | null {
    if (this.#superUserOf(client) !== null) return 'super-user'
    if (isService(client.principal)) return 'service'
    return this.#options.allowsUnlisted && this.#patterns.get(type)?.hasAnyFor(name) !== true ? 'no-acl-found' : null
  }

  #superUserOf({ principal, groups }: Requester): string | null {
    if (this.#options.superUsers.has(principal)) return principal
    for (const group of this.#superGroups) if (groups?.has(group)) return group
    return null
  }

  #grantsOf(client: Requester, type: ResourceType, name: string): readonly Grants[] {
    return this.#patterns.get(type)?.grantsOf(client, name) ?? []
  }
}

function changedTypes(
  before: ReadonlyMap<ResourceType, Patterns>,
  change: AclChange,
): ReadonlyMap<ResourceType, Patterns> {
  const after = new Map(before)
  for (const type of new Set([...change.added, ...change.removed].map(({ resourceType }) => resourceType))) {
    const ofType = filtered(change, ({ resourceType }) => resourceType === type)
    after.set(type, new Patterns(before.get(type), ofType))
  }
  return after
}

function ofKind(kind: Acl['patternType'], change: AclChange): AclChange {
  return filtered(change, ({ patternType }) => patternType === kind)
}

function filtered({ added, removed }: AclChange, isWanted: (acl: Acl) => boolean): AclChange {
  return { added: added.filter(isWanted), removed: removed.filter(isWanted) }
}

function isEmpty({ added, removed }: AclChange): boolean {
  return added.length === 0 && removed.length === 0
}

function changedPatterns(before: PatternsByName, { added, removed }: AclChange): PatternsByName {
  if (isEmpty({ added, removed })) return before
  const after = LayeredMap.copyOf(before)
  const gone = new Set(removed)
  for (const [name, changed] of Map.groupBy([...added, ...removed], ({ resourceName }) => resourceName)) {
    const pattern = new Pattern(before.get(name), changed, gone)
    if (pattern.byPrincipal.size === 0) after.delete(name)
    else after.set(name, pattern)
  }
  return after
}

/**
 * Applies a change to the index by principal. The cost is proportional to the number of changed ACLs, regardless of how
 * many patterns their principals have.
 */
function changedPrincipals(
  before: GrantsByPrincipal,
  { added, removed }: AclChange,
  patterns: PatternsByName,
): GrantsByPrincipal {
  if (isEmpty({ added, removed })) return before
  const after = LayeredMap.copyOf(before)
  for (const [principal, acls] of Map.groupBy([...added, ...removed], (acl) => acl.principal)) {
    const grants = LayeredMap.copyOf(before.get(principal)?.byName)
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

/**
 * Yields the names of the patterns on which an ACL grants the operation to the client. Other ACLs may still deny it.
 */
function* namesAllowed(byPrincipal: GrantsByPrincipal, client: Requester, bit: number): Generator<string, void, void> {
  for (const one of [...principalsOf(client), ...(client.groups ?? [])]) {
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

function pushKnown(found: Grants[], grants: Grants | undefined): void {
  if (grants !== undefined) found.push(grants)
}

function sumOf(found: readonly Grants[], { address }: Requester): Permissions {
  const sum: Permissions = { allowed: 0, denied: 0 }
  for (const grants of found) grants.collect(address, sum)
  return sum
}

function allowedBy(found: readonly Grants[], client: Requester): number {
  const { allowed, denied } = sumOf(found, client)
  return allowed & ~denied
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
