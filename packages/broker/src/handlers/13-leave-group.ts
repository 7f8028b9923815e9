/** LeaveGroup (13): removes one member or, from version 3, several members, each with its own error. */

import { LeaveGroup } from '@ottla/protocol/apis/13-leave-group.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, memberRejection, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type ServedApi, serve } from './request/handler.ts'

export function leaveGroup({ groups }: Pick<BrokerParts, 'groups'>): ServedApi<typeof LeaveGroup> {
  const handle: Handler<typeof LeaveGroup> = (context, request) => {
    const { groupId } = request
    const error = memberRejection(context, groupId)
    if (error !== null) return rejectWith(error)
    const caller = callerOf(context)
    return groups.submit(groupId, (machine, ticket, nowMs) => machine.leave({ request, caller, ticket }, nowMs))
  }
  return serve(LeaveGroup, handle, (_, { code }) => ({ errorCode: code }), neverLogged)
}
