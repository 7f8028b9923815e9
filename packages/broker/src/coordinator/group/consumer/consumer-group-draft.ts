/**
 * The changes that one event makes to a consumer group: to its members, and to their subscribed regular expressions.
 */
import type { Uuid } from '@ottla/metadata'
import type { CoordinatorRecord } from '../../runtime/state-machine.ts'
import { type TopicPartitions, toList } from '../assignors/topic-partitions.ts'
import type { CountsByKey } from '../counts-by-key.ts'
import { groupRecord, groupTombstone } from '../group-records.ts'
import { type MemberRecords, MembersDraft } from '../members-draft.ts'
import type { GroupState, ResolvedRegex } from './consumer-group-state.ts'
import { assignmentValue, type Member, metadataValue, type Subscription } from './consumer-member.ts'

const RECORDS: MemberRecords<Member, TopicPartitions> = {
  metadata: (key, member) => groupRecord('consumerGroupMemberMetadata', key, metadataValue(member)),
  target: (key, target) => groupRecord('consumerGroupTargetAssignmentMember', key, { topicPartitions: toList(target) }),
  assignment: (key, member) => groupRecord('consumerGroupCurrentMemberAssignment', key, assignmentValue(member)),
  tombstones: (key) => [
    groupTombstone('consumerGroupCurrentMemberAssignment', key),
    groupTombstone('consumerGroupTargetAssignmentMember', key),
    groupTombstone('consumerGroupMemberMetadata', key),
  ],
  targetEpoch: (groupId, assignmentEpoch) =>
    groupRecord('consumerGroupTargetAssignmentMetadata', { groupId }, { assignmentEpoch }),
}

export class GroupDraft extends MembersDraft<Member, TopicPartitions> {
  readonly state: GroupState
  readonly #regexes = new Map<string, ResolvedRegex | null>()

  constructor(state: GroupState) {
    super(state, RECORDS)
    this.state = state
  }

  /** Stores the resolved regular expression, or removes it if `resolved` is null because it has no subscribers left. */
  putRegex(regularExpression: string, resolved: ResolvedRegex | null): void {
    this.#regexes.set(regularExpression, resolved)
    const key = { groupId: this.state.groupId, regularExpression }
    if (resolved === null) {
      this.records.push(groupTombstone('consumerGroupRegularExpression', key))
      return
    }
    const value = { topics: [...resolved.topics], version: resolved.version, timestamp: resolved.timestampMs }
    this.records.push(groupRecord('consumerGroupRegularExpression', key, value))
  }

  /** Removes each of the given regular expressions that no member subscribes to any more. */
  dropUnusedRegexes(regexes: readonly string[]): void {
    const used = this.regexes()
    for (const regex of new Set(regexes)) {
      if (regex !== '' && used.count(regex) === 0 && this.state.resolved.has(regex)) this.putRegex(regex, null)
    }
  }

  bumpGroupEpoch(metadataHash: bigint): void {
    const value = { epoch: this.raiseGroupEpoch(), metadataHash }
    this.records.push(groupRecord('consumerGroupMetadata', { groupId: this.state.groupId }, value))
  }

  resolved(regex: string): ResolvedRegex | undefined {
    const drafted = this.#regexes.get(regex)
    return drafted === undefined ? this.state.resolved.get(regex) : (drafted ?? undefined)
  }

  regexes(): CountsByKey<string> {
    const regexes = this.state.regexes.copy()
    this.#countChanges(({ regex }, change) => (regex === '' ? undefined : regexes.add(regex, change)))
    return regexes
  }

  /** The names of all topics subscribed to by name or by regular expression. The topics need not exist. */
  topicNames(): Set<string> {
    const subscriptions = this.state.subscriptions.copy()
    this.#countChanges((subscription, change) => subscriptions.add(this.state.interned(subscription), change))
    const names = new Set<string>()
    const expressions = new Set([...this.state.resolved.keys(), ...this.#regexes.keys()])
    for (const subscription of subscriptions.keys()) for (const name of subscription.names) names.add(name)
    for (const regex of expressions) for (const name of this.resolved(regex)?.topics ?? []) names.add(name)
    return names
  }

  assignorVotes(): CountsByKey<string> {
    const votes = this.state.assignorVotes.copy()
    this.#memberChanges(({ serverAssignor }, change) =>
      serverAssignor === null ? undefined : votes.add(serverAssignor, change),
    )
    return votes
  }

  /** Whether the partition is not owned by any other member. Members that are removed in this draft are ignored. */
  isFree(memberId: string, topicId: Uuid, partition: number): boolean {
    const owner = this.state.owners.ownerOf(topicId, partition)
    return owner === undefined || owner === memberId || this.isRemoved(owner)
  }

  #countChanges(count: (subscription: Subscription, change: 1 | -1) => void): void {
    this.#memberChanges(({ subscription }, change) => count(subscription, change))
  }

  #memberChanges(count: (member: Member, change: 1 | -1) => void): void {
    for (const { before, now } of this.changedMembers()) {
      if (before !== undefined) count(before, -1)
      if (now !== undefined) count(now, 1)
    }
  }
}

/**
 * The tombstones that remove a whole group from the log. The group's own tombstone comes last, so that a reader of an
 * incomplete log never finds members without their group.
 */
export function groupTombstones({
  groupId,
  members,
  targets,
  resolved,
  hasPartitionMetadata,
}: GroupState): CoordinatorRecord[] {
  const memberIds = [...members.keys()]
  const targetIds = new Set([...memberIds, ...targets.keys()])
  return [
    ...memberIds.map((memberId) => groupTombstone('consumerGroupCurrentMemberAssignment', { groupId, memberId })),
    ...[...targetIds].map((memberId) => groupTombstone('consumerGroupTargetAssignmentMember', { groupId, memberId })),
    groupTombstone('consumerGroupTargetAssignmentMetadata', { groupId }),
    ...memberIds.map((memberId) => groupTombstone('consumerGroupMemberMetadata', { groupId, memberId })),
    ...Array.from(resolved.keys(), (regularExpression) =>
      groupTombstone('consumerGroupRegularExpression', { groupId, regularExpression }),
    ),
    ...(hasPartitionMetadata ? [groupTombstone('consumerGroupPartitionMetadata', { groupId })] : []),
    groupTombstone('consumerGroupMetadata', { groupId }),
  ]
}
