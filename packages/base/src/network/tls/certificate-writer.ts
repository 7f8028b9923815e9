/** Issues X.509 certificates (RFC 5280), which node:crypto cannot do. A broker does not load this file. */
import { generateKeyPairSync, hash, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto'
import { parseAddress } from '../../address-range.ts'
import { derOf, derValues } from './der.ts'
import type { TlsIdentity } from './tls-settings.ts'

export interface CertificateRequest {
  readonly subject: { readonly O?: string; readonly CN: string }
  readonly fromMs: number
  readonly untilMs: number
  /** Default: the certificate is self-signed. */
  readonly issuer?: TlsIdentity | undefined
  /** Gets the identifiers of the new key and of the issuer's. */
  readonly extensions: (keyIds: { readonly own: Buffer; readonly issuer: Buffer }) => readonly Buffer[]
  /** Default: a new pair on the curve P-256. */
  readonly keys?: { readonly publicKey: KeyObject; readonly privateKey: KeyObject }
  /** Default: ECDSA with SHA-256. */
  readonly signature?: { readonly hash: string; readonly algorithm: Buffer }
}

const TAG = { boolean: 1, integer: 2, bits: 3, bytes: 4, objectId: 6, text: 12, utcTime: 23, time: 24, set: 0x31 }
const ATTRIBUTES: Readonly<Record<string, string>> = { O: '55040a', CN: '550403' }
const PURPOSES = { serverAuth: '2b06010505070301', clientAuth: '2b06010505070302' }
const VERSION_3 = derOf(0xa0, derOf(TAG.integer, Buffer.of(2)))
const TRUE = derOf(TAG.boolean, Buffer.of(0xff))

export const sequence = (...parts: readonly Buffer[]): Buffer => derOf(0x30, ...parts)
export const objectId = (hex: string): Buffer => derOf(TAG.objectId, Buffer.from(hex, 'hex'))
export const extension = (id: string, value: Buffer, { isCritical = false } = {}): Buffer =>
  sequence(objectId(id), ...(isCritical ? [TRUE] : []), derOf(TAG.bytes, value))

/** Takes DNS names and IP addresses. */
export const subjectAltName = (hosts: readonly string[]) => extension('551d11', sequence(...hosts.map(generalName)))
export const extendedKeyUsage = (purposes: readonly (keyof typeof PURPOSES)[]) =>
  extension('551d25', sequence(...purposes.map((purpose) => objectId(PURPOSES[purpose]))))
export const subjectKeyId = (id: Buffer) => extension('551d0e', derOf(TAG.bytes, id))
export const authorityKeyId = (id: Buffer) => extension('551d23', sequence(derOf(0x80, id)))

/** `ca` says whether this is a CA's certificate, or how many intermediate CAs may follow that CA. */
export function basicConstraints(ca: boolean | number): Buffer {
  const limit = typeof ca === 'number' ? [derOf(TAG.integer, Buffer.of(ca))] : []
  return extension('551d13', ca === false ? sequence() : sequence(TRUE, ...limit), { isCritical: true })
}

/** A CA's key signs certificates and revocation lists, and any other key signs handshakes. */
export function keyUsage(holder: 'ca' | 'peer'): Buffer {
  const [unusedBits, bits] = holder === 'ca' ? [1, 0x06] : [7, 0x80]
  return extension('551d0f', derOf(TAG.bits, Buffer.of(unusedBits, bits)), { isCritical: true })
}

/** Returns a key and its certificate, without the issuer's. */
export function newIdentity(request: CertificateRequest): TlsIdentity {
  const { issuer, signature = { hash: 'sha256', algorithm: sequence(objectId('2a8648ce3d040302')) } } = request
  const { publicKey, privateKey } = request.keys ?? generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const attribute = ([type, text]: [string, string]) =>
    derOf(TAG.set, sequence(objectId(ATTRIBUTES[type]!), derOf(TAG.text, Buffer.from(text))))
  const name = sequence(...Object.entries(request.subject).map(attribute))
  const keyInfo = publicKey.export({ type: 'spki', format: 'der' })
  const [issuerName, issuerKeyInfo] = issuer === undefined ? [name, keyInfo] : subjectAndKeyOf(issuer)
  const signed = sequence(
    VERSION_3,
    // The first byte makes the serial number positive.
    derOf(TAG.integer, Buffer.of(1), randomBytes(16)),
    signature.algorithm,
    issuerName,
    sequence(timeOf(request.fromMs), timeOf(request.untilMs)),
    name,
    keyInfo,
    derOf(0xa3, sequence(...request.extensions({ own: keyIdOf(keyInfo), issuer: keyIdOf(issuerKeyInfo) }))),
  )
  const bits = derOf(TAG.bits, Buffer.of(0), sign(signature.hash, signed, issuer?.key ?? privateKey))
  const chain = new X509Certificate(sequence(signed, signature.algorithm, bits)).toString()
  return { key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(), chain }
}

/** For a temporary server, whose client trusts only this certificate. It names no host, and suits any clock. */
export function oneTimeIdentity(): TlsIdentity {
  const validity = { fromMs: Date.UTC(2000), untilMs: Date.UTC(2100) }
  return newIdentity({ subject: { CN: 'ottla' }, ...validity, extensions: () => [basicConstraints(false)] })
}

/** Go compares names byte by byte, so an issuer's name is copied. */
function subjectAndKeyOf({ chain }: TlsIdentity): [Buffer, Buffer] {
  const [, , , , , subject, keyInfo] = fieldsOf(derValues(new X509Certificate(chain).raw)[0]!.content)
  return [sequence(subject!.content), sequence(keyInfo!.content)]
}

const fieldsOf = (der: Buffer) => derValues(derValues(der)[0]!.content)
/** The first method of RFC 5280, 4.2.1.2. */
const keyIdOf = (keyInfo: Buffer) => hash('sha1', fieldsOf(keyInfo)[1]!.content.subarray(1), 'buffer')

function generalName(host: string): Buffer {
  const address = parseAddress(host)
  if (address === null) return derOf(0x82, Buffer.from(host))
  return derOf(0x87, Buffer.from(address.value.toString(16).padStart(address.bits / 4, '0'), 'hex'))
}

/** A year before 2050 must have two digits. */
function timeOf(ms: number): Buffer {
  const text = Buffer.from(new Date(ms).toISOString().replaceAll(/[-:T]|\.\d+/g, ''))
  return ms < Date.UTC(2050) ? derOf(TAG.utcTime, text.subarray(2)) : derOf(TAG.time, text)
}
