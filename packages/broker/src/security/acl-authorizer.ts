/** The authorizer that `authorizer.class.name` enables. Its rules are built from the ACLs in the metadata image. */
import { ByteBudget, LayeredMap } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { BrokerConfig } from '@ottla/config'
import { type Acl, isOfClients } from '@ottla/protocol'
import { AclRules, type AclRulesOptions } from './acl-rules.ts'
import { isHostOfClients } from './address-range.ts'
import type { Authorizer } from './authorizer.ts'

/** Whether the ACL's principal and host can match any client. */
export function canApply({ host, principal }: Pick<Acl, 'host' | 'principal'>): boolean {
  return isHostOfClients(host) && isOfClients(principal)
}

/** The memory limit of the authorization caches. Above this limit, permissions are looked up on each request. */
const REMEMBERED_BYTES_MAX = 32 * 1_048_576

export class AclAuthorizer implements Authorizer {
  rules: AclRules
  readonly remembered = new ByteBudget('known rights', REMEMBERED_BYTES_MAX)
  readonly #logger: Pick<Logger, 'warn'>
  #acls: ReadonlyMap<string, Acl> | null = null

  /** Creates the authorizer, or returns null if none is configured. */
  static for(config: BrokerConfig, logger: Pick<Logger, 'warn'>): AclAuthorizer | null {
    if (!config.hasAuthorizer) return null
    const allowsUnlisted = config.boolean('allow.everyone.if.no.acl.found')
    return new AclAuthorizer({ superUsers: new Set(config.superUsers), allowsUnlisted }, logger)
  }

  constructor(options: AclRulesOptions, logger: Pick<Logger, 'warn'>) {
    this.rules = new AclRules([], options)
    this.#logger = logger
  }

  /** Applies the ACLs of a new metadata image. Returns whether the rules have changed. */
  publish(acls: ReadonlyMap<string, Acl>): boolean {
    if (acls === this.#acls) return false
    if (this.#acls === null) this.#logUnmatchable(acls)
    const before = this.#acls ?? new Map<string, Acl>()
    this.#acls = acls
    const changed = LayeredMap.changedKeys(before, acls)
    const valuesIn = (map: ReadonlyMap<string, Acl>): Acl[] => changed.flatMap((key) => map.get(key) ?? [])
    this.rules = this.rules.with({ added: valuesIn(acls), removed: valuesIn(before) })
    return true
  }

  /**
   * Logs stored ACLs that can never match. They can exist because earlier versions accepted any host string and any principal type, as
   * Kafka does.
   */
  #logUnmatchable(acls: ReadonlyMap<string, Acl>): void {
    const useless = [...acls.values()].filter((acl) => !canApply(acl))
    const [first] = useless
    if (first === undefined) return
    const { principal, resourceType, resourceName, host, permission } = first
    this.#logger.warn(
      'Some ACLs can never match a client, because their host is not an IP address or range, or their principal does not start with "User:". Remove them and add corrected ACLs',
      {
        event: 'acl.unmatchable',
        count: useless.length,
        first: `${permission} ${principal} at ${host} for ${resourceType} ${resourceName}`,
      },
    )
  }
}
