/**
 * The offsets that a search has not read yet, and the cursor that encodes them in a URL so that another request can
 * resume there: `n` (newest first) or `o` (oldest first), then `_PARTITION.START.END` for each partition, in base 36.
 */
import { type Client, listOffsets, type OffsetSpec } from '@ottla/client'

/** From `start` (inclusive) to `end` (exclusive). */
export interface Range {
  readonly partition: number
  readonly start: number
  readonly end: number
}

export interface SearchPlan {
  readonly newestFirst: boolean
  readonly ranges: readonly Range[]
}

export function cursorOf({ newestFirst, ranges }: SearchPlan): string | null {
  const left = ranges.filter(({ start, end }) => start < end)
  if (left.length === 0) return null
  return [
    newestFirst ? 'n' : 'o',
    ...left.map(({ partition, start, end }) => [partition, start, end].map(base36).join('.')),
  ].join('_')
}

/** Returns the maximum cursor length for a topic with this many partitions. Longer input need not be parsed. */
export function cursorLengthMax(partitions: number): number {
  return 1 + partitions * '_PARTIT.STARTOFFSET.ENDOFOFFSET'.length
}

/** Throws RangeError if the text is not a cursor. */
export function planOfCursor(text: string): SearchPlan {
  if (!/^[no](_[0-9a-z]{1,6}(\.[0-9a-z]{1,11}){2})+$/.test(text))
    throw new RangeError(`"${text}" is not a valid search cursor`)
  const [order, ...rangeTexts] = text.split('_')
  const ranges = rangeTexts.map((rangeText) => {
    const [partition, start, end] = rangeText.split('.').map((part) => Number.parseInt(part, 36))
    return { partition: partition!, start: start!, end: end! }
  })
  if (new Set(ranges.map(({ partition }) => partition)).size < ranges.length)
    throw new RangeError(`The cursor "${text}" contains a partition twice`)
  return { newestFirst: order === 'n', ranges }
}

/**
 * Clamps the ranges of a cursor to the offsets that exist. The cursor may be stale: records may have been deleted since
 * it was issued, or the topic may have been recreated with fewer records. A search that waited for offsets beyond the
 * end would never finish.
 */
export async function planFrom(
  client: Client,
  topic: string,
  { newestFirst, ranges, signal }: SearchPlan & { readonly signal?: AbortSignal },
): Promise<SearchPlan> {
  const partitions = ranges.map(({ partition }) => partition)
  const now = await planOf(client, topic, { partitions, from: 'oldest', ...(signal && { signal }) })
  const left = now.ranges.map(({ partition, start, end }, i) => {
    return { partition, start: Math.max(start, ranges[i]!.start), end: Math.min(end, ranges[i]!.end) }
  })
  return { newestFirst, ranges: left }
}

function base36(value: number): string {
  return value.toString(36)
}

export type Bound = { readonly timeMs: number } | { readonly offset: number }
export type From = 'newest' | 'oldest' | Bound

/** Parses a start position: `newest`, `oldest`, `time:MS` or `offset:N`. Throws RangeError. */
export function fromOf(text: string): From {
  const from = text === 'newest' || text === 'oldest' ? text : boundOf(text)
  if (from !== null) return from
  throw new RangeError(`Invalid start position "${text}": expected newest, oldest, time:MS or offset:N`)
}

/** Parses an exclusive end position: `time:MS` or `offset:N`. Throws RangeError. */
export function untilOf(text: string): Bound {
  const until = boundOf(text)
  if (until !== null) return until
  throw new RangeError(`Invalid end position "${text}": expected time:MS or offset:N`)
}

function boundOf(text: string): Bound | null {
  const [, kind, number] = /^(time|offset):(\d{1,16})$/.exec(text) ?? []
  if (number === undefined) return null
  return kind === 'time' ? { timeMs: Number(number) } : { offset: Number(number) }
}

interface PlanRequest {
  readonly partitions: readonly number[]
  readonly from: From
  /** An end time does not shorten the ranges, because a later record may have an earlier timestamp. */
  readonly until?: Bound | undefined
  readonly signal?: AbortSignal
}

/** Computes the offset ranges to search. Records that arrive after the end offsets are looked up are not included. */
export async function planOf(client: Client, topic: string, request: PlanRequest): Promise<SearchPlan> {
  const { partitions, from, until, signal } = request
  const endMax = until !== undefined && 'offset' in until ? until.offset : Number.POSITIVE_INFINITY
  if (typeof from === 'object' && 'offset' in from && from.offset > endMax)
    throw new RangeError('The start offset must not be greater than the end offset')
  const offsetsAt = async (at: OffsetSpec) =>
    await listOffsets(
      client,
      partitions.map((partition) => ({ topic, partition, at })),
      signal && { signal },
    )
  const [starts, ends, found] = await Promise.all([
    offsetsAt('beginning'),
    offsetsAt('end'),
    typeof from === 'object' && 'timeMs' in from ? offsetsAt({ timestampMs: from.timeMs }) : null,
  ])
  const ranges = partitions.map((partition, i) => {
    const [first, end] = [starts[i]!.offset, Math.min(ends[i]!.offset, endMax)]
    // If there is no record at or after the timestamp, start at the end offset.
    const byTime = found === null ? first : found[i]!.offset < 0 ? end : found[i]!.offset
    const wanted = typeof from === 'object' && 'offset' in from ? from.offset : byTime
    return { partition, start: Math.min(Math.max(first, wanted), end), end }
  })
  return { newestFirst: from === 'newest', ranges }
}
