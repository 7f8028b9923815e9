/**
 * Finds the highest timestamp among the records that a search has not read yet. Producers set the timestamps, so the
 * last record of a partition may be older than earlier records, for example if a phone was offline or the topic is a
 * mirror. If a search used that timestamp for the whole partition, the earlier records would appear too late in the
 * results.
 */
import { type Client, listOffsets } from '@ottla/client'

export interface Unread {
  readonly partition: number
  /** The exclusive end offset of the unread range. */
  readonly end: number
  /**
   * The timestamp of the record at this offset. If the partition's timestamps only increase, no earlier record is
   * newer.
   */
  readonly lowMs: number
  /** The upper bound of the binary search. Later timestamps are considered invalid. */
  readonly highMs: number
}

/** Timestamp differences below this value are ignored, because they are normal with several producers. */
const SLACK_MS = 1_000
/** The maximum number of binary search steps. A range of half an hour needs 11 steps, and a year needs 25. */
const STEPS_MAX = 25

/**
 * Returns the highest timestamp before the offset, by partition. Timestamps in the future are invalid, and are ignored.
 */
export async function newestUnread(
  client: Client,
  topic: string,
  { unread, nowMs }: { readonly unread: readonly Unread[]; readonly nowMs: number },
): Promise<ReadonlyMap<number, number>> {
  const bounds = new Map(unread.map((one) => [one.partition, { ...one }]))
  for (let step = 0; step < STEPS_MAX; step++) {
    const open = [...bounds.values()].filter(({ lowMs, highMs }) => highMs - lowMs > SLACK_MS)
    if (open.length === 0) break
    // Usually the first step finds no newer record, which ends the search.
    const queries = open.map(({ partition, lowMs, highMs }) => {
      const timestampMs = step === 0 ? lowMs + SLACK_MS : Math.ceil((lowMs + highMs) / 2)
      return { topic, partition, at: { timestampMs } }
    })
    const found = await listOffsets(client, queries)
    for (const [i, { offset, timestampMs }] of found.entries()) {
      const one = open[i]!
      const isNewer = offset >= 0 && offset < one.end
      // A lookup by timestamp always stops at a record with a future timestamp, so end the binary search for this
      // partition.
      if (isNewer && timestampMs > nowMs) bounds.set(one.partition, { ...one, highMs: one.lowMs })
      else if (isNewer) bounds.set(one.partition, { ...one, lowMs: Math.max(timestampMs, queries[i]!.at.timestampMs) })
      else bounds.set(one.partition, { ...one, highMs: step === 0 ? one.lowMs : queries[i]!.at.timestampMs })
    }
  }
  return new Map([...bounds].map(([partition, { lowMs, highMs }]) => [partition, Math.min(lowMs, highMs)]))
}
