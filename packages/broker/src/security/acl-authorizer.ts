/** The authorizer that `authorizer.class.name` enables. Its rules are built from the ACLs in the metadata image. */
import { ByteBudget, isHostOfClients, LayeredMap } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { type BrokerConfig, GROUPS_CLAIM, tokenListeners } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { type Acl, isGroupPrincipal, isOfClients } from '@ottla/protocol'
import { AclRules, type AclRulesOptions } from './acl-rules.ts'
import type { Authorizer } from './authorizer.ts'

/** Whether the ACL's principal and host can match any client. */
export function canApply({ host, principal }: Pick<Acl, 'host' | 'principal'>): boolean {
  return isHostOfClients(host) && isOfClients(principal)
}

/** The memory limit of the authorization caches. Above this limit, permissions are looked up on each request. */
const REMEMBERED_BYTES_MAX = 32 * 1_048_576

export interface AclAuthorizerOptions extends AclRulesOptions {
  /** Returns the listeners that accept OAuth tokens but do not read their groups. */
  readonly listenersWithoutGroups?: () => readonly string[]
}

export class AclAuthorizer implements Authorizer {
  rules: AclRules
  readonly remembered = new ByteBudget('known rights', REMEMBERED_BYTES_MAX)
  readonly #options: AclAuthorizerOptions
  readonly #logger: Pick<Logger, 'warn'>
  #acls: ReadonlyMap<string, Acl> | null = null
  #hasLoggedUnknownGroups = false

  /** Creates the authorizer, or returns null if none is configured. */
  static for(config: BrokerConfig, logger: Pick<Logger, 'warn'>): AclAuthorizer | null {
    if (!config.hasAuthorizer) return null
    const allowsUnlisted = config.boolean('allow.everyone.if.no.acl.found')
    const listenersWithoutGroups = () => tokenListeners(config).withoutGroups
    return new AclAuthorizer({ superUsers: new Set(config.superUsers), allowsUnlisted, listenersWithoutGroups }, logger)
  }

  constructor(options: AclAuthorizerOptions, logger: Pick<Logger, 'warn'>) {
    this.rules = new AclRules([], options)
    this.#options = options
    this.#logger = logger
  }

  /** Applies the ACLs of a new metadata image. Returns whether the rules have changed. */
  publish({ acls }: Pick<MetadataImage, 'acls'>): boolean {
    if (acls === this.#acls) return false
    if (this.#acls === null) this.#logUnmatchable(acls)
    const before = this.#acls ?? new Map<string, Acl>()
    this.#acls = acls
    const changed = LayeredMap.changedKeys(before, acls)
    const valuesIn = (map: ReadonlyMap<string, Acl>): Acl[] => changed.flatMap((key) => map.get(key) ?? [])
    const added = valuesIn(acls)
    this.rules = this.rules.with({ added, removed: valuesIn(before) })
    this.#logUnknownGroups(added)
    return true
  }

  #logUnknownGroups(added: readonly Acl[]): void {
    if (this.#hasLoggedUnknownGroups || !added.some(({ principal }) => isGroupPrincipal(principal))) return
    const listeners = this.#options.listenersWithoutGroups?.() ?? []
    if (listeners.length === 0) return
    this.#hasLoggedUnknownGroups = true
    this.#logger.warn(
      `The cluster has ACLs for groups, but some listeners do not read the groups of OAuth tokens. Clients with a token on these listeners are allowed nothing through a group, and the deny rules of all groups apply to them. Set ${GROUPS_CLAIM}`,
      { event: 'acl.groups-unknown', listeners: listeners.join(', ') },
    )
  }

  /**
   * Logs stored ACLs that can never match. They can exist because earlier versions accepted any host string and any
   * principal type, as Kafka does.
   */
  #logUnmatchable(acls: ReadonlyMap<string, Acl>): void {
    const useless = [...acls.values()].filter((acl) => !canApply(acl))
    const [first] = useless
    if (first === undefined) return
    const { principal, resourceType, resourceName, host, permission } = first
    this.#logger.warn(
      'Some ACLs can never match a client, because their host is not an IP address or range, or their principal is neither User:NAME nor Group:NAME. Remove them and add corrected ACLs',
      {
        event: 'acl.unmatchable',
        count: useless.length,
        first: `${permission} ${principal} at ${host} for ${resourceType} ${resourceName}`,
      },
    )
  }
}
