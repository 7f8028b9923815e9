/**
 * Definitions shared by the primitive encodings of Kafka's protocol (big-endian): limits, the two error classes, and
 * the text form of a UUID. `Reader` checks all bounds, copies nothing, and throws only DecodeError for any input.
 * `Writer` throws EncodeError for values that cannot be encoded. The message tables define the encoding of each field
 * (codec.ts).
 *
 * There are two encodings of lengths:
 * - classic: int16 for strings, int32 for bytes and arrays; -1 for null;
 * - compact, in flexible versions: an unsigned varint of length + 1; 0 for null.
 */

/** 16 bytes as base64url text without padding, as Kafka prints them. Always 22 characters. */
export type Uuid = string
export const ZERO_UUID: Uuid = 'AAAAAAAAAAAAAAAAAAAAAA'

/**
 * The maximum number of array elements in one message. It bounds memory, because a 3-byte element can decode to an
 * object 40 times as large.
 */
export const elementsMax = 1_000_000
/**
 * The higher element limit for responses to Ottla's own requests. A Metadata response has seven elements for each
 * partition of the cluster.
 */
export const responseElementsMax = 20_000_000
/** Kafka's Java code rejects longer strings in both encodings, so Ottla neither reads nor writes them. */
export const stringBytesMax = 0x7fff
/** Byte fields of at least this size are written by reference (zero-copy). Smaller fields are cheaper to copy. */
export const byReferenceBytesMin = 1025

/** Thrown when received bytes are malformed, which is the sender's error. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

/**
 * Thrown when a value cannot be encoded, which is the caller's error. `unsupportedVersion` is true if another version
 * could encode it.
 */
export class EncodeError extends Error {
  override readonly name = 'EncodeError'
  readonly unsupportedVersion: boolean
  /** The value that was rejected for its type or range. */
  readonly invalid: { readonly type: string; readonly value: unknown } | undefined
  constructor(
    message: string,
    options: ErrorOptions & Partial<Pick<EncodeError, 'unsupportedVersion' | 'invalid'>> = {},
  ) {
    super(message, options)
    this.invalid = options.invalid
    this.unsupportedVersion = options.unsupportedVersion ?? false
  }
}

/** Undocumented methods of Node's Buffer, which are faster because they do not check their arguments. @internal */
declare global {
  interface Buffer {
    utf8Slice(from: number, to: number): string
    utf8Write(text: string, at: number, bytes: number): number
    base64urlSlice(from: number, to: number): string
    base64urlWrite(text: string, at: number, bytes: number): number
  }
}
