/** Describes a share group for ShareGroupDescribe. */

import type { MetadataImage } from '@ottla/metadata'
import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import type { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { toList } from '../assignors/topic-partitions.ts'
import type { ShareGroupState } from './share-group-state.ts'
import type { ShareMember } from './share-member.ts'

/** The description of a group, without the authorized operations, which the request handler adds. */
export type DescribedShareGroup = ResponseInputOf<typeof ShareGroupDescribe>['groups'][number]

const SHARE_ASSIGNOR = 'simple'

export function phaseOf({ members }: ShareGroupState): 'Empty' | 'Stable' {
  return members.size === 0 ? 'Empty' : 'Stable'
}

export function describeShareGroup(state: ShareGroupState, image: MetadataImage): DescribedShareGroup {
  return {
    errorCode: errorCode('NONE'),
    groupId: state.groupId,
    groupState: phaseOf(state),
    groupEpoch: state.groupEpoch,
    assignmentEpoch: state.assignmentEpoch,
    assignorName: SHARE_ASSIGNOR,
    members: Array.from(state.members.values(), (member) => describedMember(member, image)),
  }
}

/** Deleted topics are omitted, because their names are no longer known. */
function describedMember(member: ShareMember, { topicsById }: MetadataImage): DescribedShareGroup['members'][number] {
  const { memberId, rackId, epoch: memberEpoch, clientId, clientHost, topicNames } = member
  const topicPartitions = toList(member.assigned).flatMap(({ topicId, partitions }) => {
    const topicName = topicsById.get(topicId)?.name
    return topicName === undefined ? [] : [{ topicId, topicName, partitions }]
  })
  const assignment = { topicPartitions }
  return { memberId, rackId, memberEpoch, clientId, clientHost, subscribedTopicNames: [...topicNames], assignment }
}
