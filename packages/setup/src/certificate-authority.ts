/** The CA that `ottla setup create` runs. */
import { createPrivateKey, type X509Certificate } from 'node:crypto'
import { DAY_MS } from '@ottla/base/time'
import type { TlsIdentity } from '@ottla/base/tls'
import * as x509 from '@ottla/base/tls/certificate-writer'
import { allOf, expiryOf } from './certificates.ts'

const AUTHORITY_DAYS = 3650
const HOST_DAYS = 365
/** A certificate is also valid for a client whose clock is this far behind. */
const BACKDATING_MS = 3_600_000
/** The limit of RFC 5280. Clients check the alternative name, which is complete. */
const COMMON_NAME_LENGTH_MAX = 64

export function newAuthority(name: string, nowMs: number): TlsIdentity {
  return x509.newIdentity({
    subject: { CN: name },
    ...validity(nowMs, AUTHORITY_DAYS),
    extensions: ({ own }) => [x509.basicConstraints(0), x509.keyUsage('ca'), x509.subjectKeyId(own)],
  })
}

/**
 * Returns a new key and its certificate. The certificate is also for clients, because a host is one to etcd. During a
 * rotation, the issuer's `chain` has several CAs.
 */
export function issue(
  issuer: TlsIdentity,
  { host, names = [host], nowMs }: { host: string; names?: readonly string[]; nowMs: number },
): string {
  const { key, chain } = x509.newIdentity({
    subject: { CN: host.slice(0, COMMON_NAME_LENGTH_MAX) },
    issuer: { ...issuer, chain: `${certificateOf(issuer)}` },
    ...validity(nowMs, HOST_DAYS),
    extensions: (keyIds) => [
      x509.basicConstraints(false),
      x509.keyUsage('peer'),
      x509.extendedKeyUsage(['serverAuth', 'clientAuth']),
      x509.subjectAltName(names),
      x509.subjectKeyId(keyIds.own),
      x509.authorityKeyId(keyIds.issuer),
    ],
  })
  return key + chain
}

/** Returns why the CA cannot issue a certificate, as the end of a sentence about its key, or null. */
export function authorityProblem(authority: TlsIdentity | null, nowMs: number): string | null {
  if (authority === null) return 'does not exist'
  const own = certificateOf(authority)
  if (own === undefined) return "does not match the CA's certificate"
  return +own.validToDate < nowMs ? `is of a CA that has expired on ${expiryOf(`${own}`)}` : null
}

function certificateOf({ key, chain }: TlsIdentity): X509Certificate | undefined {
  const signingKey = createPrivateKey(key)
  return allOf(chain).find((one) => one.checkPrivateKey(signingKey))
}

function validity(nowMs: number, days: number): { fromMs: number; untilMs: number } {
  return { fromMs: nowMs - BACKDATING_MS, untilMs: nowMs + days * DAY_MS }
}
