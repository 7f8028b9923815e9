/**
 * Tallies one client's records: compares the acknowledged and delivered records with the final log, as read by two
 * consumers. Pure.
 *
 * A producer numbers the records of a partition from 0, and each record is either acknowledged or rejected. So each
 * acknowledged number must occur exactly once, at the acknowledged offset, after all smaller numbers.
 */
export interface Placed {
  readonly offset: number
  readonly number: number
}

export interface PartitionTally {
  readonly lost: number
  readonly twice: number
  readonly reordered: number
  /** Records that were acknowledged or delivered at an offset where the log contains a different record. */
  readonly misplaced: number
}

export interface PartitionEvidence {
  readonly acked: readonly Placed[]
  /** The final contents of the partition, in offset order. */
  readonly stored: readonly Placed[]
  /** The records delivered during the run, including duplicates. */
  readonly delivered: readonly Placed[]
}

export function tallyOf({ acked, stored, delivered }: PartitionEvidence): PartitionTally {
  const byNumber = new Set(stored.map(({ number }) => number))
  const byOffset = new Map(stored.map(({ offset, number }) => [offset, number]))
  let reordered = 0
  let highest = -1
  for (const { number } of stored) {
    if (number < highest) reordered++
    highest = Math.max(highest, number)
  }
  return {
    lost: acked.filter(({ number }) => !byNumber.has(number)).length,
    twice: stored.length - byNumber.size,
    // A duplicate is also out of order, but is counted only once.
    reordered: reordered - echoes(stored),
    misplaced: [...acked, ...delivered].filter(({ offset, number }) => byOffset.get(offset) !== number).length,
  }
}

/** Counts the duplicates that appear after a record with a higher number. */
function echoes(stored: readonly Placed[]): number {
  const known = new Set<number>()
  let highest = -1
  let count = 0
  for (const { number } of stored) {
    if (known.has(number) && number < highest) count++
    known.add(number)
    highest = Math.max(highest, number)
  }
  return count
}

/** Counts the record numbers that are in the log but were never delivered. */
export function undelivered(stored: readonly Placed[], delivered: readonly Placed[]): number {
  const seen = new Set(delivered.map(({ number }) => number))
  return stored.filter(({ number }) => !seen.has(number)).length
}

/** Counts the out-of-sequence deliveries to a reader that should receive each record once, in order. */
export function skips(delivered: readonly Placed[]): number {
  return delivered.filter(({ offset }, i) => offset !== i).length
}

/** The longest interval between `fromMs` and `untilMs` that contains none of the given times. */
export function longestGapMs(
  times: readonly number[],
  { fromMs, untilMs }: { fromMs: number; untilMs: number },
): number {
  let last = fromMs
  let longest = 0
  for (const time of [...times.filter((at) => at > fromMs && at < untilMs), untilMs]) {
    longest = Math.max(longest, time - last)
    last = Math.max(last, time)
  }
  return Math.round(longest)
}
