/**
 * Reads from the segments of one log: records by offset or timestamp, and aborted transactions. It does not wait for
 * batches that are not written yet.
 *
 * A reader pins its segment while it waits for the disk, so that the file of a deleted segment remains
 * (log-segments.ts). A read that races with a truncation or a segment replacement is retried.
 *
 * A read verifies the header checksums (segment/header-checksums.ts) only if its batches are not the expected ones: if
 * their offsets are not consecutive, or their leader epochs are not the known ones. Compaction and imports cause that
 * too, so the checksums decide.
 */
import { batchBaseOffset, batchLastOffset, batchLeaderEpoch, batchSize } from '@ottla/protocol/records'
import type { LeaderEpochs } from './files/leader-epochs.ts'
import { isDiskFault } from './log-errors.ts'
import type { LogSegments } from './log-segments.ts'
import type { LogState } from './log-state.ts'
import { noRecords, type RangeLease, type ReadLease, type ReadRequest } from './read-lease.ts'
import type { Span } from './segment/batch-search.ts'
import { RANGE_BYTES } from './segment/header-checksums.ts'
import type { OpenSegments } from './segment/open-segments.ts'
import type { Segment } from './segment/segment.ts'
import type { SegmentTimestamps } from './segment/segment-indexes.ts'
import { BlockLease, readSegment } from './segment/segment-read.ts'
import {
  findLargestTimestamp,
  findTimestamp,
  isNewer,
  type SegmentSearch,
  type TimestampOffset,
  type TimestampTarget,
} from './segment/timestamp-lookup.ts'
import type { AbortedTransaction } from './segment/transaction-index.ts'
import type { ReadRange } from './segment/transaction-indexes.ts'
import { type LendRequest, lendRange } from './segment-ranges.ts'

export class SegmentReads {
  readonly #segments: LogSegments
  readonly #openSegments: OpenSegments
  readonly #leaderEpochs: LeaderEpochs
  readonly #state: LogState

  constructor(
    segments: LogSegments,
    { openSegments, leaderEpochs, state }: { openSegments: OpenSegments; leaderEpochs: LeaderEpochs; state: LogState },
  ) {
    this.#state = state
    this.#leaderEpochs = leaderEpochs
    this.#segments = segments
    this.#openSegments = openSegments
  }

  /** Like `Log.read`, but always from the files. */
  read(request: ReadRequest): Promise<ReadLease> {
    return this.#openSegments.admitRead(() => this.#read(request), request.whenFull)
  }

