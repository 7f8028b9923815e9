/**
 * JoinGroup (11): joins a classic group and takes part in its rebalance. The response is deferred (through the
 * request's ticket) until all members have joined, which may take minutes. See `announceGeneration` in
 * coordinator/group/classic/rebalance.ts.
 */

import { errorName } from '@ottla/protocol'
import { JoinGroup } from '@ottla/protocol/apis/11-join-group.ts'
import { joinRejection } from '../coordinator/group/classic/classic-replies.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { callerOf, memberRejection, rejectWith } from './request/group-requests.ts'
import { type Handler, neverLogged, type ServedApi, serve } from './request/handler.ts'

export function joinGroup({ groups }: Pick<BrokerParts, 'groups'>): ServedApi<typeof JoinGroup> {
  const handle: Handler<typeof JoinGroup> = (context, request) => {
    const { groupId, sessionTimeoutMs } = request
    const error = memberRejection(context, groupId)
    if (error !== null) return rejectWith(error)
    const { minSessionTimeoutMs, maxSessionTimeoutMs } = groups.settings(groupId)
    if (sessionTimeoutMs < minSessionTimeoutMs || sessionTimeoutMs > maxSessionTimeoutMs) {
      return rejectWith('INVALID_SESSION_TIMEOUT')
    }
    const caller = callerOf(context)
    return groups.submit(groupId, (machine, ticket, nowMs) => machine.join({ request, caller, ticket }, nowMs))
  }
  return serve(
    JoinGroup,
    handle,
    // Builds the error response, for errors from both this handler and the coordinator.
    ({ memberId }, { code, version }) => joinRejection(version, errorName(code), memberId),
    neverLogged,
  )
}
