/**
 * A broker proves its cluster membership by showing that it knows the brokers' incarnation ids, which are random and
 * are stored only in the metadata store. It sends the proof in the principal field of an Envelope request (API key 58)
 * that has no command.
 *
 *   { v, broker, proof }
 *
 * `proof` is the HMAC-SHA256 of the receiver's incarnation id, keyed with the sender's incarnation id, in base64url. A
 * proof is therefore valid only for that pair of sender and receiver processes.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { MetadataImage } from '@ottla/metadata'

const VERSION = 1
/**
 * The maximum input size, which is larger than any valid proof. The limit is needed because any client can send
 * arbitrary bytes.
 */
const BYTES_MAX = 1000

/** The source and destination brokers of a connection. */
export interface Peers {
  readonly from: number
  readonly to: number
}

/** Returns the encoded proof of cluster membership, or null if either broker is not registered. */
export function introduction(image: Pick<MetadataImage, 'brokers'>, peers: Peers): Buffer | null {
  const proof = proofOf(image, peers)
  return proof && Buffer.from(JSON.stringify({ v: VERSION, broker: peers.from, proof: proof.toString('base64url') }))
}

/** Returns the id of the registered broker that sent the bytes, or null if they are not a valid proof. */
export function authenticatedBrokerId(image: Pick<MetadataImage, 'brokers'>, to: number, bytes: Buffer): number | null {
  const { broker, proof } = fieldsOf(bytes, BYTES_MAX)
  if (typeof broker !== 'number' || typeof proof !== 'string') return null
  return isProof(proof, proofOf(image, { from: broker, to })) ? broker : null
}

function proofOf({ brokers }: Pick<MetadataImage, 'brokers'>, { from, to }: Peers): Buffer | null {
  const [sender, receiver] = [brokers.get(from), brokers.get(to)]
  if (sender === undefined || receiver === undefined) return null
  return createHmac('sha256', sender.incarnation).update(receiver.incarnation).digest()
}

/** Whether `proof`, which is encoded in base64url, matches the expected bytes. */
export function isProof(proof: string, expected: Buffer | null): boolean {
  const received = Buffer.from(proof, 'base64url')
  return expected !== null && received.length === expected.length && timingSafeEqual(received, expected)
}

/** Returns the fields of a JSON object. Any client can send arbitrary bytes, so other input yields an empty object. */
export function fieldsOf(bytes: Buffer, bytesMax: number): { readonly [name: string]: unknown } {
  if (bytes.length > bytesMax) return {}
  try {
    const fields: unknown = JSON.parse(bytes.toString('utf8'))
    return typeof fields === 'object' && fields !== null ? { ...fields } : {}
  } catch {
    return {}
  }
}
