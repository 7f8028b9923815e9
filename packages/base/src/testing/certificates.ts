/**
 * Makes X.509 certificates (RFC 5280) for tests. node:crypto cannot issue certificates, and unit tests cannot run
 * openssl, so this file writes the DER itself.
 */

import { createPrivateKey, generateKeyPairSync, type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto'
import { isIPv4 } from 'node:net'
import { derOf as der, derValues } from '../network/tls/der.ts'
import type { ClientTls, ServerTls, TlsIdentity } from '../network/tls/tls-settings.ts'
import { DAY_MS } from '../time/clock.ts'

const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  null: 0x05,
  objectId: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  sequence: 0x30,
  set: 0x31,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const

/** The DER-encoded object identifiers. */
const OBJECT_IDS = {
  O: '55040a',
  CN: '550403',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  nameConstraints: '551d1e',
  extendedKeyUsage: '551d25',
  nsCertType: '6086480186f8420101',
  serverAuth: '2b06010505070301',
  clientAuth: '2b06010505070302',
  ecdsaWithSha256: '2a8648ce3d040302',
  ecdsaWithSha1: '2a8648ce3d0401',
  sha256WithRsa: '2a864886f70d01010b',
} as const

type ObjectName = keyof typeof OBJECT_IDS

const X509_V3 = 2

interface CertificateOptions {
  readonly subject: { readonly O?: string; readonly CN: string }
  /** The key pair. By default a new pair is generated on the curve P-256. */
  readonly keys?: { readonly publicKey: KeyObject; readonly privateKey: KeyObject }
  /** The validity period in days. Default: 2. A negative period has ended. */
  readonly days?: number
  readonly extensions?: readonly Buffer[]
  /** Default: the certificate is self-signed. */
  readonly issuer?: TlsIdentity
  /** Whether the certificate is that of a CA, or the number of intermediate CAs that it allows. Default: true. */
  readonly ca?: boolean | number
  readonly hash?: 'sha1' | 'sha256'
}

interface IssueOptions extends Omit<CertificateOptions, 'subject' | 'extensions'> {
  readonly purpose?: 'serverAuth' | 'clientAuth'
  readonly netscapeType?: 'client' | 'server'
  /** The only DNS name for which a CA may issue certificates. */
  readonly permits?: string
}

/**
 * Returns a certificate for 127.0.0.1 without key identifiers, followed by the issuer's chain. By default it is not
 * that of a CA.
 */
export function issued(name: string, { purpose, netscapeType, permits, ...options }: IssueOptions = {}): TlsIdentity {
  const typeBits = der(TAG.bitString, netscapeType === 'client' ? Buffer.of(7, 0x80) : Buffer.of(6, 0x40))
  const extensions = [
    extension('subjectAltName', [hostName('IP:127.0.0.1')]),
    ...(purpose === undefined ? [] : [extension('extendedKeyUsage', [objectId(purpose)])]),
    ...(netscapeType === undefined ? [] : [sequence(objectId('nsCertType'), der(TAG.octetString, typeBits))]),
    ...(permits === undefined ? [] : [extension('nameConstraints', [der(0xa0, sequence(hostName(`DNS:${permits}`)))])]),
  ]
  return identityWith({ subject: { CN: name }, ca: false, extensions, ...options })
}

/**
 * Returns a key and certificate that are valid for both server and client use. `hosts` uses openssl's subjectAltName
 * syntax, and `::1` is the only supported IPv6 address.
 */
export function selfSigned(name: string, hosts = 'IP:127.0.0.1,DNS:localhost'): TlsIdentity {
  const extensions = [extension('subjectAltName', hosts.split(',').map(hostName))]
  return identityWith({ subject: { O: 'Tests', CN: name }, extensions })
}

/** Returns a TLS key and certificate that OpenSSL rejects because the key is too short. */
export function weakIdentity(): TlsIdentity {
  return identityWith({ subject: { CN: 'weak' }, keys: generateKeyPairSync('rsa', { modulusLength: 1024 }) })
}

/**
 * Returns a TLS key and certificate with this extended key usage: `serverAuth`, `clientAuth`, or both separated by a
 * comma.
 */
export function identityFor(extendedKeyUsage: string, issuer: TlsIdentity): TlsIdentity {
  const purposes = (extendedKeyUsage.split(',') as ObjectName[]).map(objectId)
  return identityWith({ subject: { CN: 'for' }, issuer, extensions: [extension('extendedKeyUsage', purposes)] })
}

/** Returns a TLS key and a certificate that expires later than the other test certificates. */
export function longLived(): TlsIdentity {
  return identityWith({ subject: { CN: 'long-lived' }, days: 100 })
}

function identityWith(options: CertificateOptions): TlsIdentity {
  const { subject, days = 2, extensions = [], issuer, ca = true, hash = 'sha256' } = options
  const { publicKey, privateKey } = options.keys ?? generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const signingKey = issuer === undefined ? privateKey : createPrivateKey(issuer.key)
  const algorithm =
    signingKey.asymmetricKeyType === 'rsa'
      ? sequence(objectId('sha256WithRsa'), der(TAG.null))
      : sequence(objectId(hash === 'sha1' ? 'ecdsaWithSha1' : 'ecdsaWithSha256'))
  const name = sequence(...Object.entries(subject).map(([type, value]) => attribute(type as ObjectName, value)))
  const caConstraint = extension('basicConstraints', [
    ...(ca === false ? [] : [der(TAG.boolean, Buffer.of(0xff))]),
    ...(typeof ca === 'number' ? [der(TAG.integer, Buffer.of(ca))] : []),
  ])
  const nowMs = Date.now()
  const signed = sequence(
    der(TAG.version, der(TAG.integer, Buffer.of(X509_V3))),
    // The serial number. Its first byte is chosen so that the number is positive.
    der(TAG.integer, Buffer.of(1), randomBytes(8)),
    algorithm,
    issuer === undefined ? name : subjectOf(issuer),
    sequence(utcTime(nowMs + Math.min(0, 2 * days) * DAY_MS), utcTime(nowMs + days * DAY_MS)),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(TAG.extensions, sequence(caConstraint, ...extensions)),
  )
  const signature = der(TAG.bitString, Buffer.of(0), sign(hash, signed, signingKey))
  return {
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    chain: new X509Certificate(sequence(signed, algorithm, signature)).toString() + (issuer?.chain ?? ''),
  }
}

function subjectOf({ chain }: TlsIdentity): Buffer {
  const [signed] = derValues(derValues(new X509Certificate(chain).raw)[0]!.content)
  const [, , , , , subject] = derValues(signed!.content)
  return sequence(subject!.content)
}

function hostName(text: string): Buffer {
  const host = text.slice(text.indexOf(':') + 1)
  if (text.startsWith('DNS:')) return der(TAG.dnsName, Buffer.from(host))
  if (isIPv4(host)) return der(TAG.ipAddress, Buffer.from(host.split('.').map(Number)))
  if (host === '::1') return der(TAG.ipAddress, Buffer.alloc(15), Buffer.of(1))
  throw new Error(`Cannot encode the host "${text}"`)
}

function attribute(type: ObjectName, value: string): Buffer {
  return der(TAG.set, sequence(objectId(type), der(TAG.utf8String, Buffer.from(value))))
}

function extension(type: ObjectName, values: readonly Buffer[]): Buffer {
  return sequence(objectId(type), der(TAG.octetString, sequence(...values)))
}

/** Encodes a time in the form YYMMDDhhmmssZ. */
function utcTime(ms: number): Buffer {
  return der(TAG.utcTime, Buffer.from(`${new Date(ms).toISOString().replaceAll(/\D/g, '').slice(2, 14)}Z`))
}

function objectId(name: ObjectName): Buffer {
  return der(TAG.objectId, Buffer.from(OBJECT_IDS[name], 'hex'))
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(TAG.sequence, ...parts)
}

const DEFAULTS = { identity: null, trusted: null, versionMin: 'TLSv1.2', versionMax: 'TLSv1.3', ciphers: null } as const

export function testServerTls(identity: TlsIdentity, more: Partial<ServerTls> = {}): ServerTls {
  return { ...DEFAULTS, identity, clientCertificate: 'none', ...more }
}

export function testClientTls(trusted: TlsIdentity, more: Partial<ClientTls> = {}): ClientTls {
  return { ...DEFAULTS, trusted: trusted.chain, checksHostName: true, ...more }
}
