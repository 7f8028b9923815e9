/**
 * How a broker shows that it belongs to the cluster: it knows the incarnations of the brokers, random ids that only the
 * metadata store has. It sends the proof as the principal of an Envelope request (58) without a command.
 *
 *   { v, broker, proof }      proof: HMAC-SHA256 in base64url, with the incarnation of the sender as the key, over that of
 *                             the receiver. So a proof serves between these two processes alone.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { MetadataImage } from '@ottla/metadata'

const VERSION = 1
/** Longer than any proof. Every client can send something else. */
const BYTES_MAX = 1000

/** The brokers from which and to which a connection goes. */
export interface Peers {
  readonly from: number
  readonly to: number
}

/** Null if one of the two is not registered. */
export function introduction(image: Pick<MetadataImage, 'brokers'>, peers: Peers): Buffer | null {
  const proof = proofOf(image, peers)
  return proof && Buffer.from(JSON.stringify({ v: VERSION, broker: peers.from, proof: proof.toString('base64url') }))
}

/** The id of the registered broker from which the bytes come. Null if they prove nothing. */
export function introducedBroker(image: Pick<MetadataImage, 'brokers'>, to: number, bytes: Buffer): number | null {
  const { broker, proof } = fieldsOf(bytes, BYTES_MAX)
  if (typeof broker !== 'number' || typeof proof !== 'string') return null
  return isProof(proof, proofOf(image, { from: broker, to })) ? broker : null
}

function proofOf({ brokers }: Pick<MetadataImage, 'brokers'>, { from, to }: Peers): Buffer | null {
  const [sender, receiver] = [brokers.get(from), brokers.get(to)]
  if (sender === undefined || receiver === undefined) return null
  return createHmac('sha256', sender.incarnation).update(receiver.incarnation).digest()
}

/** `proof` is in base64url. */
export function isProof(proof: string, expected: Buffer | null): boolean {
  const told = Buffer.from(proof, 'base64url')
  return expected !== null && told.length === expected.length && timingSafeEqual(told, expected)
}

/** The fields of a JSON object. Every client can send something else, which has none. */
export function fieldsOf(bytes: Buffer, bytesMax: number): { readonly [name: string]: unknown } {
  if (bytes.length > bytesMax) return {}
  try {
    const fields: unknown = JSON.parse(bytes.toString('utf8'))
    return typeof fields === 'object' && fields !== null ? { ...fields } : {}
  } catch {
    return {}
  }
}
