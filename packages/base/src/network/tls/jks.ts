/**
 * Reads JKS files, the keystores of Java 8 and earlier. All numbers are big-endian, and a string has a 16-bit length:
 *
 * | part | layout |
 * | --- | --- |
 * | header | 0xfeedfeed, the version (1 or 2), the number of entries |
 * | key entry | 1, alias, 64-bit time, length and EncryptedPrivateKeyInfo, the number of certificates, the certificates |
 * | trusted entry | 2, alias, 64-bit time, a certificate |
 * | certificate | its type as a string (only in version 2), length and DER |
 * | trailer | SHA-1 of the password in UTF-16BE, a fixed phrase, and all preceding bytes |
 */
import { createHash, createPrivateKey, X509Certificate } from 'node:crypto'
import { derValues, objectIdentifier } from './der.ts'
import { KeyStoreError } from './key-store-error.ts'

export interface JksContent {
  readonly keys: readonly JksKey[]
  /** As in Java, the trusted entries and each key's own certificate, but not the CAs in a key's chain. */
  readonly trusted: readonly X509Certificate[]
}

export interface JksKey {
  readonly chain: readonly X509Certificate[]
  /**
   * Returns the key as unencrypted PEM, or null if the password is wrong. A key's password may differ from that of the
   * file.
   */
  decrypt(password: string): string | null
}

const MAGIC = 0xfeedfeed
const KEY_ENTRY = 1
const TRUSTED_ENTRY = 2
const TIME_BYTES = 8
const DIGEST_BYTES = 20
const CHECKSUM_PHRASE = 'Mighty Aphrodite'
const SUN_KEY_PROTECTOR = '1.3.6.1.4.1.42.2.17.1.1'

export function isJks(file: Buffer): boolean {
  return file.length >= 4 && file.readUInt32BE(0) === MAGIC
}

/** As in Java, the checksum is not verified without a password. Throws KeyStoreError. */
export function readJks(file: Buffer, password: string | null): JksContent {
  const body = file.subarray(0, Math.max(0, file.length - DIGEST_BYTES))
  let content: JksContent
  try {
    content = entriesOf(new Cursor(body))
  } catch (error) {
    throw new KeyStoreError('it is a corrupt JKS file', { cause: error })
  }
  if (password === null || sha1(utf16(password), CHECKSUM_PHRASE, body).equals(file.subarray(body.length)))
    return content
  throw new KeyStoreError('the password is wrong, or the file is corrupt')
}

function entriesOf(from: Cursor): JksContent {
  from.take(4)
  const version = from.number(4)
  if (version !== 1 && version !== 2) throw new Error(`Unknown version ${version}`)
  const certificate = (): X509Certificate => {
    if (version === 2) from.sized(2)
    return new X509Certificate(from.sized(4))
  }
  const keys: JksKey[] = []
  const trusted: X509Certificate[] = []
  for (let left = from.number(4); left > 0; left--) {
    const tag = from.number(4)
    from.sized(2)
    from.take(TIME_BYTES)
    if (tag === TRUSTED_ENTRY) trusted.push(certificate())
    else if (tag === KEY_ENTRY) {
      const encrypted = protectedKey(from.sized(4))
      const chain = Array.from({ length: from.number(4) }, certificate)
      keys.push({ chain, decrypt: (password) => decryptedKey(encrypted, utf16(password)) })
      trusted.push(...chain.slice(0, 1))
    } else throw new Error(`Unknown entry type ${tag}`)
  }
  return { keys, trusted }
}

function protectedKey(info: Buffer): Buffer {
  const [algorithm, data] = derValues(derValues(info)[0]!.content)
  const name = objectIdentifier(derValues(algorithm!.content)[0]!.content)
  if (name !== SUN_KEY_PROTECTOR) throw new Error(`Unknown key protection ${name}`)
  return data!.content
}

/**
 * The bytes are a salt, the PKCS#8 key XORed with a chain of SHA-1 digests, and a digest of the password and the key.
 */
function decryptedKey(bytes: Buffer, password: Buffer): string | null {
  const key = Buffer.from(bytes.subarray(DIGEST_BYTES, -DIGEST_BYTES))
  let pad = bytes.subarray(0, DIGEST_BYTES)
  for (let at = 0; at < key.length; at++) {
    if (at % DIGEST_BYTES === 0) pad = sha1(password, pad)
    key[at]! ^= pad[at % DIGEST_BYTES]!
  }
  if (!sha1(password, key).equals(bytes.subarray(-DIGEST_BYTES))) return null
  try {
    return createPrivateKey({ key, format: 'der', type: 'pkcs8' }).export({ type: 'pkcs8', format: 'pem' }).toString()
  } catch (error) {
    throw new KeyStoreError('its private key is malformed', { cause: error })
  }
}

function utf16(text: string): Buffer {
  return Buffer.from(text, 'utf16le').swap16()
}

function sha1(...parts: readonly (Buffer | string)[]): Buffer {
  return parts.reduce((hash, part) => hash.update(part), createHash('sha1')).digest()
}

class Cursor {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  take(length: number): Buffer {
    if (this.#at + length > this.#bytes.length) throw new RangeError('Unexpected end of file')
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }

  number(length: 2 | 4): number {
    return this.take(length).readUIntBE(0, length)
  }

  /** Reads bytes that are preceded by their length. */
  sized(lengthBytes: 2 | 4): Buffer {
    return this.take(this.number(lengthBytes))
  }
}
