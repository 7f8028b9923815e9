/** Sets of input lines, as `--ignore-lines` takes them: `1-2,57`. */
import { UsageError } from '../arguments/arguments.ts'

export type LineRange = readonly [first: number, last: number]

/** A longer list would hide the message that it is in. */
const RANGES_IN_REMEDY_MAX = 20

export class LineRanges {
  /** In ascending order, with a gap between each two. */
  readonly ranges: readonly LineRange[]

  /** Throws UsageError. */
  static parse(list: string | undefined): LineRanges {
    const ranges = (list?.split(',') ?? []).map((text): LineRange => {
      const [, first, last = first] = /^\s*([1-9]\d*)(?:-(\d+))?\s*$/.exec(text) ?? []
      if (first === undefined || Number(last) < Number(first))
        throw new UsageError(`--ignore-lines takes line numbers such as 1-2,57, not "${text}"`)
      return [Number(first), Number(last)]
    })
    return new LineRanges(ranges)
  }

  /** The ranges may overlap, and be in any order. */
  constructor(ranges: readonly LineRange[]) {
    const merged: [number, number][] = []
    for (const [first, last] of ranges.toSorted((a, b) => a[0] - b[0])) {
      const before = merged.at(-1)
      if (before !== undefined && first <= before[1] + 1) before[1] = Math.max(before[1], last)
      else if (first <= last) merged.push([first, last])
    }
    this.ranges = merged
  }

  /** Whether the set has any line from `first` to `last`. */
  has(first: number, last = first): boolean {
    let [low, high] = [0, this.ranges.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.ranges[middle]![1] < first) low = middle + 1
      else high = middle
    }
    return low < this.ranges.length && this.ranges[low]![0] <= last
  }

  /** Returns the parts of a range that are not in the set. The set must lie within that range. */
  gapsIn([first, last]: LineRange): LineRange[] {
    const starts = [first, ...this.ranges.map((range) => range[1] + 1)]
    const gaps = starts.map((start, i): LineRange => [start, (this.ranges[i]?.[0] ?? last + 1) - 1])
    return gaps.filter((gap) => gap[0] <= gap[1])
  }

  toString(): string {
    return this.ranges.map(rangeText).join(',')
  }
}

export function rangeText([first, last]: LineRange): string {
  return first === last ? String(first) : `${first}-${last}`
}

/**
 * Adds the lines that the next run must skip anyway to a remedy such as `--ignore-lines 57`. Alone, that option would
 * store them again.
 */
export function withSkippedLines(message: string, skipped: LineRanges | undefined): string {
  if (skipped === undefined || skipped.ranges.length === 0) return message
  const isLong = skipped.ranges.length > RANGES_IN_REMEDY_MAX
  const start = isLong ? 'a second option, --ignore-lines ' : `--ignore-lines ${skipped},`
  return message.replaceAll(/--ignore-lines (?=\d)/g, start)
}
