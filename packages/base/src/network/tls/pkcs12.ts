/**
 * Reads PKCS#12 files (RFC 7292), as `keytool` and `openssl pkcs12` write them. Node's `pfx` option is not used,
 * because it would also trust the CA certificates in the key's own chain. `node-forge` and `pkijs` are not used either:
 * this file parses only the operator's own files, Node does all the cryptography, and each library is many times the
 * size of this file and `der.ts`.
 *
 * The checksum of the file is not verified. A wrong password is detected when the content is decrypted.
 */
import { createDecipheriv, createPrivateKey, pbkdf2Sync, X509Certificate } from 'node:crypto'
import { DerError, derValues, objectIdentifier } from './der.ts'
import { KeyStoreError } from './key-store-error.ts'

export interface Pkcs12Content {
  /** Unencrypted PEM keys. */
  readonly keys: readonly string[]
  readonly certificates: readonly X509Certificate[]
  /**
   * The certificates to trust if the file is a truststore. As in Java, these include a key's own certificate but not
   * the CAs in its chain, because trusting a public CA from that chain would let any client authenticate.
   */
  readonly trusted: readonly X509Certificate[]
}

interface Entry {
  readonly certificate: X509Certificate
  /** Whether the certificate belongs to a private key, or Java has marked it as trusted. */
  readonly isNamed: boolean
}

const ENCRYPTED_DATA = '1.2.840.113549.1.7.6'
const KEY_BAG = '1.2.840.113549.1.12.10.1.1'
const ENCRYPTED_KEY_BAG = '1.2.840.113549.1.12.10.1.2'
const CERTIFICATE_BAG = '1.2.840.113549.1.12.10.1.3'
const KEY_ID = '1.2.840.113549.1.9.21'
const JAVA_TRUSTED = '2.16.840.1.113894.746875.1.1'
const PBES2 = '1.2.840.113549.1.5.13'

const CIPHERS: Readonly<Record<string, { name: string; keyBytes: number }>> = {
  '1.2.840.113549.3.7': { name: 'des-ede3-cbc', keyBytes: 24 },
  '2.16.840.1.101.3.4.1.2': { name: 'aes-128-cbc', keyBytes: 16 },
  '2.16.840.1.101.3.4.1.22': { name: 'aes-192-cbc', keyBytes: 24 },
  '2.16.840.1.101.3.4.1.42': { name: 'aes-256-cbc', keyBytes: 32 },
}

const HASHES: Readonly<Record<string, string>> = {
  '1.2.840.113549.2.7': 'sha1',
  '1.2.840.113549.2.9': 'sha256',
  '1.2.840.113549.2.10': 'sha384',
  '1.2.840.113549.2.11': 'sha512',
}

/**
 * The limit on key derivation iterations. Real files use a few thousand, and a much higher count would only block the
 * process.
 */
const ITERATIONS_MAX = 10_000_000

const OLD_CIPHER =
  'it uses a legacy encryption algorithm; convert it with keytool -importkeystore -srckeystore OLD -destkeystore NEW -deststoretype PKCS12, ' +
  'or, if cert-manager writes the file, set "profile: Modern2023" under keystores.pkcs12 in its Certificate'

/** Parses and decrypts a PKCS#12 file. Throws KeyStoreError if that fails. */
export function readPkcs12(file: Buffer, password: string): Pkcs12Content {
  try {
    return contentOf(file, password)
  } catch (error) {
    if (error instanceof KeyStoreError) throw error
    throw new KeyStoreError('it is corrupt or not a PKCS#12 file', { cause: error })
  }
}

function contentOf(file: Buffer, password: string): Pkcs12Content {
  const [, authenticated] = inside(file)
  const keys: string[] = []
  const entries: Entry[] = []
  for (const part of inside(explicit(authenticated)[0])) {
    const [type, content] = derValues(part)
    const [value] = derValues(content!.content)
    const isEncrypted = objectIdentifier(type!.content) === ENCRYPTED_DATA
    const bags = isEncrypted ? decrypted(value!.content, password) : value!.content
    for (const bag of inside(bags)) readBag(bag, password, { keys, entries })
  }
  const trusted = keys.length === 0 ? entries : entries.filter(({ isNamed }) => isNamed)
  const certificateOf = ({ certificate }: Entry): X509Certificate => certificate
  return { keys, certificates: entries.map(certificateOf), trusted: trusted.map(certificateOf) }
}

