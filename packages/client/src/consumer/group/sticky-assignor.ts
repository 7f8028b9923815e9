/**
 * The `sticky` and `cooperative-sticky` (KIP-429) assignors, which move as few partitions as possible.
 * `cooperative-sticky` does not assign a partition while another member still owns it. This module has no side effects.
 *
 * 1. Members keep their partitions if they still subscribe to the topic. If two members claim a partition, the member
 *    with the newer generation keeps it.
 * 2. Each unassigned partition goes to the member with the fewest partitions. Partitions with the fewest subscribers
 *    are assigned first.
 * 3. A partition moves if its owner has at least two more partitions than another subscriber of the topic. This step
 *    terminates, because each move reduces the sum of the squares of the members' partition counts.
 *
 * With rack-aware assignment, an unassigned partition goes to a member that has spare capacity and is in the same rack
 * as a replica, and such rack-local partitions are preferred for moves. A partition never moves only because of its
 * rack, so that rebalances converge.
 */
import {
  type Assignment,
  type AssignorMember,
  allPartitions,
  type PartitionCounts,
  type PartitionRacks,
  useRackAwareAssignment,
} from './assignor.ts'
import { type GroupPartition, partitionKey } from './membership.ts'
import { Subscribers } from './subscribers.ts'

type Options = { readonly racks?: PartitionRacks }

/** The partitions of one member during the assignment. */
interface Share {
  readonly memberId: string
  readonly topics: readonly string[]
  readonly rack: string | null
  /** The member's partitions, with previously owned partitions first. */
  readonly partitions: GroupPartition[]
  retainedCount: number
}

export function stickyAssignor(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
  options: Options = {},
): Assignment {
  return assign(members, claims(members, counts), { counts, ...options })
}

/**
 * Like `stickyAssignor`, but omits partitions that another member must revoke first. The next rebalance assigns them.
 */
export function cooperativeStickyAssignor(
  members: readonly AssignorMember[],
  counts: PartitionCounts,
  options: Options = {},
): Assignment {
  const owners = claims(members, counts)
  const shares = assign(members, owners, { counts, ...options })
  const holders = new Map<string, string[]>()
  for (const { memberId, owned } of members)
    for (const key of owned.map(partitionKey)) holders.set(key, [...(holders.get(key) ?? []), memberId])
  // A member may still own partitions of a topic that it no longer subscribes to, and continues to consume them until
  // it receives its new assignment.
  const isFree = (key: string, memberId: string): boolean =>
    owners.get(key) === memberId || (holders.get(key) ?? []).every((holder) => holder === memberId)
  return new Map(
    [...shares].map(([memberId, topicPartitions]) => [
      memberId,
      topicPartitions.filter((one) => isFree(partitionKey(one), memberId)),
    ]),
  )
}

/**
 * Returns the owner of each partition. If two members of the same generation claim a partition, neither member keeps
 * the partition.
 */
function claims(members: readonly AssignorMember[], counts: PartitionCounts): Map<string, string> {
  const best = new Map<string, { memberId: string | null; generation: number }>()
  const subscribers = new Subscribers(members)
  for (const member of members) {
    const { memberId, owned, generation } = member
    for (const topicPartition of owned) {
      if (
        !subscribers.has(member, topicPartition.topic) ||
        topicPartition.partition >= (counts.get(topicPartition.topic) ?? 0)
      )
        continue
      const known = best.get(partitionKey(topicPartition))
      if (known === undefined || generation > known.generation)
        best.set(partitionKey(topicPartition), { memberId, generation })
      else if (generation === known.generation) known.memberId = null
    }
  }
  return new Map([...best].flatMap(([key, { memberId }]) => (memberId === null ? [] : [[key, memberId] as const])))
}

