/**
 * Heartbeat (12): renews a member's session in a classic group, and notifies the member of a rebalance. While the group
 * is being loaded, the response has no error, because an error would make the member rejoin needlessly.
 */

import { errorCode, ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import { Heartbeat } from '@ottla/protocol/apis/12-heartbeat.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, memberRejection, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type ServedApi, serve } from './request/handler.ts'

type Response = ResponseInputOf<typeof Heartbeat>

export function heartbeat({ groups }: Pick<BrokerParts, 'groups'>): ServedApi<typeof Heartbeat> {
  const handle: Handler<typeof Heartbeat> = (context, request) => {
    const { groupId } = request
    const error = memberRejection(context, groupId)
    if (error !== null) return rejectWith(error)
    const caller = callerOf(context)
    const reply = groups.submit<Response>(groupId, (machine, ticket, nowMs) =>
      machine.heartbeat({ request, caller, ticket }, nowMs),
    )
    return reply.catch(succeedWhileLoading)
  }
  return serve(Heartbeat, handle, (_, { code }) => ({ errorCode: code }), neverLogged)
}

function succeedWhileLoading(error: unknown): Response {
  if (error instanceof ProtocolError && error.error === 'COORDINATOR_LOAD_IN_PROGRESS') {
    return { errorCode: errorCode('NONE') }
  }
  throw error
}
