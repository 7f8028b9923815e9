/** DescribeGroups (15): describes classic groups and their members. */

import { errorCode, ProtocolError, type ResponseInputOf } from '@ottla/protocol'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { forPermittedGroups } from './request/group-requests.ts'
import { type Failure, type Handler, type RequestContext, type ServedApi, serve } from './request/handler.ts'
import { authorizedOperations, OPERATIONS_OMITTED } from './request/permissions.ts'

type Response = ResponseInputOf<typeof DescribeGroups>
type DescribedGroup = Response['groups'][number]

/** The first version with error messages. */
const MESSAGE_FROM = 6

export function describeGroups(parts: Pick<BrokerParts, 'groups'>): ServedApi<typeof DescribeGroups> {
  const handle: Handler<typeof DescribeGroups> = async (context, { groups: groupIds, includeAuthorizedOperations }) => {
    const outcomes = await forPermittedGroups({ context, operation: 'describe' }, groupIds, (groupId) =>
      parts.groups.read(groupId, (machine) => machine.describe(groupId, context.apiVersion)),
    )
    const described = outcomes.map(({ groupId, outcome }) =>
      outcome instanceof ProtocolError
        ? undescribed(groupId, { code: outcome.code, message: outcome.message, version: context.apiVersion })
        : outcome,
    )
    if (!includeAuthorizedOperations) return { groups: described }
    return { groups: described.map((group) => withOperations(context, group)) }
  }
  return serve(DescribeGroups, handle, ({ groups }, failure) => ({
    groups: groups.map((groupId) => undescribed(groupId, failure)),
  }))
}

function withOperations(context: RequestContext, group: DescribedGroup): DescribedGroup {
  if (group.errorCode !== errorCode('NONE')) return group
  return { ...group, authorizedOperations: authorizedOperations(context, 'group', group.groupId) }
}

function undescribed(groupId: string, { code, message, version }: Failure): DescribedGroup {
  return {
    errorCode: code,
    groupId,
    groupState: '',
    protocolType: '',
    protocolData: '',
    members: [],
    errorMessage: version >= MESSAGE_FROM ? message : null,
    authorizedOperations: OPERATIONS_OMITTED,
  }
}
