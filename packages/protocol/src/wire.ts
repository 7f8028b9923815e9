/**
 * What the primitive encodings of Kafka's protocol (big-endian) share: limits, the two errors, and the text form of a UUID. `Reader` checks
 * all bounds, copies nothing, and throws only DecodeError for any input. `Writer` throws EncodeError for values that cannot be encoded.
 * The tables say which field has which encoding (codec.ts).
 *
 * There are two encodings of lengths:
 * - classic: int16 for strings, int32 for bytes and arrays; -1 for null;
 * - compact, in flexible versions: an unsigned varint of length + 1; 0 for null.
 */

/** 16 bytes as base64url text without padding, as Kafka prints them. Always 22 characters. */
export type Uuid = string
export const ZERO_UUID: Uuid = 'AAAAAAAAAAAAAAAAAAAAAA'

/** The maximum number of array elements in one message. Otherwise elements of 3 bytes could become objects of 40 times that size. */
export const elementsMax = 1_000_000
/** The same for responses to our own requests. Metadata has seven elements for each partition of the cluster. */
export const answerElementsMax = 20_000_000
/** Kafka's Java code rejects longer strings in both encodings, so Ottla neither reads nor writes them. */
export const stringBytesMax = 0x7fff
/** Byte fields of at least this size are not copied but referenced. Copying is cheaper for shorter ones. */
export const byReferenceBytesMin = 1025

/** The received bytes are malformed: a fault of the sender. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

/** A value cannot be encoded: a fault of the caller. `unsupportedVersion`: another version could encode it. */
export class EncodeError extends Error {
  override readonly name = 'EncodeError'
  readonly unsupportedVersion: boolean
  constructor(message: string, options: ErrorOptions & { unsupportedVersion?: boolean } = {}) {
    super(message, options)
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
