/**
 * Streams records as they arrive, indefinitely. If records arrive faster than a user can read them, some are skipped
 * and counted.
 */

import { systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { AssignedConsumer, EventLoopShare } from '@ottla/client/consumer'
import { DisposedError } from '@ottla/client/errors'
import type { RecordLine } from '../views.ts'
import { filtered, type RecordFilter } from './record-filter.ts'
import type { RecordReader } from './record-reader.ts'
import { AFTER_STABLE, transactionOf } from './transactions.ts'

const SHOWN_PER_SECOND_MAX = 200
/** How long a broker waits before it returns an empty fetch response. */
const FETCH_WAIT_MS = 5_000

interface Counts {
  read: number
  found: number
  bytes: number
  /** The number of matching records that were skipped because there were too many. */
  skipped: number
}

export interface LiveOptions {
  readonly topic: string
  readonly partitions: readonly number[]
  readonly filter: RecordFilter
  readonly reader: RecordReader
  readonly columns: readonly string[]
  readonly signal: AbortSignal
}

/** Yields the lines of a live view. An error that occurs after the first line is reported in the last line. */
export async function* liveLines(client: Client, options: LiveOptions): AsyncGenerator<RecordLine, void, void> {
  const { topic, partitions, signal } = options
  const assignments = partitions.map((partition) => ({ topic, partition, from: 'end' as const }))
  const settings = { ...AFTER_STABLE, assignments, onOutOfRange: 'end', fetchWaitMs: FETCH_WAIT_MS } as const
  await using consumer = await AssignedConsumer.open(client, settings, { signal })
  const counts = { read: 0, found: 0, bytes: 0, skipped: 0 }
  // An initial progress line lets the page show immediately that the view is running.
  yield { type: 'progress', share: 0, ...counts }
  try {
    yield* arriving(consumer, { ...options, counts, share: new EventLoopShare(client.ports) })
    // The read has no end offset, so the loop exits only if the client was closed.
    throw new DisposedError('client')
  } catch (error) {
    if (signal.aborted) throw error
    const { read, found } = counts
    yield { type: 'end', reason: 'error', message: (error as Error).message, read, found, cursor: null }
  }
}

async function* arriving(
  consumer: AssignedConsumer,
  { filter, reader, columns, signal, counts, share }: LiveOptions & { counts: Counts; share: EventLoopShare },
): AsyncGenerator<RecordLine, void, void> {
  let second = { atMs: 0, shown: 0 }
  for await (const batch of consumer.batches({ signal })) {
    const nowMs = systemClock.monotonicMs()
    if (nowMs - second.atMs >= 1_000) second = { atMs: nowMs, shown: 0 }
    counts.bytes += batch.bytes.length
    const transaction = transactionOf(batch, 0)
    const records = batch.singly()
    for (let record = records.next(); record !== null; record = records.next()) {
      counts.read++
      const turn = share.next()
      if (turn !== null) await turn
      const whole = filtered(record)
      await reader.loading(whole, record.topic)
      if (!filter.matchesTime(record.timestampMs) || !filter.matches(reader.searched(whole, record.topic))) continue
      counts.found++
      if (second.shown >= SHOWN_PER_SECOND_MAX) counts.skipped++
      else {
        second.shown++
        yield await reader.rowOf({ ...record, ...transaction }, { columns })
      }
    }
    yield { type: 'progress', share: 0, ...counts }
  }
}
