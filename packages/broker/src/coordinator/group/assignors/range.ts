/**
 * The "range" assignor. Each subscriber of a topic receives one contiguous range of partitions. If the partitions
 * cannot be divided evenly, the first subscribers receive one more. Topics with the same partition count and the same
 * subscribers are therefore co-partitioned. The previous assignment is not used. Assignments are still stable, because
 * members are sorted by id, with static members first, sorted by instance id.
 */
import type { Uuid } from '@ottla/metadata'
import type { AssignorInput, SubscribedMember } from './assignors.ts'
import { addTo, areSame, type TopicPartitions } from './topic-partitions.ts'

export function assignRanges({ members, partitionCount }: AssignorInput): Map<string, TopicPartitions> {
  const ranges = new Map(Array.from(members.keys(), (memberId) => [memberId, new Map<Uuid, Set<number>>()]))
  for (const [topicId, subscribers] of subscribersOf(members)) {
    splitIntoRanges(partitionCount(topicId), subscribers.length, (subscriber, partition) =>
      addTo(ranges.get(subscribers[subscriber]!)!, topicId, partition),
    )
  }
  return new Map(Array.from(ranges, ([id, range]) => [id, reuseIfEqual(members.get(id)!.assigned, range)]))
}

/** The subscribers of each topic, in the order in which ranges are assigned to them. */
function subscribersOf(members: AssignorInput['members']): Map<Uuid, string[]> {
  const subscribers = new Map<Uuid, string[]>()
  for (const [memberId, { topicIds }] of [...members].sort(byInstanceThenId)) {
    for (const topicId of topicIds) {
      const others = subscribers.get(topicId)
      if (others === undefined) subscribers.set(topicId, [memberId])
      else others.push(memberId)
    }
  }
  return subscribers
}

type Entry = readonly [memberId: string, member: SubscribedMember]

function byInstanceThenId([leftId, left]: Entry, [rightId, right]: Entry): number {
  if (left.instanceId !== null && right.instanceId !== null) return compare(left.instanceId, right.instanceId)
  if (left.instanceId !== null) return -1
  return right.instanceId !== null ? 1 : compare(leftId, rightId)
}

function compare(left: string, right: string): number {
  if (left === right) return 0
  return left < right ? -1 : 1
}

function splitIntoRanges(
  partitions: number,
  subscribers: number,
  give: (subscriber: number, partition: number) => void,
): void {
  const quota = Math.floor(partitions / subscribers)
  const extras = partitions % subscribers
  let partition = 0
  for (let subscriber = 0; partition < partitions; subscriber++) {
    const end = partition + quota + (subscriber < extras ? 1 : 0)
    for (; partition < end; partition++) give(subscriber, partition)
  }
}

/** Returns the previous object if the assignment is unchanged, so that callers can compare assignments by identity. */
function reuseIfEqual(before: TopicPartitions, now: TopicPartitions): TopicPartitions {
  return areSame(before, now) ? before : now
}
