/**
 * The leader's part of a planned change of leader (cluster/controller/leader-transfers.ts): it holds new batches, and
 * waits until the earlier ones are committed. The held batches wait in handlers/produce/pending-partitions.ts, and are
 * rejected once another broker leads.
 *
 * Batches with `acks=0` are held only until the earlier ones are in the log, which is usually at once. Their producer
 * would not send them again, whereas most of the appended ones still reach the next leader.
 */
import type { Clock, Timers } from '@ottla/base/time'
import type { TransferRequest } from '../../cluster/commands/partition-commands.ts'

/**
 * If the leader does not change after all, as when the controller fails, the hold lasts this many times the drain's
 * timeout. A slow disk gets a longer timeout, and also needs longer to store the metadata with the new leader. If it
 * needs longer still, the former leader appends again, but see `LeaderRole.acksOneOffset`.
 */
const HOLD_TIMEOUTS = 3
const HOLD_MS_MAX = 12_000
/**
 * The minimum time between the starts of two holds, so that a change that fails again and again does not block the
 * producers.
 */
const HOLD_INTERVAL_MS_MIN = 30_000
const DRAIN_CHECK_MS = 2

/** The hold of one leader role. It ends with the role. */
export class TransferHold {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #startMs: number | null = null
  #durationMs = 0
  /**
   * Set once the drain knows its end offset. Until then, a stream of admitted batches with `acks=0` could keep it
   * waiting.
   */
  isEndKnown = false

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  get isActive(): boolean {
    return this.#startMs !== null && this.#clock.monotonicMs() < this.#startMs + this.#durationMs
  }

  /** Whether a hold has ended since this monotonic time. */
  hasEndedAfter(ms: number): boolean {
    return this.#startMs !== null && ms < this.#startMs + this.#durationMs && !this.isActive
  }

  /** Whether a new batch must wait. */
  holds(acks: number): boolean {
    return this.isActive && (acks !== 0 || !this.isEndKnown)
  }

  /** Does nothing if the previous hold began recently. */
  begin(timeoutMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    if (this.#startMs !== null && nowMs < this.#startMs + HOLD_INTERVAL_MS_MIN) return
    this.#startMs = nowMs
    this.#durationMs = Math.min(HOLD_TIMEOUTS * timeoutMs, HOLD_MS_MAX)
    this.isEndKnown = false
  }
}

/** The part of `Partition` that a drain needs. */
interface LedPartition {
  readonly isLeader: boolean
  readonly leaderEpoch: number
  readonly highWatermark: number
  readonly log: { readonly logEndOffset: number; readonly releasedOffset: number }
  readonly batchHold: { readonly hasAdmitted: boolean }
  readonly leaderRole: { readonly transferHold: TransferHold; readonly isUnderMinIsr: boolean } | null
}

interface DrainOptions {
  readonly partitions: { find(topicId: string, index: number): LedPartition | undefined }
  readonly clock: Clock
  readonly timers: Timers
}

/**
 * Holds the new batches of these partitions, and resolves with true when all earlier ones are committed and
 * acknowledged. Resolves with false at the timeout, or if a partition cannot be drained. Ignores partitions that this
 * broker does not lead, or leads in a later epoch.
 */
export async function drainForTransfer(request: TransferRequest, options: DrainOptions): Promise<boolean> {
  const { partitions, clock, timers } = options
  const endMs = clock.monotonicMs() + request.timeoutMs
  const drains = request.partitions.flatMap(({ topicId, index, leaderEpoch }) => {
    const partition = partitions.find(topicId, index)
    return partition?.isLeader === true && partition.leaderEpoch <= leaderEpoch ? [new Drain(partition, request)] : []
  })
  const isWaiting = (drain: Drain): boolean => drain.isPossible && !drain.check()
  for (let left = drains.filter(isWaiting); left.length > 0; left = left.filter(isWaiting)) {
    if (clock.monotonicMs() >= endMs) return false
    await timers.sleep(DRAIN_CHECK_MS)
  }
  return drains.every((drain) => drain.isPossible)
}

class Drain {
  readonly #partition: LedPartition
  /**
   * The end of the batches to wait for, once they are all in the log. The log still grows by coordinators' records and
   * with `acks=0`.
   */
  #endOffset: number | null = null

  constructor(partition: LedPartition, { timeoutMs }: TransferRequest) {
    this.#partition = partition
    partition.leaderRole?.transferHold.begin(timeoutMs)
  }

  /** Whether new batches are held, and the earlier ones can be committed. */
  get isPossible(): boolean {
    const role = this.#partition.leaderRole
    return role?.transferHold.isActive === true && !role.isUnderMinIsr
  }

  /** Returns whether the drain is complete. */
  check(): boolean {
    const { log, batchHold, highWatermark, leaderRole } = this.#partition
    if (this.#endOffset === null) {
      if (batchHold.hasAdmitted) return false
      this.#endOffset = log.logEndOffset
      leaderRole!.transferHold.isEndKnown = true
    }
    return Math.min(highWatermark, log.releasedOffset) >= this.#endOffset
  }
}
