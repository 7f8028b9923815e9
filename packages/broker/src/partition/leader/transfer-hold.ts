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
/** How long a stopping broker continues to hold after its own drain, for the controller's request. */
const STOP_HOLD_MS = 3_000
/** How long a drained partition stays held while the stop waits for another one, such as one whose upload hangs. */
const DRAINED_HOLD_MS = 1_000
const DRAIN_CHECK_MS = 2

/** The hold of one leader role. It ends with the role. */
export class TransferHold {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #startMs = Number.NEGATIVE_INFINITY
  #endMs: number | null = null
  /**
   * Set once the drain knows its end offset. Until then, a stream of admitted batches with `acks=0` could keep it
   * waiting.
   */
  isEndKnown = false

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  get isActive(): boolean {
    return this.#endMs !== null && this.#clock.monotonicMs() < this.#endMs
  }

  /** Whether a hold has ended since this monotonic time. */
  hasEndedAfter(ms: number): boolean {
    return this.#endMs !== null && ms < this.#endMs && !this.isActive
  }

  /** Whether a new batch must wait. */
  holds(acks: number): boolean {
    return this.isActive && (acks !== 0 || !this.isEndKnown)
  }

  /** Does nothing if the previous hold began recently. */
  begin(timeoutMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#startMs + HOLD_INTERVAL_MS_MIN) return
    this.#startMs = nowMs
    this.holdFor(Math.min(HOLD_TIMEOUTS * timeoutMs, HOLD_MS_MAX))
  }

  /** Begins a hold, or replaces the end of the current one. */
  holdFor(ms: number): void {
    if (!this.isActive) this.isEndKnown = false
    this.#endMs = this.#clock.monotonicMs() + ms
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
    if (partition?.isLeader !== true || partition.leaderEpoch > leaderEpoch) return []
    partition.leaderRole?.transferHold.begin(request.timeoutMs)
    return [new Drain(partition)]
  })
  const isDrained = await waitForAll(drains, { isWaiting: (drain) => drain.isWaiting(), endMs, clock, timers })
  return isDrained && drains.every((drain) => drain.isPossible)
}

interface StopOptions<Led> extends Pick<DrainOptions, 'clock' | 'timers'> {
  readonly timeoutMs: number
  /** Whether another broker could take over the partition now. */
  readonly mayMove: (partition: Led) => boolean
}

/**
 * Drains the partitions of a broker before it announces its stop. The controller waits only briefly, because failovers
 * wait with it, whereas the broker can wait until a stalled follower has resumed or left the ISR. It first waits without
 * a hold, so that a follower that is already stalled delays no other partition.
 */
export async function drainForStop<Led extends LedPartition>(
  partitions: readonly Led[],
  { timeoutMs, mayMove, clock, timers }: StopOptions<Led>,
): Promise<void> {
  const time = { endMs: clock.monotonicMs() + timeoutMs, clock, timers }
  const helps = (partition: Led): boolean => partition.leaderRole?.isUnderMinIsr === false && mayMove(partition)
  const ends = partitions.map((partition) => ({ partition, endOffset: partition.log.logEndOffset }))
  const isBehind = ({ partition, endOffset }: (typeof ends)[number]): boolean =>
    partition.highWatermark < endOffset && helps(partition)
  if (!(await waitForAll(ends, { ...time, isWaiting: isBehind }))) return
  const held = partitions.filter(helps).map((partition) => ({ partition, drain: new Drain(partition) }))
  for (const { partition } of held) partition.leaderRole!.transferHold.holdFor(timeoutMs)
  const isDraining = ({ partition, drain }: (typeof held)[number]): boolean => {
    if (drain.isWaiting() && helps(partition)) return true
    partition.leaderRole?.transferHold.holdFor(DRAINED_HOLD_MS)
    return false
  }
  await waitForAll(held, { ...time, isWaiting: isDraining })
  for (const { partition } of held) partition.leaderRole?.transferHold.holdFor(STOP_HOLD_MS)
}

/** Returns false if one of them is still waiting at the monotonic time `endMs`. */
async function waitForAll<T>(
  all: readonly T[],
  options: Pick<DrainOptions, 'clock' | 'timers'> & { isWaiting: (one: T) => boolean; endMs: number },
): Promise<boolean> {
  const { isWaiting, endMs, clock, timers } = options
  for (let left = all.filter(isWaiting); left.length > 0; left = left.filter(isWaiting)) {
    if (clock.monotonicMs() >= endMs) return false
    await timers.sleep(DRAIN_CHECK_MS)
  }
  return true
}

class Drain {
  readonly #partition: LedPartition
  /**
   * The end of the batches to wait for, once they are all in the log. The log still grows by coordinators' records and
   * with `acks=0`.
   */
  #endOffset: number | null = null

  constructor(partition: LedPartition) {
    this.#partition = partition
  }

  /** Whether new batches are held, and the earlier ones can be committed. */
  get isPossible(): boolean {
    const role = this.#partition.leaderRole
    return role?.transferHold.isActive === true && !role.isUnderMinIsr
  }

  /** Whether the drain is possible, but not complete. */
  isWaiting(): boolean {
    if (!this.isPossible) return false
    const { log, batchHold, highWatermark, leaderRole } = this.#partition
    if (this.#endOffset === null) {
      if (batchHold.hasAdmitted) return true
      this.#endOffset = log.logEndOffset
      leaderRole!.transferHold.isEndKnown = true
    }
    return Math.min(highWatermark, log.releasedOffset) < this.#endOffset
  }
}
