/** DeleteGroups (42): deletes empty groups of any type, with their offsets. Each group has its own result. */

import { ProtocolError } from '@ottla/protocol'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { forPermittedGroups } from './request/group-requests.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'

export function deleteGroups(parts: Pick<BrokerParts, 'shareOffsets'>): ServedApi<typeof DeleteGroups> {
  // Returns only one result for a group that the request lists twice.
  const handle: Handler<typeof DeleteGroups> = async (context, { groupsNames }) => {
    const outcomes = await forPermittedGroups({ context, operation: 'delete' }, [...new Set(groupsNames)], (groupId) =>
      parts.shareOffsets.deleteGroup(groupId),
    )
    return {
      results: outcomes.map(({ groupId, outcome }) =>
        outcome instanceof ProtocolError ? { groupId, errorCode: outcome.code } : outcome,
      ),
    }
  }
  return serve(DeleteGroups, handle, ({ groupsNames }, { code }) => ({
    results: [...new Set(groupsNames)].map((groupId) => ({ groupId, errorCode: code })),
  }))
}
