/** StreamsGroupDescribe (89): describes streams groups with their topology, members and tasks. */

import { StreamsGroupDescribe } from '@ottla/protocol/apis/89-streams-group-describe.ts'
import { undescribedGroup } from '../coordinator/group/group-admin.ts'
import { describeStreamsGroup } from '../coordinator/group/streams/describe-streams-group.ts'
import { namedTopics } from '../coordinator/group/streams/topology.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { describedGroups } from './request/described-groups.ts'
import { rejectWith } from './request/group-requests.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

/** The `topologyDescriptionStatus` of a broker that stores no descriptions, like Kafka without a plug-in for them. */
const NOT_STORED = 1

export function streamsGroupDescribe({ groups }: Pick<BrokerParts, 'groups'>): ServedApi<typeof StreamsGroupDescribe> {
  const handle: Handler<typeof StreamsGroupDescribe> = (context, request) => {
    if (!groups.hasStreamsGroups) return rejectWith('UNSUPPORTED_VERSION')
    const described = describedGroups(context, request, {
      describe: (groupId) => groups.read(groupId, (machine) => machine.describeStreams(groupId, describeStreamsGroup)),
      topicsOf: ({ topology }) => namedTopics({ subtopologies: topology?.subtopologies ?? [] }),
    })
    const status = request.includeTopologyDescription ? { topologyDescriptionStatus: NOT_STORED } : {}
    return described.then((reply) => ({
      groups: reply.groups.map((group) => (group.errorCode === 0 ? { ...group, ...status } : withoutAssignor(group))),
    }))
  }
  return serve(StreamsGroupDescribe, handle, ({ groupIds }, failure) => ({
    groups: groupIds.map((groupId) => withoutAssignor(undescribedGroup(groupId, failure))),
  }))
}

/**
 * Sets the assignor name to null for a group with an error. The describe APIs of other group types use an empty string
 * instead.
 */
function withoutAssignor<Group extends object>(group: Group) {
  return { ...group, assignorName: null }
}
