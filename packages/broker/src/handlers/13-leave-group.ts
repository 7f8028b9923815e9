/** LeaveGroup (13): removes one member or, from version 3, several members, each with its own error. */
import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, memberRejection, rejectWith } from './request/group-requests.ts'
import { neverLogged, type ServedApi, serve } from './request/served-api.ts'

export function leaveGroup({ groups }: Pick<BrokerParts, 'groups'>): ServedApi<typeof LeaveGroup> {
  return serve(
    LeaveGroup,
    (context, request) => {
      const { groupId } = request
      const error = memberRejection(context, groupId)
      if (error !== null) return rejectWith(error)
      const caller = callerOf(context)
      return groups.submit(groupId, (machine, ticket, nowMs) => machine.leave({ request, caller, ticket }, nowMs))
    },
    (_, { code }) => ({ errorCode: code }),
    neverLogged,
  )
}
