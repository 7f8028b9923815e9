/**
 * Keeps OpenSSL from trying the wrong one of several trusted CAs with one name, as during a renewal. It would do so for
 * a certificate without an authority key identifier, and Node may then close the connection before `TrustStore` can
 * admit the peer.
 *
 * Such a CA is replaced by a placeholder with the same name and a key that cannot sign. A server still announces the
 * name, by which Java's clients choose their certificate. CAs with a key usage stay: they follow RFC 5280, which also
 * demands key identifiers.
 */
import { X509Certificate } from 'node:crypto'
import { hasKeyUsage } from './certificate-rules.ts'
import { type DerValue, derOf, derValues } from './der.ts'

const SEQUENCE = 0x30
const VERSION = 0xa0
/** The content of a SubjectPublicKeyInfo of X25519, an algorithm without signatures. */
const KEY_WITHOUT_SIGNATURES = Buffer.from(`300506032b656e032100${'09'.padEnd(64, '0')}`, 'hex')

export function certificateBlocks(pem: string): string[] {
  return pem.match(/-----BEGIN [^-]*CERTIFICATE-----[^-]+-----END [^-]+-----/g) ?? []
}

/**
 * Takes and returns PEM text. It runs for each outgoing connection, so it fully parses only the certificates that share
 * a name.
 */
export function withoutAmbiguousIssuers(trusted: string): string {
  const groups = [...Map.groupBy(certificateBlocks(trusted), subjectOf).values()]
  const replaced = groups.map((blocks) => {
    const group = blocks.length > 1 ? blocks.map((block) => new X509Certificate(block)) : []
    const haveOneKey = group.every(({ publicKey }) => publicKey.equals(group[0]!.publicKey))
    // Each CA has its own placeholder, because Node's HTTPS agent shares sessions between requests with the same text.
    return haveOneKey || group.some(hasKeyUsage) ? blocks : group.map(placeholderOf)
  })
  return replaced.every((blocks, at) => blocks === groups[at]) ? trusted : replaced.flat().join('\n')
}

/** A malformed certificate is left to OpenSSL. */
function subjectOf(block: string): string | symbol {
  try {
    const { fields, keyAt } = partsOf(Buffer.from(block.split('-----')[2]!, 'base64'))
    return fields[keyAt - 1]!.content.toString('latin1')
  } catch {
    return Symbol()
  }
}

/** The key follows the version, if any, the serial number, the algorithm, the issuer, the validity and the subject. */
function partsOf(certificate: Buffer): { fields: DerValue[]; keyAt: number; signature: DerValue[] } {
  const [signed, ...signature] = derValues(derValues(certificate)[0]!.content)
  const fields = derValues(signed!.content)
  return { fields, keyAt: fields[0]!.tag === VERSION ? 6 : 5, signature }
}

function placeholderOf({ raw }: X509Certificate): X509Certificate {
  const { fields, keyAt, signature } = partsOf(raw)
  const encoded = (values: readonly DerValue[]) => values.map(({ tag, content }) => derOf(tag, content))
  const changed = derOf(SEQUENCE, ...encoded(fields.with(keyAt, { tag: SEQUENCE, content: KEY_WITHOUT_SIGNATURES })))
  return new X509Certificate(derOf(SEQUENCE, changed, ...encoded(signature)))
}
