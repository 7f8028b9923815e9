/**
 * ListGroups (16): lists the groups that this broker coordinates. A client that may describe the cluster sees all
 * groups; any other client sees only the groups that it may describe.
 */

import { errorCode } from '@ottla/protocol'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

export function listGroups(parts: Pick<BrokerParts, 'groups'>): ServedApi<typeof ListGroups> {
  const handle: Handler<typeof ListGroups> = async (context, request) => {
    const all = await parts.groups.list(request)
    const seesAll = mayOnCluster(context, 'describe')
    const groups = seesAll ? all : all.filter(({ groupId }) => context.authorize('describe', 'group', groupId))
    return { errorCode: errorCode('NONE'), groups }
  }
  return serve(ListGroups, handle, (_, { code }) => ({ errorCode: code, groups: [] }))
}
