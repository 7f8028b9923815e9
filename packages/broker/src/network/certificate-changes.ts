/**
 * Decides whether a listener may change its certificates dynamically. Like Kafka, it protects the clients and the other
 * brokers.
 */
import { X509Certificate } from 'node:crypto'
import { peerConnectionProblem, type ServerTls } from '@ottla/base/tls'

export interface CertificateChange {
  readonly before: ServerTls
  readonly after: ServerTls
}

/** Returns why clients would reject the certificate at this time, or null. */
export function validityProblem(settings: ServerTls, nowMs: number): string | null {
  const { validFromDate, validToDate } = ownCertificate(settings)
  if (validToDate.getTime() <= nowMs) return `the certificate expired at ${validToDate.toISOString()}`
  return validFromDate.getTime() > nowMs ? `the certificate is not valid before ${validFromDate.toISOString()}` : null
}

/**
 * Returns why the change would harm the listener's clients, or null. `isAllowed` returns the value of a boolean
 * setting.
 */
export function problemForClients(
  { before, after }: CertificateChange,
  { nowMs, isAllowed }: { readonly nowMs: number; readonly isAllowed: (setting: string) => boolean },
): string | null {
  const [old, wanted] = [ownCertificate(before), ownCertificate(after)]
  if (old.raw.equals(wanted.raw)) return null
  if (old.subject.toLowerCase() !== wanted.subject.toLowerCase() && !isAllowed('ssl.allow.dn.changes')) {
    const [from, to] = [old, wanted].map(({ subject }) => subject.split('\n').toReversed().join(','))
    return `the certificate's subject would change from "${from}" to "${to}": to allow that, also set the listener's ssl.allow.dn.changes=true`
  }
  const lost = alternativeNames(old).filter((name) => !alternativeNames(wanted).includes(name))
  if (lost.length > 0 && !isAllowed('ssl.allow.san.changes'))
    return `the certificate lacks ${lost.join(', ')}: to allow that, also set the listener's ssl.allow.san.changes=true`
  return validityProblem(after, nowMs)
}

/**
 * Returns why the broker would reject its own services, which present its certificate on the inter-broker listener, or
 * null.
 */
export function problemForServices({ before, after }: CertificateChange): string | null {
  if (after.clientCertificate !== 'required' || peerConnectionProblem(before) !== null) return null
  return peerConnectionProblem(after)
}

/** What another broker presents and trusts on a listener, as PEM. `trusted` is null for the public CAs. */
export interface Peer {
  readonly id: number
  readonly chain: string
  readonly trusted: string | null
}

/**
 * Returns why the change would cut this broker off from a peer, or null. Only what works now is protected, so that a
 * broken trust can be repaired in steps. `host` is the name that peers verify, or null if they verify none.
 */
export function problemForPeer(
  { before, after }: CertificateChange,
  { peer, host }: { readonly peer: Peer; readonly host: string | null },
): string | null {
  const breaks = (works: (own: ServerTls) => boolean): boolean => works(before) && !works(after)
  if (breaks((own) => peerConnectionProblem({ ...own, trusted: peer.trusted }) === null))
    return `broker ${peer.id} would reject the certificate: first add its CA to the truststore of every broker`
  if (breaks((own) => peerConnectionProblem({ ...own, identity: peer }) === null))
    return `the truststore lacks the CA of broker ${peer.id}: first replace that broker's certificate`
  if (host !== null && breaks((own) => isValidFor(ownCertificate(own), host)))
    return `broker ${peer.id} would reject the certificate, because it is not valid for ${host}`
  return null
}

/**
 * Like `problemForPeer`, for a peer that does not respond. It may have missed any step of a CA rotation, and cannot
 * catch up once it is cut off. So it is assumed to trust only the CA of this broker's certificate, and to have a
 * certificate of any CA that this broker trusts.
 */
export function problemForAbsentPeer(
  change: CertificateChange,
  { id, host }: { readonly id: number; readonly host: string | null },
): string | null {
  const { before, after } = change
  const { chain } = before.identity!
  const advice = 'start it first, or unregister it if it is gone'
  const own = certificatesIn(chain)
  const authorities = certificatesIn(before.trusted ?? '')
  const issuers = authorities.filter((ca) => own.some((one) => isSignedBy(one, ca)))
  const trusted = issuers.length === 0 ? before.trusted : issuers.join('')
  if (peerConnectionProblem({ ...before, trusted }) === null && peerConnectionProblem({ ...after, trusted }) !== null)
    return `broker ${id} does not respond, and may not trust the new certificate: ${advice}`
  const kept = new Set(certificatesIn(after.trusted ?? '').map(({ fingerprint256 }) => fingerprint256))
  if (authorities.some(({ fingerprint256 }) => !kept.has(fingerprint256)))
    return `broker ${id} does not respond, and may have a certificate of a CA that the truststore lacks: ${advice}`
  return problemForPeer(change, { peer: { id, chain, trusted }, host })
}

/** Whether peers could map the old certificate to a principal, and cannot map the new one. */
export function losesPrincipal(
  { before, after }: CertificateChange,
  principalOf: (certificate: Buffer) => string | null,
): boolean {
  const hasPrincipal = (own: ServerTls): boolean => principalOf(ownCertificate(own).raw) !== null
  return after.clientCertificate !== 'none' && hasPrincipal(before) && !hasPrincipal(after)
}

function certificatesIn(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  return blocks.map((block) => new X509Certificate(block))
}

function isSignedBy(certificate: X509Certificate, ca: X509Certificate): boolean {
  return certificate.raw.equals(ca.raw) || (certificate.checkIssued(ca) && certificate.verify(ca.publicKey))
}

function ownCertificate({ identity }: ServerTls): X509Certificate {
  return new X509Certificate(identity!.chain)
}

function alternativeNames({ subjectAltName }: X509Certificate): string[] {
  return subjectAltName?.split(', ') ?? []
}

function isValidFor(certificate: X509Certificate, host: string): boolean {
  const isAddress = host.includes(':') || /^\d+(\.\d+){3}$/.test(host)
  return (isAddress ? certificate.checkIP(host) : certificate.checkHost(host)) !== undefined
}
