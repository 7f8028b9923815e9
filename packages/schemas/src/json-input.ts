/**
 * Converts the JSON that `ottla consume --decode` and the console show back to the values that JSON has no form for.
 */
import { type BytesOf, base64Bytes, isBase64 } from './text/bytes.ts'
import type { TimeOf } from './text/time-numbers.ts'
import { isInRange } from './time-text.ts'
import type { StoredTime } from './value-maker.ts'
import { WrittenNumber, withoutScale } from './written-number.ts'

/** `values`: an encoder takes the JavaScript values that the decoder returns. */
export type Input = 'values' | JsonInput

/**
 * An encoder also takes bytes as a string or as `{"base64": "…"}`, and a floating-point number as `"NaN"`,
 * `"Infinity"`, `"-Infinity"` or a bigint. For Protobuf, it also takes the JSON of Protobuf's libraries.
 */
export interface JsonInput {
  readonly bytesOf: BytesOf
  readonly timeOf?: TimeOf | undefined
  /** Whether it takes only the JSON of Protobuf's libraries. */
  readonly isProtoJson?: boolean
  /** How the user sets `isProtoJson`, and how a Protobuf message. */
  readonly optionNames?: { readonly protobufJson: string; readonly message: string }
}

/** Returns the value that the JSON stands for in a field of this primitive type, or the value itself. */
export function fromJson(type: string, given: unknown, input: Input): unknown {
  if (input === 'values') return given
  const value = withoutScale(given)
  if (type === 'float' || type === 'double') {
    const isNumber = typeof value === 'bigint' || (typeof value === 'string' && /^(NaN|-?Infinity)$/.test(value))
    return isNumber ? Number(value) : value
  }
  if (type !== 'bytes' && type !== 'fixed') return value
  return typeof value === 'string' ? input.bytesOf(value) : isBase64(value) ? base64Bytes(value.base64) : value
}

/** Returns the value that the JSON stands for in a field of dates or timestamps. */
export function timeFromJson(time: StoredTime, value: unknown, input: Input): unknown {
  if (input === 'values' || input.timeOf === undefined || time.of === 'clock') return value
  // The decoders print a timestamp that is outside the calendar as a string of digits.
  const isNumber =
    typeof value === 'string'
      ? time.of !== 'date' && /^-?\d{1,19}$/.test(value) && isInRange(BigInt(value), time)
      : typeof value === 'number' || typeof value === 'bigint' || value instanceof WrittenNumber
  return isNumber ? (input.timeOf(String(value), time) ?? value) : value
}
