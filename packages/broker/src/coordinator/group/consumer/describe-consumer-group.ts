/** Describes a consumer group for ConsumerGroupDescribe, and derives the group state from its epochs and members. */

import type { MetadataImage } from '@ottla/metadata'
import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import type { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { type TopicPartitions, toList, union } from '../assignors/topic-partitions.ts'
import type { GroupContext } from './consumer-group-context.ts'
import type { GroupState } from './consumer-group-state.ts'
import type { Member } from './consumer-member.ts'
import { preferredAssignor } from './target-assignment.ts'

/** The description of a group, without the authorized operations, which the request handler adds. */
export type DescribedConsumerGroup = ResponseInputOf<typeof ConsumerGroupDescribe>['groups'][number]
type DescribedMember = DescribedConsumerGroup['members'][number]

/** Kafka's names of the group states. */
export type ConsumerGroupPhase = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable'

export function phaseOf({ members, groupEpoch, assignmentEpoch }: GroupState): ConsumerGroupPhase {
  if (members.size === 0) return 'Empty'
  if (groupEpoch > assignmentEpoch) return 'Assigning'
  const isSettled = members.values().every(({ state, epoch }) => state === 'stable' && epoch === assignmentEpoch)
  return isSettled ? 'Stable' : 'Reconciling'
}

export function describeConsumerGroup({ state, environment, settings }: GroupContext): DescribedConsumerGroup {
  const image = environment.image()
  return {
    errorCode: errorCode('NONE'),
    groupId: state.groupId,
    groupState: phaseOf(state),
    groupEpoch: state.groupEpoch,
    assignmentEpoch: state.assignmentEpoch,
    assignorName: preferredAssignor(state.assignorVotes, settings().consumerAssignors),
    members: Array.from(state.members.values(), (member) => describedMember(state, member, image)),
  }
}

const CLASSIC = 0
const CONSUMER = 1

function describedMember(state: GroupState, member: Member, image: MetadataImage): DescribedMember {
  const { memberId, instanceId, rackId, clientId, clientHost, subscription } = member
  return {
    memberId,
    instanceId,
    rackId,
    memberEpoch: member.epoch,
    clientId,
    clientHost,
    subscribedTopicNames: [...subscription.names],
    subscribedTopicRegex: subscription.regex,
    // The assignment includes partitions pending revocation, because the member consumes them until it has revoked
    // them.
    assignment: described(union(member.assigned, member.revoking), image),
    targetAssignment: described(state.targetOf(memberId), image),
    memberType: member.classic === null ? CONSUMER : CLASSIC,
  }
}

/** Deleted topics are omitted, because their names are no longer known. */
function described(all: TopicPartitions, image: MetadataImage): DescribedMember['assignment'] {
  const topicPartitions = toList(all).flatMap(({ topicId, partitions }) => {
    const topicName = image.topicsById.get(topicId)?.name
    return topicName === undefined ? [] : [{ topicId, topicName, partitions }]
  })
  return { topicPartitions }
}
