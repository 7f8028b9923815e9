/**
 * Determines which replicas of a topic are throttled by `leader.replication.throttled.replicas` and
 * `follower.replication.throttled.replicas`. Performs no I/O.
 */
import type { PartitionImage } from '@ottla/metadata'

/** The throttled replicas: null for none (the usual case), `*` for all, or a set of `partition:broker` entries. */
export type ThrottledReplicas = '*' | ReadonlySet<string> | null

export interface ThrottleRules {
  /** The replicas that are throttled when they send as the leader. */
  readonly leader: ThrottledReplicas
  /** The replicas that are throttled when they fetch as a follower. */
  readonly follower: ThrottledReplicas
}

/** The partition state that determines whether a replica is throttled. */
export interface ThrottledPartition {
  readonly index: number
  readonly image: Pick<PartitionImage, 'isr' | 'leader'>
  readonly rules: { readonly throttle: ThrottleRules }
  /**
   * Whether the replica is about to join the ISR, according to this broker's state. Producers may already be waiting
   * for that replica.
   */
  isNearlyInSync(replicaId: number): boolean
}

export function throttledReplicas(items: readonly string[]): ThrottledReplicas {
  if (items.length === 0) return null
  return items.includes('*') ? '*' : new Set(items)
}

/**
 * Whether the leader throttles replication to this follower. The throttled replicas list must name the leader, not the
 * follower. A follower that is in sync, or about to be, is never throttled.
 */
export function isSendingThrottled(partition: ThrottledPartition, followerId: number): boolean {
  const { leader: named } = partition.rules.throttle
  if (named === null || isInSync(partition, followerId)) return false
  return isNamed(named, partition.index, partition.image.leader)
}

/** Whether this follower throttles its fetches. */
export function isFetchingThrottled(partition: ThrottledPartition, followerId: number): boolean {
  const { follower: named } = partition.rules.throttle
  if (named === null || isInSync(partition, followerId)) return false
  return isNamed(named, partition.index, followerId)
}

function isInSync(partition: ThrottledPartition, followerId: number): boolean {
  return partition.image.isr.includes(followerId) || partition.isNearlyInSync(followerId)
}

function isNamed(named: '*' | ReadonlySet<string>, index: number, brokerId: number): boolean {
  return named === '*' || named.has(`${index}:${brokerId}`)
}
