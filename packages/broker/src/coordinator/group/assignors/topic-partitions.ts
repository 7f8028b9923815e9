/** Sets of partitions across topics: pure functions, and conversions to and from the lists in records and responses. */
import type { Uuid } from '@ottla/metadata'

/** Immutable. Topics without partitions are omitted. */
export type TopicPartitions = ReadonlyMap<Uuid, ReadonlySet<number>>

/** The representation used in protocol messages. */
export type TopicPartitionList = readonly { readonly topicId: Uuid; readonly partitions: readonly number[] }[]

export const NO_PARTITIONS: TopicPartitions = new Map()

export function fromList(list: TopicPartitionList): TopicPartitions {
  if (list.length === 0) return NO_PARTITIONS
  const all = new Map<Uuid, Set<number>>()
  for (const { topicId, partitions } of list) {
    const others = all.get(topicId)
    if (others !== undefined) for (const partition of partitions) others.add(partition)
    else if (partitions.length > 0) all.set(topicId, new Set(partitions))
  }
  return all
}

/** The partitions are in ascending order. */
export function toList(all: TopicPartitions): { topicId: Uuid; partitions: number[] }[] {
  return Array.from(all, ([topicId, partitions]) => ({
    topicId,
    partitions: [...partitions].sort((left, right) => left - right),
  }))
}

export function addTo(all: Map<Uuid, Set<number>>, topicId: Uuid, partition: number): void {
  const partitions = all.get(topicId)
  if (partitions === undefined) all.set(topicId, new Set([partition]))
  else partitions.add(partition)
}

export function has(all: TopicPartitions, topicId: Uuid, partition: number): boolean {
  return all.get(topicId)?.has(partition) === true
}

export function areSame(left: TopicPartitions, right: TopicPartitions): boolean {
  return left === right || (left.size === right.size && countOf(left) === countOf(right) && includesAll(left, right))
}

/** Whether `some` is a subset of `all`. */
function includesAll(all: TopicPartitions, some: TopicPartitions): boolean {
  for (const [topicId, partitions] of some) {
    const others = all.get(topicId)
    if (others === undefined || !partitions.isSubsetOf(others)) return false
  }
  return true
}

export function haveCommon(left: TopicPartitions, right: TopicPartitions): boolean {
  for (const [topicId, partitions] of left) {
    const others = right.get(topicId)
    if (others !== undefined && !partitions.isDisjointFrom(others)) return true
  }
  return false
}

export function union(left: TopicPartitions, right: TopicPartitions): TopicPartitions {
  if (left.size === 0) return right
  const both = new Map(left)
  for (const [topicId, partitions] of right) both.set(topicId, partitions.union(left.get(topicId) ?? new Set()))
  return both
}

/** The partitions of `all` that are not in `some`. */
export function without(all: TopicPartitions, some: TopicPartitions): TopicPartitions {
  if (some.size === 0) return all
  const left = Array.from(all, ([topicId, partitions]) => {
    return [topicId, partitions.difference(some.get(topicId) ?? new Set())] as const
  })
  return new Map(left.filter(([, partitions]) => partitions.size > 0))
}

export function countOf(all: TopicPartitions): number {
  let count = 0
  for (const partitions of all.values()) count += partitions.size
  return count
}
