/** Reads and checks the certificates of a host, whoever has issued them. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { errorMessageOf } from '@ottla/base'
import type { ClientTls } from '@ottla/base/tls'
import { type Certificates, isAddress } from './host-file.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
const SERVER_AUTHENTICATION = '1.3.6.1.5.5.7.3.1'

/** Returns only the certificates of a PEM file, without any key or comment. */
export function certificatesIn(pem: string): string {
  return (pem.match(CERTIFICATE) ?? []).map((block) => `${block}\n`).join('')
}

/** Returns the host's own certificate, which is the first. Throws if there is none. */
export function leafOf(identity: string): X509Certificate {
  return new X509Certificate(certificatesIn(identity))
}

/** Returns why clients cannot trust these certificates, as the end of a sentence about their file, or null. */
export function caProblem(ca: string): string | null {
  if (ca === '') return 'has no certificate in PEM format'
  try {
    const hasRoot = allOf(ca).some(({ issuer, subject }) => issuer === subject)
    return hasRoot ? null : "has only intermediate certificates. Add the root CA's, which librdkafka and kcat need"
  } catch (error) {
    return `has a damaged certificate: ${errorMessageOf(error)}`
  }
}

export function expiryOf(identity: string): string {
  return dayOf(leafOf(identity).validToDate)
}

export function tlsOf({ ca, identity }: Certificates): ClientTls {
  return {
    identity: { key: identity, chain: certificatesIn(identity) },
    trusted: ca,
    versionMin: 'TLSv1.2',
    versionMax: 'TLSv1.3',
    ciphers: null,
    checksHostName: true,
  }
}

/** Returns why a client would reject the certificate, as the end of a sentence about it, or null. */
export function certificateProblem(
  { ca, identity }: Certificates,
  { host, nowMs }: { readonly host: string; readonly nowMs: number },
): string | null {
  if (certificatesIn(identity) === '') return 'is not in PEM format'
  if (!identity.includes('PRIVATE KEY-----')) return 'lacks its private key'
  if (/-----BEGIN ENCRYPTED|^Proc-Type: 4,ENCRYPTED/m.test(identity)) return 'has an encrypted key: decrypt it first'
  try {
    const leaf = leafOf(identity)
    if (!leaf.checkPrivateKey(createPrivateKey(identity)))
      return "does not match the private key. The host's certificate must be the first in its file"
    const name = isAddress(host) ? leaf.checkIP(host) : leaf.checkHost(host, { subject: 'never' })
    if (name === undefined) return `is for ${leaf.subjectAltName ?? 'no subjectAltName'}, not for ${host}`
    if (leaf.keyUsage?.includes(SERVER_AUTHENTICATION) === false) return 'lacks the extended key usage serverAuth'
    return chainProblem(allOf(identity), { trusted: allOf(ca), nowMs })
  } catch (error) {
    return `cannot be read: ${errorMessageOf(error)}`
  }
}

function chainProblem(
  chain: readonly X509Certificate[],
  { trusted, nowMs }: { readonly trusted: readonly X509Certificate[]; readonly nowMs: number },
): string | null {
  const isValid = (one: X509Certificate) => +one.validFromDate <= nowMs && nowMs <= +one.validToDate
  const invalid = (one: X509Certificate) =>
    `needs a time from ${one.validFromDate.toISOString()} to ${one.validToDate.toISOString()}, but this machine's clock says ` +
    `${new Date(nowMs).toISOString()}. Correct the clock, or renew the certificate`
  for (const [index, certificate] of chain.entries()) {
    if (!isValid(certificate)) return invalid(certificate)
    const hasIssued = (issuer: X509Certificate) =>
      certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
    const anchors = trusted.filter(hasIssued)
    if (anchors.length > 0) return anchors.some(isValid) ? null : invalid(anchors[0]!)
    if (index + 1 < chain.length && !hasIssued(chain[index + 1]!)) break
  }
  return 'is not from the CA in ca.pem. Intermediate certificates must follow it in its file, in order'
}

function allOf(pem: string): X509Certificate[] {
  return (pem.match(CERTIFICATE) ?? []).map((block) => new X509Certificate(block))
}

function dayOf(date: Date): string {
  return date.toISOString().slice(0, 'YYYY-MM-DD'.length)
}
