/**
 * If a whole Avro schema is a decimal, Ottla 0.2.0 wrote a length prefix before the value, which Confluent's serializers omit. The bytes do
 * not always tell the two forms apart: `02 05` is 5 with a prefix, and 517 without one. So the application states which form a topic has.
 */
import { FormatError } from '../byte-reader.ts'
import { integerFromBytes } from '../decimal-text.ts'

/** Throws if the bytes can only be the prefixed form, because without a prefix they would exceed the schema's precision. */
export function rejectPrefixedDecimal(bytes: Buffer, precision: number): void {
  const mayBePrefixed = bytes.length > 1 && bytes[0]! < 128 && bytes[0] === 2 * (bytes.length - 1)
  if (!mayBePrefixed || String(integerFromBytes(bytes)).length <= precision) return
  throw new FormatError('the decimal has a length prefix, as Ottla 0.2.0 wrote it: use decimalPrefix: true')
}
