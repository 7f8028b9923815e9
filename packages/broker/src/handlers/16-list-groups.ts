/**
 * ListGroups (16): lists the groups that this broker coordinates. A client that may describe the cluster sees all groups; any other client
 * sees only the groups that it may describe.
 */

import { errorCode, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { CLUSTER_RESOURCE_NAME } from '../security/authorizer.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import type { RequestContext } from './request/context.ts'
import { type ServedApi, serve } from './request/served-api.ts'

type Request = RequestOf<typeof ListGroups>
type Response = ResponseInputOf<typeof ListGroups>

export function listGroups(parts: Pick<BrokerParts, 'groups'>): ServedApi<typeof ListGroups> {
  return serve(
    ListGroups,
    (context, request) => list(parts, context, request),
    (_, { code }) => ({ errorCode: code, groups: [] }),
  )
}

async function list(parts: Pick<BrokerParts, 'groups'>, context: RequestContext, request: Request): Promise<Response> {
  const all = await parts.groups.list(request)
  const seesAll = context.authorize('describe', 'cluster', CLUSTER_RESOURCE_NAME)
  const groups = seesAll ? all : all.filter(({ groupId }) => context.authorize('describe', 'group', groupId))
  return { errorCode: errorCode('NONE'), groups }
}
