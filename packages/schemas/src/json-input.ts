/**
 * Converts the JSON that `ottla consume --decode` and the console show back to the values that JSON has no form for.
 */
import { type BytesOf, shownBytes } from './text/bytes.ts'
import type { TimeOf } from './text/time-numbers.ts'
import { isInRange } from './time-text.ts'
import type { StoredTime } from './value-maker.ts'
import { WrittenNumber } from './written-number.ts'

/**
 * `values`: an encoder takes the JavaScript values that the decoder returns. `json`: it also takes bytes as text or as
 * `0x01ff`, and a floating-point number as `"NaN"`, `"Infinity"`, `"-Infinity"` or a bigint. For Protobuf, it also
 * takes the JSON of Protobuf's libraries. An object is like `json`, with other forms of bytes and times.
 */
export type Input = 'values' | 'json' | { readonly bytesOf: BytesOf; readonly timeOf?: TimeOf | undefined }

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

/** Returns the value that the JSON stands for in a field of dates or timestamps. */
export function timeFromJson(time: StoredTime, value: unknown, input: Input): unknown {
  if (typeof input !== 'object' || input.timeOf === undefined || time.of === 'clock') return value
  // The decoders print a timestamp that is outside the calendar as a string of digits.
  const isNumber =
    typeof value === 'string'
      ? time.of !== 'date' && /^-?\d{1,19}$/.test(value) && isInRange(BigInt(value), time)
      : typeof value === 'number' || typeof value === 'bigint' || value instanceof WrittenNumber
  return isNumber ? (input.timeOf(String(value), time) ?? value) : value
}
