/**
 * Formats a certificate subject as Java does (RFC 2253): components in reverse order, short names for a few attributes,
 * and the dotted OID with a hexadecimal DER value for all others. Kafka's principal mapping rules and ACLs identify
 * clients by this string.
 */
import { type DerValue, derValues, objectIdentifier } from '@ottla/base/tls'

const NAMES: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.9': 'STREET',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '0.9.2342.19200300.100.1.1': 'UID',
  '0.9.2342.19200300.100.1.25': 'DC',
}
const VERSION = 0xa0
/**
 * UTF8String, PrintableString, TeletexString, IA5String, GeneralString and BMPString. Java reads all of them as UTF-8.
 */
const TEXTS: ReadonlySet<number> = new Set([0x0c, 0x13, 0x14, 0x16, 0x1b, 0x1e])

/**
 * Returns the subject name of a DER-encoded certificate whose signature has already been verified. Throws DerError if
 * the certificate is malformed.
 */
export function subjectName(certificate: Buffer): string {
  const [signed] = derValues(derValues(certificate)[0]!.content)
  const fields = derValues(signed!.content)
  // The subject follows the optional version, the serial number, the algorithm, the issuer and the validity.
  const subject = fields[fields[0]!.tag === VERSION ? 5 : 4]!
  return derValues(subject.content)
    .toReversed()
    .map(({ content }) => derValues(content).map(attribute).join('+'))
    .join(',')
}

function attribute({ content }: DerValue): string {
  const [type, value] = derValues(content)
  const identifier = objectIdentifier(type!.content)
  const name = NAMES[identifier]
  if (name !== undefined && TEXTS.has(value!.tag)) return `${name}=${escaped(value!.content.toString())}`
  // Take the whole value, including its tag and length. That is the rest of the content after the OID.
  const der = content.subarray(type!.content.length + 2)
  return `${name ?? identifier}=#${der.toString('hex')}`
}

function escaped(text: string): string {
  const escaped = text.replace(/[,=+<>#;"\\]/g, '\\$&').replaceAll('\0', '\\00')
  return escaped.replace(/^ +| +$/g, (blanks) => blanks.replaceAll(' ', '\\ '))
}
