/** Code shared by the delegation token APIs (38 to 41). */

import { timingSafeEqual } from 'node:crypto'
import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage, TokenImage } from '@ottla/metadata'
import { type ErrorName, errorCode, isGroupPrincipal, ProtocolError } from '@ottla/protocol'
import type { AlterToken } from '../../cluster/commands/controller-client.ts'
import { tokenHmac, tokenSecretKey } from '../../security/sasl/scram-credential-lookup.ts'
import type { BrokerParts } from './broker-parts.ts'
import { ANONYMOUS } from './client-identity.ts'
import type { RequestContext } from './handler.ts'

/**
 * The errors that the receiving broker returns without calling the controller. The response timestamp is -1 for these
 * errors, and 0 for other errors.
 */
const ERRORS_OF_BROKERS: ReadonlySet<number> = new Set(
  (
    [
      'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED',
      'DELEGATION_TOKEN_AUTHORIZATION_FAILED',
      'INVALID_PRINCIPAL_TYPE',
    ] satisfies ErrorName[]
  ).map(errorCode),
)

/** The placeholder timestamp in an error response, as in Kafka. */
export function timeOfFailure(code: number): number {
  return ERRORS_OF_BROKERS.has(code) ? -1 : 0
}

/**
 * Throws DELEGATION_TOKEN_REQUEST_NOT_ALLOWED unless the client has authenticated, with credentials other than a
 * delegation token.
 */
export function checkTokenClient(context: RequestContext, config: BrokerConfig): void {
  // A listener that has just been removed may still complete a request.
  const protocol = config.listeners.find(({ name }) => name === context.listener)?.securityProtocol ?? 'PLAINTEXT'
  const isAnonymous = protocol === 'SSL' && context.principal === ANONYMOUS
  if (context.isTokenAuthenticated || isAnonymous || protocol === 'PLAINTEXT') {
    throw new ProtocolError('DELEGATION_TOKEN_REQUEST_NOT_ALLOWED')
  }
}

/**
 * Throws DELEGATION_TOKEN_REQUEST_NOT_ALLOWED if the client would lose groups by authenticating with a delegation token
 * of its own. Such a token cannot carry them, because it outlives the identity provider's token, and without them it
 * would escape their DENY ACLs.
 */
export function checkKeepsGroups({ groups }: Pick<RequestContext, 'groups'>, image: Pick<MetadataImage, 'acls'>): void {
  const mayHaveGroups =
    groups === null ? image.acls.values().some(({ principal }) => isGroupPrincipal(principal)) : groups.size > 0
  if (mayHaveGroups) {
    throw new ProtocolError(
      'DELEGATION_TOKEN_REQUEST_NOT_ALLOWED',
      'A delegation token cannot carry the groups of its owner',
    )
  }
}

/** Returns the secret key for delegation tokens. Throws DELEGATION_TOKEN_AUTH_DISABLED if it is not configured. */
export function secretKeyOf(config: BrokerConfig): string {
  const secretKey = tokenSecretKey(config)
  if (secretKey === null) {
    throw new ProtocolError('DELEGATION_TOKEN_AUTH_DISABLED', 'The setting delegation.token.secret.key is missing')
  }
  return secretKey
}

/**
 * Caches the token HMACs, which are the secrets that token owners hold. Each HMAC takes about 10 µs to compute, and
 * there may be thousands of tokens.
 */
export class TokenHmacs {
  readonly #known = new WeakMap<TokenImage, Buffer>()

  of(token: TokenImage, secretKey: string): Buffer {
    const hmac = this.#known.get(token) ?? tokenHmac(secretKey, token.id)
    this.#known.set(token, hmac)
    return hmac
  }
}

/**
 * Renews or expires the token that the client identifies by its HMAC, and resolves with its expiry time. Rejects with
 * ProtocolError.
 */
export async function alterToken(
  parts: Pick<BrokerParts, 'config' | 'image' | 'newestImage' | 'controllerAs'>,
  context: RequestContext,
  {
    hmacs,
    hmac,
    ...change
  }: Pick<AlterToken, 'action' | 'periodMs'> & { readonly hmacs: TokenHmacs; readonly hmac: Buffer },
): Promise<number> {
  const secretKey = secretKeyOf(parts.config())
  const idIn = ({ tokens }: MetadataImage): string | undefined =>
    tokens.values().find((token) => isSame(hmacs.of(token, secretKey), hmac))?.id
  // Fall back to the latest image, because the token may just have been created through another broker.
  const id = idIn(parts.image()) ?? idIn(await parts.newestImage())
  if (id === undefined) throw new ProtocolError('DELEGATION_TOKEN_NOT_FOUND')
  const outcome = await parts.controllerAs(context).alterToken({ id, requester: context.principal, ...change })
  if (outcome instanceof ProtocolError) throw outcome
  return outcome
}

function isSame(one: Buffer, other: Buffer): boolean {
  return one.length === other.length && timingSafeEqual(one, other)
}

export function principalParts(principal: string): { principalType: string; principalName: string } {
  const at = principal.indexOf(':')
  return { principalType: principal.slice(0, at), principalName: principal.slice(at + 1) }
}
