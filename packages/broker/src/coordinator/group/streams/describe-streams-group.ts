/** Describes a streams group for StreamsGroupDescribe. */

import { STREAMS_ASSIGNOR } from '@ottla/config'
import { errorCode, type ResponseInputOf } from '@ottla/protocol'
import type { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { configuredOf } from './configured-topology.ts'
import type { StreamsContext } from './streams-group-context.ts'
import { phaseOf } from './streams-group-state.ts'
import type { StreamsMember } from './streams-member.ts'
import { NO_OFFSETS, offsetsList, type TaskOffsets } from './task-offsets.ts'
import { type Tasks, taskLists } from './tasks.ts'
import type { InternalTopic, Topology } from './topology.ts'

/** The description of a group, without the authorized operations, which the request handler adds. */
export type DescribedStreamsGroup = ResponseInputOf<typeof StreamsGroupDescribe>['groups'][number]
type DescribedMember = DescribedStreamsGroup['members'][number]
type DescribedTopology = NonNullable<DescribedStreamsGroup['topology']>

export function describeStreamsGroup(context: StreamsContext): DescribedStreamsGroup {
  const { state, soft } = context
  return {
    errorCode: errorCode('NONE'),
    groupId: state.groupId,
    groupState: phaseOf(state),
    groupEpoch: state.groupEpoch,
    assignmentEpoch: state.assignmentEpoch,
    topology: state.topology && describedTopology(context, state.topology),
    members: Array.from(state.members.values(), (member) =>
      describedMember(member, state.targetOf(member.memberId), soft.taskOffsets.get(member.memberId) ?? NO_OFFSETS),
    ),
    assignorName: STREAMS_ASSIGNOR,
  }
}

/** Reports internal topics with their actual or expected partition counts, where known. */
function describedTopology(context: StreamsContext, topology: Topology): DescribedTopology {
  const { partitionCounts } = configuredOf(context, topology)
  const described = (topics: readonly InternalTopic[]) =>
    topics
      .map((topic) => ({ ...topic, partitions: partitionCounts.get(topic.name) ?? topic.partitions }))
      .sort((left, right) => (left.name < right.name ? -1 : 1))
  return {
    epoch: topology.epoch,
    subtopologies: topology.subtopologies
      .map((each) => ({
        subtopologyId: each.subtopologyId,
        sourceTopics: [...each.sourceTopics].sort(),
        repartitionSinkTopics: [...each.repartitionSinkTopics].sort(),
        stateChangelogTopics: described(each.stateChangelogTopics),
        repartitionSourceTopics: described(each.repartitionSourceTopics),
      }))
      .sort((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1)),
  }
}

function describedMember(member: StreamsMember, target: Tasks, { offsets, endOffsets }: TaskOffsets): DescribedMember {
  const { memberId, instanceId, rackId, clientId, clientHost, topologyEpoch, processId, userEndpoint } = member
  return {
    memberId,
    memberEpoch: member.epoch,
    instanceId,
    rackId,
    clientId,
    clientHost,
    topologyEpoch,
    processId,
    userEndpoint,
    clientTags: [...member.clientTags],
    taskOffsets: offsetsList(offsets),
    taskEndOffsets: offsetsList(endOffsets),
    assignment: taskLists(member.assigned),
    targetAssignment: taskLists(target),
    isClassic: false,
  }
}
