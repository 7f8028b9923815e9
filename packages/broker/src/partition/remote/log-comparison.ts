/**
 * Decides what a leader does if its log and the manifest differ, and blocks appends until it has compared them.
 *
 * The manifest contains only committed records. If it is ahead of the log, as after a restore or an unclean election, the log is reset to
 * the manifest's end offset. The log takes precedence only if it has records that may have been acknowledged, and that are not in the
 * manifest's history.
 */
import { type RemoteSegment, segmentFrom, segmentsFrom, sharedEndOffset } from '@ottla/storage/remote'
import type { RemoteParts } from './remote-parts.ts'
import type { LogVerification, TieredPartition } from './remote-records.ts'

/** How long producers wait for the first comparison. After that, an outage of the object store does not block them. */
const WAIT_MS_MAX = 5000
/**
 * How long after the election a pending comparison counts as recent. This exceeds the timeout of a comparison that starts immediately.
 */
const HOLD_MS_MAX = WAIT_MS_MAX + 1000

export type Comparison =
  /** The log contains all records that the manifest lists. */
  | { readonly kind: 'contained' }
  | { readonly kind: 'manifest ahead' }
  /** From `offset` on, the manifest has records that do not belong to this log. */
  | { readonly kind: 'conflict'; readonly offset: number }

export class LogComparison implements LogVerification {
  readonly #partition: TieredPartition
  readonly #parts: RemoteParts
  /** `unverified` means that the log may be older than the manifest, and `behind` that it is known to be older. */
  #state: 'unverified' | 'timed out' | 'behind' | 'verified' = 'verified'
  #firstAttemptMs: number | null = null
  /**
   * When the log was last marked as possibly stale, or the current leader epoch began. An empty log is compared in each leader epoch
   * (tiers.ts).
   */
  #dueSinceMs: number
  /** The log's offsets when this replica became the leader; null once it has taken over the manifest. */
  #elected: { readonly logEndOffset: number; readonly highWatermark: number } | null = null
  #isUnproven = false

  constructor(partition: TieredPartition, parts: RemoteParts) {
    this.#partition = partition
    this.#parts = parts
    this.#dueSinceMs = parts.clock.monotonicMs()
  }

