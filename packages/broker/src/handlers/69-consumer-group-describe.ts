/** ConsumerGroupDescribe (69): describes consumer groups with their members and assignments. */

import { ConsumerGroupDescribe } from '@ottla/protocol/apis/69-consumer-group-describe.ts'
import { undescribedGroup } from '../coordinator/group/group-admin.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { describedGroups } from './request/described-groups.ts'
import { rejectWith } from './request/group-requests.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

export function consumerGroupDescribe({
  groups,
}: Pick<BrokerParts, 'groups'>): ServedApi<typeof ConsumerGroupDescribe> {
  const handle: Handler<typeof ConsumerGroupDescribe> = (context, request) => {
    if (!groups.supportsConsumerProtocol) return rejectWith('UNSUPPORTED_VERSION')
    return describedGroups(context, request, {
      describe: (groupId) => groups.read(groupId, (machine) => machine.describeConsumer(groupId)),
      topicsOf: ({ members }) =>
        members.flatMap(({ assignment, targetAssignment }) =>
          [...assignment.topicPartitions, ...targetAssignment.topicPartitions].map(({ topicName }) => topicName),
        ),
    })
  }
  return serve(ConsumerGroupDescribe, handle, ({ groupIds }, failure) => ({
    groups: groupIds.map((groupId) => undescribedGroup(groupId, failure)),
  }))
}
