/**
 * Lends the batches of one log as ranges of its segment files, instead of reading them (segment-reads.ts). Lending is
 * synchronous: it declines unless the segment is loaded and the range is in the page cache, and the read that follows
 * then loads both.
 *
 * Lending reads only headers. The batches are checked when they are sent (segment/range-reader.ts), and a fault then
 * costs the reader its connection. So that segment lends no more, and the next fetch gets an error for its partition.
 */
import type { LeaderEpochs } from './files/leader-epochs.ts'
import type { LogSegments } from './log-segments.ts'
import type { ReadFault } from './log-state.ts'
import { RangeLease, type ReadRequest } from './read-lease.ts'
import type { OpenSegments } from './segment/open-segments.ts'
import { findRange } from './segment/range-search.ts'
import { ReadEnds } from './segment/segment-read.ts'

export interface LendRequest extends ReadRequest {
  /** The monotonic time. */
  readonly nowMs: number
}

export interface LendingLog {
  readonly segments: LogSegments
  readonly leaderEpochs: LeaderEpochs
  readonly openSegments: OpenSegments
  readonly faulted: (fault: ReadFault) => void
}

/** Returns null if the records must be read. A range is within one segment, and has one leader epoch. */
export function lendRange(log: LendingLog, request: LendRequest): RangeLease | null {
  const { offset } = request
  const { ranges } = log.openSegments
  const sender = ranges.sender!
  const segment = log.segments.holding(offset)
  if (!segment.isOpen || !segment.hasIndexes || segment.isClosing || segment.hasFailedRange) return null
  const start = segment.readEnds?.positionOf(offset) ?? segment.offsetIndex.lookup(offset)
  if (Math.min(request.maxBytes, segment.writtenBytes - start) < sender.rangeBytesMin) return null
  const leaderEpoch = log.leaderEpochs.epochAt(offset)
  const epochEndOffset = log.leaderEpochs.endOffsetFor(leaderEpoch, Infinity)?.endOffset ?? Infinity
  const batches = findRange(
    segment,
    { ...request, maxOffset: Math.min(request.maxOffset, epochEndOffset) },
    { start, leaderEpoch, window: ranges.headerWindow, isCached: (span) => sender.isCached(segment.file, span) },
  )
  if (batches === null || batches.length < sender.rangeBytesMin) return null
  segment.recent = true
  segment.readEnds ??= new ReadEnds()
  segment.readEnds.ended(offset, { offset: batches.endOffset, position: batches.position + batches.length })
  const range = ranges.lend(segment, batches, {
    failed: (offset, error) => {
      segment.hasFailedRange = true
      if (!segment.isClosing) log.faulted({ offset, segmentOffset: segment.baseOffset, error })
    },
    released: () => log.segments.removeOverdue(),
  })
  range.cachedMs = request.nowMs
  return new RangeLease(range)
}
