/** The types and sort orders that the assignors of the classic protocol share. This module has no side effects. */
import type { GroupPartition } from './membership.ts'

export interface AssignorMember {
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly topics: readonly string[]
  readonly owned: readonly GroupPartition[]
  readonly generation: number
  /** The member's rack, matching the brokers' `broker.rack`, or null if it has none. */
  readonly rack: string | null
}

/** Partition counts of the topics that exist. */
export type PartitionCounts = ReadonlyMap<string, number>

/** The racks of each partition's replicas, by topic. */
export type PartitionRacks = ReadonlyMap<string, readonly ReadonlySet<string>[]>

export type Assignment = ReadonlyMap<string, readonly GroupPartition[]>

/**
 * Returns an entry for every member, even one without partitions. With `racks`, members are assigned partitions that
 * have a replica in their rack, as long as the assignment stays balanced (KIP-881).
 */
export type Assignor = (
  members: readonly AssignorMember[],
  counts: PartitionCounts,
  options?: { readonly racks?: PartitionRacks },
) => Assignment

/** Returns all partitions, sorted by topic and partition. */
export function allPartitions(counts: PartitionCounts): GroupPartition[] {
  const topics = [...counts].sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0))
  return topics.flatMap(([topic, count]) => Array.from({ length: count }, (_, partition) => ({ topic, partition })))
}

/**
 * Sorts static members first, by instance id, so that they get the same partitions after a restart. Dynamic members
 * come last, so that their changing ids do not affect the assignment of static members.
 */
export function inOrder(members: readonly AssignorMember[]): AssignorMember[] {
  const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)
  return [...members].sort((a, b) => {
    if (a.groupInstanceId !== null && b.groupInstanceId !== null) return compare(a.groupInstanceId, b.groupInstanceId)
    if (a.groupInstanceId !== null || b.groupInstanceId !== null) return a.groupInstanceId === null ? 1 : -1
    return compare(a.memberId, b.memberId)
  })
}

/** Whether rack-aware assignment can make a difference for these members and partitions. */
export function useRackAwareAssignment(
  members: readonly AssignorMember[],
  partitions: readonly ReadonlySet<string>[] | undefined,
): boolean {
  if (partitions === undefined) return false
  const ofMembers = new Set(members.map(({ rack }) => rack).filter((rack) => rack !== null))
  if (ofMembers.size === 0) return false
  const all = new Set(partitions.flatMap((racks) => [...racks]))
  return !ofMembers.isDisjointFrom(all) && partitions.some((racks) => racks.size < all.size)
}
