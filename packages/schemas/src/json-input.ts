/**
 * Converts the JSON that `ottla consume --decode` and the console show back to the values that JSON has no form for.
 */
import { type BytesOf, shownBytes } from './text/bytes.ts'

/**
 * `values`: an encoder takes the JavaScript values that the decoder returns. `json`: it also takes bytes as text or as
 * `0x01ff`, and a floating-point number as `"NaN"`, `"Infinity"`, `"-Infinity"` or a bigint. For Protobuf, it also
 * takes the JSON of Protobuf's libraries. An object is like `json`, with another form of bytes.
 */
export type Input = 'values' | 'json' | { readonly bytesOf: BytesOf }

/** Returns the value that the JSON stands for in a field of this primitive type, or the value itself. */
export function fromJson(type: string, value: unknown, input: Input): unknown {
  if (input === 'values') return value
  if (type === 'float' || type === 'double') {
    const isNumber = typeof value === 'bigint' || (typeof value === 'string' && /^(NaN|-?Infinity)$/.test(value))
    return isNumber ? Number(value) : value
  }
  if ((type !== 'bytes' && type !== 'fixed') || typeof value !== 'string') return value
  return input === 'json' ? shownBytes(value) : input.bytesOf(value)
}
