/** ShareGroupDescribe (77): describes share groups with their members and assignments. */

import { ShareGroupDescribe } from '@ottla/protocol/apis/77-share-group-describe.ts'
import { undescribedGroup } from '../coordinator/group/group-admin.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { describedGroups } from './request/described-groups.ts'
import { rejectWith } from './request/group-requests.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

export function shareGroupDescribe({ groups }: Pick<BrokerParts, 'groups'>): ServedApi<typeof ShareGroupDescribe> {
  const handle: Handler<typeof ShareGroupDescribe> = (context, request) => {
    if (!groups.hasShareGroups) return rejectWith('UNSUPPORTED_VERSION')
    return describedGroups(context, request, {
      describe: (groupId) => groups.read(groupId, (machine) => machine.describeShare(groupId)),
      topicsOf: ({ members }) =>
        members.flatMap(({ assignment }) => assignment.topicPartitions.map(({ topicName }) => topicName)),
    })
  }
  return serve(ShareGroupDescribe, handle, ({ groupIds }, failure) => ({
    groups: groupIds.map((groupId) => undescribedGroup(groupId, failure)),
  }))
}
