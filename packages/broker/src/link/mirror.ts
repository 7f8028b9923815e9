/**
 * One partition of a mirror topic that this broker leads: its position and its state, from the start of mirroring to
 * the end. `LinkReader` supplies the batches.
 *
 * The log itself records the end of mirroring: its last batch is then a `CONTROL_MIRROR_END` control record. A new
 * leader can therefore resume without any state from the previous leader.
 */
import type { Clock } from '@ottla/base/time'
import type { MirrorState } from '@ottla/client/admin'
import { PartitionPosition } from '@ottla/client/consumer'
import type { Partition } from '../partition/partition.ts'
import { endsMirroring, gapBatches } from './copy-rules.ts'

/** The promotion mode that an operator has requested (`mirror.promote`). */
export type Promotion = 'caught-up' | 'now' | null

/**
 * The time without a response after which the source is considered unresponsive. A healthy source responds at least
 * every 500 ms.
 */
const UNRESPONSIVE_MS = 15_000

export class Mirror {
  readonly partition: Partition
  /** The topic's id in the source cluster. */
  readonly sourceId: string
  readonly #clock: Clock
  state: MirrorState = 'starting'
  /** The reason for the last failure. Cleared when the source responds. */
  error: string | null = null
  /** Monotonic time of the next attempt after a retriable failure, in ms. */
  retryAtMs = Number.POSITIVE_INFINITY
  position: PartitionPosition | null = null
  /**
   * The source's final end offset, which the mirror must reach before mirroring ends. Null until it has been fetched.
   */
  lastOffset: number | null = null
  /**
   * Whether the mirror is skipping offsets that the source has deleted. The next fetched batch determines where the gap
   * ends.
   */
  isSkipping = false
  /**
   * The offset up to which fetched batches are verified to come from the original source topic, and not from a
   * recreated one.
   */
  verifiedOffset = 0
  /** The value of `Log.truncations` at the last `begin`, or −1 if a truncation was in progress. */
  #truncations = 0
  /** The time at which the mirror started lagging or failed, or null if it is known to be caught up. */
  #laggingSinceMs: number | null = null
  #sourceOffset = -1
  #responseCount = 0
  #respondedMs = 0

  constructor(partition: Partition, options: { sourceId: string; clock: Clock }) {
    this.partition = partition
    this.sourceId = options.sourceId
    this.#clock = options.clock
  }

  /**
   * Sets the fetch position in the source: the mirror's log end offset, or the source's log start offset if that is
   * higher.
   */
  begin(offset = this.partition.logEndOffset): PartitionPosition {
    const { topicName: topic, index: partition, log, logEndOffset } = this.partition
    this.isSkipping = offset > logEndOffset
    this.verifiedOffset = 0
    // Use −1 during a truncation, because the counter is incremented before the log end offset changes.
    this.#truncations = log.isUsable ? log.truncations : -1
    const position = new PartitionPosition({ topic, partition, offset, untilOffset: Number.POSITIVE_INFINITY })
    position.topicId = this.sourceId
    // Send the last leader epoch, so that the source can report if it lacks records that the mirror has.
    if (offset > 0 && !this.isSkipping) position.lastEpoch = log.lastRecordEpoch
    this.position = position
    this.#responseCount = 0
    this.#respondedMs = this.#clock.monotonicMs()
    this.state = 'copying'
    this.retryAtMs = Number.POSITIVE_INFINITY
    return position
  }

  /**
   * Returns the batches that fill the gap below `offset`, where the source has deleted records (possibly all of its
   * records).
   */
  gapBefore(offset: number): Buffer[] {
    const { log, logEndOffset } = this.partition
    if (offset <= logEndOffset) return []
    const [producers, timestampMs] = [log.producers.described(), this.#clock.wallMs()]
    return gapBatches(
      { first: logEndOffset, last: offset - 1 },
      { producers, lastRecordEpoch: log.lastRecordEpoch, timestampMs },
    )
  }

  /**
   * Whether the log was reset since mirroring began. That happens when a tiered log is reset to the end of its remote
   * records.
   */
  get isPositionStale(): boolean {
    return this.partition.log.truncations !== this.#truncations
  }

  fail(reason: string, retryAfterMs: number | null): void {
    this.state = 'failed'
    this.error = reason
    this.#laggingSinceMs ??= this.#clock.monotonicMs()
    this.position = null
    this.retryAtMs = retryAfterMs === null ? Number.POSITIVE_INFINITY : this.#clock.monotonicMs() + retryAfterMs
  }

  /** Updates the lag state. Called periodically. */
  updateLag(): void {
    if (this.position === null) return
    const nowMs = this.#clock.monotonicMs()
    if (this.position.responseCount !== this.#responseCount) {
      this.#responseCount = this.position.responseCount
      this.#respondedMs = nowMs
      this.error = null
    }
    this.#sourceOffset = Math.max(this.position.highWatermark, this.#sourceOffset)
    const isLagging = this.#sourceOffset > this.partition.highWatermark
    // Only a mirror that is caught up can detect an unresponsive source. A lagging mirror may be blocked on the local
    // disk, and then sends no fetches.
    if (!isLagging && nowMs - this.#respondedMs > UNRESPONSIVE_MS) this.error ??= 'The source is not responding'
    if (!isLagging && this.error === null) this.#laggingSinceMs = null
    else this.#laggingSinceMs ??= nowMs
  }

  /** The state reported to operators. A mirror that is being retried is still reported as failed. */
  get reportedState(): MirrorState {
    const isTried = this.state === 'starting' || this.state === 'copying'
    return isTried && this.error !== null ? 'failed' : this.state
  }

  get sourceOffset(): number {
    return this.#sourceOffset
  }

  /**
   * For how long the mirror has not been known to be caught up, or −1 if it is starting. Never 0 for a failed mirror.
   */
  get behindMs(): number {
    const sinceMs = this.#laggingSinceMs
    const behindMs = sinceMs === null ? 0 : this.#clock.monotonicMs() - sinceMs
    if (this.reportedState === 'failed') return Math.max(1, behindMs)
    return this.#sourceOffset < 0 ? -1 : behindMs
  }

  /** Whether mirroring has ended, possibly under another leader. */
  async hasEnded(promotion: Promotion): Promise<boolean> {
    // Read the last batch only if a promotion was requested. Otherwise a starting broker would read the last batches of
    // thousands of mirrors at once.
    const last = promotion === null ? null : await this.lastBatch()
    return last !== null && endsMirroring(last, this.partition.topicId)
  }

  /** Returns the last batch of the log, or null if the log is empty. Rejects if the batch cannot be read now. */
  async lastBatch(): Promise<Buffer | null> {
    if (this.#awaitsManifest) {
      await this.partition.tiering.remote!.copiedEndOffset().catch((error: unknown) => {
        // The leader may have read the manifest although it cannot write it yet.
        if (this.#awaitsManifest) throw error
      })
    }
    const { logStartOffset, logEndOffset } = this.partition
    if (logEndOffset === logStartOffset) return null
    return await this.partition.reads.batchAt(logEndOffset - 1, 'follower')
  }

  /** Whether the local log is empty, and this leader does not know yet whether the object store has records. */
  get #awaitsManifest(): boolean {
    const { logStartOffset, logEndOffset, storage, recovery } = this.partition
    return logStartOffset === logEndOffset && (storage.isStartUnknown || recovery.blocksRequest())
  }
}
