/**
 * Forwards the identity of the caller on whose behalf a service connects. A service has one client per caller.
 * Authorization and logging must use the caller's address and certificate, not the service's, so the client forwards
 * them in an Ottla-specific field of ApiVersions:
 *
 *   { v, broker, address, principal, proof }
 *
 * - `principal` is null if the caller authenticates with SASL, or does not authenticate.
 * - `proof` is the HMAC-SHA256 of the address and the principal in base64url, keyed with the incarnation id of
 *   `broker`. That id is stored only in the metadata store, so clients cannot forge a caller.
 *
 * A service that acts on its own behalf sends its own principal in the same way (security/service-principal.ts).
 */
import { createHmac } from 'node:crypto'
import type { MetadataImage } from '@ottla/metadata'
import { fieldsOf, isProof } from '../../cluster/commands/introduction.ts'

const VERSION = 1
/**
 * The size limit of the field. It is large enough for a certificate subject. The limit is needed because
 * unauthenticated clients can send arbitrary data.
 */
const BYTES_MAX = 8192

export interface ForwardedPrincipal {
  readonly address: string
  readonly principal: string | null
}

type Brokers = Pick<MetadataImage, 'brokers'>

/** Signs a forwarded principal. Returns null if the signing broker is not registered. */
export function signPrincipal(
  image: Brokers,
  broker: number,
  { address, principal }: ForwardedPrincipal,
): Buffer | null {
  const proof = proofOf(image, broker, { address, principal })
  const signed = { v: VERSION, broker, address, principal, proof: proof?.toString('base64url') }
  return proof && Buffer.from(JSON.stringify(signed))
}

/** Decodes a forwarded principal. Returns null unless it was signed by a broker in this cluster. */
export function verifyPrincipal(image: Brokers, bytes: Buffer): ForwardedPrincipal | null {
  const { broker, address, principal, proof } = fieldsOf(bytes, BYTES_MAX)
  if (typeof broker !== 'number' || typeof address !== 'string' || typeof proof !== 'string') return null
  if (principal !== null && typeof principal !== 'string') return null
  return isProof(proof, proofOf(image, broker, { address, principal })) ? { address, principal } : null
}

function proofOf({ brokers }: Brokers, broker: number, { address, principal }: ForwardedPrincipal): Buffer | null {
  const sender = brokers.get(broker)
  if (sender === undefined) return null
  return createHmac('sha256', sender.incarnation)
    .update(JSON.stringify(['caller', address, principal]))
    .digest()
}
