/**
 * The share coordinator's per-record state of a share-partition. While there are few state batches, all state is held
 * as Kafka's state batches. When there are more, the finished records move into a packed offset set, without their
 * delivery counts, and no later write removes them from that set. All functions are pure.
 *
 * Log records and responses use Kafka's format as long as the state fits into one record. Only larger states, which
 * earlier releases could not store, use the tagged field with the packed set. A broker that ignores that field
 * redelivers finished records, but loses no records.
 */
import { OffsetSet } from '@ottla/base'
import { mergedBatches, type StateBatch } from './state-batches.ts'

export interface StoredRecords {
  /** The state batches, sorted by offset. No batch overlaps `finished`. */
  readonly batches: readonly StateBatch[]
  /** The offsets whose delivery is complete. The set is copied on write. */
  readonly finished: OffsetSet
}

export const NO_RECORDS: StoredRecords = { batches: [], finished: new OffsetSet() }

/** The maximum number of unpacked batches. Each write merges all batches, so this limit bounds the cost of a write. */
const BATCHES_MAX = 1_000
/**
 * The state that is reported for records in a packed set: acknowledged, with the maximum delivery count. Kafka's merge
 * compares delivery counts first, so this state takes precedence there too.
 */
const PACKED = { deliveryState: 2, deliveryCount: 0x7fff } as const

/** Merges the batches into the stored records. `startOffset` is -1 if there is no start offset yet. */
export function withBatches(
  known: StoredRecords,
  later: readonly StateBatch[],
  { startOffset, runsMax }: { readonly startOffset: number; readonly runsMax: number },
): StoredRecords {
  const batchesMax = Math.min(BATCHES_MAX, runsMax)
  const unknown = later.flatMap((batch) => (isFinal(batch) ? batch : outside(known.finished, batch)))
  const batches = mergedBatches(known.batches, unknown, startOffset)
  if (known.finished.size === 0 && batches.length <= batchesMax) return { batches, finished: known.finished }
  const finished = packedWith(known.finished, batches)
  finished.dropBelow(startOffset)
  return { batches: batches.filter((batch) => !isFinal(batch)), finished }
}

/**
 * Returns the state after applying a snapshot that contains only one slice of the finished records. `before` contains
 * the finished records of the other slices.
 */
export function withSlice(
  { batches, startOffset }: StoredRecords & { readonly startOffset: number },
  { slice, before }: { readonly slice: OffsetSet; readonly before: StoredRecords },
): StoredRecords {
  const finished = packedWith(before.finished, before.batches)
  finished.addSet(slice)
  finished.dropBelow(startOffset)
  return { batches: batches.flatMap((batch) => outside(finished, batch)), finished }
}

/** Returns a copy of the offset set with the acknowledged and archived offsets of these sorted batches added. */
export function packedWith(set: OffsetSet, batches: readonly StateBatch[]): OffsetSet {
  const packed = set.clone()
  packed.add(batches.filter(isFinal).map(({ firstOffset, lastOffset }) => ({ first: firstOffset, last: lastOffset })))
  return packed
}

/**
 * Returns the state as Kafka's state batches, or null if the packed offset set has more than `runsMax` offset ranges.
 */
export function plainBatches({ batches, finished }: StoredRecords, runsMax: number): readonly StateBatch[] | null {
  if (finished.size === 0) return batches
  if (finished.runCount > runsMax) return null
  const packed = finished.runs().map(({ first, last }) => ({ firstOffset: first, lastOffset: last, ...PACKED }))
  return mergedBatches(batches, packed, -1)
}

/**
 * Returns the batches to send along with a packed set. They include the set's last offset, because a leader that
 * ignores the set must still detect that an unclean election has truncated the log below that offset. Otherwise the new
 * records at these offsets would be treated as finished.
 */
export function batchesWithPacked({ batches, finished }: StoredRecords): readonly StateBatch[] {
  return mergedBatches(batches, [{ firstOffset: finished.end - 1, lastOffset: finished.end - 1, ...PACKED }], -1)
}

function isFinal({ deliveryState }: StateBatch): boolean {
  return deliveryState === 2 || deliveryState === 4
}

function outside(set: OffsetSet, batch: StateBatch): StateBatch[] {
  const gaps = set.gapsIn({ first: batch.firstOffset, last: batch.lastOffset })
  return Array.from(gaps, ({ first, last }) => ({ ...batch, firstOffset: first, lastOffset: last }))
}
