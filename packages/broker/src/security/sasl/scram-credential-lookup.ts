/**
 * Looks up the SCRAM credential of a user or of a delegation token (KIP-48). A token's password is derived from its ID
 * and `delegation.token.secret.key`, which all brokers share, so no secret is stored.
 */
import { createHmac } from 'node:crypto'
import type { Random } from '@ottla/base'
import type { BrokerConfig } from '@ottla/config'
import type { TokenImage } from '@ottla/metadata'
import {
  SCRAM_ITERATIONS_MIN,
  type ScramCredential,
  type ScramMechanism,
  saltedPassword,
  scramCredential,
} from '@ottla/protocol/sasl'

export interface TokenCredential {
  /** The user that the client is authenticated as. */
  readonly user: string
  /**
   * Null if another user has created the token, so that the owner's groups are unknown. Otherwise the owner had none
   * (handlers/38-create-delegation-token.ts).
   */
  readonly groups?: null
  readonly endMs: number
  readonly credential: ScramCredential
}

const SALT_BYTES = 16

/** Returns `delegation.token.secret.key`, or null if it is not set, which disables delegation tokens. */
export function tokenSecretKey(config: BrokerConfig): string | null {
  return config.text('delegation.token.secret.key') || null
}

/** Returns the HMAC that the token's owner holds. Its base64 encoding is the password. */
export function tokenHmac(secretKey: string, id: string): Buffer {
  return createHmac('sha512', secretKey).update(id).digest()
}

export class TokenCredentials {
  readonly #mechanism: ScramMechanism
  readonly #config: () => BrokerConfig
  readonly #tokens: () => ReadonlyMap<string, TokenImage>
  readonly #random: Random
  /** The credentials of tokens are cached, because deriving a credential takes milliseconds. */
  readonly #credentials = new WeakMap<TokenImage, ScramCredential>()

  constructor(
    mechanism: ScramMechanism,
    options: { config: () => BrokerConfig; tokens: () => ReadonlyMap<string, TokenImage>; random: Random },
  ) {
    this.#mechanism = mechanism
    this.#config = options.config
    this.#tokens = options.tokens
    this.#random = options.random
  }

  find(id: string): TokenCredential | undefined {
    const secretKey = tokenSecretKey(this.#config())
    const token = this.#tokens().get(id)
    if (secretKey === null || token === undefined) return undefined
    const credential = this.#credentials.get(token) ?? this.#credentialOf(tokenHmac(secretKey, id).toString('base64'))
    this.#credentials.set(token, credential)
    const user = token.owner.slice(token.owner.indexOf(':') + 1)
    return { user, ...(token.owner !== token.requester && { groups: null }), endMs: token.expiryMs, credential }
  }

  #credentialOf(password: string): ScramCredential {
    const [salt, iterations] = [this.#random.bytes(SALT_BYTES), SCRAM_ITERATIONS_MIN]
    const salted = saltedPassword(this.#mechanism, { password, salt, iterations })
    return scramCredential(this.#mechanism, { salted, salt, iterations })
  }
}
