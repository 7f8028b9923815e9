/**
 * Lends the batches of one log as ranges of its segment files, instead of reading them (segment-reads.ts). Lending is
 * synchronous: it declines unless the segment is loaded and the range is in the page cache, and the read that follows
 * then loads both.
 *
 * Every header of a replica's range is checked. A consumer's range skips those that this process has appended or
 * checked, unless it has missed a page in the cache since then (`Segment.checked`).
 *
 * A range is sent unread, so its CRCs cannot be checked. With `isChecked`, only the bytes of `Segment.checked` are
 * therefore lent. All others are read once, which checks their CRCs and adds them.
 */
import type { FileSender, FileSpan } from '@ottla/base/sending'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import { CorruptLogError } from './log-errors.ts'
import type { LogSegments } from './log-segments.ts'
import { RangeLease, type ReadRequest } from './read-lease.ts'
import { type RangeBatches, type RangeLender, readFully } from './segment/lent-ranges.ts'
import type { OpenSegments } from './segment/open-segments.ts'
import { findRange } from './segment/range-search.ts'
import type { Segment } from './segment/segment.ts'
import { areExpectedBatches, ReadEnds } from './segment/segment-read.ts'

export interface LendRequest extends ReadRequest {
  /** Whether the reader stores the batches, so that damage would spread. */
  readonly isReplica: boolean
  /** The monotonic time. */
  readonly nowMs: number
  /** Called if the range cannot be read while it is sent, with a DiskError or a CorruptLogError. */
  readonly failed: (error: Error) => void
}

export interface LendingLog {
  readonly segments: LogSegments
  readonly leaderEpochs: LeaderEpochs
  readonly openSegments: OpenSegments
}

/**
 * Returns null if the records must be read. A range has at least `bytesMin`, is within one segment, and has one leader
 * epoch.
 */
export function lendRange(log: LendingLog, request: LendRequest, bytesMin: number): RangeLease | null {
  const { offset } = request
  const { ranges } = log.openSegments
  const segment = log.segments.holding(offset)
  if (request.maxBytes < bytesMin || !segment.isOpen || !segment.hasIndexes || segment.isClosing) return null
  const start = segment.readEnds?.positionOf(offset) ?? segment.offsetIndex.lookup(offset)
  if (segment.writtenBytes - start < bytesMin) return null
  const leaderEpoch = log.leaderEpochs.epochAt(offset)
  const epochEndOffset = log.leaderEpochs.endOffsetFor(leaderEpoch, Infinity)?.endOffset ?? Infinity
  const known = { from: start, to: Math.min(segment.writtenBytes, start + request.maxBytes) }
  if (request.isChecked && !segment.isIntact(known)) return null
  const isKnown = !request.isReplica && segment.checked?.has(known) === true
  const batches = findRange(
    segment,
    { ...request, maxOffset: Math.min(request.maxOffset, epochEndOffset) },
    {
      start,
      leaderEpoch,
      window: ranges.headerWindow,
      skipsTo: isKnown ? known.to : 0,
      isCached: (span) => isCached(segment, span, ranges.sender!),
    },
  )
  if (batches === null || batches.length < bytesMin) return null
  const end = batches.position + batches.length
  // The range may end after `known`, because it begins after `start`, or because its only batch exceeds the limit.
  if (segment.checked?.has({ from: batches.position, to: end }) !== true) {
    if (request.isChecked) return null
    segment.markHeadersChecked(batches.position, end)
  }
  segment.recent = true
  segment.readEnds ??= new ReadEnds()
  segment.readEnds.ended(offset, { offset: batches.endOffset, position: end })
  const range = ranges.lend(segment, batches, lenderOf(log, { segment, batches, request }))
  range.cachedMs = request.nowMs
  return new RangeLease(range)
}

/** Like `FileSender.isCached`. The batches from a missing page on must be checked again. */
export function isCached(segment: Segment, span: FileSpan, sender: FileSender): boolean {
  const wasCached = segment.checked?.has({ from: span.position, to: span.position + span.length }) === true
  if (wasCached ? sender.isStillCached(segment.file, span) : sender.isCached(segment.file, span)) return true
  segment.checked?.forgetFrom(span.position)
  return false
}

interface Loan {
  readonly segment: Segment
  readonly batches: RangeBatches
  readonly request: LendRequest
}

function lenderOf(log: LendingLog, loan: Loan): RangeLender {
  const { segment, request } = loan
  return {
    readEvicted: (into, position) => {
      segment.checked?.forgetFrom(position)
      return request.isReplica ? readChecked(log, loan, { into, position }) : readFully(segment.file, into, position)
    },
    failed: request.failed,
    released: () => log.segments.removeOverdue(),
  }
}

/**
 * The headers were checked in the page cache, and the disk may have other bytes. So this reads the whole range, and
 * checks it again.
 */
async function readChecked(
  { openSegments }: LendingLog,
  { segment: { file, baseOffset }, batches }: Loan,
  { into, position }: { readonly into: Buffer; readonly position: number },
): Promise<void> {
  const block = openSegments.takeBlock(batches.length, 'exceed')
  try {
    const bytes = block.subarray(0, batches.length)
    await readFully(file, bytes, batches.position)
    if (!areExpectedBatches(bytes, batches, { baseOffset })) {
      throw new CorruptLogError(
        `Cannot read "${file.path}": a batch header after position ${batches.position} has changed on the disk`,
      )
    }
    bytes.copy(into, 0, position - batches.position)
  } finally {
    openSegments.giveBlock(block)
  }
}
