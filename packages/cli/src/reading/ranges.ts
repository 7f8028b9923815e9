/**
 * Turns the positions that a user gives for `consume` into offsets: where to begin and where to stop in each partition.
 */

import type { Client } from '@ottla/client'
import { type Isolation, listOffsets } from '@ottla/client/admin'
import { type ReadBatches, startsOfLast } from '@ottla/insight/offsets'
import { type Position, UsageError } from '../arguments/arguments.ts'
import { resolvePartitions, type TopicPartitions } from '../arguments/topic-partitions.ts'
import { CommandError } from '../exit-codes.ts'

export interface Selection {
  readonly selected: readonly TopicPartitions[]
  readonly from: Position
  /** The position at which to stop, or null to read indefinitely. */
  readonly until: Position | null
}

export interface ReadRange {
  readonly topic: string
  readonly partition: number
  readonly from: number
  /** The offset at which to stop, or Infinity to read indefinitely. */
  readonly until: number
}

export interface LookUpOptions {
  /** The isolation level. With read_committed, the position `end` means the last stable offset. */
  readonly isolation: Isolation
  /** Reads batches in order to count records, for positions such as -10. */
  readonly read: ReadBatches
  readonly signal: AbortSignal
}

/** Rejects with ProtocolError or NotFoundError if a topic or a partition does not exist. */
export async function rangesOf(
  client: Client,
  { selected, from, until }: Selection,
  options: LookUpOptions,
): Promise<ReadRange[]> {
  if (until?.kind === 'beginning')
    throw new UsageError('There are no records before the beginning: --until must be end, an offset or a time')
  if (from.kind === 'offset' && until?.kind === 'offset' && from.offset > until.offset)
    throw new UsageError(
      `Offset ${from.offset} comes after offset ${until.offset}: --from must not be greater than --until`,
    )
  if (from.kind === 'time' && until?.kind === 'time' && from.timeMs > until.timeMs)
    throw new UsageError('The --from time must not be later than the --until time')
  const topicPartitions = await resolvePartitions(client, selected, options.signal)
  const resolveOffsets = async (position: Position): Promise<number[]> =>
    await offsetsAt(client, { topicPartitions, position }, options)
  const starts = await resolveOffsets(from)
  if (until === null)
    return topicPartitions.map((topicPartition, index) => ({
      ...topicPartition,
      from: starts[index]!,
      until: Number.POSITIVE_INFINITY,
    }))
  const stops = await resolveOffsets(until)
  if (from.kind === 'offset' && until.kind === 'end') rejectBeyondEnd(from.offset, stops)
  return topicPartitions.map((topicPartition, index) => ({
    ...topicPartition,
    from: starts[index]!,
    until: stops[index]!,
  }))
}

async function offsetsAt(
  client: Client,
  {
    topicPartitions,
    position,
  }: { topicPartitions: readonly { topic: string; partition: number }[]; position: Position },
  { isolation, read, signal }: LookUpOptions,
): Promise<number[]> {
  if (position.kind === 'offset') return topicPartitions.map(() => position.offset)
  const queryOffsets = async (at: 'beginning' | 'end' | { timestampMs: number }): Promise<number[]> => {
    const queries = topicPartitions.map((topicPartition) => ({ ...topicPartition, at }))
    return (await listOffsets(client, queries, { isolation, signal })).map(({ offset }) => offset)
  }
  if (position.kind === 'beginning' || position.kind === 'end') return await queryOffsets(position.kind)
  const ends = await queryOffsets('end')
  if (position.kind === 'before-end') {
    const wanted = topicPartitions.map((topicPartition, index) => ({
      ...topicPartition,
      count: position.count,
      end: ends[index]!,
    }))
    return await startsOfLast(client, wanted, { read, signal })
  }
  // If all records are older than the timestamp, the position is the end offset.
  return (await queryOffsets({ timestampMs: position.timeMs })).map((offset, index) =>
    offset < 0 ? ends[index]! : offset,
  )
}

/**
 * Throws if the offset is beyond the end of every partition, because it was probably meant as a timestamp, or belongs
 * to another topic.
 */
function rejectBeyondEnd(offset: number, ends: readonly number[]): void {
  const last = Math.max(...ends)
  if (ends.length === 0 || offset <= last) return
  throw new CommandError(
    `Offset ${offset} is out of range: the last partition ends at ${last}. For a timestamp, use an ISO time or @milliseconds`,
  )
}
