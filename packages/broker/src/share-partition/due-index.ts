/**
 * The index of delayed records: offset ranges, each with the earliest time at which one of its delayed records can be
 * due. At that time the range is read from the log again, to find the due records and the next due time. Memory does
 * not grow with the number of records: if there are too many ranges, adjacent ranges are merged, at the cost of longer
 * reads. This module performs no I/O.
 *
 * The index is stored periodically. Acknowledged and archived are terminal states, so a stale copy is still correct and
 * only causes more reads. It is encoded as packed numbers (packed-numbers.ts):
 *
 *   version 0 | leader epoch | `share.delivery.delay.ms` | end offset | range size | for each range: distance from the end of the
 *   previous one, last − first, due time
 */
import { firstIndex, NumberReader, type OffsetRange, packNumbers, type SharedLimit } from '@ottla/base'

export interface DelayedRange extends OffsetRange {
  /** The earliest time at which a record of the range can be due, in wall-clock ms. */
  readonly dueMs: number
}

/** The due time of records that have not been read yet. */
export const UNREAD_MS = 0
/** The initial maximum size of a merged range, in offsets. The size grows if there are too many ranges. */
export const RANGE_OFFSETS_MIN = 64
/**
 * The maximum number of ranges. That many ranges take about 160 KB in the stored state. At this limit, ten million
 * consecutive records are indexed in ranges of 1,024 offsets.
 */
const RANGES_MAX = 16_384
/**
 * The maximum for all share partitions of a broker, about 64 MB. Beyond it, an index that changes shrinks to
 * `OWN_RANGES_MIN`.
 */
export const ALL_RANGES_MAX = 1_000_000
const OWN_RANGES_MIN = 1024
const VERSION = 0

/**
 * A snapshot of the index. Every record below `endOffset` that is not in one of the ranges is acknowledged or archived.
 */
export interface DueSnapshot {
  readonly endOffset: number
  readonly rangeSize: number
  readonly ranges: readonly DelayedRange[]
}

/**
 * A stored snapshot of the index. It is valid only for the log of the leader that wrote the snapshot, and for the same
 * delivery delay.
 */
export interface StoredDueIndex extends DueSnapshot {
  readonly leaderEpoch: number
  readonly delayMs: number
}

export class DueIndex {
  /** Incremented on each change. */
  version = 0
  /** The number of times that the range size was doubled because there were too many ranges. */
  coarsenings = 0
  /** The ranges, in ascending order and without overlaps. */
  #ranges: DelayedRange[] = []
  #rangeSize = RANGE_OFFSETS_MIN
  #earliest: { readonly version: number; readonly index: number } = { version: -1, index: -1 }
  readonly #allRanges: SharedLimit | undefined

  constructor(allRanges?: SharedLimit) {
    this.#allRanges = allRanges
  }

  get ranges(): readonly DelayedRange[] {
    return this.#ranges
  }

  /** The current maximum size of a merged range, in offsets. */
  get rangeSize(): number {
    return this.#rangeSize
  }

  /** The range that is due first. Ties are broken by the lowest offset. */
  get earliest(): DelayedRange | undefined {
    if (this.#earliest.version !== this.version) {
      const ranges = this.#ranges
      let index = 0
      for (let i = 1; i < ranges.length; i++) if (ranges[i]!.dueMs < ranges[index]!.dueMs) index = i
      this.#earliest = { version: this.version, index }
    }
    return this.#ranges[this.#earliest.index]
  }

