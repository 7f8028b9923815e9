/**
 * Defines the `roundrobin` assignor and the table of all assignors. The other assignors are in range-assignor.ts and
 * sticky-assignor.ts. This module has no side effects. The assignors have the same names as in Kafka, because all
 * members of a group must support a common assignor. kafkajs uses a different name for `roundrobin`.
 */
import {
  type Assignment,
  type Assignor,
  type AssignorMember,
  allPartitions,
  inOrder,
  type PartitionCounts,
} from './assignor.ts'
import type { GroupPartition } from './membership.ts'
import { rangeAssignor } from './range-assignor.ts'
import { cooperativeStickyAssignor, stickyAssignor } from './sticky-assignor.ts'
import { Subscribers } from './subscribers.ts'

/** The partition assignment strategy for the classic protocol. */
export type AssignorName = 'range' | 'roundrobin' | 'sticky' | 'cooperative-sticky' | 'RoundRobinAssigner'

export const ASSIGNORS: Readonly<Record<AssignorName, Assignor>> = {
  range: rangeAssignor,
  roundrobin: roundRobinAssignor,
  sticky: stickyAssignor,
  'cooperative-sticky': cooperativeStickyAssignor,
  RoundRobinAssigner: roundRobinAssignor,
}

/** Assigns the partitions of all topics round-robin, skipping members that do not subscribe to the topic. */
function roundRobinAssignor(members: readonly AssignorMember[], counts: PartitionCounts): Assignment {
  const shares = new Map<string, GroupPartition[]>(members.map(({ memberId }) => [memberId, []]))
  const ordered = inOrder(members)
  const subscribers = new Subscribers(ordered)
  const isWanted = new Map(Array.from(counts.keys(), (topic) => [topic, subscribers.of(topic).length > 0]))
  let counter = 0
  for (const topicPartition of allPartitions(counts)) {
    if (isWanted.get(topicPartition.topic) !== true) continue
    while (!subscribers.has(ordered[counter % ordered.length]!, topicPartition.topic)) counter++
    shares.get(ordered[counter++ % ordered.length]!.memberId)!.push(topicPartition)
  }
  return shares
}
