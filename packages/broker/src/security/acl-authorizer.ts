/** The authorizer that is switched on by `authorizer.class.name`: its rules follow the access control lists of the image. */
import { ByteBudget, LayeredMap } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { BrokerConfig } from '@ottla/config'
import { type Acl, isOfClients } from '@ottla/protocol'
import { AclRules, type AclRulesOptions } from './acl-rules.ts'
import { isHostOfClients } from './address-range.ts'
import type { Authorizer } from './authorizer.ts'

/** Whether a client can have the principal and the address of the entry. */
export function canApply({ host, principal }: Pick<Acl, 'host' | 'principal'>): boolean {
  return isHostOfClients(host) && isOfClients(principal)
}

/** Beyond this, a right is looked up with each request. */
const REMEMBERED_BYTES_MAX = 32 * 1_048_576

export class AclAuthorizer implements Authorizer {
  rules: AclRules
  readonly remembered = new ByteBudget('known rights', REMEMBERED_BYTES_MAX)
  readonly #logger: Pick<Logger, 'warn'>
  #acls: ReadonlyMap<string, Acl> | null = null

  /** Null if the settings name no authorizer. */
  static for(config: BrokerConfig, logger: Pick<Logger, 'warn'>): AclAuthorizer | null {
    if (!config.hasAuthorizer) return null
    const allowsUnlisted = config.boolean('allow.everyone.if.no.acl.found')
    return new AclAuthorizer({ superUsers: new Set(config.superUsers), allowsUnlisted }, logger)
  }

  constructor(options: AclRulesOptions, logger: Pick<Logger, 'warn'>) {
    this.rules = new AclRules([], options)
    this.#logger = logger
  }

  /** Whether the rules have changed. */
  publish(acls: ReadonlyMap<string, Acl>): boolean {
    if (acls === this.#acls) return false
    if (this.#acls === null) this.#tellUseless(acls)
    const before = this.#acls ?? new Map<string, Acl>()
    this.#acls = acls
    const changed = LayeredMap.changedKeys(before, acls)
    const valuesIn = (map: ReadonlyMap<string, Acl>): Acl[] => changed.flatMap((key) => map.get(key) ?? [])
    this.rules = this.rules.with({ added: valuesIn(acls), removed: valuesIn(before) })
    return true
  }

  /** Earlier versions took every text for a host, and every type of principal, as Kafka does. */
  #tellUseless(acls: ReadonlyMap<string, Acl>): void {
    const useless = [...acls.values()].filter((acl) => !canApply(acl))
    const [first] = useless
    if (first === undefined) return
    const { principal, resourceType, resourceName, host, permission } = first
    this.#logger.warn(
      'Entries of access control lists apply to nobody, as their host is neither an IP address nor a range, or their principal does not begin with "User:": remove them, and add them as they are meant',
      { count: useless.length, first: `${permission} ${principal} at ${host} for ${resourceType} ${resourceName}` },
    )
  }
}
