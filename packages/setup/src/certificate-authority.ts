/** Issues the certificates of `ottla setup create`. No other command loads this file, or its library. */
// The library needs this polyfill, and fails to load without it.
import 'reflect-metadata'
import { createPrivateKey, KeyObject } from 'node:crypto'
import { DAY_MS } from '@ottla/base/time'
import * as x509 from '@peculiar/x509'
import { isAddress } from './host-file.ts'

/** Both are PEM. */
export interface Authority {
  readonly certificate: string
  readonly key: string
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const AUTHORITY_DAYS = 3650
const HOST_DAYS = 365
/** A certificate is also valid for a client whose clock is this far behind. */
const BACKDATING_MS = 3_600_000
/** The limit of RFC 5280. Clients check the alternative name, which is complete. */
const COMMON_NAME_LENGTH_MAX = 64

export async function newAuthority(name: string, nowMs: number): Promise<Authority> {
  const keys = await newKeys()
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [name] }],
    keys,
    signingAlgorithm: ALGORITHM,
    ...validity(nowMs, AUTHORITY_DAYS),
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return { certificate: `${certificate.toString('pem')}\n`, key: pemOf(keys.privateKey) }
}

/** Returns a new key and its certificate. The certificate is also for clients, because a host is one to etcd. */
export async function issue(authority: Authority, { host, nowMs }: { host: string; nowMs: number }): Promise<string> {
  const issuer = new x509.X509Certificate(authority.certificate)
  const issuerKey = createPrivateKey(authority.key).export({ type: 'pkcs8', format: 'der' })
  const keys = await newKeys()
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ CN: [host.slice(0, COMMON_NAME_LENGTH_MAX)] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await x509.cryptoProvider.get().subtle.importKey('pkcs8', issuerKey, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    ...validity(nowMs, HOST_DAYS),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
      new x509.SubjectAlternativeNameExtension([{ type: isAddress(host) ? 'ip' : 'dns', value: host }]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  })
  return `${pemOf(keys.privateKey)}${certificate.toString('pem')}\n`
}

function newKeys(): Promise<CryptoKeyPair> {
  return x509.cryptoProvider.get().subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
}

function validity(nowMs: number, days: number): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(nowMs - BACKDATING_MS), notAfter: new Date(nowMs + days * DAY_MS) }
}

function pemOf(key: CryptoKey): string {
  return KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' }).toString()
}
