/**
 * SCRAM (RFC 5802, RFC 7677): the calculations of both sides, and the client's side of the exchange. The server does
 * not store the password, only two keys that are derived from it.
 *
 *   client  n,,n=<user>,r=<client nonce>
 *   server  r=<both nonces>,s=<salt>,i=<iterations>
 *   client  c=biws,r=<both nonces>,p=<proof>
 *   server  v=<signature>
 */
import { createHash, createHmac, pbkdf2Sync, timingSafeEqual } from 'node:crypto'

export type ScramMechanism = 'SCRAM-SHA-256' | 'SCRAM-SHA-512'

export interface ScramCredential {
  readonly salt: Buffer
  readonly storedKey: Buffer
  readonly serverKey: Buffer
  readonly iterations: number
}

export const SCRAM_ITERATIONS_MIN = 4096
export const SCRAM_ITERATIONS_MAX = 16_384
/** The maximum iteration count that a client accepts. A malicious server could otherwise exhaust the client's CPU. */
const CLIENT_ITERATIONS_MAX = 1_000_000

const HASHES: { readonly [M in ScramMechanism]: { readonly name: string; readonly bytes: number } } = {
  'SCRAM-SHA-256': { name: 'sha256', bytes: 32 },
  'SCRAM-SHA-512': { name: 'sha512', bytes: 64 },
}

export function isScram(mechanism: string): mechanism is ScramMechanism {
  return Object.hasOwn(HASHES, mechanism)
}

/** Computes the salted password, which a client sends instead of the password when it sets SCRAM credentials. */
export function saltedPassword(
  mechanism: ScramMechanism,
  { password, salt, iterations }: { password: string; salt: Buffer; iterations: number },
): Buffer {
  const { name, bytes } = HASHES[mechanism]
  return pbkdf2Sync(password, salt, iterations, bytes, name)
}

export function scramCredential(
  mechanism: ScramMechanism,
  { salted, salt, iterations }: { salted: Buffer; salt: Buffer; iterations: number },
): ScramCredential {
  const storedKey = hash(mechanism, hmac(mechanism, salted, 'Client Key'))
  return { salt, iterations, storedKey, serverKey: hmac(mechanism, salted, 'Server Key') }
}

/**
 * Whether the proof was derived from the same password as the stored key. `messages` is the AuthMessage of RFC 5802.
 */
export function isProof(
  mechanism: ScramMechanism,
  storedKey: Buffer,
  exchange: { messages: string; proof: Buffer },
): boolean {
  const signature = hmac(mechanism, storedKey, exchange.messages)
  if (exchange.proof.length !== signature.length) return false
  return timingSafeEqual(hash(mechanism, xor(signature, exchange.proof)), storedKey)
}

export function hmac(mechanism: ScramMechanism, key: Buffer, text: string): Buffer {
  return createHmac(HASHES[mechanism].name, key).update(text).digest()
}

function hash(mechanism: ScramMechanism, bytes: Buffer): Buffer {
  return createHash(HASHES[mechanism].name).update(bytes).digest()
}

function xor(one: Buffer, other: Buffer): Buffer {
  return Buffer.from(one.map((byte, i) => byte ^ other[i]!))
}

/** Parses a message such as `r=…,s=…` into its attributes, keyed by letter. */
function scramFields(message: string): ReadonlyMap<string, string> {
  return new Map(message.split(',').map((field) => [field.slice(0, 1), field.slice(2)]))
}

/** The peer sent a malformed SCRAM message, or an invalid signature. */
export class ScramError extends Error {
  override readonly name = 'ScramError'
}

export interface ScramCredentials {
  readonly username: string
  readonly password: string
  readonly nonce: string
  /** Whether the credentials are the id and HMAC of a Kafka delegation token. */
  readonly tokenauth?: boolean
}

export class ScramClient {
  readonly #mechanism: ScramMechanism
  readonly #password: string
  readonly #nonce: string
  readonly #first: string
  readonly #salt: typeof saltedPassword
  #signature: Buffer | null = null

  /** A caller with many connections can pass a `salt` that caches its result, which takes milliseconds to compute. */
  constructor(mechanism: ScramMechanism, who: ScramCredentials, salt = saltedPassword) {
    this.#salt = salt
    this.#mechanism = mechanism
    this.#password = who.password
    this.#nonce = who.nonce
    const name = who.username.replaceAll('=', '=3D').replaceAll(',', '=2C')
    this.#first = `n=${name},r=${who.nonce}${who.tokenauth === true ? ',tokenauth=true' : ''}`
  }

  first(): string {
    return `n,,${this.#first}`
  }

  /** Returns the client-final message for the server-first message. Throws ScramError. */
  final(serverFirst: string): string {
    const fields = scramFields(serverFirst)
    const [nonce = '', salt = '', iterations = 0] = [fields.get('r'), fields.get('s'), Number(fields.get('i'))]
    if (!nonce.startsWith(this.#nonce) || nonce === this.#nonce)
      throw new ScramError("SCRAM authentication failed: the broker's nonce is invalid")
    if (!(iterations >= SCRAM_ITERATIONS_MIN && iterations <= CLIENT_ITERATIONS_MAX)) {
      throw new ScramError(`SCRAM authentication failed: the broker requests ${iterations} iterations`)
    }
    const parts = { password: this.#password, salt: Buffer.from(salt, 'base64'), iterations }
    const salted = this.#salt(this.#mechanism, parts)
    const withoutProof = `c=biws,r=${nonce}`
    const messages = `${this.#first},${serverFirst},${withoutProof}`
    const clientKey = hmac(this.#mechanism, salted, 'Client Key')
    const proof = xor(clientKey, hmac(this.#mechanism, hash(this.#mechanism, clientKey), messages))
    this.#signature = hmac(this.#mechanism, hmac(this.#mechanism, salted, 'Server Key'), messages)
    return `${withoutProof},p=${proof.toString('base64')}`
  }

  /** Throws ScramError if the server's signature is invalid, which means that the server is not authentic. */
  verify(serverFinal: string): void {
    const signature = Buffer.from(scramFields(serverFinal).get('v') ?? '', 'base64')
    if (this.#signature?.equals(signature) !== true)
      throw new ScramError("SCRAM authentication failed: the broker's signature is invalid")
  }
}
