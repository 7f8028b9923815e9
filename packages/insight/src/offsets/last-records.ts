/**
 * Finds the offset at which the last N records of each partition begin. Subtracting N from the end offset is not
 * enough, because compaction removes records and transaction markers occupy offsets. So the records are counted in
 * growing windows, backwards from the end.
 */

import type { Client } from '@ottla/client'
import { type Isolation, listOffsets } from '@ottla/client/admin'
import { AssignedConsumer, type Assignment, type FetchedBatch } from '@ottla/client/consumer'

interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export interface LastRecords extends TopicPartition {
  /** The number of records requested. */
  readonly count: number
  /** The offset after the last requested record. */
  readonly end: number
}

/** Reads the partitions from `from` to `until`. */
export type ReadBatches = (ranges: readonly Assignment[]) => AsyncIterable<FetchedBatch>

interface Window extends LastRecords {
  readonly beginning: number
  /** The current window is [from, to). */
  from: number
  to: number
  /** The number of records found in [from, end). */
  found: number
}

/**
 * Returns, for each partition, the offset of the first of its last `count` records. If a partition has fewer records,
 * all of them are included.
 */
export async function startsOfLast(
  client: Client,
  requests: readonly LastRecords[],
  { read, signal }: { readonly read: ReadBatches; readonly signal: AbortSignal },
): Promise<number[]> {
  const queries = requests.map(({ topic, partition }) => ({ topic, partition, at: 'beginning' as const }))
  const beginnings = await listOffsets(client, queries, { signal })
  const windows = requests.map((request, index): Window => {
    return { ...request, beginning: beginnings[index]!.offset, from: request.end, to: request.end, found: 0 }
  })
  for (;;) {
    const open = windows.filter(({ found, count, from, beginning }) => found < count && from > beginning)
    if (open.length === 0) break
    for (const window of open) {
      window.to = window.from
      // Scan `count` offsets first, and double the scanned range on each further iteration.
      window.from = Math.max(window.beginning, window.to - Math.max(window.count, window.end - window.to))
    }
    const byPartition = new Map(open.map((window) => [keyOf(window), window]))
    for await (const batch of read(open.map(rangeOf))) {
      const window = byPartition.get(keyOf(batch))!
      window.found += countIn(batch, window)
    }
  }
  await skipSurplus(windows, read)
  return windows.map(({ from }) => from)
}

/** Advances the start of each window past the surplus records, which all lie in the most recently read window. */
async function skipSurplus(windows: readonly Window[], read: ReadBatches): Promise<void> {
  const tooLong = new Map(windows.filter(({ found, count }) => found > count).map((window) => [keyOf(window), window]))
  if (tooLong.size === 0) return
  for await (const batch of read(Array.from(tooLong.values(), rangeOf))) {
    const window = tooLong.get(keyOf(batch))
    if (window === undefined) continue
    const records = batch.records()
    const surplus = window.found - window.count
    window.found -= Math.min(surplus, records.length)
    window.from = surplus < records.length ? records[surplus]!.offset : batch.nextOffset
    if (window.found > window.count) continue
    tooLong.delete(keyOf(batch))
    if (tooLong.size === 0) return
  }
}

/**
 * Counts the records of the batch that lie in the window. A batch that lies entirely within the window is counted
 * without decoding it.
 */
function countIn(batch: FetchedBatch, { from, to }: Window): number {
  const { baseOffset, lastOffset, recordCount } = batch.header
  return baseOffset >= from && lastOffset < to ? recordCount : batch.records().length
}

function rangeOf({ topic, partition, from, to: until }: Window): Assignment {
  return { topic, partition, from, until }
}

function keyOf({ topic, partition }: TopicPartition): string {
  return `${topic} ${partition}`
}

export function readerOf(
  client: Client,
  { isolation, signal }: { readonly isolation: Isolation; readonly signal: AbortSignal },
): ReadBatches {
  return async function* (assignments) {
    await using consumer = await AssignedConsumer.open(client, { assignments, isolation }, { signal })
    yield* consumer.batches({ signal })
  }
}