  /**
   * Returns the last offset of the contiguous due ranges that start at `offset`. If `offset` is not in a due range, the
   * result is less than `offset`.
   */
  dueUntil(offset: number, nowMs: number): number {
    let last = offset - 1
    for (let i = this.#indexOf(offset); i < this.#ranges.length; i++) {
      const range = this.#ranges[i]!
      if (range.dueMs > nowMs || range.first > Math.max(offset, last + this.#rangeSize)) break
      last = range.last
    }
    return last
  }

  /**
   * Replaces the entries for the given offsets with `found`, which must be ascending and lie within those offsets. A
   * range that is due at `nowMs` is not merged, because the next read would then start at records that were just read,
   * and might make no progress.
   */
  replace({ first, last }: OffsetRange, { found, nowMs }: { found: readonly DelayedRange[]; nowMs: number }): void {
    const ranges = this.#ranges
    const from = this.#indexOf(first)
    const to = firstIndex((i) => ranges[i]!.first > last, { to: ranges.length })
    if (from >= to && found.length === 0) return
    const [head, tail] = [ranges[from], ranges[to - 1]]
    const changed = [
      ...ranges.slice(Math.max(0, from - 1), from),
      ...(head !== undefined && head.first < first ? [{ ...head, last: first - 1 }] : []),
      ...found,
      ...(tail !== undefined && tail.last > last ? [{ ...tail, first: last + 1 }] : []),
      ...ranges.slice(to, to + 1),
    ]
    this.#ranges = ranges.slice(0, Math.max(0, from - 1)).concat(this.#merged(changed, nowMs), ranges.slice(to + 1))
    const rangesMax = this.#allRanges?.isReached === true ? OWN_RANGES_MIN : RANGES_MAX
    while (this.#ranges.length > rangesMax) {
      this.#rangeSize *= 2
      this.coarsenings++
      this.#ranges = this.#merged(this.#ranges, -Infinity)
    }
    if (this.#ranges.length === 0) this.#rangeSize = RANGE_OFFSETS_MIN
    this.version++
  }

  remove(range: OffsetRange): void {
    this.replace(range, { found: [], nowMs: Infinity })
  }

  /** Marks records whose due times are unknown until they are read. */
  markUnread({ first, last }: OffsetRange): void {
    if (first > last) return
    this.replace({ first, last }, { found: [{ first, last, dueMs: UNREAD_MS }], nowMs: Infinity })
  }

  /**
   * Returns a snapshot to store. `inFlight` must be ascending. The next leader has to re-read the in-flight records, so
   * every range that overlaps them is marked as due.
   */
  snapshot(endOffset: number, inFlight: readonly OffsetRange[]): DueSnapshot {
    const all = [...this.#ranges, ...inFlight.map(({ first, last }) => ({ first, last, dueMs: UNREAD_MS }))]
    const ranges: DelayedRange[] = []
    for (const range of all.sort((a, b) => a.first - b.first)) {
      const before = ranges.at(-1)
      const isNear = before?.dueMs === UNREAD_MS && range.dueMs === UNREAD_MS && this.#isSmall(before, range)
      if (before !== undefined && (range.first <= before.last || isNear))
        ranges[ranges.length - 1] = union(before, range)
      else ranges.push(range)
    }
    return { endOffset, rangeSize: this.#rangeSize, ranges }
  }

  restore({ ranges, rangeSize }: DueSnapshot): void {
    this.#ranges = [...ranges]
    this.#rangeSize = Math.max(RANGE_OFFSETS_MIN, rangeSize)
    this.version++
  }

  #merged(ranges: readonly DelayedRange[], nowMs: number): DelayedRange[] {
    const merged: DelayedRange[] = []
    for (const range of ranges) {
      const before = merged.at(-1)
      const fits = before !== undefined && Math.min(before.dueMs, range.dueMs) > nowMs && this.#isSmall(before, range)
      if (fits) merged[merged.length - 1] = union(before, range)
      else merged.push(range)
    }
    return merged
  }

  #isSmall(before: OffsetRange, after: OffsetRange): boolean {
    return after.last - before.first < this.#rangeSize
  }

  /** Returns the index of the first range that ends at or after the offset. */
  #indexOf(offset: number): number {
    return firstIndex((i) => this.#ranges[i]!.last >= offset, { to: this.#ranges.length })
  }
}

function union(before: DelayedRange, after: DelayedRange): DelayedRange {
  return { first: before.first, last: Math.max(before.last, after.last), dueMs: Math.min(before.dueMs, after.dueMs) }
}

export function encodeDueIndex({ leaderEpoch, delayMs, endOffset, rangeSize, ranges }: StoredDueIndex): Buffer {
  const numbers = [VERSION, leaderEpoch, delayMs, endOffset, rangeSize]
  let end = 0
  for (const { first, last, dueMs } of ranges) {
    numbers.push(first - end, last - first, dueMs)
    end = last + 1
  }
  return Buffer.from(packNumbers(numbers))
}

/**
 * Decodes a stored index. Returns null for an unknown version or malformed bytes, in which case the caller reads the
 * log instead.
 */
export function decodeDueIndex(bytes: Buffer): StoredDueIndex | null {
  const reader = new NumberReader(bytes)
  if (reader.isAtEnd || reader.next() !== VERSION) return null
  const leaderEpoch = reader.next()
  const delayMs = reader.next()
  const endOffset = reader.next()
  const rangeSize = reader.next()
  const ranges: DelayedRange[] = []
  let end = 0
  while (!reader.isAtEnd) {
    const first = end + reader.next()
    end = first + reader.next() + 1
    ranges.push({ first, last: end - 1, dueMs: reader.next() })
  }
  return end <= endOffset ? { leaderEpoch, delayMs, endOffset, rangeSize, ranges } : null
}
