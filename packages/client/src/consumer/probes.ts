/** The health and the lag of a group member. group/partition-ends.ts computes the lag. */
import type { GroupMember } from './group/group-member.ts'
import type { GroupPartition } from './group/membership.ts'

/** The state of a group member, for liveness and readiness probes. */
export interface ConsumerHealth {
  /**
   * False once the consumer has left its group: after `close`, a fatal error, or `processingTimeoutMs` without
   * progress. An idle topic, a rebalance, retries and an outage of the brokers leave it true. It becomes true again if
   * a new `forEach` rejoins.
   */
  readonly isLive: boolean
  /**
   * Whether the consumer is live, and the coordinator has confirmed its membership within the session timeout. A member
   * without partitions is ready too. With an eager assignor, it is false during a rebalance. It is also false
   * after `forEach` has rejected, until the application reads again.
   */
  readonly isReady: boolean
  /** Why the consumer is not live, or null. */
  readonly error: Error | null
}

/** The lag of one assigned partition. */
export interface PartitionLag extends GroupPartition {
  /**
   * The number of offsets from the first unprocessed record to the partition's end. With `read_committed`, the end is
   * the last stable offset. The end is at most 10 seconds old, also while the partition is paused or its handler is
   * stuck. Otherwise the lag is null: while the partition's leader is unreachable, and possibly at the first call.
   */
  readonly lag: number | null
}

export function healthOf({ end, session }: GroupMember): ConsumerHealth {
  return { isLive: end === null, isReady: end === null && session.isHeld, error: end }
}
