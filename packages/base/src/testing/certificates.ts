/** Certificates and TLS settings for tests, including those that no CA should issue. */

import { createPrivateKey, generateKeyPairSync } from 'node:crypto'
import {
  basicConstraints,
  type CertificateRequest,
  extendedKeyUsage,
  extension,
  newIdentity,
  objectId,
  sequence,
  subjectAltName,
} from '../network/tls/certificate-writer.ts'
import { derOf } from '../network/tls/der.ts'
import type { ClientTls, ServerTls, TlsIdentity } from '../network/tls/tls-settings.ts'
import { DAY_MS } from '../time/clock.ts'

const NAME_CONSTRAINTS = '551d1e'
const NETSCAPE_TYPE = '6086480186f8420101'
const ECDSA_WITH_SHA1 = { hash: 'sha1', algorithm: sequence(objectId('2a8648ce3d0401')) }
const RSA_WITH_SHA256 = { hash: 'sha256', algorithm: sequence(objectId('2a864886f70d01010b'), derOf(0x05)) }
/** OpenSSL reads a coarse clock, which lags `Date.now()` by some milliseconds, and so can still be in the last second. */
const BACKDATING_MS = 60_000

type Purpose = 'serverAuth' | 'clientAuth'

interface CertificateOptions extends Pick<CertificateRequest, 'subject' | 'keys' | 'issuer'> {
  /** The validity period in days. Default: 2. A negative period has ended. */
  readonly days?: number
  readonly extensions?: readonly Buffer[]
  /** Whether the certificate is that of a CA, or the number of intermediate CAs that it allows. Default: true. */
  readonly ca?: boolean | number
  readonly hash?: 'sha1' | 'sha256'
}

interface IssueOptions extends Omit<CertificateOptions, 'subject' | 'extensions'> {
  /** Default: 127.0.0.1. */
  readonly hosts?: readonly string[]
  readonly purpose?: Purpose
  readonly netscapeType?: 'client' | 'server'
  /** The only DNS name for which a CA may issue certificates. */
  readonly permits?: string
}

/** Returns a certificate without key identifiers, followed by the issuer's chain. By default it is not that of a CA. */
export function issued(name: string, given: IssueOptions = {}): TlsIdentity {
  const { hosts = ['127.0.0.1'], purpose, netscapeType, permits, ...options } = given
  const typeBits = derOf(0x03, netscapeType === 'client' ? Buffer.of(7, 0x80) : Buffer.of(6, 0x40))
  const permitted = (host: string) => sequence(derOf(0xa0, sequence(derOf(0x82, Buffer.from(host)))))
  const extensions = [
    subjectAltName(hosts),
    ...(purpose === undefined ? [] : [extendedKeyUsage([purpose])]),
    ...(netscapeType === undefined ? [] : [extension(NETSCAPE_TYPE, typeBits)]),
    ...(permits === undefined ? [] : [extension(NAME_CONSTRAINTS, permitted(permits))]),
  ]
  return identityWith({ subject: { CN: name }, ca: false, extensions, ...options })
}

/** Returns a key and certificate for both servers and clients. `hosts` uses openssl's subjectAltName syntax. */
export function selfSigned(name: string, hosts = 'IP:127.0.0.1,DNS:localhost'): TlsIdentity {
  const extensions = [subjectAltName(hosts.split(',').map((host) => host.replace(/^(DNS|IP):/, '')))]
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
export function identityFor(usage: string, issuer: TlsIdentity): TlsIdentity {
  return identityWith({ subject: { CN: 'for' }, issuer, extensions: [extendedKeyUsage(usage.split(',') as Purpose[])] })
}

/** Returns a TLS key and a certificate that expires later than the other test certificates. */
export function longLived(): TlsIdentity {
  return identityWith({ subject: { CN: 'long-lived' }, days: 100 })
}

function identityWith({ days = 2, extensions = [], ca = true, hash, ...request }: CertificateOptions): TlsIdentity {
  const { issuer, keys } = request
  const signingKey = issuer === undefined ? keys?.privateKey : createPrivateKey(issuer.key)
  const nowMs = Date.now()
  const { key, chain } = newIdentity({
    ...request,
    fromMs: nowMs - BACKDATING_MS + Math.min(0, 2 * days) * DAY_MS,
    untilMs: nowMs + days * DAY_MS,
    extensions: () => [basicConstraints(ca), ...extensions],
    ...(hash === 'sha1' && { signature: ECDSA_WITH_SHA1 }),
    ...(signingKey?.asymmetricKeyType === 'rsa' && { signature: RSA_WITH_SHA256 }),
  })
  return { key, chain: chain + (issuer?.chain ?? '') }
}

const DEFAULTS = { identity: null, trusted: null, versionMin: 'TLSv1.2', versionMax: 'TLSv1.3', ciphers: null } as const

export function testServerTls(identity: TlsIdentity, more: Partial<ServerTls> = {}): ServerTls {
  return { ...DEFAULTS, identity, clientCertificate: 'none', ...more }
}

export function testClientTls(trusted: TlsIdentity, more: Partial<ClientTls> = {}): ClientTls {
  return { ...DEFAULTS, trusted: trusted.chain, checksHostName: true, ...more }
}
