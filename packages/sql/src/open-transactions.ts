/**
 * Finds the records that an open transaction holds back. A `read_committed` consumer stops at the last stable offset
 * (LSO), so it does not see the records that other producers have committed behind the first open transaction of a
 * partition.
 */
import { describeProducers } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { extentOf, type OffsetRange, offsetsOf, type Source } from './scan.ts'

/** How long a statement waits for the transactions that hold back records. */
const WAIT_MS_MAX = 5_000
const POLL_MS = 100

export interface Extent {
  /** The offsets that can be read in each partition. */
  readonly ranges: readonly OffsetRange[]
  /**
   * The offsets from the LSO on, in the partitions in which they have records that were complete when the statement
   * started.
   */
  readonly heldBack: readonly OffsetRange[]
}

/** Pins the end offsets of a topic. If `waits` is set, it first waits for the transactions that hold back records. */
export async function stableExtentOf(
  source: Source,
  { partitions, waits }: { partitions: readonly number[]; waits: boolean },
): Promise<Extent> {
  const { client, signal } = source
  const queries = partitions.map((partition) => ({ partition, at: 'end' as const }))
  const highWatermarks = await offsetsOf(source, queries, 'read_uncommitted')
  const unstableOf = (ranges: readonly OffsetRange[]): OffsetRange[] =>
    ranges
      .map(({ partition, until }, i) => ({ partition, from: until, until: highWatermarks[i]! }))
      .filter(({ from, until }) => from < until)
  let ranges = await extentOf(source, partitions)
  const heldBack = await withCompleteRecords(source, unstableOf(ranges))
  if (heldBack.length === 0 || !waits) return { ranges, heldBack }
  const isAwaited = ({ partition }: OffsetRange): boolean => heldBack.some((range) => range.partition === partition)
  const { clock, timers } = client.ports
  const deadlineMs = clock.monotonicMs() + WAIT_MS_MAX
  while (unstableOf(ranges).some(isAwaited) && clock.monotonicMs() < deadlineMs) {
    await timers.sleep(POLL_MS, { signal })
    ranges = await extentOf(source, partitions)
  }
  return { ranges, heldBack: await withCompleteRecords(source, unstableOf(ranges).filter(isAwaited)) }
}

/**
 * Returns the ranges that have a batch outside any open transaction. It may have been aborted, which cannot be told
 * before the LSO passes it.
 */
async function withCompleteRecords(source: Source, ranges: readonly OffsetRange[]): Promise<OffsetRange[]> {
  if (ranges.length === 0) return []
  const { client, topic, signal } = source
  const assignments = ranges.map((range) => ({ ...range, topic }))
  // If the producers cannot be described, as before Kafka 2.8, every batch counts as complete.
  const described = await describeProducers(client, assignments, { signal }).catch(() => [])
  const found = new Set<number>()
  await using consumer = await AssignedConsumer.open(client, { assignments, isolation: 'read_uncommitted' }, { signal })
  for await (const { partition, header } of consumer.batches({ signal })) {
    const producers = described.find((one) => one.partition === partition)?.producers ?? []
    const start = producers.find(({ producerId }) => producerId === header.producerId)?.transactionStartOffset ?? -1
    if (start < 0 || header.baseOffset < start) found.add(partition)
    if (found.size === ranges.length) break
  }
  return ranges.filter(({ partition }) => found.has(partition))
}
