/**
 * Finds out how new the records are that a search has still to read. Producers choose the times of records, so the last record of a
 * partition may be older than those before it: a phone was offline, or a topic is a copy. A search that took such a time for the time
 * of the partition would show all records before it too late.
 */
import { type Client, listOffsets } from '@ottla/client'

export interface Unread {
  readonly partition: number
  /** Records below this offset were not read. */
  readonly end: number
  /** The time of the record at this offset. In a partition whose times only rise, none before it is newer. */
  readonly lowMs: number
  /** No record that counts is newer. */
  readonly highMs: number
}

/** Smaller differences are usual where several producers write. */
const SLACK_MS = 1_000
/** Half an hour is found in eleven steps, a year in 25. */
const STEPS_MAX = 25

/** The highest time before the offset, by partition. A record from the future has a wrong time, and does not count. */
export async function newestUnread(
  client: Client,
  topic: string,
  { unread, nowMs }: { readonly unread: readonly Unread[]; readonly nowMs: number },
): Promise<ReadonlyMap<number, number>> {
  const bounds = new Map(unread.map((one) => [one.partition, { ...one }]))
  for (let step = 0; step < STEPS_MAX; step++) {
    const open = [...bounds.values()].filter(({ lowMs, highMs }) => highMs - lowMs > SLACK_MS)
    if (open.length === 0) break
    // Mostly the first step finds nothing newer, and is the only one.
    const asked = open.map(({ partition, lowMs, highMs }) => {
      const timestampMs = step === 0 ? lowMs + SLACK_MS : Math.ceil((lowMs + highMs) / 2)
      return { topic, partition, at: { timestampMs } }
    })
    const found = await listOffsets(client, asked)
    for (const [i, { offset, timestampMs }] of found.entries()) {
      const one = open[i]!
      const isNewer = offset >= 0 && offset < one.end
      // Behind a record from the future the brokers find no other one.
      if (isNewer && timestampMs > nowMs) bounds.set(one.partition, { ...one, highMs: one.lowMs })
      else if (isNewer) bounds.set(one.partition, { ...one, lowMs: Math.max(timestampMs, asked[i]!.at.timestampMs) })
      else bounds.set(one.partition, { ...one, highMs: step === 0 ? one.lowMs : asked[i]!.at.timestampMs })
    }
  }
  return new Map([...bounds].map(([partition, { lowMs, highMs }]) => [partition, Math.min(lowMs, highMs)]))
}
