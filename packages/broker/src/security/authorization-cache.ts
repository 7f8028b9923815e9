/**
 * Caches the authorization results of one connection until the rules or the principal change, so that authorizing a topic costs one lookup.
 */
import {
  type AccessRules,
  type AclOperation,
  type Authorizer,
  operationBit,
  type Requester,
  type ResourceType,
} from './authorizer.ts'

/** The maximum number of cached topics, which is more than clients use in practice. The cache is cleared when it is full. */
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
  #isDisposed = false

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer
  }

  allows(client: Requester, action: { operation: AclOperation; type: ResourceType; name: string }): boolean {
    const { rules } = this.#authorizer
    if (rules === null) return true
    const { operation, type, name } = action
    const isCacheable = type === 'topic' && name.length <= NAME_LENGTH_MAX
    const allowed = isCacheable ? this.#ofTopic(rules, client, name) : rules.allowed(client, type, name)
    return (allowed & operationBit(operation)) !== 0
  }

  allowsByResourceType(client: Requester, operation: AclOperation, type: ResourceType): boolean {
    return this.#authorizer.rules?.allowsByResourceType(client, operation, type) ?? true
  }

  #ofTopic(rules: AccessRules, client: Requester, name: string): number {
    if (rules !== this.#rules || client.principal !== this.#principal) {
      this.#forget()
      this.#rules = rules
      this.#principal = client.principal
    }
    const known = this.#topics.get(name)
    if (known !== undefined) return known
    const allowed = rules.allowed(client, 'topic', name)
    // Denials are not cached, because an unauthorized client could request any number of topics, on any number of connections.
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
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true
    this.#forget()
  }
}
