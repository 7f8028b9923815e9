/**
 * A broker proves its cluster membership by knowing the brokers' incarnations, random ids that exist only in the metadata store. It sends
 * the proof as the principal of an Envelope request (58) without a command.
 *
 *   { v, broker, proof }      proof: HMAC-SHA256 in base64url of the receiver's incarnation, keyed with the sender's.
 *                             A proof is therefore valid only between these two processes.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import type { MetadataImage } from '@ottla/metadata'

const VERSION = 1
/** Longer than any proof. The limit is needed because any client can send arbitrary bytes. */
const BYTES_MAX = 1000

/** The source and destination brokers of a connection. */
export interface Peers {
  readonly from: number
  readonly to: number
}

/** Returns null if either broker is not registered. */
export function introduction(image: Pick<MetadataImage, 'brokers'>, peers: Peers): Buffer | null {
  const proof = proofOf(image, peers)
  return proof && Buffer.from(JSON.stringify({ v: VERSION, broker: peers.from, proof: proof.toString('base64url') }))
}

/** Returns the id of the registered broker that sent the bytes, or null if they are not a valid proof. */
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

/** Returns the fields of a JSON object, or no fields for other input, which any client can send. */
export function fieldsOf(bytes: Buffer, bytesMax: number): { readonly [name: string]: unknown } {
  if (bytes.length > bytesMax) return {}
  try {
    const fields: unknown = JSON.parse(bytes.toString('utf8'))
    return typeof fields === 'object' && fields !== null ? { ...fields } : {}
  } catch {
    return {}
  }
}
