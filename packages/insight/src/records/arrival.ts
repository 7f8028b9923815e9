/**
 * Finds the highest timestamp among the records that a search has not read yet. Producers set the timestamps, so the last record of a
 * partition may be older than earlier ones, for example if a phone was offline or the topic is a mirror. A search that took that timestamp
 * for the whole partition would show all earlier records too late.
 */
import { type Client, listOffsets } from '@ottla/client'

export interface Unread {
  readonly partition: number
  /** Records below this offset were not read. */
  readonly end: number
  /** The timestamp of the record at this offset. If the partition's timestamps only increase, no earlier record is newer. */
  readonly lowMs: number
  /** Later timestamps are considered invalid. */
  readonly highMs: number
}

/** Smaller differences are normal with several producers. */
const SLACK_MS = 1_000
/** The search takes eleven steps for half an hour, and 25 for a year. */
const STEPS_MAX = 25

/** Returns the highest timestamp before the offset, by partition. Timestamps in the future are invalid, and are ignored. */
export async function newestUnread(
  client: Client,
  topic: string,
  { unread, nowMs }: { readonly unread: readonly Unread[]; readonly nowMs: number },
): Promise<ReadonlyMap<number, number>> {
  const bounds = new Map(unread.map((one) => [one.partition, { ...one }]))
  for (let step = 0; step < STEPS_MAX; step++) {
    const open = [...bounds.values()].filter(({ lowMs, highMs }) => highMs - lowMs > SLACK_MS)
    if (open.length === 0) break
    // Usually the first step finds nothing newer, and is the only one.
    const asked = open.map(({ partition, lowMs, highMs }) => {
      const timestampMs = step === 0 ? lowMs + SLACK_MS : Math.ceil((lowMs + highMs) / 2)
      return { topic, partition, at: { timestampMs } }
    })
    const found = await listOffsets(client, asked)
    for (const [i, { offset, timestampMs }] of found.entries()) {
      const one = open[i]!
      const isNewer = offset >= 0 && offset < one.end
      // A lookup by timestamp finds no record after one with a future timestamp.
      if (isNewer && timestampMs > nowMs) bounds.set(one.partition, { ...one, highMs: one.lowMs })
      else if (isNewer) bounds.set(one.partition, { ...one, lowMs: Math.max(timestampMs, asked[i]!.at.timestampMs) })
      else bounds.set(one.partition, { ...one, highMs: step === 0 ? one.lowMs : asked[i]!.at.timestampMs })
    }
  }
  return new Map([...bounds].map(([partition, { lowMs, highMs }]) => [partition, Math.min(lowMs, highMs)]))
}
