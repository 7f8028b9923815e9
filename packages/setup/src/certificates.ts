/** Reads and checks the certificates of a host, whoever has issued them. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { errorMessageOf, isAddress } from '@ottla/base'
import type { ClientTls } from '@ottla/base/tls'
import type { Certificates } from './host-file.ts'
import type { Machine } from './machine.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g
/** The codes with which OpenSSL says that no trusted CA has issued a certificate. */
export const UNTRUSTED = /UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)|SELF_SIGNED_CERT|CERT_SIGNATURE_FAILURE/
const SERVER_AUTHENTICATION = '1.3.6.1.5.5.7.3.1'

/** Returns only the certificates of a PEM file, without any key or comment. */
export function certificatesIn(pem: string): string {
  return (pem.match(CERTIFICATE) ?? []).map((block) => `${block}\n`).join('')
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

/** The host's own certificate is the first of its file. */
export function expiryOf(identity: string): string {
  return new X509Certificate(identity).validToDate.toISOString().slice(0, 'YYYY-MM-DD'.length)
}

/** Whether one of the CAs has signed a certificate of the chain. */
export function isIssuedBy(chain: string, cas: string): boolean {
  return allOf(chain).some((one) => issuersOf(one, allOf(cas)).length > 0)
}

/** Returns the CA that ends first among those that a host's certificate needs, if it ends before that certificate. */
export function earlyCaOf({ ca, identity }: Certificates): { readonly name: string; readonly expiry: string } | null {
  const [leaf, ...intermediates] = allOf(identity)
  const candidates = [...intermediates, ...allOf(ca)]
  const byEnd = (a: X509Certificate, b: X509Certificate) => +a.validToDate - +b.validToDate
  const path = new Set([leaf!])
  // Of a CA and its renewal, the later one counts. The loop also visits what it adds.
  for (const one of path) path.add(issuersOf(one, candidates).sort(byEnd).at(-1) ?? one)
  const [first] = [...path].sort(byEnd)
  return first === leaf ? null : { name: first!.subject.replaceAll('\n', ','), expiry: expiryOf(`${first}`) }
}

function issuersOf(certificate: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  return candidates.filter((one) => certificate.checkIssued(one) && certificate.verify(one.publicKey))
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

/**
 * Returns why the certificate would be rejected, as the end of a sentence about it, or null. OpenSSL judges the chain.
 * Clients need it to reach a root, whereas a host's services may trust an intermediate CA.
 */
export async function certificateProblem(
  machine: Machine,
  { ca, identity, host, isForClients }: Certificates & { readonly host: string; readonly isForClients: boolean },
): Promise<string | null> {
  if (certificatesIn(identity) === '') return 'is not in PEM format'
  if (!identity.includes('PRIVATE KEY-----')) return 'lacks its private key'
  if (/-----BEGIN ENCRYPTED|^Proc-Type: 4,ENCRYPTED/m.test(identity)) return 'has an encrypted key: decrypt it first'
  try {
    const leaf = new X509Certificate(identity)
    if (!leaf.checkPrivateKey(createPrivateKey(identity)))
      return "does not match the private key. The host's certificate must be the first in its file"
    const name = isAddress(host) ? leaf.checkIP(host) : leaf.checkHost(host, { subject: 'never' })
    if (name === undefined) return `is for ${leaf.subjectAltName ?? 'no subjectAltName'}, not for ${host}`
    if (leaf.keyUsage?.includes(SERVER_AUTHENTICATION) === false) return 'lacks the extended key usage serverAuth'
    const verification = { host, trusted: ca, allowsPartialChain: !isForClients }
    const handshake = machine.handshake({ key: identity, chain: certificatesIn(identity) }, verification)
    const explain = (error: Error) => rejectionText(error, { pem: identity + ca, nowMs: machine.clock.wallMs() })
    return await handshake.then(() => null, explain)
  } catch (error) {
    return `cannot be read: ${errorMessageOf(error)}`
  }
}

function rejectionText({ code, message }: NodeJS.ErrnoException, { pem, nowMs }: { pem: string; nowMs: number }) {
  if (UNTRUSTED.test(code!)) return 'is not from the root CA in ca.pem. Intermediate CAs must follow it in its file'
  const invalid = allOf(pem).find((one) => nowMs < +one.validFromDate || +one.validToDate < nowMs)
  if (!/HAS_EXPIRED|NOT_YET_VALID/.test(code!) || invalid === undefined) return `is rejected by OpenSSL: ${message}`
  return `needs a time from ${invalid.validFromDate.toISOString()} to ${invalid.validToDate.toISOString()}, but this machine's clock says ${new Date(nowMs).toISOString()}. Correct the clock, or renew the certificate`
}

export function allOf(pem: string): X509Certificate[] {
  return (pem.match(CERTIFICATE) ?? []).map((block) => new X509Certificate(block))
}
