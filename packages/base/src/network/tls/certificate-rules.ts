/**
 * The rules of RFC 5280 and of TLS that apply to a single certificate. `X509Certificate` does not expose the fields
 * that they need.
 */
import type { X509Certificate } from 'node:crypto'
import { derValues, objectIdentifier } from './der.ts'

export type Role = 'client' | 'server'

export interface CertificateRules {
  /**
   * Whether the certificate is valid now, has a strong key, and has no extension whose restrictions are not checked.
   */
  readonly isUsable: boolean
  readonly hasStrongSignature: boolean
  /** The number of intermediate CAs that may follow a CA. */
  readonly intermediatesMax: number
  /** A version 1 certificate cannot state that it is a CA. */
  readonly isVersion1Root: boolean
}

interface Extension {
  readonly isCritical: boolean
  readonly value: Buffer
}

const TAG = { boolean: 0x01, integer: 0x02, version: 0xa0, extensions: 0xa3 } as const
const PURPOSES: Readonly<Record<Role, string>> = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' }
const KEY_USAGE = '2.5.29.15'
const BASIC_CONSTRAINTS = '2.5.29.19'
/** Also subjectAltName, certificatePolicies and extendedKeyUsage. */
const CHECKED_EXTENSIONS: readonly string[] = [KEY_USAGE, BASIC_CONSTRAINTS, '2.5.29.17', '2.5.29.32', '2.5.29.37']
/** nameConstraints and policyConstraints, which apply even if they are not marked as critical. */
const CONSTRAINTS: readonly string[] = ['2.5.29.30', '2.5.29.36']
/** The predecessor of the extended key usage, which OpenSSL and Java still apply. */
const NETSCAPE_TYPE = '2.16.840.1.113730.1.1'
const NETSCAPE_BITS: Readonly<Record<Role, number>> = { client: 0x80, server: 0x40 }
const DIGITAL_SIGNATURE_BIT = 0x80
const KEY_ENCIPHERMENT_BIT = 0x20
const MODULUS_BITS_MIN = 2048
const STRONG_CURVES = /^(prime256v1|secp(256k|384r|521r)1|brainpoolP(256|384|512)r1)$/
/** RSA, ECDSA and DSA with SHA-256 or stronger, Ed25519 and Ed448. */
const STRONG_SIGNATURES =
  /^(1\.2\.840\.113549\.1\.1\.1[123]|1\.2\.840\.10045\.4\.3\.[234]|2\.16\.840\.1\.101\.3\.4\.3\.[234]|1\.3\.101\.11[23])$/
const RSA_PSS = '1.2.840.113549.1.1.10'
/**
 * The encoded prefix of the identifiers of SHA-2 and SHA-3. RSA-PSS names its hash in its parameters, and defaults to
 * SHA-1.
 */
const NIST_HASH = Buffer.from('06096086480165030402', 'hex')

export function certificateRules(certificate: X509Certificate): CertificateRules {
  const { isVersion1, algorithm, extensions } = fieldsOf(certificate)
  const isChecked = ([name, { isCritical }]: [string, Extension]): boolean =>
    isCritical ? CHECKED_EXTENSIONS.includes(name) : !CONSTRAINTS.includes(name)
  const nowMs = Date.now()
  const isCurrent = Date.parse(certificate.validFrom) <= nowMs && nowMs <= Date.parse(certificate.validTo)
  const constraints = extensions.get(BASIC_CONSTRAINTS)?.value
  const limit = constraints && derValues(derValues(constraints)[0]!.content).find(({ tag }) => tag === TAG.integer)
  const signature = objectIdentifier(derValues(algorithm)[0]!.content)
  return {
    isUsable: isCurrent && hasStrongKey(certificate) && extensions.entries().every(isChecked),
    hasStrongSignature: signature === RSA_PSS ? algorithm.includes(NIST_HASH) : STRONG_SIGNATURES.test(signature),
    intermediatesMax: limit ? Number.parseInt(limit.content.toString('hex'), 16) : Number.POSITIVE_INFINITY,
    isVersion1Root: isVersion1 && certificate.subject === certificate.issuer,
  }
}

/** A certificate without an extended key usage has all purposes. Node exposes that extension as `keyUsage`. */
export function hasPurpose({ keyUsage }: X509Certificate, role: Role): boolean {
  return keyUsage?.includes(PURPOSES[role]) ?? true
}

/** Whether the holder of the certificate may use it in a handshake in this role. */
export function isValidFor(certificate: X509Certificate, role: Role): boolean {
  const { extensions } = fieldsOf(certificate)
  const allows = (name: string, bits: number): boolean => {
    const value = extensions.get(name)?.value
    return value === undefined || ((derValues(value)[0]!.content[1] ?? 0) & bits) !== 0
  }
  const usage = DIGITAL_SIGNATURE_BIT | (role === 'server' ? KEY_ENCIPHERMENT_BIT : 0)
  return hasPurpose(certificate, role) && allows(KEY_USAGE, usage) && allows(NETSCAPE_TYPE, NETSCAPE_BITS[role])
}

export function hasKeyUsage(certificate: X509Certificate): boolean {
  return fieldsOf(certificate).extensions.has(KEY_USAGE)
}

function hasStrongKey({ publicKey }: X509Certificate): boolean {
  const { modulusLength, namedCurve = '' } = publicKey.asymmetricKeyDetails ?? {}
  if (modulusLength !== undefined) return modulusLength >= MODULUS_BITS_MIN
  return STRONG_CURVES.test(namedCurve) || ['ed25519', 'ed448'].includes(publicKey.asymmetricKeyType ?? '')
}

function fieldsOf({ raw }: X509Certificate): {
  isVersion1: boolean
  algorithm: Buffer
  extensions: Map<string, Extension>
} {
  const [signed, algorithm] = derValues(derValues(raw)[0]!.content)
  const fields = derValues(signed!.content)
  const list = fields.find(({ tag }) => tag === TAG.extensions)
  const extensions = (list ? derValues(derValues(list.content)[0]!.content) : []).map(({ content }) => {
    const [name, ...rest] = derValues(content)
    const isCritical = rest[0]!.tag === TAG.boolean && rest[0]!.content[0] !== 0
    return [objectIdentifier(name!.content), { isCritical, value: rest.at(-1)!.content }] as const
  })
  return { isVersion1: fields[0]!.tag !== TAG.version, algorithm: algorithm!.content, extensions: new Map(extensions) }
}
