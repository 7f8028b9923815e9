/**
 * Reads every match of a search, for an action on all of them. Unlike a search for a list, it reads one partition after
 * the other, oldest first, and so buffers nothing but a fetch.
 */
import type { Client } from '@ottla/client'
import { AssignedConsumer, EventLoopShare, type FetchedBatch } from '@ottla/client/consumer'
import { withReadTimeout } from './read-timeout.ts'
import { filtered, type RecordFilter } from './record-filter.ts'
import type { RecordReader } from './record-reader.ts'
import { sectionOf } from './search.ts'
import type { Range } from './search-ranges.ts'
import { AFTER_STABLE, BEFORE_STABLE, type ReadRecord, stableOffsets, transactionOf } from './transactions.ts'

export interface MatchOptions {
  readonly topic: string
  readonly ranges: readonly Range[]
  readonly filter: RecordFilter
  readonly reader: RecordReader
  readonly signal: AbortSignal
}

/** The offsets from `start` to `end` have been read, and contain no other record than this one. */
export interface Match extends Range {
  /** Null for the report that follows each batch, even one without matches. Only its `end` counts. */
  readonly record: ReadRecord | null
}

const FETCH_BYTES_MAX = 1024 * 1024

/**
 * Also yields the matches of aborted and open transactions, which are marked. Rejects if a record cannot be compared
 * because the schema registry is failing.
 */
export async function* matchesOf(client: Client, options: MatchOptions): AsyncGenerator<Match, void, void> {
  const { topic, ranges, signal } = options
  const partitions = ranges.map(({ partition }) => partition)
  const stables = await stableOffsets(client, topic, partitions)
  const share = new EventLoopShare(client.ports)
  for (const { partition, start, end } of ranges) {
    const stable = stables.get(partition)!
    const sides = [
      { isolation: BEFORE_STABLE, from: start, until: Math.min(stable, end) },
      { isolation: AFTER_STABLE, from: Math.max(stable, start), until: end },
    ]
    for (const { isolation, from, until } of sides.filter((side) => side.from < side.until)) {
      // Records may be deleted meanwhile, which is not an error.
      const reading = { ...isolation, onOutOfRange: 'beginning', fetchBytesMax: FETCH_BYTES_MAX } as const
      const assignments = [{ topic, partition, from, until }]
      await using consumer = await AssignedConsumer.open(client, { ...reading, assignments }, { signal })
      let position = from
      for await (const batch of withReadTimeout(consumer, { signal })) {
        yield* matchesIn(batch, { ...options, stable, share, position })
        position = Math.min(batch.nextOffset, until)
        yield { partition, start: position, end: position, record: null }
      }
    }
  }
}

async function* matchesIn(
  batch: FetchedBatch,
  options: MatchOptions & { readonly stable: number; readonly share: EventLoopShare; readonly position: number },
): AsyncGenerator<Match, void, void> {
  const { topic, filter, reader, share } = options
  if (!filter.isEmpty) {
    const section = sectionOf(batch)
    if (!filter.admits(section) && reader.isPlain(section)) return
  }
  const transaction = transactionOf(batch, options.stable)
  const records = batch.singly()
  let end = options.position
  for (let record = records.next(); record !== null; record = records.next()) {
    const turn = share.next()
    if (turn !== null) await turn
    const start = end
    end = record.offset + 1
    if (!filter.matchesTime(record.timestampMs)) continue
    if (!filter.isEmpty) {
      const whole = filtered(record)
      const loading = reader.loading(whole, topic)
      if (loading !== null) await loading
      if (!filter.matches(reader.searched(whole, topic))) continue
    }
    yield { partition: record.partition, start, end, record: { ...record, ...transaction } }
  }
}
