/**
 * Reads and writes DER, the binary encoding of certificates and keystores (X.690). Supports only definite lengths and
 * low tag numbers.
 */

export interface DerValue {
  /** The first byte: class, form and number. 0x30 for a sequence, 0x04 for an octet string, 0xa0 for [0]. */
  readonly tag: number
  readonly content: Buffer
}

export class DerError extends Error {
  override readonly name = 'DerError'
}

/** Returns the consecutive values in `bytes`. Throws DerError. */
export function derValues(bytes: Buffer): DerValue[] {
  const values: DerValue[] = []
  for (let at = 0; at < bytes.length;) {
    const { start, end } = extentAt(bytes, at)
    values.push({ tag: bytes[at]!, content: bytes.subarray(start, end) })
    at = end
  }
  return values
}

function extentAt(bytes: Buffer, at: number): { start: number; end: number } {
  const first = bytes[at + 1] ?? 0x80
  const sizeBytes = first < 0x80 ? 0 : first - 0x80
  const start = at + 2 + sizeBytes
  if (first === 0x80 || sizeBytes > 4 || start > bytes.length) throw new DerError('Invalid DER length')
  const end = start + (sizeBytes === 0 ? first : bytes.readUIntBE(at + 2, sizeBytes))
  if (end > bytes.length) throw new DerError('The length of a DER value exceeds the enclosing structure')
  return { start, end }
}

/** Encodes a DER value: the tag, the length in its shortest form, and the content. */
export function derOf(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const hex = content.length.toString(16)
  const size = Buffer.from(hex.padStart(hex.length + (hex.length % 2), '0'), 'hex')
  return Buffer.concat([content.length < 0x80 ? Buffer.of(tag) : Buffer.of(tag, 0x80 + size.length), size, content])
}

/** Returns the dotted notation of an object identifier. */
export function objectIdentifier(content: Buffer): string {
  const numbers: number[] = []
  let number = 0
  for (const byte of content) {
    number = number * 128 + (byte & 0x7f)
    if (byte >= 0x80) continue
    numbers.push(number)
    number = 0
  }
  const first = numbers.shift() ?? 0
  const root = Math.min(2, Math.floor(first / 40))
  return [root, first - root * 40, ...numbers].join('.')
}
