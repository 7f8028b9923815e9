/** Derives a group member's health and lag from what it already knows, without a request. */
import type { Isolation } from '../offsets.ts'
import type { GroupMember } from './group/group-member.ts'
import type { GroupPartition } from './group/membership.ts'
import type { OwnedPartition } from './group/owned-partition.ts'

/** For how long after its fetch wait a response proves that a partition has no new records, in ms. */
const CAUGHT_UP_MS_MAX = 5_000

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
   * without partitions is ready too. With an eager assignor, it is false during a rebalance.
   */
  readonly isReady: boolean
  /** Why the consumer is not live, or null. */
  readonly error: Error | null
}

/** The lag of one assigned partition. */
export interface PartitionLag extends GroupPartition {
  /**
   * The number of offsets from the first unprocessed record to the partition's end, as of the latest fetch. With
   * `read_committed`, the end is the last stable offset. While the consumer does not fetch, as in a pause or an outage,
   * or with a full buffer, the real lag may be higher. So this is 0 only if a fetch of the last seconds has shown that,
   * and otherwise null, as it is before the first fetch.
   */
  readonly lag: number | null
}

export function healthOf({ end, session }: GroupMember): ConsumerHealth {
  return { isLive: end === null, isReady: end === null && session.isHeld, error: end }
}

export function lagOf(
  owned: OwnedPartition,
  { isolation, fetchWaitMs, nowMs }: { isolation: Isolation; fetchWaitMs: number; nowMs: number },
): PartitionLag {
  const { topic, partition, position } = owned
  const offset = owned.nextOffset()
  if (position === null || offset === null || position.highWatermark < 0) return { topic, partition, lag: null }
  const lag = (isolation === 'read_committed' ? position.lastStableOffset : position.highWatermark) - offset
  if (lag > 0) return { topic, partition, lag }
  const isCurrent = position.failures === 0 && nowMs - position.respondedMs <= fetchWaitMs + CAUGHT_UP_MS_MAX
  return { topic, partition, lag: isCurrent ? 0 : null }
}
