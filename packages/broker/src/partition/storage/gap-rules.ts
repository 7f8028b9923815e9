/** Compares the offsets that are missing from a log with the log of another replica. Pure. */
import { type OffsetRange, rangesFrom } from '@ottla/storage'

export interface PeerLog {
  readonly startOffset: number
  readonly endOffset: number
  readonly missing: readonly OffsetRange[]
}

export function countOf(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { from, to }) => sum + to - from, 0)
}

export function describeRanges(ranges: readonly OffsetRange[]): string {
  return ranges.map(({ from, to }) => (to === Infinity ? `from ${from} on` : `${from} to ${to - 1}`)).join(', ')
}

/** Whether the other replica has any offset of the gap. */
export function hasSomeOf(peer: PeerLog, gap: OffsetRange): boolean {
  const within = { from: Math.max(gap.from, peer.startOffset), to: Math.min(gap.to, peer.endOffset) }
  return within.from < within.to && !covers(peer.missing, within)
}

/**
 * Returns the offset from which a log gains by fetching the other replica's records again, or null. It discards its
 * later segments for that, so the other replica must lack none of them. Of two logs with different gaps, the one with
 * the last difference qualifies, and the other one does afterwards.
 */
export function refetchOffsetOf(missing: readonly OffsetRange[], peer: PeerLog): number | null {
  const lacked = [{ from: 0, to: peer.startOffset }, ...peer.missing]
  const isSafe = ({ from }: OffsetRange): boolean => rangesFrom(lacked, from).every((range) => covers(missing, range))
  return missing.find((gap) => hasSomeOf(peer, gap) && isSafe(gap))?.from ?? null
}

function covers(ranges: readonly OffsetRange[], range: OffsetRange): boolean {
  return ranges.some(({ from, to }) => from <= range.from && range.to <= to)
}
