/**
 * Decides whether a commit by a non-member is an offset reset. A consumer with a manual assignment sends the same
 * request as an operator's tool, so only these changes count:
 *
 * - An offset moves back.
 * - In a group that has had members, the commit replaces one of theirs, or is the first on its connection.
 */
import type { CoordinatorEvent, EventPartition } from '../runtime/events.ts'
import type { Caller, Group } from './group.ts'
import type { CommittedOffset } from './offset-table.ts'
import type { CommitReply, CommitTopics, GroupOffsets } from './offsets-of-groups.ts'

interface AcceptedCommit {
  readonly topics: CommitTopics
  readonly reply: CommitReply
  readonly caller: Caller
  readonly isFirst: boolean
}

/** Must be called before the commit is applied. */
export function resetEvents(
  offsets: GroupOffsets,
  group: Group | undefined,
  { topics, reply, caller, isFirst }: AcceptedCommit,
): CoordinatorEvent[] {
  if (group === undefined) return []
  const aging = group.offsetAging()
  const emptySinceMs = typeof aging === 'object' ? aging.fromMs : -1
  const isReset = (before: CommittedOffset | undefined, offset: number): boolean => {
    if (before !== undefined && offset <= before.offset) return offset < before.offset
    return (
      Boolean(group.protocolType) && (isFirst || (before !== undefined && before.commitTimestampMs <= emptySinceMs))
    )
  }
  const partitions: EventPartition[] = []
  for (const [i, topic] of topics.entries()) {
    for (const [k, { partitionIndex: partition, committedOffset: toOffset }] of topic.partitions.entries()) {
      const before = offsets.current(group.groupId, topic, partition)
      if (reply.topics[i]!.partitions[k]!.errorCode === 0 && isReset(before, toOffset))
        partitions.push({ topic: topic.name, partition, fromOffset: before?.offset, toOffset })
    }
  }
  if (partitions.length === 0) return []
  return [{ cause: 'offsets-reset', name: group.groupId, client: caller, principal: caller.principal, partitions }]
}