  blocksAppends(): boolean {
    if (this.#state !== 'unverified') return this.#state === 'behind'
    const { clock, logger, probes } = this.#parts
    if (this.#firstAttemptMs === null || clock.monotonicMs() - this.#firstAttemptMs < WAIT_MS_MAX) return true
    this.#state = 'timed out'
    probes?.reach('remote.comparison-timed-out')
    const { topicName: topic, index: partition, log } = this.#partition
    logger.warn(
      "A new leader is accepting records although it could not read the partition's manifest. If its log was restored from a backup, newer records in the object store will be quarantined. Check the object store",
      { event: 'tiering.comparison-timed-out', topic, partition, logEndOffset: log.logEndOffset },
    )
    return false
  }

  get isRecent(): boolean {
    return this.#parts.clock.monotonicMs() - this.#dueSinceMs < HOLD_MS_MAX
  }

  get isVerified(): boolean {
    return this.#state === 'verified'
  }

  get isUnproven(): boolean {
    return this.#isUnproven
  }

  markUnverified(): void {
    this.#dueSinceMs = this.#parts.clock.monotonicMs()
    this.#state = 'unverified'
    this.#firstAttemptMs = null
  }

  elected(highWatermark = this.#partition.highWatermark): void {
    this.#elected = { logEndOffset: this.#partition.log.logEndOffset, highWatermark }
    this.#isUnproven = this.#state !== 'verified'
    if (this.#isUnproven) this.markUnverified()
  }

  compareSoon(): void {
    this.#dueSinceMs = this.#parts.clock.monotonicMs()
    if (this.#state !== 'verified') this.#parts.runSoon(this.#partition)
  }

  /** Called when the leader needs the manifest. A read of the manifest may already be in flight. */
  attempt(): void {
    this.#firstAttemptMs ??= this.#parts.clock.monotonicMs()
  }

  tookOver(): void {
    this.#elected = null
    this.#isUnproven = false
  }

  /**
   * Compares a follower's log with its leader's manifest. If the log has all uploaded records, appends do not have to wait when this
   * replica is elected.
   */
  follow(segments: readonly RemoteSegment[]): void {
    if (this.#state === 'verified') return
    const endOffset = segments.at(-1)?.endOffset ?? 0
    if (this.sharedEndOffset(segments) >= endOffset) this.#state = 'verified'
  }

  /**
   * Called when the object store has records up to `endOffset`. Returns whether a new leader's log ends before that offset. Appends then
   * wait for the comparison without a timeout.
   */
  expect(endOffset: number): boolean {
    const isBehind = this.#elected !== null && this.#partition.log.logEndOffset < endOffset
    if (isBehind) this.#state = 'behind'
    return isBehind
  }

  /** Returns the offset below which the leader's log has the same leader epochs as the segments. */
  sameEpochsEndOffset(segments: readonly RemoteSegment[]): number {
    // The records that this leader has appended cannot be in the manifest, even if restored metadata has given the leader an epoch that the
    // manifest contains.
    return this.sharedEndOffset(segments, (this.#elected ?? this.#partition.log).logEndOffset)
  }

  /**
   * Compares the log with the segments. Called only on the leader. `differentOffset` is the offset from which the records differ although
   * their leader epochs are equal (record-comparison.ts). `startOffset` is the start offset that the manifest records.
   */
  compare(
    segments: readonly RemoteSegment[],
    {
      differentOffset = null,
      startOffset = 0,
    }: { readonly differentOffset?: number | null; readonly startOffset?: number } = {},
  ): Comparison {
    const isRepeatedEpoch = differentOffset !== null && differentOffset < this.#partition.log.logEndOffset
    const comparison: Comparison = isRepeatedEpoch
      ? { kind: 'conflict', offset: differentOffset }
      : segments.length === 0
        ? this.#compareStart(startOffset)
        : this.#compareEpochs(segments)
    if (comparison.kind === 'contained') this.#isUnproven = false
    this.#state = comparison.kind === 'manifest ahead' ? 'behind' : 'verified'
    this.#partition.leaderRole?.advance()
    return comparison
  }

  /**
   * A manifest without segments still shows which offsets were used. A log with records takes precedence, because they may have been
   * acknowledged after a restore, and there is nothing to compare them with.
   */
  #compareStart(startOffset: number): Comparison {
    const { logStartOffset, logEndOffset } = this.#partition.log
    const isBehind = this.#elected !== null && logStartOffset === logEndOffset && logEndOffset < startOffset
    return { kind: isBehind ? 'manifest ahead' : 'contained' }
  }

  #compareEpochs(segments: readonly RemoteSegment[]): Comparison {
    const { log } = this.#partition
    const elected = this.#elected
    const offset = this.sameEpochsEndOffset(segments)
    const differing = segmentFrom(segments, offset)
    if (differing === undefined) return { kind: 'contained' }
    // This broker has been the leader ever since the log and the manifest last agreed, so the difference did not originate in this cluster.
    if (elected === null) return { kind: 'conflict', offset }
    if (log.logEndOffset === elected.logEndOffset && this.#endsInLostEpoch(segments, differing))
      return { kind: 'manifest ahead' }
    // A follower's high watermark lags, so the records of a later leader are also treated as committed. The log may end below `offset` if
    // the oldest segments of the manifest have been deleted. Leader epochs never decrease, so a later epoch in such a log also belongs to a
    // different history.
    const lastOffset = log.logEndOffset - 1
    const epoch = differing.epochs.findLast(({ startOffset }) => startOffset <= offset)?.epoch ?? Infinity
    const lastEpoch = segments.at(-1)!.epochs.at(-1)?.epoch ?? Infinity
    const isLater =
      log.leaderEpochs.epochAt(Math.min(offset, lastOffset)) > epoch || log.leaderEpochs.epochAt(lastOffset) > lastEpoch
    const mayBeCommitted = isLater || elected.highWatermark > offset || log.logEndOffset > elected.logEndOffset
    return mayBeCommitted ? { kind: 'conflict', offset } : { kind: 'manifest ahead' }
  }

  /**
   * Whether the log ends within the run of filler segments that starts with `segment`, in a leader epoch that may have begun in that run.
   * If the manifest was lost too, `ottla bucket rebuild` had to assign each filler the epoch of the previous segment.
   */
  #endsInLostEpoch(segments: readonly RemoteSegment[], segment: RemoteSegment): boolean {
    const { logEndOffset, leaderEpochs } = this.#partition.log
    const next = segmentsFrom(segments, segment.startOffset).find((one) => !isFiller(one))
    if (next === undefined || logEndOffset <= segment.startOffset || logEndOffset > next.startOffset) return false
    const epoch = leaderEpochs.epochAt(logEndOffset - 1)
    return epoch > (segment.epochs.at(-1)?.epoch ?? -1) && epoch <= (next.epochs[0]?.epoch ?? -1)
  }

  /** Returns the offset below which the log has the same leader epochs as the segments. */
  sharedEndOffset(segments: readonly RemoteSegment[], logEndOffset = this.#partition.log.logEndOffset): number {
    return sharedEndOffset(segments, { epochs: this.#partition.log.leaderEpochs.entries, logEndOffset })
  }
}

function isFiller({ maxTimestamp, sizes }: RemoteSegment): boolean {
  return maxTimestamp < 0 && sizes.offsetIndex === 0 && sizes.producers === 0
}
