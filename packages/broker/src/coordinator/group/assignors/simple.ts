/**
 * The share group assignor. Several members may consume one partition, so each partition is assigned to the same number
 * of members: just enough that no member is idle. The partition counts of members differ by at most one, and members
 * keep their previous partitions where that balance allows it.
 *
 * As in Kafka's assignor of the same name, the partitions of all topics are distributed together if all members
 * subscribe to the same topics. Otherwise each topic is distributed separately among its subscribers. Kafka's assignor
 * may assign a partition to one member too few; in that case this assignor swaps partitions between two members. The
 * assignor has no side effects.
 */
import type { Uuid } from '@ottla/metadata'
import { addTo, type TopicPartitions } from './topic-partitions.ts'

export interface SharingMember {
  /** The subscribed topics, without duplicates. Members with the same subscription must share one array. */
  readonly topicIds: readonly Uuid[]
  /** The previous assignment. It may contain partitions that the member may no longer own. */
  readonly assigned: TopicPartitions
}

export interface SharingInput {
  /** Keyed by member id. */
  readonly members: ReadonlyMap<string, SharingMember>
  /** The partitions of the topic that may be assigned. */
  partitionsOf(topicId: Uuid): Iterable<number>
}

/** The result has an entry for every member. */
export function assignShares({ members, partitionsOf }: SharingInput): Map<string, TopicPartitions> {
  const result = new Map(Array.from(members.keys(), (memberId) => [memberId, new Map<Uuid, Set<number>>()]))
  const subscribers = new Map<readonly Uuid[], string[]>()
  for (const [memberId, { topicIds }] of members) {
    const others = subscribers.get(topicIds)
    if (others === undefined) subscribers.set(topicIds, [memberId])
    else others.push(memberId)
  }
  for (const { topicIds, memberIds } of spreadTogether(subscribers)) {
    const partitions = topicIds.flatMap((topicId) =>
      Array.from(partitionsOf(topicId), (index) => new AssignablePartition(topicId, index)),
    )
    const sharers = memberIds.map((memberId) => new ShareAssignee(memberId))
    spread(partitions, sharers, (memberId) => members.get(memberId)!.assigned)
    for (const { memberId, partitions: given } of sharers) {
      for (const { topicId, index } of given) addTo(result.get(memberId)!, topicId, index)
    }
  }
  return result
}

interface Spreading {
  readonly topicIds: readonly Uuid[]
  readonly memberIds: readonly string[]
}

function spreadTogether(subscribers: ReadonlyMap<readonly Uuid[], readonly string[]>): Spreading[] {
  if (subscribers.size === 1) return Array.from(subscribers, ([topicIds, memberIds]) => ({ topicIds, memberIds }))
  const byTopic = new Map<Uuid, string[]>()
  for (const [topicIds, memberIds] of subscribers) {
    for (const topicId of topicIds) byTopic.set(topicId, [...(byTopic.get(topicId) ?? []), ...memberIds])
  }
  return Array.from(byTopic, ([topicId, memberIds]) => ({ topicIds: [topicId], memberIds }))
}

class AssignablePartition {
  readonly topicId: Uuid
  readonly index: number
  members = 0

  constructor(topicId: Uuid, index: number) {
    this.topicId = topicId
    this.index = index
  }
}

class ShareAssignee {
  readonly memberId: string
  readonly partitions = new Set<AssignablePartition>()
  quota = 0

  constructor(memberId: string) {
    this.memberId = memberId
  }

  get isFull(): boolean {
    return this.partitions.size === this.quota
  }

  take(partition: AssignablePartition): void {
    this.partitions.add(partition)
    partition.members++
  }

  drop(partition: AssignablePartition): void {
    this.partitions.delete(partition)
    partition.members--
  }
}

function spread(
  partitions: readonly AssignablePartition[],
  sharers: readonly ShareAssignee[],
  before: (memberId: string) => TopicPartitions,
): void {
  if (partitions.length === 0) return
  const membersPerPartition = Math.ceil(sharers.length / partitions.length)
  const retained = new Map(sharers.map((sharer) => [sharer, retainedBy(before(sharer.memberId), partitions)]))
  setQuotas(sharers, { total: membersPerPartition * partitions.length, had: (sharer) => retained.get(sharer)!.length })
  for (const [sharer, had] of retained) {
    for (const partition of had) if (!sharer.isFull && partition.members < membersPerPartition) sharer.take(partition)
  }
  let open = sharers.filter(({ isFull }) => !isFull)
  let next = 0
  for (const partition of partitions) {
    for (let tried = 0; partition.members < membersPerPartition && tried < open.length; tried++) {
      const sharer = open[next++ % open.length]!
      if (sharer.isFull || sharer.partitions.has(partition)) continue
      sharer.take(partition)
      tried = -1
    }
    if (next > open.length) {
      open = open.filter(({ isFull }) => !isFull)
      next = 0
    }
    while (partition.members < membersPerPartition) exchange(partition, sharers)
  }
}

function retainedBy(assigned: TopicPartitions, partitions: readonly AssignablePartition[]): AssignablePartition[] {
  return assigned.size === 0
    ? []
    : partitions.filter(({ topicId, index }) => assigned.get(topicId)?.has(index) === true)
}

/**
 * Sets the number of partitions for each member. If the partitions do not divide evenly, the members that previously
 * had the most partitions receive one extra.
 */
function setQuotas(
  sharers: readonly ShareAssignee[],
  { total, had }: { readonly total: number; readonly had: (sharer: ShareAssignee) => number },
): void {
  const least = Math.floor(total / sharers.length)
  const withMore = total % sharers.length
  const byHad = withMore === 0 ? sharers : sharers.toSorted((left, right) => had(right) - had(left))
  for (const [rank, sharer] of byHad.entries()) sharer.quota = rank < withMore ? least + 1 : least
}

/**
 * Handles the case where every member below its quota already has this partition. One such member takes over a
 * different partition from a donor that lacks this partition, and the donor receives this partition in exchange.
 */
function exchange(partition: AssignablePartition, sharers: readonly ShareAssignee[]): void {
  const open = sharers.find(({ isFull }) => !isFull)!
  const giver = sharers.find(({ partitions }) => !partitions.has(partition))!
  const given = giver.partitions.values().find((one) => !open.partitions.has(one))!
  giver.drop(given)
  open.take(given)
  giver.take(partition)
}
