/**
 * Determines the start offsets of a read from the query or the cursor, and detects gaps where the cursor's records no
 * longer exist.
 */
import { parseIsoTime } from '@ottla/base/time'
import {
  type Client,
  type Isolation,
  isRetriable,
  listOffsets,
  type OffsetSpec,
  type TopicMetadata,
} from '@ottla/client'
import { HttpError } from '@ottla/service'
import { invalid } from '../route.ts'
import type { Cursor } from './cursor.ts'
import { REQUEST_TIMEOUT_MS } from './fetches.ts'

/**
 * A stale leader may report an old end offset, so a cursor is rewound only if it is still beyond the end offset after
 * this delay.
 */
const TRUNCATION_CHECK_MS = 3_000

/**
 * Records that no longer exist. They were `deleted` by retention or on request, or `truncated` after an unclean leader
 * election.
 */
export type Gap =
  | { readonly reason: 'deleted' | 'truncated'; readonly partition: number; readonly from: number; readonly to: number }
  | { readonly reason: 'recreated' }

export interface Start extends Cursor {
  readonly gaps: readonly Gap[]
}

export interface Selection {
  readonly client: Client
  readonly topic: TopicMetadata
  /** The partition to read, or null to read all partitions. */
  readonly partition: number | null
}

type Offsets = Cursor['offsets']

/** Returns an offset for each selected partition, and null for the others. */
export async function offsetsAt(
  { client, topic, partition }: Selection,
  at: OffsetSpec,
  isolation: Isolation = 'read_committed',
): Promise<Offsets> {
  const selected = partition === null ? topic.partitions.map((one) => one.partition) : [partition]
  const queries = selected.map((one) => ({ topic: topic.name, partition: one, at }))
  const found = await listOffsets(client, queries, { isolation, timeoutMs: REQUEST_TIMEOUT_MS })
  return partition === null ? found.map(({ offset }) => offset) : only(partition, found[0]!.offset)
}

/** Resolves the `from` parameter to start offsets. Rejects with HttpError if it is invalid. */
export async function startFrom(selection: Selection, from: string): Promise<Start> {
  const { topicId, partitions } = selection.topic
  if (from === 'beginning' || from === 'end') return { topicId, offsets: await offsetsAt(selection, from), gaps: [] }
  if (/^\d{1,15}$/.test(from)) {
    if (selection.partition === null && partitions.length > 1)
      throw invalid(
        `A start offset requires a single partition, but the topic has ${partitions.length} partitions: add partition=N`,
      )
    const [partition, offset] = [selection.partition ?? 0, Number(from)]
    const end = (await offsetsAt(selection, 'end', 'read_uncommitted'))[partition]!
    if (offset > end) throw invalid(`Invalid from=${from}: partition ${partition} ends at offset ${end}`)
    return await startAfter(selection, { topicId, offsets: only(partition, offset) })
  }
  // URL decoding turns the plus sign of a time zone into a space, so the sign is restored here.
  const timestampMs = parseIsoTime(from.replace(/(:[\d.]+) (?=\d\d:?\d\d$)/, '$1+'))
  if (timestampMs === null)
    throw invalid(`Invalid from=${from}: expected beginning, end, an offset, or a time such as 2026-01-31T12:00:00Z`)
  // The end offsets are requested first, so that records that arrive between the two requests are not skipped.
  const ends = await offsetsAt(selection, 'end')
  const found = await offsetsAt(selection, { timestampMs })
  return { topicId, offsets: found.map((offset, i) => (offset === -1 ? ends[i]! : offset)), gaps: [] }
}

/**
 * Returns the start position for a cursor. Partitions that were added after the cursor was issued are read from the
 * beginning.
 */
export async function startAfter(selection: Selection, cursor: Cursor): Promise<Start> {
  const { topicId } = selection.topic
  if (cursor.topicId !== topicId)
    return { ...(await startFrom(selection, 'beginning')), gaps: [{ reason: 'recreated' }] }
  const given = offsetsOf(selection, cursor)
  const [beginnings, ends] = await Promise.all([offsetsAt(selection, 'beginning'), confirmedEnds(selection, given)])
  const gaps: Gap[] = []
  const offsets = given.map((from, partition) => {
    if (from === null) return null
    const to = Math.max(beginnings[partition]!, Math.min(from, ends[partition]!))
    if (to !== from) gaps.push({ reason: to > from ? 'deleted' : 'truncated', partition, from, to })
    return to
  })
  return { topicId, offsets, gaps }
}

/**
 * Like `startAfter`, but defers gap detection on a retriable error, so that a leaderless partition does not block an
 * event stream.
 */
export async function resumeAfter(selection: Selection, cursor: Cursor): Promise<Start> {
  try {
    return await startAfter(selection, cursor)
  } catch (error) {
    if (!isRetriable(error) || cursor.topicId !== selection.topic.topicId) throw error
    return { topicId: cursor.topicId, offsets: offsetsOf(selection, cursor), gaps: [] }
  }
}

function offsetsOf({ topic, partition }: Selection, { offsets }: Cursor): Offsets {
  if (offsets.length > topic.partitions.length)
    throw new HttpError(
      503,
      `The cursor covers ${offsets.length} partitions, but this broker's metadata lists only ${topic.partitions.length}`,
    )
  if (partition !== null) return only(partition, offsets[partition] ?? 0)
  if (offsets.includes(null)) throw invalid(`The cursor is for one partition: add partition=${offsets.length - 1}`)
  return topic.partitions.map((_, index) => offsets[index] ?? 0)
}

async function confirmedEnds(selection: Selection, offsets: Offsets): Promise<Offsets> {
  const ends = await offsetsAt(selection, 'end', 'read_uncommitted')
  if (offsets.every((offset, partition) => offset === null || offset <= ends[partition]!)) return ends
  const { client } = selection
  await client.ports.timers.sleep(TRUNCATION_CHECK_MS)
  await client.metadata.refresh()
  return await offsetsAt(selection, 'end', 'read_uncommitted')
}

function only(partition: number, offset: number): Offsets {
  return [...Array<null>(partition).fill(null), offset]
}
