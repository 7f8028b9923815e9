/**
 * Caches the authorization results of one connection until the rules, the principal or its groups change, so that
 * authorizing a topic costs one lookup. Of other resources it caches the last one, which is the transactional id of a
 * producer or the group of a consumer.
 */
import {
  type AccessRules,
  type AclOperation,
  type Action,
  type Authorizer,
  type Groups,
  operationBit,
  type Requester,
  type ResourceType,
} from './authorizer.ts'

/**
 * The maximum number of cached topics, which is more than clients use in practice. The cache is cleared when it is
 * full.
 */
const TOPICS_MAX = 1000
/** The maximum length of a topic name. Clients may send longer names, which would waste cache memory. */
const NAME_LENGTH_MAX = 249
/** The memory overhead of a cache entry, in addition to the topic name. */
const ENTRY_BYTES = 100

/** The authorization cache of one connection. It must be disposed when the connection closes. */
export class AuthorizationCache implements Disposable {
  readonly #authorizer: Authorizer
  readonly #topics = new Map<string, number>()
  #bytes = 0
  #rules: AccessRules | null = null
  #principal = ''
  #groups: Groups = null
  #last: { readonly type: ResourceType; readonly name: string; readonly allowed: number } | null = null
  #isDisposed = false

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer
  }

  allows(client: Requester, { operation, type, name }: Action): boolean {
    const { rules } = this.#authorizer
    if (rules === null) return true
    if (rules !== this.#rules || client.principal !== this.#principal || client.groups !== this.#groups) {
      this.#forget()
      this.#rules = rules
      this.#principal = client.principal
      this.#groups = client.groups
    }
    let allowed: number
    if (name.length > NAME_LENGTH_MAX) allowed = rules.allowed(client, type, name)
    else if (type === 'topic') allowed = this.#ofTopic(rules, client, name)
    else if (this.#last?.type === type && this.#last.name === name) allowed = this.#last.allowed
    else {
      allowed = rules.allowed(client, type, name)
      this.#last = { type, name, allowed }
    }
    return (allowed & operationBit(operation)) !== 0
  }

  allowsByResourceType(client: Requester, operation: AclOperation, type: ResourceType): boolean {
    return this.#authorizer.rules?.allowsByResourceType(client, operation, type) ?? true
  }

  #ofTopic(rules: AccessRules, client: Requester, name: string): number {
    const known = this.#topics.get(name)
    if (known !== undefined) return known
    const allowed = rules.allowed(client, 'topic', name)
    // Denials are not cached, because an unauthorized client could request any number of topics, on any number of
    // connections.
    if (allowed !== 0) this.#remember(name, allowed)
    return allowed
  }

  #remember(name: string, allowed: number): void {
    if (this.#topics.size >= TOPICS_MAX) this.#forget()
    const bytes = 2 * name.length + ENTRY_BYTES
    if (this.#isDisposed || this.#authorizer.remembered?.tryTake(bytes) !== true) return
    this.#bytes += bytes
    this.#topics.set(name, allowed)
  }

  #forget(): void {
    this.#authorizer.remembered?.give(this.#bytes)
    this.#bytes = 0
    this.#topics.clear()
    this.#last = null
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true
    this.#forget()
  }
}
