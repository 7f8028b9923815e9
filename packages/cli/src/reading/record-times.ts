/**
 * Finds timestamps that identify a group's position, so that it can be translated to a copy of the topic with different
 * offsets.
 */

import type { Client } from '@ottla/client'
import { listOffsets } from '@ottla/client/admin'
import type { Assignment } from '@ottla/client/consumer'
import { type ReadBatches, readerOf, startsOfLast } from '@ottla/insight/offsets'

interface CommittedOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/**
 * Timestamps in epoch milliseconds. Both are null if the partition has no records, or was still empty when the group
 * committed.
 */
export interface ReadTimes {
  /** The timestamp of the first record that the group has not consumed; null if it has consumed everything. */
  readonly nextMs: number | null
  /** The timestamp of the last record. It is set only if the group has consumed everything. */
  readonly lastMs: number | null
}

/**
 * Returns the timestamps at the group's offsets. Skips records of aborted and open transactions, which a copy of the
 * topic omits.
 */
export async function readTimesOf(
  client: Client,
  committed: readonly CommittedOffset[],
  signal: AbortSignal,
): Promise<ReadTimes[]> {
  const isolation = 'read_committed'
  const read = readerOf(client, { isolation, signal })
  const boundsOf = async (at: 'beginning' | 'end'): Promise<number[]> => {
    const queries = committed.map(({ topic, partition }) => ({ topic, partition, at }))
    return (await listOffsets(client, queries, { isolation, signal })).map(({ offset }) => offset)
  }
  const [beginnings, ends] = [await boundsOf('beginning'), await boundsOf('end')]
  const next = await firstTimes(
    read,
    committed.map(({ topic, partition, offset }, i) => {
      return { topic, partition, from: Math.max(offset, beginnings[i]!), until: ends[i]! }
    }),
  )
  const isRead = next.map((timeMs) => timeMs === null)
  const readAll = committed.filter((_, i) => isRead[i])
  const requests = readAll.map(({ topic, partition, offset }) => ({ topic, partition, count: 1, end: offset }))
  const starts = await startsOfLast(client, requests, { read, signal })
  const last = await firstTimes(
    read,
    requests.map(({ topic, partition, end }, i) => ({ topic, partition, from: starts[i]!, until: end })),
  )
  return next.map((nextMs) => ({ nextMs, lastMs: nextMs === null ? last.shift()! : null }))
}

interface Range extends Assignment {
  readonly from: number
  readonly until: number
}

/** The timestamp of the first record in each range; null if there is none. */
async function firstTimes(read: ReadBatches, ranges: readonly Range[]): Promise<(number | null)[]> {
  const times = new Map<string, number>()
  const keyOf = ({ topic, partition }: { topic: string; partition: number }): string => `${topic} ${partition}`
  const wanted = ranges.filter(({ from, until }) => from < until)
  if (wanted.length > 0) {
    for await (const batch of read(wanted)) {
      const [first] = times.has(keyOf(batch)) ? [] : batch.records()
      if (first !== undefined) times.set(keyOf(batch), first.timestampMs)
      if (times.size === wanted.length) break
    }
  }
  return ranges.map((range) => times.get(keyOf(range)) ?? null)
}
