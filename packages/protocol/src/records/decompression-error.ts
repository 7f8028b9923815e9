/** The error that all codecs throw if they reject the input or cannot decompress it. */

/**
 * 'too-large': the actual or declared decompressed size exceeds the limit. 'corrupt': the input is not valid for its
 * codec.
 */
export type DecompressionErrorKind = 'too-large' | 'corrupt'

export class DecompressionError extends Error {
  override readonly name = 'DecompressionError'
  readonly kind: DecompressionErrorKind
  /** The name of the codec, or 'unknown' for an unknown codec id. */
  readonly codec: string

  constructor(
    codec: string,
    kind: DecompressionErrorKind,
    detail?: { readonly reason?: string; readonly cause?: unknown },
  ) {
    const reason =
      detail?.reason ?? (kind === 'too-large' ? 'the decompressed size exceeds the limit' : 'it is corrupt')
    super(`Cannot decompress ${codec} records: ${reason}`, detail?.cause === undefined ? {} : { cause: detail.cause })
    this.kind = kind
    this.codec = codec
  }
}

/** Throws if the decompressed size exceeds `maxBytes`. */
export function checkSizeLimit(codec: string, bytes: number, maxBytes: number): void {
  if (bytes <= maxBytes) return
  throw new DecompressionError(codec, 'too-large', {
    reason: `at least ${bytes} bytes, which exceeds the limit of ${maxBytes}`,
  })
}
