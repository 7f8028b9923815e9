/**
 * The `range` assignor, which assigns each topic separately in ranges of consecutive partitions. Partitions with the
 * same number in different topics therefore go to the same member. This module has no side effects.
 *
 * With rack-aware assignment, partitions first go to members in the same rack as one of their replicas, as long as the
 * assignment stays balanced. In that step, topics with the same subscribers and partition counts are assigned together,
 * so that they stay co-partitioned. The results match those of Kafka's RangeAssignor.
 */
import {
  type Assignment,
  type AssignorMember,
  inOrder,
  type PartitionCounts,
  type PartitionRacks,
  useRackAwareAssignment,
} from './assignor.ts'
import type { GroupPartition } from './membership.ts'
import { Subscribers } from './subscribers.ts'

type Shares = ReadonlyMap<string, GroupPartition[]>

export function rangeAssignor(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
  { racks }: { readonly racks?: PartitionRacks } = {},
): Assignment {
  const shares: Shares = new Map(members.map(({ memberId }) => [memberId, []]))
  const subscribers = new Subscribers(inOrder(members))
  const topics: TopicRanges[] = []
  for (const [topic, count] of counts) {
    const some = subscribers.of(topic)
    if (some.length > 0) topics.push(new TopicRanges({ topic, count, members: some, racks: racks?.get(topic) }, shares))
  }
  if (topics.some((topic) => topic.needsRacks)) assignWithinRacks(topics)
  for (const topic of topics) topic.assignRanges({ withinRacks: false })
  return shares
}

function assignWithinRacks(topics: readonly TopicRanges[]): void {
  for (const sameMembers of Map.groupBy(topics, ({ members }) => members).values()) {
    for (const alike of Map.groupBy(sameMembers, ({ count }) => count).values()) {
      if (alike.length > 1) assignTogether(alike)
      else if (alike[0]!.needsRacks) alike[0]!.assignRanges({ withinRacks: true })
    }
  }
}

/**
 * Assigns partition N of all these topics to the same member, provided that each of those partitions has a replica in
 * the member's rack.
 */
function assignTogether(topics: readonly TopicRanges[]): void {
  const { count, members } = topics[0]!
  const open = new Set(members)
  for (let partition = 0; partition < count && open.size > 0; partition++) {
    const member = open.values().find((one) => {
      return topics.every((topic) => topic.isNear(one, partition) && topic.capacityOf(one) > 0)
    })
    if (member === undefined) continue
    for (const topic of topics) topic.assign(member, [partition])
    if (topics.every((topic) => topic.capacityOf(member) === 0)) open.delete(member)
  }
}

/** The state of one topic during the assignment. */
class TopicRanges {
  readonly topic: string
  readonly count: number
  readonly members: readonly AssignorMember[]
  readonly needsRacks: boolean
  readonly #racks: readonly ReadonlySet<string>[] | undefined
  readonly #shares: Shares
  readonly #sizes = new Map<AssignorMember, number>()
  readonly #share: number
  /** The number of members that get one extra partition. */
  #extra: number
  #open: readonly number[]

  constructor(
    of: {
      readonly topic: string
      readonly count: number
      readonly members: readonly AssignorMember[]
      readonly racks: readonly ReadonlySet<string>[] | undefined
    },
    shares: Shares,
  ) {
    this.topic = of.topic
    this.count = of.count
    this.members = of.members
    this.needsRacks = useRackAwareAssignment(of.members, of.racks)
    this.#racks = of.racks
    this.#shares = shares
    this.#share = Math.floor(of.count / of.members.length)
    this.#extra = of.count % of.members.length
    this.#open = Array.from({ length: of.count }, (_, partition) => partition)
  }

  /** Whether the partition has a replica in the member's rack, or the member has no rack. */
  isNear({ rack }: AssignorMember, partition: number): boolean {
    return rack === null || this.#racks?.[partition]?.has(rack) === true
  }

  /** Returns how many more partitions the member may be assigned. */
  capacityOf(member: AssignorMember): number {
    return Math.max(0, this.#share + (this.#extra > 0 ? 1 : 0) - (this.#sizes.get(member) ?? 0))
  }

  assignRanges({ withinRacks }: { withinRacks: boolean }): void {
    for (const member of this.members) {
      if (this.#open.length === 0) return
      const near = withinRacks ? this.#open.filter((partition) => this.isNear(member, partition)) : this.#open
      const some = near.slice(0, this.capacityOf(member))
      if (some.length > 0) this.assign(member, some)
    }
  }

  assign(member: AssignorMember, partitions: readonly number[]): void {
    const size = (this.#sizes.get(member) ?? 0) + partitions.length
    this.#sizes.set(member, size)
    if (size > this.#share) this.#extra--
    const { topic } = this
    this.#shares.get(member.memberId)!.push(...partitions.map((partition) => ({ topic, partition })))
    const isPrefix = partitions.at(-1) === this.#open[partitions.length - 1]
    this.#open = isPrefix
      ? this.#open.slice(partitions.length)
      : this.#open.filter((partition) => !partitions.includes(partition))
  }
}
