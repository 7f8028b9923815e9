/**
 * Recognizes the errors of a batch whose checksum is right, but whose records cannot be decoded, and names that batch
 * in them.
 */
import { batchBaseOffset, batchLastOffset } from './batch.ts'
import { DecompressionError } from './decompression-error.ts'
import { RecordFormatError } from './record-cursor.ts'

export function isMalformedRecords(error: unknown): error is DecompressionError | RecordFormatError {
  return error instanceof DecompressionError || error instanceof RecordFormatError
}

/**
 * Adds the batch's offsets to such an error, because an operator must move the readers past them. Returns any other
 * error unchanged.
 */
export function withBatchOffsets(
  error: unknown,
  batch: Buffer,
  { topic, partition }: { readonly topic: string; readonly partition: number },
): unknown {
  if (!isMalformedRecords(error)) return error
  const { message, stack = '' } = error
  const offsets = `offsets ${batchBaseOffset(batch, 0)} to ${batchLastOffset(batch, 0)} of "${topic}-${partition}"`
  error.message = `${message} (${offsets})`
  error.stack = stack.replace(message, () => error.message)
  return error
}
