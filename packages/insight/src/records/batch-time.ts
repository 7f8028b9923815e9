/** Reads a timestamp from a fetched batch, for views of many partitions. One faulty batch must not fail such a view. */
import type { FetchedBatch } from '@ottla/client/consumer'
import { isMalformedRecords } from '@ottla/protocol/records'

/**
 * Returns the timestamp of the first or last requested record, or null if there is none. For malformed records, the
 * header's counts.
 */
export function timeIn(batch: FetchedBatch, which: 'first' | 'last'): number | null {
  try {
    return batch.records().at(which === 'first' ? 0 : -1)?.timestampMs ?? null
  } catch (error) {
    if (!isMalformedRecords(error)) throw error
    return batch.header.maxTimestampMs
  }
}
