/**
 * Which records of a partition a replay has sent, and how that is stored in committed offsets. This module has no side
 * effects.
 *
 * The group's offset is the first record that is not sent. Its metadata is `replayed SINCE-OFFSET`. If later records
 * were sent too, ` PAGES TEXT` follows. The text is the deflated list of their gaps and lengths, in base64. What
 * exceeds one page continues in the metadata of the groups `ID.1`, `ID.2` and so on. One transaction commits all pages.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'

/** From `start` (inclusive) to `end` (exclusive). */
export interface Span {
  readonly start: number
  readonly end: number
}

export interface Progress {
  /** Each record of the replay from here to `offset` has been sent. An earlier one may have been skipped. */
  readonly since: number
  /** Where the next replay continues. */
  readonly offset: number
  /** What has been sent beyond `offset`, in order, with gaps between. */
  readonly later: readonly Span[]
}

/** Fits the default of `offset.metadata.max.bytes`, with the offsets before it. */
const PAGE_LENGTH_MAX = 4_000
/** Holds about 100,000 scattered records. */
const PAGES_MAX = 50
/** Regular gaps deflate to almost nothing, so the pages alone do not bound the memory and the time. */
const LIST_BYTES_MAX = 1024 * 1024
const METADATA = /^replayed (\d+)-(\d+)(?: (\d+) (\S+))?$/

export function isSent({ offset, later }: Progress, wanted: number): boolean {
  let [low, high] = [0, later.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (later[middle]!.end <= wanted) low = middle + 1
    else high = middle
  }
  return wanted < offset || (low < later.length && later[low]!.start <= wanted)
}

export function withSent({ since, offset, later }: Progress, sent: readonly Span[]): Progress {
  const merged = [{ start: since, end: offset }]
  for (const { start, end } of [...later, ...sent].sort((a, b) => a.start - b.start)) {
    const last = merged.at(-1)!
    if (start <= last.end) last.end = Math.max(last.end, end)
    else merged.push({ start, end })
  }
  return { since, offset: merged[0]!.end, later: merged.slice(1) }
}

/** Returns the metadata of each group. Throws RangeError if the progress is too large. */
export function pagesOf({ since, offset, later }: Progress): string[] {
  const head = `replayed ${since}-${offset}`
  if (later.length === 0) return [head]
  const list = later.map(({ start, end }, i) => `${start - (later[i - 1]?.end ?? offset)},${end - start}`).join(' ')
  const text = deflateRawSync(list).toString('base64')
  const [first, ...rest] = text.match(new RegExp(`.{1,${PAGE_LENGTH_MAX}}`, 'g'))!
  if (rest.length >= PAGES_MAX || list.length > LIST_BYTES_MAX)
    throw new RangeError(
      'Cannot remember more scattered records of one partition as sent. Copy so many with ottla consume and ottla produce',
    )
  return [`${head} ${rest.length + 1} ${first}`, ...rest]
}

/** Returns how many groups the progress needs, given the metadata of the first. */
export function pageCountOf(metadata: string | null): number {
  return Math.min(PAGES_MAX, Number(METADATA.exec(metadata ?? '')?.[3] ?? 1))
}

/** An offset that something else has committed, such as a reset, proves no replay. Throws if a page is missing. */
export function progressOf(offset: number, [first, ...rest]: readonly (string | null | undefined)[]): Progress {
  const [, since, until, , text] = METADATA.exec(first ?? '') ?? []
  if (Number(until) !== offset) return { since: offset, offset, later: [] }
  if (text === undefined) return { since: Number(since), offset, later: [] }
  const list = inflateRawSync(Buffer.from(text + rest.join(''), 'base64'), { maxOutputLength: LIST_BYTES_MAX })
  let end = offset
  const later = `${list}`.split(' ').map((pair) => {
    const [gap, length] = pair.split(',').map(Number)
    const start = end + gap!
    end = start + length!
    return { start, end }
  })
  return { since: Number(since), offset, later }
}