  async #read(request: ReadRequest): Promise<ReadLease> {
    const segments = this.#segments
    let { offset } = request
    if (this.#isBeingRemoved(offset)) return noRecords('moved')
    for (;;) {
      const { changes } = segments
      const segment = segments.holding(offset)
      // The oldest segments are missing.
      offset = Math.max(offset, segment.baseOffset)
      if (offset >= request.maxOffset) return noRecords('end')
      const lease = await this.#readOne(segment, { ...request, offset })
      if (changes !== segments.changes) {
        lease?.release()
        if (this.#isBeingRemoved(offset)) return noRecords('moved')
        continue
      }
      if (lease !== null) return lease
      if (this.#isBeingRemoved(offset)) return noRecords('moved')
      const next = segments.after(segment)
      // All batches of the segment end before the offset. Later batches are in the next segment, or are not written
      // yet.
      if (next === undefined || next.baseOffset >= request.maxOffset) return noRecords('end')
      offset = Math.max(offset, next.baseOffset)
    }
  }

  async #readOne(segment: Segment, request: ReadRequest): Promise<ReadLease | null> {
    const { changes } = this.#segments
    try {
      return await this.#segments.using(segment, () => this.#readVerified(segment, request))
    } catch (error) {
      // The segment was truncated or replaced during the read. The caller retries.
      if (changes !== this.#segments.changes) return null
      if (isDiskFault(error) && !segment.isRetired)
        this.#state.observer?.reads?.faulted({ offset: request.offset, segmentOffset: segment.baseOffset, error })
      throw error
    }
  }

  async #readVerified(segment: Segment, request: ReadRequest): Promise<ReadLease | null> {
    const { logEndOffset } = this.#state
    const lease = await readSegment(segment, { ...request, logEndOffset }, this.#openSegments)
    const doubtful = this.#doubtfulBytes(segment, request, lease)
    try {
      if (doubtful !== null) await segment.verifyChecksums(doubtful)
      return lease
    } catch (error) {
      lease?.release()
      throw error
    }
  }

  /** Like `Log.lend`. */
  lend(request: LendRequest): RangeLease | null {
    if (request.offset < this.#segments.all[0]!.baseOffset || this.#isBeingRemoved(request.offset)) return null
    const log = { segments: this.#segments, leaderEpochs: this.#leaderEpochs, openSegments: this.#openSegments }
    return lendRange({ ...log, faulted: (fault) => this.#state.observer?.reads?.faulted(fault) }, request)
  }

  /**
   * Returns the bytes in which a corrupt header would explain the result of this read, or null if the result is as
   * expected.
   */
  #doubtfulBytes(segment: Segment, { offset, minOneBatch }: ReadRequest, lease: ReadLease | null): Span | null {
    if (lease instanceof BlockLease) {
      if (areExpected(lease.parts[0]!, offset, this.#leaderEpochs)) return null
      // The requested batch may have been skipped, so the batch before the result is doubtful too.
      return { from: Math.max(0, lease.position - 1), to: lease.position + lease.bytes }
    }
    const isMissing = lease === null || (lease.kind === 'end' && minOneBatch)
    if (!isMissing) return null
    const from = segment.offsetIndex.lookup(offset)
    return { from, to: from + RANGE_BYTES }
  }

  /** Whether the segment is being deleted, and the log start offset is about to advance past it. */
  #isBeingRemoved(offset: number): boolean {
    const { firstOffset, active } = this.#segments
    return offset < firstOffset || active.isRetired
  }

  /** See `Log.abortedTransactions`. */
  abortedTransactions(range: ReadRange): AbortedTransaction[] | Promise<AbortedTransaction[] | null> {
    const { baseOffset } = this.#segments.holding(range.from)
    return this.#segments.transactions.findAtOnce(baseOffset, range) ?? this.#findAborted(baseOffset, range)
  }

  async #findAborted(baseOffset: number, range: ReadRange): Promise<AbortedTransaction[] | null> {
    const segments = this.#segments
    const { changes } = segments
    const segmentAt = (offset: number): Segment | undefined => {
      const segment = segments.holding(offset)
      return segment.baseOffset === offset ? segment : undefined
    }
    try {
      const found = await this.#openSegments.admitRead(() => segments.transactions.find(baseOffset, range, segmentAt))
      const isRemoved = baseOffset < segments.all[0]!.baseOffset
      return changes === segments.changes && !isRemoved ? found : null
    } catch (error) {
      if (changes === segments.changes) throw error
      return null
    }
  }

  offsetForTimestamp(target: TimestampTarget): Promise<TimestampOffset | null> {
    return this.#retryIfSegmentsChanged(() => this.#findTimestamp(target))
  }

  maxTimestampOffset(target: SegmentSearch): Promise<TimestampOffset | null> {
    return this.#retryIfSegmentsChanged(() => this.#findMaxTimestamp(target))
  }

  /**
   * Returns the timestamps of the segment that begins at `baseOffset`. They are −1 if there is no such segment, or if
   * it is empty.
   */
  timestampsOf(baseOffset: number): Promise<SegmentTimestamps> {
    return this.#retryIfSegmentsChanged(async () => {
      const segment = this.#segments.holding(baseOffset)
      if (segment.baseOffset !== baseOffset || segment.writtenBytes === 0 || segment.isRetired)
        return { firstMs: -1, largestMs: -1 }
      return this.#segments.using(segment, () => segment.timestamps())
    })
  }

  /** Reads the retention time of the segment with this index. Rebuilds a time index that is missing or wrong. */
  async learnRetentionTime(index: number): Promise<void> {
    const segment = this.#segments.all[index]!
    if ((await segment.learnRetentionTime()) || segment.isRetired) return
    await this.#segments.using(segment, () => segment.learnRetentionTime())
  }

  async #findTimestamp(target: TimestampTarget): Promise<TimestampOffset | null> {
    const { timestamp, startOffset } = target
    for (const segment of this.#segments.from(startOffset)) {
      if (segment.isRetired || ((await largestTimestampOf(segment)) ?? timestamp) < timestamp) continue
      const found = await this.#segments.using(segment, async () =>
        segment.largestTimestamp! < timestamp ? null : findTimestamp(segment, target),
      )
      if (found !== null) return found
    }
    return null
  }

  /**
   * Searches the segments in descending order of their largest indexed timestamp, until none can contain a better
   * record.
   */
  async #findMaxTimestamp(search: SegmentSearch): Promise<TimestampOffset | null> {
    const bounds: { readonly segment: Segment; readonly timestampMax: number }[] = []
    for (const segment of this.#segments.from(search.startOffset)) {
      if (segment.isRetired) continue
      const known = await largestTimestampOf(segment)
      const timestampMax = known ?? (await this.#segments.using(segment, async () => segment.largestTimestamp!))
      if (timestampMax >= 0) bounds.push({ segment, timestampMax })
    }
    let best: TimestampOffset | null = null
    for (const { segment, timestampMax } of bounds.sort((left, right) => right.timestampMax - left.timestampMax)) {
      if (segment.isRetired || !isNewer({ timestamp: timestampMax, offset: segment.baseOffset }, best)) continue
      const found = await this.#segments.using(segment, () =>
        findLargestTimestamp(segment, { ...search, timestampMax }),
      )
      if (found !== null && isNewer(found, best)) best = found
    }
    return best
  }

  /** Retries `run` if a truncation or a replacement intervened, because it may have read deleted files. */
  async #retryIfSegmentsChanged<T>(run: () => Promise<T>): Promise<T> {
    for (;;) {
      const { changes } = this.#segments
      try {
        const result = await this.#openSegments.admitSearch(run)
        if (changes === this.#segments.changes) return result
      } catch (error) {
        if (changes === this.#segments.changes) throw error
      }
    }
  }
}

/** Whether the batches begin at `offset`, have consecutive offsets, and have the known leader epochs. */
function areExpected(batches: Buffer, offset: number, leaderEpochs: LeaderEpochs): boolean {
  let [nextOffset, epoch, epochEndOffset] = [offset, -1, offset]
  for (let at = 0; at < batches.length; at += batchSize(batches, at)) {
    if (batchBaseOffset(batches, at) !== nextOffset) return false
    if (nextOffset >= epochEndOffset) {
      epoch = leaderEpochs.epochAt(nextOffset)
      epochEndOffset = leaderEpochs.endOffsetFor(epoch, Infinity)?.endOffset ?? Infinity
    }
    if (batchLeaderEpoch(batches, at) !== epoch) return false
    nextOffset = batchLastOffset(batches, at) + 1
  }
  return true
}

/**
 * Returns the segment's largest timestamp, or null if the segment must be loaded first. For a segment that has not been
 * opened since startup, this reads one entry of the time index, whereas loading would read both indexes.
 */
async function largestTimestampOf(segment: Segment): Promise<number | null> {
  if (segment.largestTimestamp === null) await segment.learnRetentionTime()
  return segment.largestTimestamp
}
