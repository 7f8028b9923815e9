/**
 * What the share coordinator knows of the single records of a share partition. While they are few, all are Kafka's batches. Beyond that
 * the finished ones move into a packed set, without their delivery counts, and no later write takes them out. Pure.
 *
 * Records and replies have Kafka's form as long as that fits into one record. Only larger states, which earlier releases could not store,
 * use the tagged field with the packed set. A broker that ignores it delivers finished records again, and loses none.
 */
import { OffsetSet } from '@ottla/base'
import { mergedBatches, type StateBatch } from './state-batches.ts'

export interface StoredRecords {
  /** Ascending. None overlaps `finished`. */
  readonly batches: readonly StateBatch[]
  /** Never changed: an update makes a copy. */
  readonly finished: OffsetSet
}

export const NO_RECORDS: StoredRecords = { batches: [], finished: new OffsetSet() }

/** Each write merges all batches, so their number bounds its cost. */
const BATCHES_MAX = 1_000
/** The batches of a packed set are acknowledged. With this count they also win in Kafka's merge, which compares counts first. */
const PACKED = { deliveryState: 2, deliveryCount: 0x7fff } as const

/** `startOffset` is -1 if there is no start yet. */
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

/** The records after a snapshot that has only a slice of the finished ones. `before` has those of the other slices. */
export function withSlice(
  { batches, startOffset }: StoredRecords & { readonly startOffset: number },
  { slice, before }: { readonly slice: OffsetSet; readonly before: StoredRecords },
): StoredRecords {
  const finished = packedWith(before.finished, before.batches)
  finished.addSet(slice)
  finished.dropBelow(startOffset)
  return { batches: batches.flatMap((batch) => outside(finished, batch)), finished }
}

/** A copy of the set, with the finished ones of these ascending batches. */
function packedWith(set: OffsetSet, batches: readonly StateBatch[]): OffsetSet {
  const packed = set.clone()
  packed.add(batches.filter(isFinal).map(({ firstOffset, lastOffset }) => ({ first: firstOffset, last: lastOffset })))
  return packed
}

/** All records in Kafka's form; null if the packed set has more runs than `runsMax`. */
export function plainBatches({ batches, finished }: StoredRecords, runsMax: number): readonly StateBatch[] | null {
  if (finished.size === 0) return batches
  if (finished.runCount > runsMax) return null
  const packed = finished.runs().map(({ first, last }) => ({ firstOffset: first, lastOffset: last, ...PACKED }))
  return mergedBatches(batches, packed, -1)
}

/**
 * The batches that go with a packed set in a reply. They include its last offset: a leader that ignores the set must still notice that an
 * unclean election has truncated the log below it, or the new records at these offsets would count as finished.
 */
export function batchesBesidePacked({ batches, finished }: StoredRecords): readonly StateBatch[] {
  return mergedBatches(batches, [{ firstOffset: finished.end - 1, lastOffset: finished.end - 1, ...PACKED }], -1)
}

function isFinal({ deliveryState }: StateBatch): boolean {
  return deliveryState === 2 || deliveryState === 4
}

function outside(set: OffsetSet, batch: StateBatch): StateBatch[] {
  const gaps = set.gapsIn({ first: batch.firstOffset, last: batch.lastOffset })
  return Array.from(gaps, ({ first, last }) => ({ ...batch, firstOffset: first, lastOffset: last }))
}
