/**
 * One partition of a mirror topic that this broker leads: where its copy stands, and what comes next. Owns the steps from the start of
 * the copy to its end. `LinkReader` brings the batches.
 *
 * The log itself tells whether the copy has ended: its last batch is a control record then (`CONTROL_MIRROR_END`). So a new leader
 * continues where the last one was, whatever that one knew.
 */
import type { Clock } from '@ottla/base/time'
import type { MirrorState } from '@ottla/client/admin'
import { PartitionPosition } from '@ottla/client/consumer'
import {
  batchAttributes,
  buildEmptyBatch,
  buildEndTransactionBatch,
  endedMirrorOf,
  isControl,
  nextBatchAt,
} from '@ottla/protocol/records'
import type { Partition } from '../partition/partition.ts'

/** As an operator has asked for it (`mirror.promote`). */
export type Promotion = 'caught-up' | 'now' | null

const LAST_BATCH_BYTES_MAX = 1
/** A source without new records answers every half second. */
const SILENT_MS = 15_000

export class Mirror {
  readonly partition: Partition
  /** The topic's id in the source cluster. */
  readonly sourceId: string
  readonly #clock: Clock
  state: MirrorState = 'starting'
  /** Why the last attempt has failed. Stays until the source has answered. */
  error: string | null = null
  /** After a failure that may pass, in ms of the monotonic clock. */
  retryAtMs = Number.POSITIVE_INFINITY
  position: PartitionPosition | null = null
  /** The source has these records in the end, so the copy must have them before it ends. Null until that was asked. */
  lastOffset: number | null = null
  /** The copy skips offsets that the source has deleted. The next batch shows where they end. */
  isSkipping = false
  /** The batches fetched below this offset are known to continue this log, and not to be of a recreated topic. */
  verifiedOffset = 0
  /** `Log.truncations` at the last `begin`; −1 if one was in progress. */
  #truncations = 0
  /** Since when the source has had a record that is missing here. Null: nothing is missing. */
  #behindSinceMs: number | null = null
  #sourceOffset = -1
  #answerCount = 0
  #answeredMs = 0

  constructor(partition: Partition, options: { sourceId: string; clock: Clock }) {
    this.partition = partition
    this.sourceId = options.sourceId
    this.#clock = options.clock
  }

  /** Where to continue in the source: at the end of the copy, or at the source's start if that is later. */
  begin(offset = this.partition.logEndOffset): PartitionPosition {
    const { topicName: topic, index: partition, log, logEndOffset, lastRecordEpoch } = this.partition
    this.isSkipping = offset > logEndOffset
    this.verifiedOffset = 0
    // A truncation is counted before the end of the log moves.
    this.#truncations = log.isUsable ? log.truncations : -1
    const position = new PartitionPosition({ topic, partition, offset, untilOffset: Number.POSITIVE_INFINITY })
    position.topicId = this.sourceId
    // The source says so if it lacks records that this copy has.
    if (offset > 0 && !this.isSkipping) position.lastEpoch = lastRecordEpoch
    this.position = position
    this.#answerCount = 0
    this.#answeredMs = this.#clock.monotonicMs()
    this.state = 'copying'
    this.retryAtMs = Number.POSITIVE_INFINITY
    return position
  }

  /**
   * What takes the place of the records below the offset that the source has deleted, perhaps all that it had: markers that abort the open
   * transactions, because their own may be missing too, or an empty batch. So the next record gets the offset that it has in the source.
   */
  gapBefore(offset: number): Buffer[] {
    const { log, logEndOffset, lastRecordEpoch } = this.partition
    if (offset <= logEndOffset) return []
    const leaderEpoch = Math.max(0, lastRecordEpoch)
    const open = log.producers.described().filter(({ currentTxnFirstOffset }) => currentTxnFirstOffset >= 0)
    const aborted = open.slice(0, offset - logEndOffset)
    if (aborted.length === 0) return [buildEmptyBatch({ offset: offset - 1, leaderEpoch })]
    const timestampMs = this.#clock.wallMs()
    return aborted.map(({ producerId, producerEpoch, coordinatorEpoch }, index) => {
      const place = { baseOffset: offset - aborted.length + index, leaderEpoch, timestampMs }
      return buildEndTransactionBatch({ commit: false, producerId, producerEpoch, coordinatorEpoch, ...place })
    })
  }

  /** Whether the log was restarted since the copy began: a tiered log continues after the records of the object store. */
  get isPositionStale(): boolean {
    return this.partition.log.truncations !== this.#truncations
  }

  fail(reason: string, retryAfterMs: number | null): void {
    this.state = 'failed'
    this.error = reason
    this.position = null
    this.retryAtMs = retryAfterMs === null ? Number.POSITIVE_INFINITY : this.#clock.monotonicMs() + retryAfterMs
  }

  /** Looks at how far the copy is behind. Called regularly. */
  look(): void {
    if (this.position === null) return
    const nowMs = this.#clock.monotonicMs()
    if (this.position.answerCount !== this.#answerCount) {
      this.#answerCount = this.position.answerCount
      this.#answeredMs = nowMs
      this.error = null
    }
    this.#sourceOffset = Math.max(this.position.highWatermark, this.#sourceOffset)
    const isBehind = this.#sourceOffset > this.partition.highWatermark
    // A copy that is behind may be held up by the disk here, and asks for nothing then.
    if (!isBehind && nowMs - this.#answeredMs > SILENT_MS) this.error ??= 'The source does not answer'
    if (!isBehind) this.#behindSinceMs = null
    else this.#behindSinceMs ??= nowMs
  }

  /** For operators: a mirror that is only tried again has still failed. */
  get toldState(): MirrorState {
    const isTried = this.state === 'starting' || this.state === 'copying'
    return isTried && this.error !== null ? 'failed' : this.state
  }

  get sourceOffset(): number {
    return this.#sourceOffset
  }

  get behindMs(): number {
    if (this.#sourceOffset < 0) return -1
    return this.#behindSinceMs === null ? 0 : this.#clock.monotonicMs() - this.#behindSinceMs
  }

  /**
   * Whether the copy has ended, perhaps under another leader. The last batch may also be the end of an earlier copy, which the source
   * itself was.
   */
  async hasEnded(promotion: Promotion): Promise<boolean> {
    // Without this, a broker that starts would read the last batches of thousands of mirrors at once.
    const last = promotion === null ? null : await this.lastBatch()
    if (last === null || !isControl(batchAttributes(last, 0))) return false
    const ended = endedMirrorOf(last)
    // Earlier versions do not write the topic.
    return ended === null || ended === this.partition.topicId
  }

  /** Null if the log is empty. */
  async lastBatch(): Promise<Buffer | null> {
    const { logStartOffset, logEndOffset } = this.partition
    if (logEndOffset === logStartOffset) return null
    const request = { offset: logEndOffset - 1, maxBytes: LAST_BATCH_BYTES_MAX, minOneBatch: true }
    const lease = await this.partition.reads.read(request, 'follower')
    try {
      const bytes = Buffer.concat(lease.parts)
      return nextBatchAt(bytes, 0) < 0 ? null : bytes
    } finally {
      lease.release()
    }
  }
}