/** Returns the contents of the DER values that are nested in the first value of `bytes`. */
function inside(bytes: Buffer | undefined): Buffer[] {
  const [outer] = derValues(bytes ?? Buffer.alloc(0))
  if (outer === undefined) throw new DerError('A required DER value is missing')
  return derValues(outer.content).map(({ content }) => content)
}

/** Returns the content of a ContentInfo, which follows its type. */
function explicit(info: Buffer | undefined): Buffer[] {
  const [, content] = derValues(info ?? Buffer.alloc(0))
  return derValues(content?.content ?? Buffer.alloc(0)).map((value) => value.content)
}

function readBag(bag: Buffer, password: string, into: { keys: string[]; entries: Entry[] }): void {
  const [type, wrapped, attributes] = derValues(bag)
  const value = wrapped!.content
  const kind = objectIdentifier(type!.content)
  if (kind === CERTIFICATE_BAG) {
    const [, certificate] = inside(value)
    const names = derValues(attributes?.content ?? Buffer.alloc(0)).map(({ content }) =>
      objectIdentifier(derValues(content)[0]!.content),
    )
    into.entries.push({
      certificate: new X509Certificate(derValues(certificate!)[0]!.content),
      isNamed: names.includes(KEY_ID) || names.includes(JAVA_TRUSTED),
    })
  } else if (kind === KEY_BAG || kind === ENCRYPTED_KEY_BAG) {
    into.keys.push(keyOf(value, kind === KEY_BAG ? null : password))
  }
}

function keyOf(der: Buffer, passphrase: string | null): string {
  try {
    const secret = passphrase === null ? {} : { passphrase }
    const key = createPrivateKey({ key: der, format: 'der', type: 'pkcs8', ...secret })
    return key.export({ type: 'pkcs8', format: 'pem' }).toString()
  } catch (error) {
    throw new KeyStoreError('its key cannot be decrypted with the password', { cause: error })
  }
}

/** Decrypts an EncryptedData structure that uses PBES2 (RFC 8018). */
function decrypted(data: Buffer, password: string): Buffer {
  const [, info] = derValues(data)
  const [, method, encrypted] = derValues(info!.content)
  const [algorithm, parameters] = derValues(method!.content)
  if (objectIdentifier(algorithm!.content) !== PBES2) throw new KeyStoreError(OLD_CIPHER)
  const [derivation, scheme] = derValues(parameters!.content)
  const [cipherType, iv] = derValues(scheme!.content)
  const cipher = CIPHERS[objectIdentifier(cipherType!.content)]
  if (cipher === undefined) throw new KeyStoreError(OLD_CIPHER)
  const key = derivedKey(derivation!.content, { password, keyBytes: cipher.keyBytes })
  const decipher = createDecipheriv(cipher.name, key, iv!.content)
  try {
    return Buffer.concat([decipher.update(encrypted!.content), decipher.final()])
  } catch (error) {
    throw new KeyStoreError('the password is wrong', { cause: error })
  }
}

function derivedKey(derivation: Buffer, { password, keyBytes }: { password: string; keyBytes: number }): Buffer {
  const [, parameters] = derValues(derivation)
  const [salt, iterations, ...more] = derValues(parameters!.content)
  // The key length may precede the hash algorithm. Both are optional.
  const hash = more.find(({ tag }) => tag === 0x30)
  const name = hash === undefined ? 'sha1' : HASHES[objectIdentifier(derValues(hash.content)[0]!.content)]
  const count = iterations!.content.readUIntBE(0, iterations!.content.length)
  if (name === undefined || count > ITERATIONS_MAX) throw new KeyStoreError(OLD_CIPHER)
  return pbkdf2Sync(password, salt!.content, count, keyBytes, name)
}
