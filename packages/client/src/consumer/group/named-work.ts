/** Reads the argument with which `commit` and `sendOffsets` name their work: offsets, a record or a batch. */
import type { NewOffset } from './offset-requests.ts'

/** A record or a batch that a group consumer has delivered. */
export type RecordOrBatch = { readonly topic: string; readonly partition: number } & (
  | { readonly offset: number; readonly timestampMs: number }
  | { readonly nextOffset: number }
)

export function isOffsets(given: readonly NewOffset[] | RecordOrBatch): given is readonly NewOffset[] {
  return Array.isArray(given)
}

/**
 * Returns the offset at which to continue after the record or batch. Throws TypeError for anything else: a single
 * explicit offset would be taken for a record, and skip the next one.
 */
export function offsetAfter(work: RecordOrBatch): NewOffset {
  const { partition, timestampMs, nextOffset, replay } = Object(work)
  const { topic, offset } = replay ?? Object(work)
  const after = nextOffset ?? (timestampMs === undefined ? null : offset + 1)
  if (typeof topic === 'string' && Number.isInteger(partition) && Number.isSafeInteger(after) && after > 0)
    return { topic, partition, offset: after }
  throw new TypeError('Cannot commit: pass a record, a batch, or an array of offsets: [{ topic, partition, offset }]')
}