function assign(
  members: readonly AssignorMember[],
  owners: ReadonlyMap<string, string>,
  { counts, racks }: Options & { readonly counts: PartitionCounts },
): Map<string, GroupPartition[]> {
  const shares = [...members]
    .sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
    .map(({ memberId, topics, rack }): Share => {
      return { memberId, topics, rack, partitions: [], retainedCount: 0 }
    })
  const byId = new Map(shares.map((share) => [share.memberId, share]))
  const subscribers = new Subscribers(shares)
  const takers = new Map(Array.from(counts.keys(), (topic) => [topic, subscribers.of(topic)]))
  const free: GroupPartition[] = []
  for (const topicPartition of allPartitions(counts)) {
    const owner = byId.get(owners.get(partitionKey(topicPartition)) ?? '')
    if (owner !== undefined) owner.retainedCount = owner.partitions.push(topicPartition)
    else if (takers.get(topicPartition.topic)!.length > 0) free.push(topicPartition)
  }
  free.sort((a, b) => takers.get(a.topic)!.length - takers.get(b.topic)!.length)
  const near = rackLocalityOf(members, racks)
  const total = shares.reduce((sum, { partitions }) => sum + partitions.length, free.length)
  const capacity = Math.ceil(total / shares.length)
  for (const topicPartition of free) {
    const all = takers.get(topicPartition.topic)!
    const some = near === null ? [] : all.filter((one) => near(one, topicPartition) && one.partitions.length < capacity)
    smallest(some.length > 0 ? some : all).partitions.push(topicPartition)
  }
  while (balanceOnce(shares, { subscribers, near })) {}
  return new Map(shares.map(({ memberId, partitions }) => [memberId, partitions]))
}

type RackLocality = (share: Share, topicPartition: GroupPartition) => boolean

/**
 * Returns a function that checks whether a partition has a replica in a member's rack, or null if racks do not affect
 * the assignment.
 */
function rackLocalityOf(members: readonly AssignorMember[], racks: PartitionRacks | undefined): RackLocality | null {
  if (racks === undefined || !useRackAwareAssignment(members, [...racks.values()].flat())) return null
  return ({ rack }, { topic, partition }) => rack === null || racks.get(topic)?.[partition]?.has(rack) === true
}

function smallest(shares: readonly Share[]): Share {
  return shares.reduce((least, share) => (share.partitions.length < least.partitions.length ? share : least))
}

interface Rules {
  readonly subscribers: Subscribers<Share>
  readonly near: RackLocality | null
}

/**
 * Runs one balancing pass, starting with the member that has the fewest partitions. Each member takes partitions from
 * the most loaded member. Returns false if no partition moved.
 */
function balanceOnce(shares: readonly Share[], rules: Rules): boolean {
  let moved = false
  for (const poor of [...shares].sort((a, b) => a.partitions.length - b.partitions.length)) {
    for (
      let rich = mostLoadedDonorFor(poor, shares, rules);
      rich !== null;
      rich = mostLoadedDonorFor(poor, shares, rules)
    ) {
      const at = indexToMove(rich, poor, rules)
      poor.partitions.push(...rich.partitions.splice(at, 1))
      if (at < rich.retainedCount) rich.retainedCount--
      moved = true
    }
  }
  return moved
}

/**
 * Selects the partition to move. Prefers a partition that the source member did not own before, then a partition that
 * is rack-local only to the target.
 */
function indexToMove(rich: Share, poor: Share, { subscribers, near }: Rules): number {
  const { partitions, retainedCount } = rich
  const newest = partitions.findLastIndex(({ topic }) => subscribers.has(poor, topic))
  if (near === null) return newest
  const from = newest >= retainedCount ? retainedCount : 0
  let [best, bestGain] = [newest, Number.NEGATIVE_INFINITY]
  for (let at = newest; at >= from; at--) {
    const topicPartition = partitions[at]!
    const gain = Number(near(poor, topicPartition)) - Number(near(rich, topicPartition))
    if (gain > bestGain && subscribers.has(poor, topicPartition.topic)) [best, bestGain] = [at, gain]
  }
  return best
}

function mostLoadedDonorFor(poor: Share, shares: readonly Share[], { subscribers }: Rules): Share | null {
  let richest: Share | null = null
  for (const share of shares) {
    const least = Math.max(poor.partitions.length + 1, richest?.partitions.length ?? 0)
    if (share.partitions.length <= least) continue
    if (share.partitions.some(({ topic }) => subscribers.has(poor, topic))) richest = share
  }
  return richest
}
